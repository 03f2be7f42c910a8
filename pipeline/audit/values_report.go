package audit

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/merged"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
)

// ValuesReport summarizes the comparison of values over all sinks.
type ValuesReport struct {
	Rows        int64         `json:"rows"` // compared with their records
	Differences int64         `json:"differences"`
	Sampled     bool          `json:"sampled"`
	Expired     int64         `json:"expired"`               // offsets that were not compared because raw no longer has them
	Merged      int64         `json:"merged_rows,omitempty"` // replaced or deleted by a record of another source row
	Fields      []FieldReport `json:"fields"`
}

// FieldReport counts the values of a field that are not in a column of their own, or the values of
// a column that do not come from records.
type FieldReport struct {
	Sink   string `json:"sink"`
	Topic  string `json:"topic"`
	Field  string `json:"field"`
	Status string `json:"status"` // misfit, extra, dropped, null, ignored, default, foreign, no_metadata, no_time or unavailable
	Values int64  `json:"values"`
}

// ComparedReport says which rows of a partition were compared in one sink.
type ComparedReport struct {
	Rows   int64         `json:"rows"`
	Ranges []record.Span `json:"ranges"` // the selected offsets
}

var fieldStatuses = map[compare.Outcome]string{
	compare.Misfit: "misfit", compare.Extra: "extra", compare.Dropped: "dropped", compare.ReadAsNull: "null", compare.Ignored: "ignored",
	compare.Defaulted: "default", compare.Unexplained: "foreign", compare.NoMetadata: "no_metadata", compare.Unavailable: "unavailable",
	compare.NoTime: "no_time",
}

var statusTexts = map[string]string{
	"misfit":      "only in _extra, although the field has a column",
	"extra":       "only in _extra",
	"dropped":     "stored nowhere: the table has no such column and no _extra",
	"null":        "read as null by a query, because it does not fit its column",
	"ignored":     "stored nowhere, because of others: ignore or columns: existing",
	"default":     "not compared: the record has no value and the column has a default",
	"foreign":     "not compared: no compared record has such a field",
	"no_metadata": "not compared: null, as in rows written with metadata: key",
	"no_time":     "not compared: the column that it is computed from is gone, or has no date or time",
	"unavailable": "not compared: the record leaves it unchanged, and raw has no earlier value for its key",
}

// values judges the comparison of one partition in one sink.
func (j *judge) values(p record.Partition, chain *Chain, sink string, v *valueFacts) *ComparedReport {
	if v == nil {
		return nil
	}
	o := outcome{}
	for _, t := range v.Tallies() {
		reported := len(j.report.Findings) + len(j.report.Unchecked)
		if j.facts.Values || t.Outcome == compare.NoRow || j.facts.Rows && (unpaired(t) || t.Outcome == compare.Skipped) {
			j.tally(p, sink, v, t)
		}
		if len(j.report.Findings)+len(j.report.Unchecked) > reported {
			o.doubt(t)
		}
	}
	j.report.outcomes[sinkPartition{sink, p}] = j.conclude(p, v, o)
	const stopped = "sink %s: comparing the values of %v stopped after %s: %s"
	switch {
	case v.err == nil:
	case errors.Is(v.err, avrofile.ErrDamaged):
		j.found(p, "damage", "", nil, stopped, sink, p, plural.Count(v.Rows, "row"), v.err)
	case !j.facts.Values && !j.facts.Rows:
		if text := fmt.Sprintf("no row of sink %s was looked up: %s", sink, reason(v.err)); !slices.Contains(j.report.Notes, text) {
			j.note("%s", text)
		}
	case j.blames(sink, v.err) && !v.erasing: // erasure replaces files
		j.found(p, "unreadable", sink, nil, stopped, sink, p, plural.Count(v.Rows, "row"), reason(v.err))
		j.report.Findings[len(j.report.Findings)-1].Offset = corruptFrom(v.err, chain, v.stoppedAt)
	case j.facts.inNode && errors.Is(v.err, objstore.ErrArchived):
		j.unchecked(findingAt(p, "values", sink), stopped+"; set audit.max_age below the age at which files are archived", sink, p, plural.Count(v.Rows, "row"), reason(v.err))
	default:
		j.unchecked(findingAt(p, "values", sink), stopped, sink, p, plural.Count(v.Rows, "row"), reason(v.err))
	}
	if v.keysUnknown != nil {
		j.unchecked(findingAt(p, "values", sink), "sink %s: offsets %v of %v were not searched for missing rows, because %s; run `twgd audit --values`", sink, v.window, p, reason(v.keysUnknown))
	}
	j.snapshots(sink, p.Topic, v.snapshots)
	sum := j.report.Values
	if sum == nil {
		return nil
	}
	sum.Rows, sum.Expired, sum.Sampled = sum.Rows+v.Rows, sum.Expired+v.expired, sum.Sampled || v.sampled || v.partial
	return &ComparedReport{v.Rows, append([]record.Span{}, v.ranges.Spans()...)}
}

