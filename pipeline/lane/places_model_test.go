package lane

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/fileranges"
)

// TestModelOfPlaces_Slow visits every state of two processes that fill one partition of one sink, one
// after the other and, while the former owner still writes, at the same time. Offsets are stored,
// offered with and without room, read from raw, committed with and without an answer; processes are
// killed, the partition moves, and a table loses rows that it had acknowledged. The lanes are real,
// but driven step by step.
//
// From every state, once the faults end, the sink must get all of raw, and each lane must know it.
// Files never overlap.
func TestModelOfPlaces_Slow(t *testing.T) {
	f := func(name string, files bool, offsets int64, events, least int) {
		t.Run(name, func(t *testing.T) {
			states, edges := explore(t, files, offsets, events)
			t.Logf("%d states, %d transitions", states, edges)
			if states < least {
				t.Errorf("only %d states", states)
			}
		})
	}
	if testing.Short() {
		f("table", false, 2, 1, 380)
		f("files", true, 2, 1, 190)
		return
	}
	f("table", false, 3, 2, 14_000)
	f("files", true, 4, 2, 20_000)
}

// explore visits the states breadth first. A state is what its shortest path leads to.
func explore(t *testing.T, files bool, offsets int64, events int) (states, edges int) {
	seen, queue := map[string]bool{}, [][]int{{}}
	for len(queue) > 0 {
		path := queue[0]
		queue = queue[1:]
		for a := range actions {
			next := append(slices.Clone(path), a)
			w := replay(t, files, offsets, events, path)
			if !actions[a].do(w) {
				continue
			}
			edges++
			w.check(next)
			key := w.key()
			if seen[key] {
				continue
			}
			seen[key] = true
			queue = append(queue, next)
			w.settle(next)
			if t.Failed() {
				return len(seen), edges
			}
		}
	}
	return len(seen), edges
}

func replay(t *testing.T, files bool, offsets int64, events int, path []int) *places {
	w := newPlaces(t, files, offsets, events)
	for _, a := range path {
		actions[a].do(w)
	}
	return w
}

func describe(path []int) string {
	var steps []string
	for _, a := range path {
		steps = append(steps, actions[a].name)
	}
	return strings.Join(steps, ", ")
}

// places is the state of the model.
type places struct {
	*testing.T
	files   bool
	offsets int64 // that are stored at the most
	events  int   // kills, moves and losses that are left
	raw     int64 // the next offset
	have    record.SpanSet
	written map[record.Span]bool // files
	bucket  *storetest.FaultBucket
	lanes   [2]*Lane
	owner   int
	state   string // what the file sink has, as raw keeps it
	answer  error  // of the next commit that lands
	silent  bool   // raw does not answer
}

var part = record.Partition{Topic: "p"}

func newPlaces(t *testing.T, files bool, offsets int64, events int) *places {
	w := &places{T: t, files: files, offsets: offsets, events: events, written: map[record.Span]bool{}, bucket: storetest.NewFaultBucket()}
	w.lanes = [2]*Lane{w.lane(0), w.lane(1)}
	w.lanes[0].Fill(part, record.Span{})
	return w
}

func (w *places) lane(i int) *Lane {
	opt := Options{Stream: "s", Name: "t", Sink: w, Raw: w, Queue: 1 << 40, Deadline: time.Hour, Roll: sinks.Roll{Age: time.Hour},
		Report: func(context.Context, []sinks.Reject) error { return nil }}
	if w.files {
		opt.Ranges = fileranges.New(fileranges.Options{Raw: statesOf{w, i}, Bucket: w.bucket, Stream: "s", Sink: "t", Cell: 2})
	}
	l := New(opt)
	l.opened = true
	return l
}

// step is an action of the model. It returns false if it cannot happen.
type step struct {
	name string
	do   func(*places) bool
}

