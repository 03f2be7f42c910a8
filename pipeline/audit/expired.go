package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/sinks"
)

const oldRowsMissing = "old_rows_missing"

var errCountGrew = errors.New("retention was extending their newest count during this audit; run the audit again")

// expiredFacts compares a sink with the row counts that retention has stored for a partition.
type expiredFacts struct {
	offsets int64       // that the sink has written, and raw no longer has
	counted int64       // of those
	missing int64       // rows that no erasure explains
	span    record.Span // in which they are missing
	erased  int64       // rows that are missing too, and that forget requests may have removed
	extra   int64       // rows beyond those that retention has counted
	whole   bool        // the rows of every applicable count were counted
	corrupt error       // about a file that makes all rows of some counts missing
	err     error

	returned  []int64 // erased offsets that have rows again
	left      leftRow // zero if there is none
	unlocated bool    // the offsets of some erased rows are unknown
	partial   bool    // some offsets older than raw have no applicable count

	uncounted record.Span // the rest of a count whose first rows the sink has deleted on purpose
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
				h.expired = expiredFacts{offsets: written.Within(record.Span{From: max(h.Deleted.To, f.routeStart), To: f.Chain.Genesis}).Len(), err: got.err}
				a.checkCounts(ctx, &f, i, got.counts)
			} else { // a chain can also begin after offset 0 without any retention
				h.expired.whole = len(got.counts) == 0 && got.err == nil && h.unusable == "" && !sinks.KeepsLatest(a.Sinks[i].Sink)
			}
		}
		return nil
	}) // it fails only if ctx ends, which gather reports
	for _, f := range a.chains() {
		a.findReturned(ctx, &f)
	}
}

// checkCounts compares sink i with those of the stored counts that apply to it. It leaves out those that retention has added
// or extended during the audit, because the audit's other facts are from before that. An extended count also has offsets that
// were already older than raw, so leaving it out is an error if the audit should have counted their rows.
func (a *auditor) checkCounts(ctx context.Context, f *PartitionFacts, i int, stored []proof.Count) {
	h := &f.Sinks[i]
	counts := a.applicable(f, i, stored)
	h.expired.partial = len(counts) < len(stored)
	extended := false
	if n := slices.IndexFunc(counts, func(c proof.Count) bool { return c.To > f.Chain.Genesis }); n >= 0 {
		extended = counts[n].From < f.Chain.Genesis
		hasKnownLoss := counts[n].From < h.progress.Recount && h.progress.Recount <= f.Chain.Genesis
		if hasKnownLoss {
			h.expired.err = errCountGrew
			return
		}
		counts = counts[:n]
	}
	h.expired.partial = h.expired.partial || offsetsIn(counts) < h.expired.offsets
	a.compareCounts(ctx, f, i, counts)
	if a.readsAll() {
		h.expired.uncounted = a.partlyDeleted(f, i, stored)
	}
	if extended && a.readsAll() {
		h.expired.err = cmp.Or(h.expired.err, errCountGrew)
	}
	h.expired.whole = !extended && h.expired.err == nil && h.expired.counted == offsetsIn(counts) && !sinks.KeepsLatest(a.Sinks[i].Sink)
}

// partlyDeleted returns the remaining offsets of the count in which the rows of sink i now begin. The number of rows that
// they should have is unknown.
func (a *auditor) partlyDeleted(f *PartitionFacts, i int, counts []proof.Count) record.Span {
	s, first := a.Sinks[i], f.Sinks[i].Deleted.To
	for _, c := range counts {
		if c.From < first && first < c.To && c.Rows[s.Name] > 0 && !sinks.KeepsLatest(s.Sink) {
			return record.Span{From: first, To: min(c.To, f.Chain.Genesis)}
		}
	}
	return record.Span{}
}

// countedOldRows reports whether the audit has compared sink i with every stored count of a partition that applies to it.
func (j *judge) countedOldRows(f *PartitionFacts, i int) bool {
	switch {
	case j.facts.Sole:
		return false
	case f.Chain == nil: // raw has never had the partition
		return true
	}
	return len(f.Chain.Damage) == 0 && (f.Chain.Genesis == 0 || f.Sinks[i].expired.whole)
}

// applicable returns the counts of the rows that sink i should still have.
func (a *auditor) applicable(f *PartitionFacts, i int, counts []proof.Count) []proof.Count {
	s := a.Sinks[i]
	return slices.DeleteFunc(slices.Clone(counts), func(c proof.Count) bool {
		_, has := c.Rows[s.Name]
		return !has || sinks.KeepsLatest(s.Sink) || c.From < f.Sinks[i].Deleted.To ||
			a.checkpoints[i].GaveUp(f.Partition, c) || s.ExpectRowsFor > 0 && a.facts.At.Sub(c.Stored) > s.ExpectRowsFor
	})
}

