package forget

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/sinks"
)

// This file finds the records that are older than raw by the values of their rows. One sink that has the fields decides
// for all sinks, because they share offsets and ids.

// Rows reads a sink back.
type Rows struct {
	sinks.RowReader
	Coverage func(context.Context, record.Partition) (record.SpanSet, error)
	// Sources, or its result, is nil if no row follows a query.
	Sources func(context.Context, record.Partition) (sourceOf, error)
	// Lookup is that of an ability.Seeker, or nil.
	Lookup func(ctx context.Context, topic string) (ability.Lookup, error)
	// Table names the table that stores a topic.
	Table   func(topic string) string
	Replica bool
}

// sourceOf returns the field that a column of a row selects unchanged, or "". Unless it is certain, the column may also
// have been computed.
type sourceOf = func(offset int64, column string) (field string, certain bool)

// searchesRows reports whether Worker.searchRows applies. If a sink was unreachable during a restore of raw, sinks can
// have different records at one offset.
func (w *Worker) searchesRows(m *matcher, is *Progress, ledger restore.Ledger) bool {
	return is.Older > 0 && m.needsRecords() && m.file == "" && len(ledger.Clashes) == 0 &&
		slices.ContainsFunc(w.opt.Sinks, func(s Sink) bool { return s.Rows != nil })
}

// spanList collects offsets in any order.
type spanList []record.Span

func (l *spanList) add(offset int64) { *l = record.AppendOffset(*l, offset) }

func (l spanList) set() record.SpanSet {
	slices.SortFunc(l, func(a, b record.Span) int { return cmp.Compare(a.From, b.From) })
	return record.NewSpanSet(l...)
}

func only(offset int64) record.Span { return record.Span{From: offset, To: offset + 1} }

// olderRows is the result of a search of all sinks.
type olderRows struct {
	span               record.Span         // shrinks if it has more matches than a batch
	inRaw              record.SpanSet      // is left out of span, because the search of raw decides about it
	matches            map[int64]record.ID // the id is zero if no row has shown it
	decided, undecided map[string]spanList // the offsets of the rows, by sink
	rekeyed            string              // see Totals.Rekeyed
	foreign            foreignMatches
}

// limit keeps the first n matches.
func (o *olderRows) limit(n int) {
	if len(o.matches) > n {
		o.span.To = slices.Sorted(maps.Keys(o.matches))[n]
		maps.DeleteFunc(o.matches, func(offset int64, _ record.ID) bool { return offset >= o.span.To })
	}
}

func (o *olderRows) offsets() record.SpanSet {
	var all spanList
	for offset := range o.matches {
		all.add(offset)
	}
	return all.set()
}

// allDecided returns the offsets about which some sink could decide.
func (o *olderRows) allDecided() record.SpanSet {
	return slices.Concat(slices.Collect(maps.Values(o.decided))...).set()
}

// report adds the rows about which no sink could decide.
func (o *olderRows) report(p record.Partition, t *Totals) {
	decided := o.allDecided()
	for _, sink := range slices.Sorted(maps.Keys(o.undecided)) {
		left := o.undecided[sink].set().Within(o.span).Difference(decided)
		if left.Len() > 0 {
			t.skip(Unsearched{Sink: sink, Partition: p.String(), Offsets: hull(left), Cause: NoValues, Count: left.Len()})
		}
	}
}

// searchRows finds the next batch of matching rows from is.NextRow on, and advances that.
func (w *Worker) searchRows(ctx context.Context, m *matcher, p record.Partition, is *Progress) (*olderRows, error) {
	ledger, err := restore.Load(ctx, w.opt.Raw, p)
	if err != nil {
		return nil, err
	}
	inRaw, err := w.keptBeforeLost(ctx, p, ledger)
	if err != nil {
		return nil, err
	}
	o := &olderRows{span: record.Span{From: is.NextRow, To: is.Older}, inRaw: inRaw, matches: map[int64]record.ID{},
		decided: map[string]spanList{}, undecided: map[string]spanList{}, foreign: foreignMatches{}}
	seen := map[string]bool{}
	for _, s := range w.opt.Sinks {
		if s.Rows == nil {
			continue
		}
		if err := w.searchRowsOf(ctx, s, m, p, o, seen); err != nil {
			return nil, &sinkError{s.Name, err}
		}
	}
	o.limit(w.opt.Batch)
	o.setAsideForeign(p, m, &is.Totals)
	clashes, err := w.findClashes(ctx, p, o.offsets().Intersection(record.NewSpanSet(ledger.Lost...)))
	if err != nil {
		return nil, err
	}
	o.setAsideClashes(p, clashes, &is.Totals)
	o.report(p, &is.Totals)
	is.NextRow = o.span.To
	is.Rekeyed = cmp.Or(is.Rekeyed, o.rekeyed)
	is.Matched = m.numbers(is.Matched, seen)
	return o, nil
}