var actions = func() (out []step) {
	add := func(name string, do func(*places) bool) { out = append(out, step{name, do}) }
	add("store", func(w *places) bool { return w.store(true) })
	add("store without room", func(w *places) bool { return w.store(false) })
	add("the partition moves", func(w *places) bool { return w.event(true) && w.move() })
	add("the table loses its last row", func(w *places) bool {
		spans := w.have.Spans()
		if w.files || len(spans) == 0 || !w.event(true) {
			return false
		}
		end := spans[len(spans)-1].To
		w.have.Remove(record.Span{From: end - 1, To: end})
		return true
	})
	for i, name := range []string{"a", "b"} {
		add(name+" asks", func(w *places) bool { return w.ask(i) })
		add(name+" reads", func(w *places) bool { return w.read(i) })
		add(name+" reads, and raw does not answer", func(w *places) bool {
			if !w.event(false) {
				return false
			}
			w.silent = true
			read := w.read(i)
			w.silent = false
			return read && w.event(true)
		})
		add(name+" gathers", func(w *places) bool { return w.gather(i) })
		add(name+" commits", func(w *places) bool { return w.commit(i, nil) })
		add(name+" commits without an answer", func(w *places) bool { return w.event(false) && w.commit(i, errors.New("no answer")) })
		add(name+" is killed", func(w *places) bool {
			if !w.event(true) {
				return false
			}
			w.lanes[i] = w.lane(i)
			if w.owner == i {
				w.lanes[i].Fill(part, record.Span{To: w.raw})
			}
			return true
		})
	}
	return out
}()

// event reports whether another fault may happen, and counts it if use is set.
func (w *places) event(use bool) bool {
	if w.events == 0 {
		return false
	}
	if use {
		w.events--
	}
	return true
}

func (w *places) store(room bool) bool {
	if w.raw == w.offsets {
		return false
	}
	l := w.lanes[w.owner]
	b := w.batch(record.Span{From: w.raw, To: w.raw + 1})
	w.raw++
	was := l.mu.released
	l.mu.released = was || !room
	l.Offer(NewOffered(b, time.Now(), NewIDs(part)))
	l.mu.released = was
	b.Release()
	return true
}

func (w *places) move() bool {
	w.lanes[w.owner].Revoked(part)
	w.owner = 1 - w.owner
	w.lanes[w.owner].Fill(part, record.Span{To: w.raw})
	return true
}

func (w *places) ask(i int) bool {
	c := w.lanes[i].mu.coverage[part]
	if c == nil || !c.live || c.known && (w.files || c.set.String() == w.have.String()) {
		return false
	}
	return w.lanes[i].Ask(w.Context(), part) == nil
}

func (w *places) read(i int) bool {
	l := w.lanes[i]
	p, g, _ := l.nextTurn(time.Now().Add(time.Hour))
	if g == nil {
		return false
	}
	l.endTurn(w.Context(), p, g, l.catchUp(w.Context(), p, g))
	return true
}

func (w *places) gather(i int) bool {
	l := w.lanes[i]
	if len(l.mu.queue) == 0 {
		return false
	}
	l.gather(context.Background(), time.Now().Add(time.Hour))
	return true
}

// commit closes the open load, commits the first closed one, and loses the answer if err is set.
func (w *places) commit(i int, err error) bool {
	l := w.lanes[i]
	for u := range l.filling {
		if !u.open.partial() {
			l.closeLoad(u)
		}
	}
	u := l.nextCommit(time.Now().Add(time.Hour))
	if u == nil {
		return false
	}
	o := l.startCommit(u, time.Now())
	if o.reserves {
		o.err = l.reserve(w.Context(), o.load, 0)
		o.apply(l, time.Now())
		return true
	}
	if w.answer = err; err != nil {
		w.events--
	}
	o.receipt, o.err = l.finishLoad(w.Context(), o.load)
	w.answer = nil
	o.apply(l, time.Now())
	return true
}

// settle lets both processes work without faults until nothing is left to do. An idle table is asked
// again now and then, which finds what it has lost.
func (w *places) settle(path []int) {
	for n := 0; ; n++ {
		busy := false
		for i := range w.lanes {
			busy = w.ask(i) || busy
			busy = w.read(i) || busy
			busy = w.gather(i) || busy
			busy = w.commit(i, nil) || busy
		}
		if !busy {
			break
		}
		if n > 100 {
			w.Fatalf("after %s the lanes never rest", describe(path))
		}
	}
	all := record.Span{To: w.raw}
	l := w.lanes[w.owner]
	set, known := l.Coverage(part)
	if w.have.Len() != w.raw || !known || !set.Covers(all) || l.Status().Behind.Records != 0 || l.Status().State != live {
		w.Errorf("after %s raw has %v, the sink %v, and the lane knows of %v: %+v", describe(path), all, w.have, set, l.Status())
	}
	for i, l := range w.lanes {
		if l.mu.bytes != 0 || len(l.Holding(part)) > 0 {
			w.Errorf("after %s lane %d still holds %v, %d bytes", describe(path), i, l.Holding(part), l.mu.bytes)
		}
	}
	w.check(path)
}

// check looks for files that overlap.
func (w *places) check(path []int) {
	total := int64(0)
	for s := range w.written {
		total += s.Len()
	}
	if w.files && total != w.have.Len() {
		w.Errorf("after %s files overlap: %v", describe(path), w.written)
	}
}

