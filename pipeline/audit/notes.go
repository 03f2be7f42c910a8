package audit

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// countNotes reads the counts of the duplicate log. It runs after the sinks were read, because a
// duplicate is logged before the sink's coverage includes it.
func (a *auditor) countNotes(ctx context.Context) {
	a.Progress("counting dropped duplicates")
	if total, err := a.notes.Total(ctx); total == 0 && err == nil {
		return
	}
	_ = guard.Metered(asof.Now(ctx), guard.Requests, a.allPartitions(), func(ctx context.Context, f *PartitionFacts) (fault, _ error) {
		if f.Chain != nil {
			f.Dropped, fault = a.notes.Count(ctx, f.Partition, record.Span{From: f.Chain.Genesis, To: f.Chain.Next})
		}
		return fault, nil
	}, func(_ *PartitionFacts, fault error) error {
		a.notesFault(fault)
		return nil
	}) // it fails only if ctx ends, which gather reports
}

// notesFault records an error of the duplicate log: as damage, or as the reason why dropped
// duplicates are unknown.
func (a *auditor) notesFault(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err == nil:
	case !errors.Is(err, avrofile.ErrDamaged):
		a.facts.Notes = err.Error()
	case !slices.Contains(a.facts.Damage, err.Error()):
		a.facts.Damage = append(a.facts.Damage, err.Error())
	}
}

// readNotes reads the whole duplicate log of a partition if the counts are not enough: if
// everything must be read, or if a sink has rejected records, which may be originals.
func (a *auditor) readNotes(ctx context.Context, f *PartitionFacts) {
	if !a.Full && !a.Rows && (f.Dropped == 0 || !a.rejects) {
		return
	}
	var count int64
	pairs := make([][]pair, len(f.Sinks))
	var open []raw.Duplicate
	flush := func() {
		a.pairRejected(ctx, f, open, pairs)
		open = open[:0]
	}
	err := a.notes.Each(ctx, f.Partition, record.Span{From: f.Chain.Genesis, To: f.Chain.Next}, func(d raw.Duplicate) {
		count++
		if open = append(open, d); len(open) >= notesAhead {
			flush()
		}
	})
	flush()
	a.notesFault(err)
	f.Dropped = count
	for i := range f.Sinks {
		f.Sinks[i].LackingContent = a.lackingContent(ctx, f.Partition, i, pairs[i])
	}
}

// pair is a record that was dropped for a sink, and its original, which the sink has rejected.
type pair struct {
	dropped  int64
	original rejects.Rejected
}

// pairRejected records the sinks that have rejected the originals of dropped records.
func (a *auditor) pairRejected(ctx context.Context, f *PartitionFacts, dropped []raw.Duplicate, pairs [][]pair) {
	if len(dropped) == 0 || !a.rejects {
		return
	}
	originals := map[[8]byte]bool{}
	for i := range dropped {
		originals[dropped[i].Original] = true
	}
	found, err := a.trail.Tails(ctx, originals)
	if err != nil {
		a.trailFault(err)
		return
	}
	for i := range a.Sinks {
		h := &f.Sinks[i]
		for _, d := range dropped {
			at, ok := found.Rejected(a.Sinks[i].Name, d.Original)
			if !ok || !h.Coverage.Covers(only(d.Offset)) {
				continue
			}
			rejected := false // the dropped record itself, when recovery wrote it
			for _, set := range h.Trail {
				rejected = rejected || set.Covers(only(d.Offset))
			}
			if !rejected {
				pairs[i] = append(pairs[i], pair{d.Offset, at})
			}
		}
	}
}

func only(offset int64) record.Span { return record.Span{From: offset, To: offset + 1} }

