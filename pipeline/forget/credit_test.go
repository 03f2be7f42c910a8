package forget_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

// interruptedSink commits each row on its own, and loses its result after one of these commits.
type interruptedSink struct {
	rows    map[int64]record.Record
	commits int // until the failure, or 0 for none
}

var errInterrupted = errors.New("interrupted")

func (s *interruptedSink) remove(erase bool, selected func(record.Record) bool) (sinks.EraseResult, error) {
	out := sinks.EraseResult{Keys: map[string]bool{}}
	for offset, r := range s.rows {
		if !selected(r) {
			continue
		}
		out.Rows++
		out.Keys[string(r.Key)] = true
		if !erase {
			continue
		}
		delete(s.rows, offset)
		s.commits--
		if s.commits == 0 {
			return sinks.EraseResult{}, errInterrupted
		}
	}
	return out, nil
}

func (s *interruptedSink) Erase(_ context.Context, _ record.Partition, records []sinks.Erased) (sinks.EraseResult, error) {
	return s.remove(true, func(r record.Record) bool {
		return slices.ContainsFunc(records, func(e sinks.Erased) bool { return e.Offset == r.Offset })
	})
}

func (s *interruptedSink) Search(_ context.Context, _ record.Partition, q sinks.Query) (sinks.EraseResult, error) {
	return s.remove(q.Erase, func(r record.Record) bool { return r.Offset < q.Below && q.Matches(&r) })
}

func (s *interruptedSink) ReadRows(_ context.Context, _ record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		for _, offset := range slices.Sorted(maps.Keys(s.rows)) {
			if offsets.Overlaps(record.Span{From: offset, To: offset + 1}) && !yield(sinks.StoredRow{Offset: offset, Layout: &sinks.RowLayout{}}, nil) {
				return
			}
		}
	}
}

func TestAnInterruptedSinkHasEachOldRowCountedOnce(t *testing.T) {
	const selected = 4
	for name, selection := range map[string]forget.Selection{
		"by key":  {Keys: [][]byte{[]byte("3")}},
		"by rows": {Records: map[string][]record.Span{orders.Path(): {{From: 1, To: 1 + selected}}}},
	} {
		for commit := range selected + 1 {
			t.Run(fmt.Sprint(name, " after commit ", commit), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					d := newDesk(t, storetest.NewFaultBucket())
					sink := &interruptedSink{rows: d.rows, commits: commit}
					d.sinks[0].Eraser, d.sinks[0].Rows = sink, &forget.Rows{RowReader: sink}
					d.put(0, 20)
					d.fold()
					d.fold()
					d.put(20, 22)
					d.drop(20)
					time.Sleep(time.Second)
					r, err := forget.Add(t.Context(), d.bucket, "s", "", selection)
					d.must(err)
					d.work()
					err = d.worker.Work(t.Context())
					if errors.Is(err, errInterrupted) != (commit > 0) {
						t.Fatalf("the first attempt has ended with %v", err)
					}
					d.work()
					d.must(d.worker.Work(t.Context()))

					located, older, err := r.RemovedFrom(t.Context(), d.bucket, "s", "lake", false, orders)
					d.must(err)
					excused := older.Rows
					for _, one := range located {
						excused += one.Rows
					}
					is := d.step(r, forget.Sinks)
					if excused != selected || len(d.rows) != 22-selected || len(is.Matched) != len(selection.Keys) {
						t.Errorf("audits excuse %d rows, and %d are left; the progress is %+v", excused, len(d.rows), is)
					}
				})
			})
		}
	}
}
