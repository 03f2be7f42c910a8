package audit

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/sinks"
)

const oldRowsMissing = "old_rows_missing"

// expiredFacts compares a sink with the row counts that retention has stored for a partition.
type expiredFacts struct {
	offsets int64       // that the sink has written, and raw no longer has
	counted int64       // of those
	missing int64       // rows
	span    record.Span // in which they are missing
	erased  int64       // rows that forget requests may have removed from the whole sink since
	err     error
}

func (a *auditor) countExpired(ctx context.Context) {
	type stored struct {
		counts []proof.Count
		err    error
	}
	trimmed := slices.DeleteFunc(a.chains(), func(f PartitionFacts) bool { return f.Chain.Genesis == 0 || a.facts.Sole })
	_ = guard.Metered(ctx, guard.Requests, trimmed, func(ctx context.Context, f PartitionFacts) (got stored, _ error) {
		got.counts, got.err = a.proofs().Counts(ctx, f.Partition)
		return got, nil
	}, func(f PartitionFacts, got stored) error {
		for i, s := range a.facts.Sinks {
			if h := &f.Sinks[i]; s.readable() && h.unusable == "" && (a.Retains || len(got.counts) > 0) {
				written := h.Coverage.Clone()
				written.Union(h.Noted)
				h.expired = expiredFacts{offsets: written.Within(record.Span{From: h.Deleted.To, To: f.Chain.Genesis}).Len(), err: got.err}
				a.compareCounts(ctx, &f, i, a.applicable(&f, i, got.counts))
			}
		}
		return nil
	}) // it fails only if ctx ends, which gather reports
}

// applicable returns the counts of the rows that sink i should still have.
func (a *auditor) applicable(f *PartitionFacts, i int, counts []proof.Count) []proof.Count {
	s := a.Sinks[i]
	return slices.DeleteFunc(slices.Clone(counts), func(c proof.Count) bool {
		_, has := c.Rows[s.Name]
		return !has || sinks.KeepsLatest(s.Sink) || c.From < f.Sinks[i].Deleted.To || c.To > f.Chain.Genesis ||
			c.Counted.Before(a.checkpoints[i].LossAccepted) || s.ExpectRowsFor > 0 && a.facts.At.Sub(c.Stored) > s.ExpectRowsFor
	})
}

// compareCounts counts the rows of some spans. For the others, the coverage limits how many rows there can be.
func (a *auditor) compareCounts(ctx context.Context, f *PartitionFacts, i int, counts []proof.Count) {
	s, h := a.Sinks[i], &f.Sinks[i]
	found, err := a.recount(ctx, f, i, counts)
	if err != nil && !a.facts.hasTwin(f.Partition.Topic, f.Partition.Number) {
		h.expired.err = err
	}
	var excused record.SpanSet
	for _, set := range h.Trail {
		excused.Union(set)
	}
	for _, c := range counts {
		needed, covered := c.Rows[s.Name], h.Coverage.Within(c.Span).Len()
		if s.Table == nil {
			needed -= excused.Within(c.Span).Len()
		}
		rows, counted := found[c.Span]
		switch {
		case counted:
			h.expired.counted += c.Len()
		case s.Table == nil || covered == 0:
			rows = covered
		default:
			continue
		}
		if e := &h.expired; rows < needed {
			erased := a.erasedSince(s.Name, c.Counted)
			e.missing, e.span, e.erased = e.missing+needed-rows, e.span.Hull(c.Span), max(e.erased, erased)
			if counted && needed-rows > erased { // the next audit counts it again
				h.progress.Recount = c.To
			}
		}
	}
}

// recount returns the rows of all spans, of the next ones in the rotation, or of none, depending on the kind of audit.
func (a *auditor) recount(ctx context.Context, f *PartitionFacts, i int, counts []proof.Count) (map[record.Span]int64, error) {
	if len(counts) == 0 || !a.readsAll() && !a.Incremental || a.facts.Sinks[i].Fresh != "" {
		return nil, nil
	}
	if how, err := a.lookup(ctx, i, f.Partition.Topic); err != nil || how != ability.ByOffset {
		return nil, err
	}
	below := &f.Sinks[i].progress.Recount
	if *below < counts[0].To || a.readsAll() {
		*below = Never
	}
	var spans []record.Span
	for _, c := range slices.Backward(counts) {
		if c.To <= *below && (a.readsAll() || len(spans) == 0 || spans[0].To-c.From <= proof.SmallCount) {
			spans, *below = append(spans, c.Span), c.From
		}
	}
	slices.Reverse(spans)
	rows, err := a.Sinks[i].Sink.Count(ctx, f.Partition, spans)
	if err != nil {
		return nil, err
	}
	a.readDeleted(ctx, i, f) // files may have expired since they were listed
	found := map[record.Span]int64{}
	for n, s := range spans {
		if !s.Overlaps(f.Sinks[i].Deleted) {
			found[s] = rows[n]
		}
	}
	return found, nil
}

// erasedSince returns how many rows forget requests may have removed from a sink after a time.
func (a *auditor) erasedSince(sink string, t time.Time) (rows int64) {
	const skew = time.Minute
	for _, e := range a.erasures {
		if e.Ended.IsZero() || e.Ended.After(t.Add(-skew)) {
			rows += e.Totals.Rows[sink]
		}
	}
	return rows
}

// expiredRows reports missing rows that are older than raw. Nothing tells which of them were erased, so their number decides.
func (j *judge) expiredRows() {
	for i, s := range j.facts.Sinks {
		var missing, erased int64
		for _, f := range j.facts.Partitions {
			missing, erased = missing+f.Sinks[i].expired.missing, max(erased, f.Sinks[i].expired.erased)
		}
		if missing > 0 && erased > 0 {
			j.note("sink %s lacks %s older than raw, and `twgd forget` has erased up to %d of them", s.Name, plural.Count(missing, "row"), min(missing, erased))
		}
		for _, f := range j.facts.Partitions {
			e := f.Sinks[i].expired
			if e.err != nil {
				j.unchecked(findingAt(f.Partition, "sink", s.Name), "the rows of %v in sink %s that are older than raw were not counted: %s", f.Partition, s.Name, reason(e.err))
			}
			if e.missing > 0 && missing > erased {
				j.found(f.Partition, oldRowsMissing, s.Name, &e.span, "sink %s is missing %s in %v of %v, which raw no longer has; restore them from a backup, "+
					"or set the sink's expect_rows_for if old rows are deleted on purpose", s.Name, plural.Count(e.missing, "row"), e.span, f.Partition)
			}
		}
	}
}
