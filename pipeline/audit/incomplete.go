package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
)

// unchecked records a part of the audit that could not be done.
func (j *judge) unchecked(f Finding, format string, args ...any) {
	f.Text = fmt.Sprintf(format, args...)
	j.report.Unchecked = append(j.report.Unchecked, f)
}

// strictly records a finding of a strict audit, which is a note in others.
func (j *judge) strictly(f Finding, format string, args ...any) {
	f.Text = fmt.Sprintf(format, args...)
	if j.Strict {
		j.report.Findings = append(j.report.Findings, f)
	} else {
		j.note("%s", f.Text)
	}
}

// findingAt returns a finding for a partition, without text.
func findingAt(p record.Partition, kind, sink string) Finding {
	return Finding{Kind: kind, Topic: p.Topic, Partition: &p.Number, Sink: sink}
}

// complete reports whether every requested check ran. Some obstacles are findings in themselves.
func (j *judge) complete() bool {
	obstacles := []string{"damage", "topic", "sink", "uncounted", "reject_log", "duplicate_log", "unreadable"}
	return len(j.report.Unchecked) == 0 &&
		!slices.ContainsFunc(j.report.Findings, func(f Finding) bool { return slices.Contains(obstacles, f.Kind) })
}

func (j *judge) source() {
	j.report.SourceSkipped = j.facts.SourceSkipped && j.facts.source == nil
	j.report.SourceWithoutOffsets = j.facts.SourceWithoutOffsets
	for _, t := range j.facts.Topics {
		j.report.Findings = append(j.report.Findings, Finding{Kind: "topic", Topic: t.Topic, Text: t.Error()})
	}
	if j.facts.Broker != "" && j.facts.Sole {
		j.unchecked(Finding{Kind: "source"}, "the source was not compared with the sink: %s", j.facts.Broker)
	} else if j.facts.Broker != "" {
		j.unchecked(Finding{Kind: "source"}, "the source was not compared with raw: %s; to audit only raw and the sinks, use --skip-source", j.facts.Broker)
	}
}

func (j *judge) archived() {
	for _, r := range j.facts.Archived {
		f, what := findingAt(r.Partition, "archived", ""), r.Partition.String()
		if !r.Span.Empty() {
			f.Span, what = &r.Span, fmt.Sprintf("offsets %v of %v", r.Span, r.Partition)
		}
		j.unchecked(f, "%s cannot be read from raw: %s", what, r.Reason)
	}
}

// forgotten notes the status that each forget request has recorded. The audit does not verify it.
// forgotten notes each open erasure request, and one total for those that have ended.
func (j *judge) forgotten() {
	if j.facts.ForgetLog != "" {
		j.unchecked(Finding{Kind: "forget_log"}, "cannot read the forget requests: %s", j.facts.ForgetLog)
	}
	for _, text := range j.facts.untraced {
		j.note("%s", text)
	}
	var total Forgotten
	ended := 0
	for _, f := range j.facts.Forgotten {
		if !f.ended {
			j.note("forget request of %s (%s): %s", f.At.Format(time.DateOnly), cmp.Or(f.Reason, "no reason given"), f.status(j.facts.Sole))
			continue
		}
		ended++
		total.Records += f.Records
		total.Rows += f.Rows
		total.Incomplete = total.Incomplete || f.Incomplete
	}
	if ended > 0 {
		j.note("%s ended: %s", plural.Phrase(ended, "forget request has", "forget requests have"), total.status(j.facts.Sole))
	}
}

// status describes what one or more requests have removed. sole means that the stream has no raw store.
func (f *Forgotten) status(sole bool) string {
	removed := plural.Count(f.Records, "record") + " removed from raw"
	switch {
	case sole:
		return f.soleStatus()
	case f.Waits:
		return "in progress, " + removed + " so far; sinks may still have their rows"
	case f.Incomplete:
		return removed + "; rows may be left in sinks, see `twgd forget`"
	case f.Records == 0:
		return "no records matched in raw"
	}
	return removed
}

// headline states the verdict, with everything that limits it.
func (r *Report) headline() string {
	text := map[Verdict]string{
		Accounted:   "every offset is accounted for",
		Incomplete:  "INCOMPLETE: some checks could not run",
		Unaccounted: "NOT everything is accounted for",
		Damaged:     "DAMAGED: raw is corrupt",
	}[r.Verdict]
	if n := r.rejected(); n > 0 && r.Verdict == Accounted {
		text += fmt.Sprintf(", %d as rejected", n)
		if len(r.Sinks) > 1 {
			text += " (summed over all sinks)"
		}
	}
	switch {
	case r.Source == nil || r.Source.Differences == 0:
	case len(r.SourceTables) > 0:
		text += "; ROWS DIFFER from the source's tables"
	default:
		text += "; RAW DIFFERS from the source"
	}
	if r.Values != nil && r.Values.Differences > 0 {
		text += "; VALUES DIFFER"
		if !r.Sole {
			text += " from raw"
		}
	}
	if r.Verdict == Unaccounted && !r.Complete {
		text += "; INCOMPLETE: some checks could not run"
	}
	if len(r.Unrepaired) > 0 {
		text += "; UNREPAIRED DAMAGE from an earlier check in " + strings.Join(r.Unrepaired, ", ")
	}
	text += r.dedupCaveat()
	if len(r.Unverified) > 0 {
		text += "; " + strings.Join(r.Unverified, ", ") + ": " + acknowledged
	}
	if r.Sole {
		text += " (no raw store: compared with the source)"
	}
	if len(r.SinksSkipped) > 0 {
		text += " (skipped: " + strings.Join(r.SinksSkipped, ", ") + ")"
	}
	if r.SourceWithoutOffsets && r.Source == nil {
		text += " (raw and sinks only: this kind of source has no offsets to compare)"
	} else if r.SourceSkipped {
		text += " (source skipped)"
	}
	return text
}
