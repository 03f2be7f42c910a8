package apply

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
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
	i := slices.Index(a.Config.sinkNames(), sink)
	c := &a.Config.Sinks[i]
	corrupt, err := r.stillCorrupt(ctx, i, repaired, raw)
	if err != nil {
		return nil, err
	}
	successors := change.Outlived(repaired, raw)
	isStored := func(f change.Finding) bool { return slices.ContainsFunc(result.unreached, f.IsRestatedBy) }
	suspects, err := r.suspectOldRows(ctx, c, slices.DeleteFunc(slices.Clone(repaired), isStored), raw)
	if err != nil {
		return nil, err
	}
	// A corrupt file that can no longer be found may have been deleted, and not restored.
	mayBeDeleted := func(f change.Finding) bool { return !f.CorruptBeforeRaw(raw).Empty() && !sinks.KeepsLatest(c.Options) }
	if len(suspects) == 0 && !slices.ContainsFunc(repaired, mayBeDeleted) {
		return append(successors, corrupt...), nil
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
	for _, f := range corrupt {
		if !slices.ContainsFunc(missing, f.IsRestatedBy) {
			successors = append(successors, f)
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

// stillCorrupt returns the successors of the findings about corrupt files of sink i that a repair has not replaced. It reads
// the rows, because a count does not decode all of a file. The successors are not about missing rows, so that their acceptance
// excuses no later loss.
func (s *Reader) stillCorrupt(ctx context.Context, i int, repaired []change.Finding, raw map[record.Partition]record.Span) (successors []change.Finding, _ error) {
	if !slices.ContainsFunc(repaired, change.Finding.IsCorruptFile) {
		return nil, nil
	}
	table, err := s.NewSink(ctx, i)
	if err != nil {
		return nil, err
	}
	defer table.Close()
	reader := ability.Of(table).RowReader
	if err := table.Open(ctx); err != nil || reader == nil {
		return nil, err
	}
	for p, extent := range raw {
		for _, f := range repaired {
			if !f.IsCorruptFile() || !isAbout(f, p) || extent.From == 0 {
				continue
			}
			// A file sink also keeps the file that has offsets on both sides of the start of raw.
			unreached := record.Span{From: min(*f.Oldest, extent.From-1), To: extent.From}
			switch err := readAll(ctx, reader, p, unreached); {
			case ability.IsCorruptFile(err):
				successors = append(successors, f.Successor(change.OldRowsWrong, unreached))
			case IgnoreBlocked(err) != nil && !errors.Is(err, objstore.ErrArchived): // the others would fail every apply
				return nil, err
			}
		}
	}
	return successors, nil
}

// readAll returns the first error in reading the rows of a span.
func readAll(ctx context.Context, reader sinks.RowReader, p record.Partition, span record.Span) error {
	for _, err := range reader.ReadRows(ctx, p, record.NewSpanSet(span)) {
		if err != nil {
			return err
		}
	}
	return nil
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
