package pipetest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Table is a sink in memory. With files it writes create-only files, each with one span, whose rows
// have no key. Otherwise it is a table whose rows have their id as key, and which stores its
// coverage.
type Table struct {
	Files  bool
	Typed  bool                      // it wants the decoded values, and compares them with the records
	Reject func(*record.Record) bool // records that the sink rejects; set it before use
	Waits  func(offset int64) bool   // records that a commit leaves out for now; likewise

	mu       sync.Mutex
	fault    func(ctx context.Context, op string) error
	rows     map[record.Partition]map[int64]int // how often each offset exists
	ids      map[record.ID]held
	coverage map[record.Partition]*record.SpanSet
	files    map[record.Partition]map[record.Span]map[int64]bool
	calls    map[string]int
	links    int64 // connections made
	loads    int   // not discarded yet
	peak     int64
	wrong    []string
}

// NewTable returns an empty sink.
func NewTable(files bool) *Table {
	return &Table{Files: files, rows: map[record.Partition]map[int64]int{}, ids: map[record.ID]held{},
		coverage: map[record.Partition]*record.SpanSet{}, files: map[record.Partition]map[record.Span]map[int64]bool{}, calls: map[string]int{}}
}

// Fault is called before every call, with its name: open, begin, add, coverage, commit; and with
// "landed" after a commit, whose reply may be lost.
func (t *Table) Fault(f func(ctx context.Context, op string) error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.fault = f
}

func (t *Table) call(ctx context.Context, op string) error {
	t.mu.Lock()
	t.calls[op]++
	f := t.fault
	t.mu.Unlock()
	if f == nil {
		return nil
	}
	return f(ctx, op)
}

// Calls returns the number of calls of op.
func (t *Table) Calls(op string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.calls[op]
}

// Traits implements sinks.Sink.
func (t *Table) Traits() sinks.Traits { return sinks.Traits{Kind: "table", Files: t.Files} }

// Open implements sinks.Sink.
func (t *Table) Open(ctx context.Context) error { return t.call(ctx, "open") }

// Begin implements sinks.Sink.
func (t *Table) Begin() (sinks.Writer, error) {
	if err := t.call(context.Background(), "begin"); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loads++
	return &load{t: t, spans: map[record.Partition]record.SpanSet{}, shapes: map[string]*column.Shape{}}, nil
}

// Coverage implements sinks.Sink.
func (t *Table) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if err := t.call(ctx, "coverage"); err != nil {
		return record.SpanSet{}, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.coverage[p]; c != nil {
		return c.Clone(), nil
	}
	return record.SpanSet{}, nil
}

// Count implements sinks.Sink.
func (t *Table) Count(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error) {
	if err := t.call(ctx, "count"); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := make([]int64, len(spans))
	for i, s := range spans {
		for o, n := range t.rows[p] {
			if o >= s.From && o < s.To {
				counts[i] += int64(n)
			}
		}
	}
	return counts, nil
}

// Holds implements sinks.Spot.
func (t *Table) Holds(ctx context.Context, p record.Partition, s record.Span) (bool, error) {
	if err := t.call(ctx, "coverage"); err != nil {
		return false, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	_, there := t.files[p][s]
	return there, nil
}

// First implements sinks.Spot.
func (t *Table) First(ctx context.Context, p record.Partition) (first record.Span, err error) {
	if err := t.call(ctx, "coverage"); err != nil {
		return first, err
	}
	if names := t.Names(p); len(names) > 0 {
		first = names[0]
	}
	return first, nil
}

// Connections implements sinks.Linked.
func (t *Table) Connections() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.links
}

// Reconnect makes the next call use a new connection.
func (t *Table) Reconnect() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.links++
}

// Forget removes rows with their coverage, like a failover to a database server that lacks them.
func (t *Table) Forget(p record.Partition, s record.Span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, r := range t.ids {
		if r.p == p && r.offset >= s.From && r.offset < s.To {
			delete(t.rows[p], r.offset)
			delete(t.ids, id)
		}
	}
	t.coverage[p].Remove(s)
}

