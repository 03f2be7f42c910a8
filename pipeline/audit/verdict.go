package audit

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// SinkVerdict says what an audit has proved about one sink.
type SinkVerdict struct {
	Name     string  `json:"name"`
	Verdict  Verdict `json:"verdict"` // Accounted, Unaccounted or Incomplete
	Findings int     `json:"findings"`
	Reason   string  `json:"reason,omitempty"` // the first finding, or why it is incomplete

	Offsets  int64   `json:"offsets"`  // that it covers and should still have, including those that raw has deleted
	Compared int64   `json:"compared"` // of those, the ones whose values this audit has compared
	Verified int64   `json:"verified"` // the ones without a difference; an incremental audit adds those of its checkpoint
	Share    float64 `json:"share"`    // Verified divided by Offsets

	ForeignRows  int64 `json:"foreign_rows,omitempty"`  // of a table, that no stream has written
	ForeignFiles int64 `json:"foreign_files,omitempty"` // in a folder, whose rows name no record
}

func (j *judge) sinkVerdicts() {
	j.report.Sinks = []SinkVerdict{}
	for i, s := range j.facts.Sinks {
		v := SinkVerdict{Name: s.Name, Verdict: Accounted, Share: 1}
		for _, f := range j.facts.Partitions {
			if f.Chain != nil {
				v.add(&f.Sinks[i], f.Chain)
			}
		}
		if v.Offsets > 0 {
			v.Share = float64(v.Verified) / float64(v.Offsets)
		}
		for _, f := range slices.Backward(j.report.Unchecked) {
			if f.Sink == s.Name {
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

func (v *SinkVerdict) add(h *Holding, c *Chain) {
	expected := h.Coverage.Within(record.Span{From: h.Deleted.To, To: c.Next})
	v.Offsets += expected.Len()
	if h.values != nil && h.values.err == nil {
		v.Compared += h.values.ranges.Intersection(expected).Len()
		v.Verified = v.Compared
	}
}