// counts returns the rows that were found, and those that should exist.
func (v *valueFacts) counts() *RowsReport {
	r := &RowsReport{Rows: v.Rows, Records: v.Rows}
	for _, t := range v.Tallies() {
		if t.Outcome == compare.NoRow {
			r.Records += t.Count
		} else if unpaired(t) {
			r.Rows += t.Count
		}
	}
	return r
}

func (j *judge) tally(p record.Partition, sink string, v *valueFacts, t *compare.Tally) {
	finding := func(kind, text string) Finding { return tallyFinding(p, sink, t, kind, text) }
	differs := func(kind, text string) {
		if j.report.Values != nil {
			j.report.Values.Differences += t.Count
		}
		j.report.Findings = append(j.report.Findings, finding(kind, text))
	}
	switch o := t.Outcome; {
	case o == compare.Differs, o == compare.Unexplained && v.fed(t.Name):
		differs("value", t.Detail)
	case o == compare.Lost:
		differs("value", "the field is stored nowhere; "+t.Detail)
	case o == compare.Dropped && cmp.Or(j.sinkNamed(sink).examination, &ability.Examination{}).AddsColumns:
		differs("value", "the field is stored nowhere, because its column was dropped")
	case o == compare.Undecodable:
		differs("value", "the sink has a row for a record that cannot be decoded: "+t.Detail)
	case o == compare.Skipped:
		j.report.Unchecked = append(j.report.Unchecked, finding("values", "cannot decode the record: "+t.Detail))
	case unpaired(t) && v.erasing:
		j.report.Unchecked = append(j.report.Unchecked, finding("values", "raw and the sink differ while a forget request is in progress; audit again when it has finished"))
	case o == compare.NoRow && v.ambiguous && !v.window.Overlaps(only(t.Offsets[0])) && (v.Rows > 0 || t.Count < probedOffsets):
		j.report.Unchecked = append(j.report.Unchecked, finding("values", "the record has no row, which an earlier record of another partition may explain; run `twgd audit --values`"))
	case o == compare.Merged:
		j.merged(finding(rowsMerged, "the record replaces or deletes the row of another source row, such as one with another key or topic"))
	case o == compare.Stale:
		differs("rows_stale", "the latest record of its key was rejected, so the table lacks that change")
	case o == compare.Untruncated:
		differs("rows_stale", "the source table was truncated, but the sink has kept its earlier rows; set decode.value.truncates: apply, or see the rejected event if that is set")
	case o == compare.Unsupplied && v.copying:
		j.report.Unchecked = append(j.report.Unchecked, finding("values",
			"the record leaves the value unchanged, and the copy of the table has not delivered it yet; audit again when `twgd status` no longer shows the copy"))
	case o == compare.Unsupplied:
		differs("value", "the value is lost: the record leaves it unchanged, and "+t.Detail+"; have the source send the whole row again")
	case o == compare.NoRow && j.mayBeErased(p, t.Offsets[0]):
		j.erased = append(j.erased, sink)
		differs("rows_missing", "records have no row; "+erasedAfterBackup)
	case o == compare.NoRow:
		differs("rows_missing", "the record has no row")
	case o == compare.Superseded:
		differs("rows_extra", "a later record has replaced or deleted this row")
	case o == compare.NotDerived:
		differs("rows_extra", "the row is repeated, or the query of its range does not yield it")
	case o == compare.Unlogged:
		differs("rows_missing", "the record has no row; it is rejected now, but is not in the reject log")
	case o == compare.NoRecord:
		differs("rows_extra", "the row is repeated, or raw has no such record")
	default:
		status := fieldStatuses[o]
		j.countField(FieldReport{Sink: sink, Topic: p.Topic, Field: t.Name, Status: status}, t.Count)
		field := topicField{p.Topic, t.Name}
		j.misfits[field] = j.misfits[field].With(t.Misfits)
		if j.Strict && (o == compare.Misfit || o == compare.Dropped || o == compare.ReadAsNull) {
			differs("misfit", "the value is "+statusTexts[status])
		}
	}
}