// Close implements sinks.Sink.
func (t *Table) Close() error { return nil }

// Rows returns the offsets of p, each with the number of its rows.
func (t *Table) Rows(p record.Partition) map[int64]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.rows[p])
}

// Names returns the files of p.
func (t *Table) Names(p record.Partition) []record.Span {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Keys(t.files[p]), func(a, b record.Span) int { return int(a.From - b.From) })
}

// Place adds a file that this table has not written.
func (t *Table) Place(p record.Partition, s record.Span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.files[p] == nil {
		t.files[p] = map[record.Span]map[int64]bool{}
	}
	t.files[p][s] = map[int64]bool{}
	if t.coverage[p] == nil {
		t.coverage[p] = &record.SpanSet{}
	}
	t.coverage[p].Add(s)
}

// Lose removes a file.
func (t *Table) Lose(p record.Partition, s record.Span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for o := range t.files[p][s] {
		delete(t.rows[p], o)
	}
	delete(t.files[p], s)
	t.coverage[p].Remove(s)
}

// Wrong lists the calls that broke the rules of sinks.Sink. open is the number of loads that were
// never discarded, peak the most bytes of one load.
func (t *Table) Wrong() (wrong []string, open int, peak int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.wrong, t.loads, t.peak
}

type held struct {
	p      record.Partition
	offset int64
	id     record.ID
	reject bool
}

type load struct {
	t         *Table
	rows      []held
	bytes     int64
	spans     map[record.Partition]record.SpanSet
	shapes    map[string]*column.Shape // by topic
	discarded bool
}

func (l *load) wrong(format string, args ...any) {
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	l.t.wrong = append(l.t.wrong, fmt.Sprintf(format, args...))
}

// Add implements sinks.Writer. It reads every byte of its arguments, and keeps none.
func (l *load) Add(b *sinks.Batch) error {
	if err := l.t.call(context.Background(), "add"); err != nil {
		return err
	}
	set := l.spans[b.Partition]
	if l.t.Files && len(l.spans) > 0 && (set.Len() == 0 || set.Spans()[0].To != b.Span.From) {
		l.wrong("%v does not follow %v in one file", b.Span, set)
	}
	if l.t.Typed != (b.Values != nil) || l.t.Typed && b.Values.Rows() != len(b.Records) {
		l.wrong("%v has values that do not belong to its records", b.Span)
		return nil
	}
	if l.t.Typed {
		if have := l.shapes[b.Partition.Topic]; have != nil && have != b.Values.Shape() {
			l.wrong("%v has other columns than the load", b.Span)
		}
		l.shapes[b.Partition.Topic] = b.Values.Shape()
	}
	h := record.NewHasher(b.Partition)
	for i := range b.Records {
		r := &b.Records[i]
		if err := Check(r); err != nil {
			l.wrong("%v", err)
		}
		if ids := h.IDs(nil, b.Records[i:i+1]); ids[0] != b.IDs[i] {
			l.wrong("offset %d has a wrong id", r.Offset)
		}
		if l.t.Typed {
			if got := string(b.Values.Row(i).AppendJSON(nil)); got != decoded(r) {
				l.wrong("offset %d is decoded as %s, want %s", r.Offset, got, decoded(r))
			}
		}
		l.rows = append(l.rows, held{b.Partition, r.Offset, b.IDs[i], l.t.Reject != nil && l.t.Reject(r)})
	}
	set.Add(b.Span)
	l.spans[b.Partition] = set
	l.bytes += b.Bytes
	l.t.mu.Lock()
	l.t.peak = max(l.t.peak, l.bytes)
	l.t.mu.Unlock()
	return nil
}

// Size implements sinks.Writer.
func (l *load) Size() sinks.Size {
	n := int64(0)
	for _, r := range l.rows {
		if !r.reject {
			n++
		}
	}
	return sinks.Size{Rows: n, Held: l.bytes, Out: l.bytes}
}

// Spans implements sinks.Writer.
func (l *load) Spans() map[record.Partition]record.SpanSet { return l.spans }

