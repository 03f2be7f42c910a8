package lane

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// padded returns a value of which about a hundred make a portion.
func padded(n int64, more string) string {
	return fmt.Sprintf(`{"n":%d%s%s}`, n, more, strings.Repeat(" ", 10_000))
}

// roomyLane returns a lane whose queue has room for many portions.
func (s *sparse) roomyLane(workers int) *Lane {
	l := s.lane()
	l.opt.Workers = workers
	l.Limit(Limits{Queue: 256 << 20, MaxRecord: 500_000, Roll: sinks.Roll{Age: time.Second}, Deadline: time.Hour})
	l.Fill(part, record.Span{})
	return l
}

func (s *sparse) offer(l *Lane, from, to int64) *Offered {
	o := NewOffered(s.batch(part, record.Span{From: from, To: to}), time.Now(), NewIDs(part))
	l.Offer(o)
	return o
}

// observer is a table that notes the ids and columns that it gets.
type observer struct {
	*sparse
	failAt  int64 // the first Add with this offset fails
	ids     map[int64]record.ID
	columns []string
}

type observingWriter struct {
	sinks.Writer
	table *observer
}

func (o *observer) Begin() (sinks.Writer, error) {
	w, err := o.sparse.Begin()
	return &observingWriter{w, o}, err
}

func (w *observingWriter) Add(b *sinks.Batch) error {
	if b.Span.From <= w.table.failAt && w.table.failAt < b.Span.To {
		w.table.failAt = -1
		return errors.New("refused")
	}
	for i, r := range b.Records {
		w.table.ids[r.Offset] = b.IDs[i]
	}
	w.table.columns = nil
	for _, f := range b.Values.Shape().Fields {
		w.table.columns = append(w.table.columns, fmt.Sprint(f.Name, " ", f.Type))
	}
	return w.Writer.Add(b)
}

// The records have new fields, values that fill a slice before the end of their portion, and rejects.
func TestOnePartitionGivesTheSameRowsWithAnyNumberOfWorkers_Slow(t *testing.T) {
	const records = 900
	value := func(o int64) string {
		switch {
		case o%97 == 0:
			return "malformed"
		case o/50 == 4:
			return padded(o, `,"items":[`+strings.Repeat("null,", 100)+"null]")
		case o == 260:
			return padded(o, `,"z":"text"`)
		case o > 400:
			return padded(o, `,"a":1,"z":2`)
		}
		return padded(o, "")
	}
	write := func(workers int, failAt int64) (o *observer) {
		synctest.Test(t, func(t *testing.T) {
			o = &observer{sparse: &sparse{value: value}, failAt: failAt, ids: map[int64]record.ID{}}
			l := o.roomyLane(workers)
			l.opt.Sink = o
			o.offer(l, 0, 600)
			o.offer(l, 600, records)
			runFor(t.Context(), l, 3*time.Second)
		})
		return o
	}
	want := write(1, -1)
	if n := len(want.numbers); n+len(want.rejects) != records || len(want.rejects) != 10 || !slices.IsSorted(want.numbers) {
		t.Fatalf("one worker wrote %d rows and %d rejects", n, len(want.rejects))
	}
	for name, got := range map[string]*observer{"2 workers": write(2, -1), "8 workers": write(8, -1), "a failure in a batch": write(8, 450)} {
		if name == "a failure in a batch" { // the table takes the reread rows after later ones
			slices.Sort(got.numbers)
		}
		if !slices.Equal(got.numbers, want.numbers) || len(got.rejects) != len(want.rejects) || !reflect.DeepEqual(got.ids, want.ids) {
			t.Errorf("%s: %d rows and %d rejects, or their ids, differ from those of one worker", name, len(got.numbers), len(got.rejects))
		}
		if !slices.Equal(got.columns, want.columns) {
			t.Errorf("%s: the columns are %v, want %v", name, got.columns, want.columns)
		}
	}
}

func TestLaterPortionsAreDecodedAheadAndAddedInOrder(t *testing.T) {
	s := &sparse{value: func(o int64) string { return padded(o, "") }}
	l := s.roomyLane(3)
	o := s.offer(l, 0, 250)
	if err := siftAll(t.Context(), l.values.first, NewOffered(o.Batch, time.Now(), o.maker).Rows(), 0, maxSlice, func(sifted) error { return nil }); err != nil {
		t.Fatal(err)
	}
	release := block(o, 0)
	l.opened = true
	r := l.newRound(time.Now())
	r.start(t.Context())
	for range 2 {
		j := <-r.done
		if r.ended(t.Context(), j); !j.decoded || len(l.filling) > 0 {
			t.Fatalf("%v: decoded is %t, and there are %d loads before the first portion is decoded", j.span, j.decoded, len(l.filling))
		}
	}
	release()
	r.ended(t.Context(), <-r.done)
	if got := l.units[unitKey{}].open.sink.(*sparseWriter).numbers; len(got) != 250 || !slices.IsSorted(got) {
		t.Errorf("the load has the rows %v", got)
	}
}