// lackingContent returns the dropped records whose content a sink lacks. Recovery may have written
// the record, and a later attempt may have written the original. Neither happens in a file. If the
// sink does not answer, all are returned.
func (a *auditor) lackingContent(ctx context.Context, p record.Partition, i int, pairs []pair) (dropped record.SpanSet) {
	s := a.sinkFacts(i)
	for _, of := range pairs {
		dropped.Add(only(of.dropped))
	}
	needless, _ := a.derivedWhere(ctx, p, i, dropped, filteredOrFailsRule) // after an error, the rest stay findings
	if dropped = dropped.Difference(needless); dropped.Len() == 0 || !s.readable() {
		return dropped
	}
	for _, had := range a.there(ctx, i, p, dropped).Spans() {
		dropped.Remove(had)
	}
	if s.Files || dropped.Len() == 0 {
		return dropped
	}
	standing := map[record.Partition]record.SpanSet{}
	for _, of := range pairs {
		if at := of.original; at != (rejects.Rejected{}) && dropped.Covers(only(of.dropped)) {
			set := standing[at.Partition]
			set.Add(only(at.Offset))
			standing[at.Partition] = set
		}
	}
	for q, set := range standing {
		standing[q] = a.there(ctx, i, q, set)
	}
	var lacking record.SpanSet
	for _, of := range pairs {
		if dropped.Covers(only(of.dropped)) && !standing[of.original.Partition].Covers(only(of.original.Offset)) {
			lacking.Add(only(of.dropped))
		}
	}
	return lacking
}

// there returns the offsets of a set that sink i has; if it does not answer, those known by then.
func (a *auditor) there(ctx context.Context, i int, p record.Partition, set record.SpanSet) record.SpanSet {
	found, err := a.rowsOf(i).Present(ctx, p, set)
	a.sinkFault(i, err)
	return found
}

// rowsOf returns the Count of sink i, for one partition at a time unless its tables are small.
func (a *auditor) rowsOf(i int) sinks.Rows {
	return func(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error) {
		share := a.countingShare(i, p.Topic)
		if err := a.counting.Acquire(ctx, share); err != nil {
			return nil, err
		}
		defer a.counting.Release(share)
		return a.Sinks[i].Sink.Count(guard.Unmetered(ctx), p, spans)
	}
}

// notesAhead is how many offsets of the duplicate log are read ahead.
const notesAhead = 100_000

// dropping finds the dropped records while a chain is read. It reads the log ahead, so that not
// every batch needs a request.
type dropping struct {
	notes *raw.DuplicateLog
	p     record.Partition
	ids   *record.Hasher
	to    int64 // end of what named includes
	named []raw.Duplicate
}

// in returns the offsets of the dropped records in b. Batches must come in order.
func (d *dropping) in(ctx context.Context, b *record.Batch) (offsets []int64, err error) {
	if b.Next > d.to {
		d.to = max(b.Next, b.First+notesAhead)
		d.named, err = d.notes.Within(ctx, d.p, record.Span{From: b.First, To: d.to})
		if err != nil && !errors.Is(err, avrofile.ErrDamaged) {
			d.to = 0
			return nil, err
		}
	}
	for i := range b.Records {
		r := &b.Records[i]
		for len(d.named) > 0 && d.named[0].Offset < r.Offset {
			d.named = d.named[1:]
		}
		if len(d.named) > 0 && d.named[0].Offset == r.Offset && d.named[0].ID == d.ids.ID(r) {
			offsets = append(offsets, r.Offset)
		}
	}
	return offsets, nil
}

// counter counts, while a chain is read, the records of raw within a sink's coverage, by windows of
// offsets.
type counter struct {
	window   int64
	spans    []record.Span // of the coverage, ascending
	rejected record.SpanSet
	at       int // the span with the last offset, or the next span
	windows  map[place]*Rows

	table *derivation // nil unless the sink takes a derived table
	err   error       // why its rows cannot be computed
}

// place is a window of a span.
type place struct {
	span   int
	window int64
}

// counters returns a counter for each sink, or nil if rows are not counted.
func (a *auditor) counters(ctx context.Context, f *PartitionFacts) []*counter {
	if !a.Rows {
		return nil
	}
	out := make([]*counter, len(a.Sinks))
	for i := range out {
		h := &f.Sinks[i]
		out[i] = &counter{window: a.Window, spans: h.Coverage.Within(h.expected(f.Chain)).Spans(), windows: map[place]*Rows{}}
		out[i].rejected = h.excused().All()
		out[i].table, out[i].err = a.derivation(ctx, f.Partition, i)
	}
	return out
}

// take counts the records of a batch. Batches must come in order. dropped has the offsets of the
// dropped records, ascending.
func (c *counter) take(ctx context.Context, b *record.Batch, dropped []int64) {
	if c.table != nil {
		c.takeDerived(ctx, b, dropped)
		return
	}
	for i := range b.Records {
		c.count(b.Records[i].Offset, dropped)
	}
}