func (w *Worker) searchRowsOf(ctx context.Context, s Sink, m *matcher, p record.Partition, o *olderRows, seen map[string]bool) error {
	judge, err := w.newRowJudge(ctx, s, m, p)
	if err != nil {
		return err
	}
	var decided, undecided spanList
	for row, err := range s.Rows.ReadRows(ctx, p, record.NewSpanSet(m.narrow(p, o.span)).Difference(o.inRaw)) {
		if err != nil {
			return err
		}
		v, err := judge.decide(ctx, row)
		if err != nil {
			return err
		}
		id := ability.IDOf(row)
		o.foreign.note(s, row, id, v)
		if record.IsForeignID(id) {
			continue
		}
		if v == unknown {
			undecided.add(row.Offset)
			continue
		}
		decided.add(row.Offset)
		if v == differs || row.Offset >= o.span.To {
			continue
		}
		o.matches[row.Offset] = cmp.Or(o.matches[row.Offset], id)
		o.rekeyed = cmp.Or(o.rekeyed, m.keyUpdate(p, recordOf(row)))
		if len(m.filter.Keys) > 0 {
			seen[string(recordOf(row).Key)] = true
		}
		if len(o.matches) > 2*w.opt.Batch {
			o.limit(w.opt.Batch)
		}
	}
	o.decided[s.Name] = decided
	o.undecided[s.Name] = undecided
	return nil
}

// batchOlder is Worker.search for the records that are older than raw.
func (w *Worker) batchOlder(ctx context.Context, r *job, p record.Partition, is *Progress) error {
	o, err := w.searchRows(ctx, r.matcher, p, is)
	if err != nil {
		return err
	}
	for _, s := range w.opt.Sinks { // a sink that lacks the fields may be the only one that has, and needs, the ids
		unidentified := o.offsets().Intersection(o.undecided[s.Name].set())
		records, err := s.recordsAt(ctx, p, unidentified, nil)
		if err != nil {
			return err
		}
		for _, one := range records {
			o.matches[one.Offset] = cmp.Or(o.matches[one.Offset], one.ID)
		}
	}
	var records []found
	for _, offset := range slices.Sorted(maps.Keys(o.matches)) {
		records = append(records, found{offset, o.matches[offset].String()})
	}
	is.Step = Raw
	is.Untraced = len(records) > 0 && len(r.Select.Where) > 0
	return w.storeBatch(ctx, r, p, is, records)
}

// recordsAt identifies the records that have a row at some offsets. It adds their keys to seen, unless that is nil.
func (s Sink) recordsAt(ctx context.Context, p record.Partition, offsets record.SpanSet, seen map[string]bool) (records []sinks.Erased, err error) {
	err = s.eachRowAt(ctx, p, offsets, func(row sinks.StoredRow) {
		records = append(records, sinks.Erased{Offset: row.Offset, ID: ability.IDOf(row)})
		if seen != nil {
			seen[string(recordOf(row).Key)] = true
		}
	})
	if err != nil {
		return nil, err
	}
	return records, nil
}

// eachRowAt visits the rows of the records at some offsets.
func (s Sink) eachRowAt(ctx context.Context, p record.Partition, offsets record.SpanSet, visit func(sinks.StoredRow)) error {
	const spansPerRead = 1000
	for spans := range slices.Chunk(offsets.Spans(), spansPerRead) {
		for row, err := range s.Rows.ReadRows(ctx, p, record.NewSpanSet(spans...)) {
			if err != nil {
				return &sinkError{s.Name, err}
			}
			if !ability.MayBeOthers(row) {
				visit(row)
			}
		}
	}
	return nil
}

// countOlder adds the matching rows that are older than raw to a dry run, and returns their offsets.
func (d *dryRun) countOlder(ctx context.Context, p record.Partition, is *Progress) (all record.SpanSet, _ error) {
	for is.hasRowsToSearch() {
		o, err := d.searchRows(ctx, d.matcher, p, is)
		if err != nil {
			return all, err
		}
		matches := o.offsets()
		all.Union(matches)
		for sink, decided := range o.decided {
			rows := matches.Intersection(slices.Concat(decided, o.undecided[sink]).set())
			is.AddSink(sink, p, sinks.EraseResult{Rows: rows.Len()})
		}
	}
	return all, nil
}
