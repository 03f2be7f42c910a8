package apply

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/sinks"
)

// This file finds what a repair has not reached, because raw's retention has deleted the records since they were reported.

// outlived returns the findings that replace the repaired ones whose rows are older than raw.
func (a *executor) outlived(ctx context.Context, r *Reader, sink string, repaired []change.Finding, result *Result) ([]change.Finding, error) {
	if a.facts.Raw == nil {
		return nil, nil
	}
	raw, err := r.Extents(ctx) // retention may have continued since the plan
	if err != nil {
		return nil, err
	}
	result.extendToWritten(raw)
	c := &a.Config.Sinks[slices.Index(a.Config.sinkNames(), sink)]
	successors := change.Outlived(repaired, raw)
	isStored := func(f change.Finding) bool { return slices.ContainsFunc(result.unreached, f.IsRestatedBy) }
	suspects, err := r.suspectOldRows(ctx, c, slices.DeleteFunc(slices.Clone(repaired), isStored), raw)
	if err != nil || len(suspects) == 0 {
		return successors, err
	}
	a.opt.Progress("counting the rows of sink " + c.Label + " that are older than raw")
	missing, conclusive, err := a.Config.CountOldRows(ctx, r, sink)
	if err != nil {
		return nil, err
	}
	for _, s := range suspects {
		if !slices.ContainsFunc(missing, s.IsRestatedBy) && !(conclusive && s.counted) {
			successors = append(successors, s.Successor(change.OldRowsMissing, s.expired))
		}
	}
	return append(successors, slices.DeleteFunc(missing, isStored)...), nil
}

// extendToWritten adds to the extents of raw the offsets that retention has deleted after the pass had written them.
func (r *Result) extendToWritten(raw map[record.Partition]record.Span) {
	for _, job := range r.finished {
		for p, written := range job.written {
			if span, known := raw[p]; known && written.Len() > 0 {
				raw[p] = record.Span{From: min(span.From, hull(written).From), To: span.To}
			}
		}
	}
}

// suspect is a finding about missing rows, some of which may be older than raw.
type suspect struct {
	change.Finding
	expired record.Span // the offsets of those rows
	counted bool        // retention has counted the rows that they should have
}

// suspectOldRows leaves out the rows that were erased, deleted on purpose or given up. A replica has no counts, and
// recordLostRows and the log of rejects report what it has missed.
func (s *Reader) suspectOldRows(ctx context.Context, c *SinkConfig, repaired []change.Finding, raw map[record.Partition]record.Span) (suspects []suspect, _ error) {
	if sinks.KeepsLatest(c.Options) {
		return nil, nil
	}
	offsets := rebuild.Offsets{}
	for _, f := range repaired {
		expired := f.MissingBeforeRaw(raw)
		for p := range raw {
			if !expired.Empty() && isAbout(f, p) {
				addOffsets(offsets, p, record.NewSpanSet(expired))
			}
		}
	}
	if len(offsets) == 0 {
		return nil, nil
	}
	loss, err := s.assessLoss(ctx, c, nil, offsets)
	if err != nil {
		return nil, err
	}
	for p, needed := range loss.offsets {
		counts, err := s.proofs().Counts(ctx, p)
		if err != nil {
			return nil, err
		}
		var counted record.SpanSet
		for _, count := range counts {
			if _, known := count.Rows[c.Name]; known {
				counted.Add(count.Span)
			}
		}
		for _, f := range repaired {
			if expired := needed.Within(f.Subject().Span); isAbout(f, p) && expired.Len() > 0 && !f.MissingBeforeRaw(raw).Empty() {
				suspects = append(suspects, suspect{f, hull(expired), expired.Difference(counted).Len() == 0})
			}
		}
	}
	return suspects, nil
}