// Discard implements sinks.Writer.
func (l *load) Discard() {
	if l.discarded {
		l.wrong("a load is discarded twice")
	}
	l.discarded = true
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	l.t.loads--
}

// Commit implements sinks.Writer.
func (l *load) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	if l.discarded {
		l.wrong("a load is committed after it was discarded")
	}
	if err := l.t.call(ctx, "commit"); err != nil {
		return sinks.Receipt{}, err
	}
	receipt := sinks.Receipt{Spans: l.spans}
	var rejects []sinks.Reject
	for _, r := range l.rows {
		if r.reject {
			rejects = append(rejects, sinks.Reject{Partition: r.p, Offset: r.offset, ID: r.id, Reason: sinks.ReasonSink, Record: &record.Record{Offset: r.offset}})
		}
	}
	if len(rejects) > 0 {
		if err := report(ctx, rejects); err != nil {
			return sinks.Receipt{}, &sinks.Error{Kind: sinks.Retry, Reason: "the trail does not answer", Err: err}
		}
	}
	receipt.Rejected = int64(len(rejects))
	if err := l.withoutWaiting(&receipt).land(&receipt); err != nil {
		return sinks.Receipt{}, err
	}
	return receipt, l.t.call(ctx, "landed")
}

// withoutWaiting returns the rest of the load, and moves the records that wait out of the receipt's spans.
func (l *load) withoutWaiting(receipt *sinks.Receipt) *load {
	if l.t.Waits == nil {
		return l
	}
	rest := *l
	rest.spans, receipt.Waiting = maps.Clone(l.spans), map[record.Partition]sinks.Wait{}
	rest.rows = slices.DeleteFunc(slices.Clone(l.rows), func(r held) bool {
		waits := l.t.Waits(r.offset)
		if waits {
			w := sinks.Wait{Offsets: receipt.Waiting[r.p].Offsets, Cause: "no parent"}
			w.Offsets.Add(record.Span{From: r.offset, To: r.offset + 1})
			receipt.Waiting[r.p], rest.spans[r.p] = w, rest.spans[r.p].Difference(w.Offsets)
		}
		return waits
	})
	receipt.Spans = rest.spans
	return &rest
}

// land makes the rows durable.
func (l *load) land(receipt *sinks.Receipt) error {
	l.t.mu.Lock()
	defer l.t.mu.Unlock()
	if l.t.Files && l.Size().Rows == 0 {
		return nil // no file
	}
	if l.t.Files {
		if done, err := l.file(); done || err != nil {
			return err
		}
	}
	for _, r := range l.rows {
		if _, there := l.t.ids[r.id]; r.reject || !l.t.Files && there {
			continue
		}
		if l.t.rows[r.p] == nil {
			l.t.rows[r.p] = map[int64]int{}
		}
		l.t.rows[r.p][r.offset]++
		l.t.ids[r.id] = r
		receipt.Rows++
	}
	for p, set := range l.spans {
		if l.t.coverage[p] == nil {
			l.t.coverage[p] = &record.SpanSet{}
		}
		l.t.coverage[p].Union(set)
		if !l.t.Files {
			if receipt.Holds == nil {
				receipt.Holds = map[record.Partition]record.SpanSet{}
			}
			receipt.Holds[p] = l.t.coverage[p].Clone()
		}
	}
	return nil
}

// file creates the file's name, once.
func (l *load) file() (done bool, err error) {
	for p, set := range l.spans {
		if len(l.spans) != 1 || len(set.Spans()) != 1 {
			l.t.wrong = append(l.t.wrong, fmt.Sprintf("a file of %v", l.spans))
		}
		s, offsets := set.Spans()[0], map[int64]bool{}
		for _, r := range l.rows {
			offsets[r.offset] = true
		}
		if l.t.files[p] == nil {
			l.t.files[p] = map[record.Span]map[int64]bool{}
		}
		if have, taken := l.t.files[p][s]; taken {
			if !maps.Equal(have, offsets) {
				l.t.wrong = append(l.t.wrong, fmt.Sprintf("the file %v is written with other rows", s))
			}
			return true, nil
		}
		l.t.files[p][s] = offsets
	}
	return false, nil
}