// count counts a record if it is covered, and returns its window. needed is false if it may lack a row.
func (c *counter) count(o int64, dropped []int64) (r *Rows, needed bool) {
	for c.at < len(c.spans) && c.spans[c.at].To <= o {
		c.at++
	}
	if c.at == len(c.spans) || o < c.spans[c.at].From {
		return nil, false
	}
	r = c.in(o)
	r.Records++
	if c.rejected.Covers(record.Span{From: o, To: o + 1}) {
		r.Rejected++
	} else if _, found := slices.BinarySearch(dropped, o); found {
		r.Dropped++
	} else {
		needed = true
	}
	return r, needed
}

// in returns the window with an offset of the span at c.at.
func (c *counter) in(o int64) *Rows {
	k := o / c.window
	at := place{c.at, k}
	r := c.windows[at]
	if r == nil {
		r = &Rows{Span: record.Span{From: k * c.window, To: (k + 1) * c.window}.Intersect(c.spans[c.at])}
		c.windows[at] = r
	}
	return r
}

// whole adds up the windows of each span.
func (c *counter) whole() []Rows {
	out := make([]Rows, len(c.spans))
	for i := range out {
		out[i].Span = c.spans[i]
	}
	for at, r := range c.windows {
		out[at.span].Records += r.Records
		out[at.span].Rejected += r.Rejected
		out[at.span].Dropped += r.Dropped
		out[at.span].Derived += r.Derived
		out[at.span].Optional += r.Optional
	}
	return out
}

// countRows counts the rows of a sink by whole spans. If a count does not match raw, it counts the
// span's windows to locate the difference.
func (a *auditor) countRows(ctx context.Context, f *PartitionFacts, i int, c *counter) {
	s, h := a.sinkFacts(i), &f.Sinks[i]
	if c.table != nil && c.err == nil {
		h.tables = c.table.tally
	}
	if s.hidesRows() {
		return
	}
	if h.underivable = c.err; c.err != nil {
		return
	}
	if s.Away != "" || s.Refuse != "" || h.unusable != "" {
		h.Uncount = cmp.Or(s.Away, s.Refuse, h.unusable)
		return
	}
	if len(f.Chain.Damage) > 0 {
		h.Uncount = "raw is corrupt"
		return
	}
	a.Progress("counting rows in sink " + s.Name)
	rows := c.whole()
	if err := a.count(ctx, f.Partition, i, rows); errors.Is(err, errors.ErrUnsupported) {
		a.updateSink(i, func(s *SinkFacts) { s.Uncountable = true })
		return
	} else if errors.Is(err, objstore.ErrArchived) {
		h.underivable = err
		return
	} else if err != nil && !s.Files && a.facts.hasTwin(f.Partition.Topic, f.Partition.Number) {
		h.sharesOffsets = true
		return
	} else if err != nil {
		h.Uncount = reason(err)
		h.corruptFrom = corruptFrom(err, f.Chain, record.SpanSet{})
		return
	}
	h.Rows = []Rows{}
	for n, r := range rows {
		if r.missing() == 0 && r.extra() == 0 {
			h.Rows = append(h.Rows, r)
			continue
		}
		parts := c.parts(n)
		if err := a.count(ctx, f.Partition, i, parts); err != nil {
			h.Uncount = reason(err)
			return
		}
		a.rereadDeleted(ctx, i, f)
		parts = slices.DeleteFunc(parts, func(r Rows) bool { return r.missing() > 0 && r.Overlaps(h.Deleted) })
		h.Rows = append(h.Rows, parts...)
	}
}

// parts returns the windows of span n, including those without records in raw.
func (c *counter) parts(n int) (out []Rows) {
	s := c.spans[n]
	for at := s.From; at < s.To; {
		k := at / c.window
		if r := c.windows[place{n, k}]; r != nil {
			out = append(out, *r)
		} else {
			out = append(out, Rows{Span: record.Span{From: k * c.window, To: (k + 1) * c.window}.Intersect(s)})
		}
		at = min(s.To, (k+1)*c.window)
	}
	return out
}

func (a *auditor) count(ctx context.Context, p record.Partition, i int, rows []Rows) error {
	if len(rows) == 0 {
		return nil
	}
	spans := make([]record.Span, len(rows))
	for n := range rows {
		spans[n] = rows[n].Span
	}
	counts, err := a.rowsOf(i)(ctx, p, spans)
	if err != nil {
		return err
	}
	for n := range rows {
		rows[n].Rows = counts[n]
	}
	return nil
}
