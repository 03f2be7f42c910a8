package pipeline

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// mostFindings limits what is stored about one sink. Beyond it, the whole sink is rewritten.
const mostFindings = 1000

// StoreFindings stores what `twgd apply` can repair, and withdraws the earlier findings that an audit has disproved.
func (s *RawReader) StoreFindings(ctx context.Context, o *audit.Options, r *audit.Report, began time.Time) error {
	if s.Config.Sole() { // there is nothing to repair from
		return nil
	}
	for _, sink := range append(s.Config.SinkNames(), "") {
		depth := depthOf(o, sink)
		var found []change.Finding
		for _, f := range r.Findings {
			stored := change.Finding{Kind: f.Kind, Sink: f.Sink, Topic: f.Topic, Partition: f.Partition, Span: f.Span, Depth: depth, At: began.UTC()}
			if probed := f.Offset != nil && depth == change.Coverage; probed || f.Count > 1 || o.Sample != (audit.Sample{}) { // the span is only that of one difference
				stored.Span = nil
			}
			if f.Sink == sink && stored.Repairable() && (sink == "" || f.Remedy != "") {
				found = append(found, stored)
			}
		}
		if len(found) > mostFindings {
			kind := found[0].Kind
			if kind == "unreadable" { // without a topic, it would stand only for the files that a plan finds missing
				kind = "uncounted"
			}
			found = []change.Finding{{Kind: kind, Sink: sink, Depth: depth, At: began.UTC()}}
		}
		proved := sawAll(o, r, sink) && !slices.Contains(o.SkipSinks, sink) && (sink == "" || r.Verdict != audit.Damaged) &&
			!slices.ContainsFunc(slices.Concat(r.Unchecked, r.Findings), func(f audit.Finding) bool {
				return (f.Sink == sink || f.Sink == "") && (f.Kind == "sink" || f.Kind == "values" || f.Kind == "archived")
			})
		// Of the offsets before Since, an audit compares only those in which values have differed.
		outdated := func(f change.Finding) bool {
			return proved && f.Depth <= depth && (o.Since.IsZero() || f.Depth == change.Values)
		}
		if err := s.Config.forApply().Changes(s.Bucket).UpdateFindings(ctx, sink, outdated, found); err != nil {
			return err
		}
	}
	return nil
}

// sawAll reports whether an audit, with its checkpoint, has left out no offset of a sink, or of raw for "".
func sawAll(o *audit.Options, r *audit.Report, sink string) bool {
	if o.Incremental {
		return slices.ContainsFunc(r.Sinks, func(v audit.SinkVerdict) bool {
			return v.Name == sink && (v.Verified == v.Offsets || v.Compared == v.Offsets)
		})
	}
	return o.Sample == audit.Sample{} && o.Since.IsZero()
}

// depthOf returns how closely an audit looks at a sink, or at raw for "".
func depthOf(o *audit.Options, sink string) change.Depth {
	switch {
	case o.Values && sink != "":
		return change.Values
	case o.Values, o.Rows, o.Full && sink == "":
		return change.Rows
	}
	return change.Coverage
}
