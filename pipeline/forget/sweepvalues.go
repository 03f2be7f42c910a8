package forget

import (
	"context"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/sinks"
)

// valueSweep applies the conditions of a request to the rows in a sink's history that are older than raw, and to those
// in other programs' files.
type valueSweep struct {
	*Worker
	sink    Sink
	matcher *matcher
	rows    map[record.Partition]sinks.Sought

	keys      map[string]bool // of the matching rows; the empty one stands for a row without a key
	judges    map[record.Partition]*rowJudge
	undecided map[record.Partition]spanList       // by the rows' own values
	doubtful  map[record.Partition]record.SpanSet // by the current rows of all sinks too
}

// sweepFunc is sinks.Sweeper.Sweep, or a search of other programs' files.
type sweepFunc func(context.Context, sinks.SweepQuery) (sinks.EraseResult, error)

// sweepSink sweeps one sink. A row in its history may lack the fields, for example because they are masked. The rows that
// other sinks have of that record then decide.
func (w *Worker) sweepSink(ctx context.Context, sink Sink, sweep sweepFunc, selection *Selection, m *matcher, q sinks.SweepQuery) (sinks.EraseResult, error) {
	if sink.Rows == nil || !m.needsRecords() || m.file != "" {
		return sweep(ctx, q)
	}
	s := &valueSweep{Worker: w, sink: sink, matcher: m, rows: q.Rows, keys: map[string]bool{}, judges: map[record.Partition]*rowJudge{},
		undecided: map[record.Partition]spanList{}, doubtful: map[record.Partition]record.SpanSet{}}
	q.Decide = func(p record.Partition, row sinks.StoredRow) (bool, bool, error) {
		if !selection.Includes(p) {
			return false, true, nil
		}
		return s.decide(ctx, p, row)
	}
	result, err := sweep(ctx, q)
	if err != nil {
		return result, err
	}
	maps.Copy(s.keys, result.Keys)
	result.Keys = s.keys
	for p, offsets := range s.undecided {
		if err := s.findDoubtful(ctx, p, offsets.set()); err != nil {
			return result, err
		}
	}
	if len(s.doubtful) == 0 {
		return result, nil
	}
	again, err := sweep(ctx, q) // names the files that have those rows
	result.Others = again.Others
	return result, err
}

// decide implements sinks.SweepQuery.Decide.
func (s *valueSweep) decide(ctx context.Context, p record.Partition, row sinks.StoredRow) (selected, known bool, err error) {
	s.calling.Lock()
	defer s.calling.Unlock()
	if s.judges[p] == nil {
		s.judges[p], err = s.newRowJudge(ctx, s.sink, s.matcher, p)
		if err != nil {
			return false, false, err
		}
	}
	v, err := s.judges[p].decide(ctx, row)
	if v == equals {
		s.keys[string(recordOf(row).Key)] = true
	}
	switch {
	case v != unknown || err != nil:
		return v == equals, true, err
	case s.rows[p].Offsets.Overlaps(only(row.Offset)):
		return true, true, nil
	case row.Layout.Shared || row.Offset < 0:
		return false, false, nil
	case row.Offset >= s.rows[p].Older: // the search of raw has decided
		return false, true, nil
	}
	offsets := s.undecided[p]
	offsets.add(row.Offset)
	s.undecided[p] = offsets
	return false, !s.doubtful[p].Overlaps(only(row.Offset)), nil
}

// findDoubtful notes those of the offsets for which no current row shows that the record does not match. It leaves out
// the records that another open request erases, since that request removes or reports their files.
func (s *valueSweep) findDoubtful(ctx context.Context, p record.Partition, offsets record.SpanSet) error {
	ledger, err := restore.Load(ctx, s.opt.Raw, p)
	if err != nil {
		return err
	}
	is := Progress{NextRow: hull(offsets).From, Older: hull(offsets).To}
	for s.searchesRows(s.matcher, &is, ledger) && is.NextRow < is.Older {
		found, err := s.searchRows(ctx, s.matcher, p, &is)
		if err != nil {
			return err
		}
		offsets = offsets.Difference(found.allDecided().Within(found.span).Difference(found.offsets()))
	}
	requests, err := List(ctx, s.opt.Bucket, s.opt.Stream)
	if err != nil {
		return err
	}
	open := slices.DeleteFunc(requests, func(r Request) bool { return !r.Ended.IsZero() })
	erased, err := ErasedIn(ctx, s.opt.Bucket, s.opt.Stream, open, p)
	offsets = offsets.Difference(erased.Offsets)
	if offsets.Len() > 0 {
		s.doubtful[p] = offsets
	}
	return err
}