const rowsMerged = "rows_merged"

// merged reports merged rows, which fail only a strict audit.
func (j *judge) merged(f Finding) {
	j.report.Values.Merged += f.Count
	j.strictly(f, "%s; %s", f.Text, merged.Remedy)
}

// hasMerged reports whether the comparison of values has found merged rows in a sink.
func (j *judge) hasMerged(sink string) bool {
	for i, s := range j.facts.Sinks {
		for _, p := range j.facts.Partitions {
			if s.Name == sink && i < len(p.Sinks) && p.Sinks[i].values != nil &&
				slices.ContainsFunc(p.Sinks[i].values.Tallies(), func(t *compare.Tally) bool { return t.Outcome == compare.Merged }) {
				return true
			}
		}
	}
	return false
}

// tallyFinding names the first place of a tally, and counts the others.
func tallyFinding(p record.Partition, sink string, t *compare.Tally, kind, text string) Finding {
	f := findingAt(p, kind, sink)
	f.Offset, f.Span, f.Column, f.Count = &t.Offsets[0], new(only(t.Offsets[0])), t.Name, t.Count
	f.Text = fmt.Sprintf("sink %s, partition %v, offset %d", sink, p, t.Offsets[0])
	if t.Name != "" {
		f.Text += ", column " + termtext.Quote(t.Name)
	}
	f.Text += ": " + text
	if t.Count > 1 {
		offsets := strings.ReplaceAll(strings.Trim(fmt.Sprint(t.Offsets), "[]"), " ", ", ")
		if t.Count > int64(len(t.Offsets)) {
			offsets += ", …"
		}
		f.Text += fmt.Sprintf(" (%d in total, at offsets %s)", t.Count, offsets)
	}
	return f
}

// countField adds to the entry of a field, and keeps the entries sorted.
func (j *judge) countField(f FieldReport, n int64) {
	sum := j.report.Values
	i, found := slices.BinarySearchFunc(sum.Fields, f, func(a, b FieldReport) int {
		return cmp.Or(cmp.Compare(a.Sink, b.Sink), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Field, b.Field), cmp.Compare(a.Status, b.Status))
	})
	if !found {
		sum.Fields = slices.Insert(sum.Fields, i, f)
	}
	sum.Fields[i].Values += n
}

// summary is the second line of the report.
func (v *ValuesReport) summary(sole bool, sinks int) string {
	with := "raw"
	if sole {
		with = "the source"
	}
	text := fmt.Sprintf("values: %s compared with %s, %s", plural.Count(v.Rows, "row"), with, plural.Count(v.Differences, "difference"))
	by := map[string]int64{}
	for _, f := range v.Fields {
		by[f.Status] += f.Values
	}
	if n := by["misfit"] + by["extra"]; n > 0 {
		text += fmt.Sprintf(", %s only in _extra", plural.Count(n, "value"))
	}
	if n := by["dropped"]; n > 0 {
		text += fmt.Sprintf(", %s stored nowhere", plural.Count(n, "value"))
	}
	if n := by["null"]; n > 0 {
		text += fmt.Sprintf(", %s read as null by a query", plural.Count(n, "value"))
	}
	if v.Merged > 0 {
		text += ", " + plural.Count(v.Merged, "merged row")
	}
	if v.Expired > 0 {
		text += fmt.Sprintf("; %s no longer in %s and could not be compared", plural.Phrase(v.Expired, "offset is", "offsets are"), with)
		if sinks > 1 {
			text += " (summed over all sinks)"
		}
	}
	if v.Sampled {
		text += "; SAMPLED: other rows were not compared"
	}
	return text
}

func (v *ValuesReport) writeFields(w io.Writer) {
	if v == nil || len(v.Fields) == 0 {
		return
	}
	fmt.Fprintln(w, "\n  sink\ttopic\tfield\tvalues\tstatus")
	for _, f := range v.Fields {
		fmt.Fprintf(w, "  %s\t%s\t%s\t%d\t%s\n", f.Sink, f.Topic, termtext.Quote(f.Field), f.Values, statusTexts[f.Status])
	}
}
