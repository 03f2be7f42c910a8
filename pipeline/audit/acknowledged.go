package audit

import "slices"

// acknowledged is how the report describes the rows of a sink that cannot be read back.
const acknowledged = "acknowledged, not verified"

// unverifiable reports the sinks whose rows cannot be checked as requested.
func (j *judge) unverifiable() {
	for _, s := range j.facts.Sinks {
		at := Finding{Kind: "sink", Sink: s.Name}
		switch {
		case s.WriteOnly && s.Noted != "":
			j.unchecked(at, "sink %s cannot be read back, and the record of its acknowledgements is unreadable", s.Name)
		case s.hidesRows() && j.facts.Sole && (j.facts.Rows || j.facts.Values):
			j.unchecked(at, "sink %s is %s: its rows cannot be read back; audit without --rows, --values and --sample", s.Name, acknowledged)
		case s.hidesRows() && (j.facts.Rows || j.facts.Values):
			j.unchecked(at, "sink %s is %s: its rows cannot be read back; to audit the other sinks only, use --skip-sink %[1]s", s.Name, acknowledged)
		case s.WriteOnly:
			j.note("sink %s is %s: its figures are the acknowledgements that twgd has recorded", s.Name, acknowledged)
		case s.Unreadable:
			j.note("sink %s is %s: its figures are the coverage that it has committed with its rows", s.Name, acknowledged)
		case s.keysCounted:
		case s.Uncountable && j.facts.Values:
			j.note("sink %s does not have a row for every record, so its rows were not counted", s.Name)
		case s.Uncountable:
			j.unchecked(at, "sink %s does not have a row for every record, so its rows cannot be counted; use --values", s.Name)
		}
		if s.hidesRows() {
			j.report.Unverified = append(j.report.Unverified, s.Name)
		}
	}
	j.report.SinksSkipped = slices.Clone(j.facts.SinksSkipped)
}
