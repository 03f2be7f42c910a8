package audit

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/pipeline/internal/diagnosis"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/sinks"
)

// SinkVerdict says what an audit has proved about one sink.
type SinkVerdict struct {
	Name     string  `json:"name"`
	Verdict  Verdict `json:"verdict"` // Accounted, Unaccounted or Incomplete
	Findings int     `json:"findings"`
	Reason   string  `json:"reason,omitempty"` // the first finding, or why it is incomplete

	Offsets  int64   `json:"offsets"`  // in raw that it has written, and should still have
	Compared int64   `json:"compared"` // of those, the ones whose values this audit has compared
	Verified int64   `json:"verified"` // the ones without a difference; an incremental audit adds those of its checkpoint
	Behind   int64   `json:"behind"`   // further offsets in raw, which it has not written yet
	Share    float64 `json:"share"`    // Verified divided by the sum of Offsets and Behind
	Counted  int64   `json:"counted"`  // offsets whose rows were counted

	Expired        int64 `json:"expired,omitempty"`         // offsets that it has written, and raw no longer has
	ExpiredCounted int64 `json:"expired_counted,omitempty"` // of those, the ones whose rows were counted

	// OldRowsCounted means that this audit has counted the rows of every stored count that applies to the sink, so that it has
	// reported any loss among them. It is false for a replica that may have rows older than raw, since those have no counts.
	OldRowsCounted bool `json:"old_rows_counted"`

	// CompletePass is when the last comparison of a whole replica began. It may have taken several audits.
	CompletePass time.Time `json:"complete_pass,omitzero"`

	Unexpected int64 `json:"unexpected,omitempty"` // offsets in raw that were skipped, because they are older than expect_rows_for

	ForeignRows  int64 `json:"foreign_rows,omitempty"`  // of a table, that no stream has written
	ForeignFiles int64 `json:"foreign_files,omitempty"` // in a folder, whose rows name no record

	// Increment tells nodes whether their audits keep up with the stream. It is zero unless the audit is incremental.
	Increment proof.Increment `json:"-"`
}

func (j *judge) sinkVerdicts() {
	j.report.Sinks = []SinkVerdict{}
	for i, s := range j.facts.Sinks {
		v := SinkVerdict{Name: s.Name, Verdict: Accounted, Share: 1, CompletePass: oldestPass(s.passes.all())}
		v.OldRowsCounted = s.readable() && len(j.facts.Damage) == 0 // damage can hide a partition
		for n, f := range j.facts.Partitions {
			v.OldRowsCounted = v.OldRowsCounted && j.countedOldRows(&f, i)
			if f.Chain != nil {
				j.addOffsets(&v, &f, &f.Sinks[i], j.report.Partitions[n].Sinks[i].Rows != nil)
			}
		}
		if e := s.examination; e != nil {
			v.ForeignRows, v.ForeignFiles = e.ForeignRows, e.ForeignFiles
		}
		if all := v.Offsets + v.Behind; all > 0 {
			v.Share = float64(v.Verified) / float64(all)
		}
		for _, f := range slices.Backward(j.report.Unchecked) {
			if f.Sink == s.Name || f.Kind == "archived" && !j.facts.inNode {
				v.Verdict, v.Reason = Incomplete, f.Text
			}
		}
		for _, f := range slices.Backward(j.report.Findings) {
			if f.Sink == s.Name {
				v.Verdict, v.Reason, v.Findings = Unaccounted, f.Text, v.Findings+1
			} else if f.Kind == "damage" && v.Verdict == Accounted {
				v.Verdict, v.Reason = Incomplete, f.Text
			}
		}
		j.report.Sinks = append(j.report.Sinks, v)
	}
}

func (j *judge) addOffsets(v *SinkVerdict, f *PartitionFacts, h *Holding, counted bool) {
	expected := h.expected(f.Chain)
	if j.facts.incremental { // no later audit will compare the older ones either
		expected.From = max(expected.From, f.since)
	}
	excused := h.excused().All()
	due := record.NewSpanSet(expected).Difference(excused)
	written := h.Noted.Difference(excused)
	written.Union(h.Coverage)
	written = written.Within(expected)
	o := j.report.outcomes[sinkPartition{v.Name, f.Partition}]
	var earlier []record.Span
	if j.facts.incremental {
		earlier = h.progress.Verified
	}
	verified := h.verified(o, earlier)
	if j.facts.incremental && h.values != nil {
		v.Increment.Add(proof.Step{Written: h.Coverage, Retained: h.expected(f.Chain), Since: f.since,
			Before: record.NewSpanSet(earlier...), Selected: h.values.ranges, After: verified})
	}
	v.Offsets += written.Len()
	v.Unexpected += max(0, h.unexpected-f.Chain.Genesis)
	v.Behind += due.Difference(written).Len()
	v.Compared += o.compared.Intersection(written).Len()
	v.Verified += verified.Intersection(written).Len()
	if counted {
		v.Counted += j.withoutArchived(f.Partition, written).Len()
	}
	v.Expired, v.ExpiredCounted = v.Expired+max(h.expired.offsets, h.expired.counted), v.ExpiredCounted+h.expired.counted
	if j.facts.Sole {
		v.Expired += f.Chain.Expired
	}
}

