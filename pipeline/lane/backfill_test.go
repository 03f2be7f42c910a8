package lane

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// blocks is a raw store that returns the records of a sparse in small blocks.
type blocks struct {
	*sparse
	size   int64                   // offsets in a block
	before func(first int64) error // is called before each block
	bytes  atomic.Int64            // of all blocks so far
}

func (r *blocks) Read(_ context.Context, p record.Partition, span record.Span, f func(*record.Batch) error) error {
	for at := span.From; at < span.To; at += r.size {
		if err := r.before(at); err != nil {
			return err
		}
		b := r.batch(p, record.Span{From: at, To: min(at+r.size, span.To)})
		r.bytes.Add(b.Bytes)
		if err := f(b); err != nil {
			return err
		}
	}
	return nil
}

// backfillWindows writes consecutive windows of a size, and returns their results.
func backfillWindows(t *testing.T, l *Lane, count int, size int64) []error {
	results, windows := slices.Repeat([]error{errors.New("not ended")}, count), make([]Window, count)
	for i := range windows {
		windows[i] = Window{Partition: part, Span: record.Span{From: int64(i) * size, To: int64(i+1) * size},
			Begin: t.Context, End: func(err error) { results[i] = err }}
	}
	if err := l.BackfillAll(t.Context(), windows); err != nil {
		t.Error(err)
	}
	if l.mu.working != 0 {
		t.Errorf("%d bytes are still charged", l.mu.working)
	}
	return results
}

// Later windows arrive first, and have the new fields in another order and with other types.
func TestWindowsInFlightGiveTheColumnsOfASerialLoad(t *testing.T) {
	const windows, size = 6, 20
	value := func(o int64) string {
		switch {
		case o == 17:
			return padded(o, `,"z":"text"`)
		case o == 25:
			return padded(o, `,"m":true`)
		case o >= 40:
			return padded(o, `,"a":1,"m":2,"z":3`)
		}
		return padded(o, "")
	}
	write := func(workers int, delay func(first int64) time.Duration) (o *observer) {
		synctest.Test(t, func(t *testing.T) {
			o = &observer{sparse: &sparse{value: value}, failAt: -1, ids: map[int64]record.ID{}}
			l := o.roomyLane(workers)
			l.opt.Sink = o
			l.opt.Misfits = nil
			l.opt.Raw = &blocks{sparse: o.sparse, size: 5, before: func(first int64) error { time.Sleep(delay(first)); return nil }}
			if err := errors.Join(backfillWindows(t, l, windows, size)...); err != nil {
				t.Error(err)
			}
		})
		return o
	}
	want := &observer{sparse: &sparse{value: value}, failAt: -1, ids: map[int64]record.ID{}}
	synctest.Test(t, func(t *testing.T) { // the lane's own load, with one worker
		l := want.roomyLane(1)
		l.opt.Sink = want
		l.opt.Misfits = nil
		for at := int64(0); at < windows*size; at += 5 {
			want.offer(l, at, at+5)
		}
		runFor(t.Context(), l, 3*time.Second)
	})
	for seed := range uint64(4) {
		got := write(2+2*int(seed), func(first int64) time.Duration {
			jitter := rand.New(rand.NewPCG(seed, uint64(first))).Int64N(20)
			return time.Duration(windows*size-first+jitter) * time.Millisecond
		})
		if len(got.numbers) != windows*size || !slices.Equal(got.numbers, want.numbers) || !slices.Equal(got.columns, want.columns) {
			t.Errorf("seed %d: %d rows with the columns %v, want %d in order with %v", seed, len(got.numbers), got.columns, len(want.numbers), want.columns)
		}
	}
}

// stalledTable is a table whose commits wait until a channel is closed.
type stalledTable struct {
	*sparse
	resume chan struct{}
}

type stalledWriter struct {
	sinks.Writer
	resume chan struct{}
}

func (s stalledTable) Begin() (sinks.Writer, error) {
	w, err := s.sparse.Begin()
	return stalledWriter{w, s.resume}, err
}

func (w stalledWriter) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	<-w.resume
	return w.Writer.Commit(ctx, report)
}

// The backlog is ten times the queue, and each record takes as much memory in columns as in raw.
func TestWindowsInFlightStayWithinTheQueueWhileACommitWaits(t *testing.T) {
	const queue, windows, size = 2 << 20, 10, 200
	synctest.Test(t, func(t *testing.T) {
		s := &sparse{value: func(o int64) string { return padded(o, `,"items":[null,null,null,null,null,null,null,null,null,null]`) }}
		table, raw := stalledTable{s, make(chan struct{})}, &blocks{sparse: s, size: 5, before: func(int64) error { return nil }}
		l := s.lane()
		l.opt.Sink, l.opt.Raw = table, raw
		l.Limit(Limits{Queue: queue, Roll: sinks.Roll{Age: time.Hour}})
		ended := make(chan error)
		go func() { ended <- errors.Join(backfillWindows(t, l, windows, size)...) }()

		synctest.Wait()
		l.mu.Lock()
		charged, room := l.mu.working, l.mu.working+queue/8 <= queue
		l.mu.Unlock()
		if read := raw.bytes.Load(); read > queue || charged < s.held+queue/prefetchShare || !room {
			t.Errorf("%d bytes are read, %d are in loads, and %d of %d are charged", read, s.held, charged, queue)
		}
		close(table.resume)
		if err := <-ended; err != nil || len(s.numbers) != windows*size || s.peak > queue/2+2*s.most {
			t.Errorf("%d rows, with up to %d bytes in loads: %v", len(s.numbers), s.peak, err)
		}
	})
}

func TestWindowThatCannotBeReadLeavesTheOthersInFlightUnharmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, corrupt := &sparse{value: func(o int64) string { return padded(o, "") }}, errors.New("corrupt")
		l := s.roomyLane(2)
		l.opt.Raw = &blocks{sparse: s, size: 5, before: func(first int64) error {
			if first == 15 {
				return corrupt
			}
			return nil
		}}
		if got := backfillWindows(t, l, 4, 10); !slices.Equal(got, []error{nil, corrupt, nil, nil}) {
			t.Errorf("the windows have ended with %v", got)
		}
		if len(s.numbers) != 35 || slices.Contains(s.numbers, 15) || !slices.IsSorted(s.numbers) {
			t.Errorf("the table has the rows %v", s.numbers)
		}
	})
}