// offsetsIn returns the number of offsets in the spans of counts.
func offsetsIn(counts []proof.Count) (total int64) {
	for _, c := range counts {
		total += c.Len()
	}
	return total
}

// compareCounts counts the rows of some spans. For the others, the coverage limits how many rows there can be.
func (a *auditor) compareCounts(ctx context.Context, f *PartitionFacts, i int, counts []proof.Count) {
	s, h := a.Sinks[i], &f.Sinks[i]
	found, err := a.recount(ctx, f, i, counts)
	if err != nil && !a.facts.hasTwin(f.Partition.Topic, f.Partition.Number) {
		h.expired.err = err
	}
	excused := h.excused().All()
	var short []shortfall
	for _, c := range counts {
		needed, covered := c.Rows[s.Name], h.Coverage.Within(c.Span).Len()
		if s.Table == nil || c.Counted.Before(a.checkpoints[i].Reshaped) { // the count may include rejected records
			needed -= excused.Within(c.Span).Difference(record.NewSpanSet(c.Omitted...)).Len()
		}
		rows, counted := found[c.Span]
		lacks := h.progress.Erased[c.From] // as of its last count, so that an erased row is not used twice in a rotation
		switch {
		case counted:
			h.expired.counted += c.Len()
			lacks = needed - rows
			h.expired.extra += max(rows-c.Rows[s.Name], 0)
		case s.Table == nil || covered == 0:
			lacks = max(lacks, needed-covered)
		}
		if lacks > 0 {
			short = append(short, shortfall{Count: c, missing: lacks, counted: counted})
		}
	}
	if err := a.explain(ctx, f, i, short); err != nil {
		h.expired.err = err
		return
	}
	h.noteShortfalls(short)
}

// noteShortfalls stores the result for the report and the checkpoint.
func (h *Holding) noteShortfalls(all []shortfall) {
	erased := map[int64]int64{}
	for _, s := range all {
		h.expired.erased += s.erased
		h.expired.missing += s.missing - s.erased
		erased[s.From] = s.missing
	}
	if h.expired.missing == 0 {
		h.progress.Erased = erased
		return
	}
	for _, s := range all { // any of them may have the lost rows
		h.expired.span = h.expired.span.Hull(s.Span)
		if s.counted && s.missing > h.progress.Erased[s.From] { // the next audit counts it again
			h.progress.Recount = s.To
		}
	}
}

// recount returns the rows of all spans, of the next ones in the rotation, or of none, depending on the kind of audit.
func (a *auditor) recount(ctx context.Context, f *PartitionFacts, i int, counts []proof.Count) (map[record.Span]int64, error) {
	if a.Incremental {
		counts = slices.DeleteFunc(slices.Clone(counts), func(c proof.Count) bool { return c.Stored.Before(a.Since) })
	}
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
		// The last count may have grown since an audit has set below to its end.
		if c.From < *below && (a.readsAll() || len(spans) == 0 || spans[0].To-c.From <= proof.SmallCount) {
			spans, *below = append(spans, c.Span), c.From
		}
	}
	for _, c := range counts { // a second look relies on no earlier count
		if a.suspect(i) && f.Sinks[i].progress.Erased[c.From] > 0 && !slices.Contains(spans, c.Span) {
			spans = append(spans, c.Span)
		}
	}
	slices.SortFunc(spans, func(x, y record.Span) int { return cmp.Compare(x.From, y.From) })
	rows, err := a.countOldSpans(ctx, f, i, spans)
	if err != nil {
		return nil, err
	}
	a.rereadDeleted(ctx, i, f)
	found := map[record.Span]int64{}
	for n, s := range spans {
		if !s.Overlaps(f.Sinks[i].Deleted) {
			found[s] = rows[n]
		}
	}
	return found, nil
}