type sinkPartition struct {
	sink      string
	partition record.Partition
}

// outcome is what a comparison means for the checkpoint.
type outcome struct {
	compared record.SpanSet // value by value
	doubted  record.SpanSet // may have differences
	suspect  record.SpanSet // enough of those to find a difference again
}

// doubt adds a reported tally, which has only its lowest offsets.
func (o *outcome) doubt(t *compare.Tally) {
	for _, offset := range t.Offsets {
		o.suspect.Add(only(offset))
		o.doubted.Add(only(offset))
	}
	if t.Count > int64(len(t.Offsets)) { // such damage rarely ends with the compared ranges
		o.doubted.Add(record.Span{To: Never})
	}
}

func (j *judge) conclude(p record.Partition, v *valueFacts, o outcome) outcome {
	switch {
	case !j.facts.Values:
	case v.err == nil:
		o.compared = j.withoutArchived(p, v.ranges)
	case errors.Is(v.err, avrofile.ErrDamaged) || sinks.KindOf(v.err) == sinks.Blocked && !diagnosis.IsDenied(v.err):
		o.doubted.Union(v.ranges)
		o.suspect.Union(v.stoppedAt)
	}
	return o
}

func (j *judge) withoutArchived(p record.Partition, set record.SpanSet) record.SpanSet {
	for _, r := range j.facts.Archived {
		if r.Partition == p {
			set = set.Difference(record.NewSpanSet(r.Span))
		}
	}
	return set
}

// verified adds an outcome to the offsets that were verified earlier.
func (h *Holding) verified(o outcome, earlier []record.Span) record.SpanSet {
	if h.unusable != "" {
		return record.SpanSet{}
	}
	set := record.NewSpanSet(earlier...)
	set.Union(o.compared)
	for _, r := range h.Rows {
		if r.missing()+r.extra() > 0 {
			set.Remove(r.Span)
		}
	}
	return set.Difference(o.doubted).Intersection(h.Coverage)
}

// extent continues the first line with what was compared, and what was not.
func (r *Report) extent() (text string) {
	var sum SinkVerdict
	for _, v := range r.Sinks {
		sum.Offsets, sum.Compared, sum.Verified, sum.Counted = sum.Offsets+v.Offsets, sum.Compared+v.Compared, sum.Verified+v.Verified, sum.Counted+v.Counted
		sum.Expired, sum.ExpiredCounted = sum.Expired+v.Expired, sum.ExpiredCounted+v.ExpiredCounted
		sum.Unexpected += v.Unexpected
		sum.ForeignRows, sum.ForeignFiles = sum.ForeignRows+v.ForeignRows, sum.ForeignFiles+v.ForeignFiles
	}
	all := sum.Offsets + sum.Expired + sum.Unexpected
	switch {
	case all == 0:
		text = "; no rows to compare"
	case r.Values != nil:
		text = "; " + percent(sum.Compared, all) + " of the values compared"
		if sum.Verified > sum.Compared {
			text += ", " + percent(sum.Verified, all) + " with earlier audits"
		}
	case sum.Counted+sum.ExpiredCounted > 0:
		text = "; " + percent(sum.Counted+sum.ExpiredCounted, all) + " of the rows counted, no values compared"
	default:
		text = "; coverage and files checked, no rows counted or values compared"
	}
	if sum.Expired > 0 && r.Sole {
		text += "; " + percent(sum.Expired, all) + " is no longer in the source"
	} else if sum.Expired > 0 {
		text += "; " + percent(sum.Expired, all) + " is older than raw, " + percent(sum.ExpiredCounted, sum.Expired) + " of that counted"
	}
	if sum.Unexpected > 0 {
		text += "; " + percent(sum.Unexpected, all) + " is older than expect_rows_for, and was skipped"
	}
	count := func(n int64, what string) {
		if n > 0 {
			text += "; " + plural.Count(n, what)
		}
	}
	var unread int64
	for _, p := range r.Partitions {
		if p.Unread != nil {
			unread += *p.Unread
		}
	}
	count(unread, "unread offset")
	count(sum.ForeignRows, "foreign row")
	count(sum.ForeignFiles, "foreign file")
	if s := r.Source; s != nil {
		count(int64(s.IgnoredFiles), "ignored source file")
		count(int64(s.UncomparedPartitions), "uncompared partition")
	}
	return text
}

// percent rounds down, so that 100% means all.
func percent(part, whole int64) string {
	n := min(int(float64(part)*100/float64(whole)), 99)
	switch {
	case part >= whole:
		return "100%"
	case part > 0 && n == 0:
		return "under 1%"
	}
	return fmt.Sprintf("%d%%", n)
}