// key names the state.
func (w *places) key() string {
	var b strings.Builder
	fmt.Fprint(&b, w.raw, w.events, w.owner, w.have, len(w.written))
	for _, l := range w.lanes {
		c, g := l.mu.coverage[part], l.mu.progress[part]
		if c != nil {
			fmt.Fprint(&b, "|", c.set, c.known, c.live)
		}
		if g != nil {
			fmt.Fprint(&b, "|", g.raw, g.behind, g.queued, g.file)
		}
		for _, o := range l.mu.queue {
			fmt.Fprint(&b, "q", o.Batch.Span(), o.file)
		}
		for u := range l.filling {
			fmt.Fprint(&b, "l", u.open.sink.Spans()[part], u.open.file)
		}
		for _, u := range l.ready {
			for _, ld := range u.closed {
				fmt.Fprint(&b, "r", ld.sink.Spans()[part], ld.file)
			}
		}
	}
	if w.files {
		fmt.Fprint(&b, "|", w.state, len(w.bucket.Keys()))
	}
	return b.String()
}

func (w *places) batch(s record.Span) *record.Batch {
	b := &record.Batch{Partition: part, First: s.From, Next: s.To}
	for o := s.From; o < s.To; o++ {
		b.Records = append(b.Records, record.Record{Offset: o})
	}
	return b.Weigh(nil)
}

// Read and Written are the model's raw store.
func (w *places) Read(_ context.Context, _ record.Partition, s record.Span, f func(*record.Batch) error) error {
	b := w.batch(s.Intersect(record.Span{To: w.raw}))
	defer b.Release()
	return f(b)
}

func (w *places) Written(context.Context, record.Partition, int64) (time.Time, bool, error) {
	if w.silent {
		return time.Time{}, false, errors.New("raw does not answer")
	}
	return time.Now(), true, nil
}

// statesOf is how a process sees the states of sinks: only the owner of the partition changes them.
type statesOf struct {
	w    *places
	lane int
}

func (s statesOf) Head(context.Context, record.Partition) (sinks.Head, error) {
	return sinks.Head{Next: s.w.raw}, nil
}

func (s statesOf) SinkState(context.Context, record.Partition, string) (string, error) {
	return s.w.state, nil
}

func (s statesOf) SetSinkState(_ context.Context, p record.Partition, sink string, _ time.Duration, edit func(string) (string, bool)) (bool, error) {
	return s.NoteSinkState(p, sink, edit), nil
}

func (s statesOf) NoteSinkState(_ record.Partition, _ string, edit func(string) (string, bool)) bool {
	if s.w.owner == s.lane {
		s.w.state, _ = edit(s.w.state)
	}
	return s.w.owner == s.lane
}

// The rest is the model's sink.

func (w *places) Traits() sinks.Traits         { return sinks.Traits{Files: w.files} }
func (w *places) Open(context.Context) error   { return nil }
func (w *places) Close() error                 { return nil }
func (w *places) Begin() (sinks.Writer, error) { return &rows{w: w}, nil }

func (w *places) Coverage(context.Context, record.Partition) (record.SpanSet, error) {
	return w.have.Clone(), nil
}

func (w *places) Holds(_ context.Context, _ record.Partition, s record.Span) (bool, error) {
	return w.written[s], nil
}

func (w *places) First(context.Context, record.Partition) (first record.Span, err error) {
	for first = range w.written {
		break
	}
	return first, nil
}

func (w *places) Count(context.Context, record.Partition, []record.Span) ([]int64, error) {
	return nil, errors.ErrUnsupported
}

type rows struct {
	w    *places
	set  record.SpanSet
	size int64
}

func (r *rows) Add(b *sinks.Batch) error {
	r.set.Add(b.Span)
	r.size += b.Span.Len()
	return nil
}

func (r *rows) Size() sinks.Size { return sinks.Size{Rows: r.size, Held: r.size, Out: r.size} }
func (r *rows) Discard()         {}

func (r *rows) Spans() map[record.Partition]record.SpanSet {
	return map[record.Partition]record.SpanSet{part: r.set}
}

func (r *rows) Commit(context.Context, sinks.Report) (sinks.Receipt, error) {
	r.w.have.Union(r.set)
	receipt := sinks.Receipt{Spans: r.Spans()}
	if r.w.files {
		r.w.written[r.set.Spans()[0]] = true
	} else {
		receipt.Holds = map[record.Partition]record.SpanSet{part: r.w.have.Clone()}
	}
	return receipt, r.w.answer
}