// expiredRows reports the missing and the returned rows that are older than raw.
func (j *judge) expiredRows() {
	for i, s := range j.facts.Sinks {
		j.unlocatedErasures(i)
		var missing, erased, extra int64
		for _, f := range j.facts.Partitions {
			missing += f.Sinks[i].expired.missing
			erased += f.Sinks[i].expired.erased
			extra += f.Sinks[i].expired.extra
		}
		if extra > 0 { // without the records, the audit cannot tell whether they are wrong
			j.note("sink %s has %s older than raw beyond those that were counted when the records expired; "+
				"look for repeated offsets, which a backfill or an unfinished merge of files leaves", s.Name, plural.Count(extra, "row"))
		}
		if erased > 0 {
			j.note("sink %s lacks %s older than raw, and `twgd forget` has erased up to %d of them", s.Name, plural.Count(missing+erased, "row"), erased)
		}
		j.inexactErasures(i)
		j.uncountedRows(i)
		j.droppedTables(i)
		for _, f := range j.facts.Partitions {
			e := f.Sinks[i].expired
			if e.err != nil {
				j.unchecked(findingAt(f.Partition, "sink", s.Name), "the rows of %v in sink %s that are older than raw were not counted: %s", f.Partition, s.Name, reason(e.err))
			}
			j.returnedRows(f.Partition, s.Name, e.returned)
			j.leftRow(f.Partition, s.Name, e.left)
			j.missingOldRows(f.Partition, &s, e)
		}
	}
}

// missingOldRows reports the rows older than raw that a sink lacks, or that a corrupt file hides.
func (j *judge) missingOldRows(p record.Partition, s *SinkFacts, e expiredFacts) {
	switch rows := plural.Count(e.missing, "row"); {
	case e.missing == 0:
		return
	case e.corrupt != nil:
		j.found(p, oldRowsMissing, s.Name, &e.span, "sink %s cannot read up to %s in %v of %v, which raw no longer has: %s; restore the file from a backup",
			s.Name, rows, e.span, p, reason(e.corrupt))
	default:
		j.found(p, oldRowsMissing, s.Name, &e.span, "sink %s is missing %s in %v of %v, which raw no longer has; restore them from a backup, "+
			"or %s if old rows are deleted on purpose", s.Name, rows, e.span, p, s.adviceOnOldRows())
	}
	j.report.Findings[len(j.report.Findings)-1].Count = e.missing
}

// droppedTables reports the partitions for which table sink i has no coverage, although it has written offsets before raw.
// No count shows such a loss in a replica. It is no finding, because an edit may have given the sink another table.
// The next node or apply decides that, and records any loss.
func (j *judge) droppedTables(i int) {
	s := j.facts.Sinks[i]
	if s.Files || !s.readable() || !j.rebuilds(s.Name) {
		return
	}
	var ranges []string
	for _, f := range j.facts.Partitions {
		h := &f.Sinks[i]
		if f.Chain == nil || h.Coverage.Len() > 0 || h.expired.missing > 0 {
			continue
		}
		if old := h.Noted.Within(record.Span{From: h.Deleted.To, To: f.Chain.Genesis}); old.Len() > 0 {
			ranges = append(ranges, fmt.Sprintf("%v of %v", old, f.Partition))
		}
	}
	if len(ranges) > 0 {
		j.unchecked(Finding{Kind: "sink", Sink: s.Name}, "sink %s has written offsets %s, which raw no longer has, but its table is now missing or empty; "+
			"if it was dropped, restore it from a backup, or start a node, which records the loss and loads the remaining records", s.Name, change.FirstNames(ranges))
	}
}

// uncountedRows names the results of partlyDeleted. It is only a note, because a table with retain almost always has such a range.
func (j *judge) uncountedRows(i int) {
	var ranges []string
	for _, f := range j.facts.Partitions {
		if span := f.Sinks[i].expired.uncounted; !span.Empty() {
			ranges = append(ranges, fmt.Sprintf("%v of %v", span, f.Partition))
		}
	}
	if len(ranges) > 0 {
		j.note("not checked: whether sink %s has its rows at offsets %s; raw no longer has them, and they were counted together with rows that have expired",
			j.facts.Sinks[i].Name, change.FirstNames(ranges))
	}
}

// inexactErasures reports that the counts of sink i may pass although rows are lost. An offset of a derived table can have
// any number of rows, so the rows that a request has erased outside the counted spans can excuse others inside them.
func (j *judge) inexactErasures(i int) {
	inexact := func(f PartitionFacts) bool { return f.Sinks[i].expired.partial && f.Sinks[i].expired.erased > 0 }
	if s := j.facts.Sinks[i]; s.Derived && slices.ContainsFunc(j.facts.Partitions, inexact) {
		j.note("`twgd forget` may have erased rows of sink %s in ranges that the audit does not count, such as those that have expired since; "+
			"each such row can hide the loss of one other row older than raw", s.Name)
	}
}
