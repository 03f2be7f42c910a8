// Package relay takes the place of raw in a stream that has one sink and no raw store.
//
// The sink's coverage is the stream's position. Batches go straight into the lane, the source is told
// only what the sink covers, and whatever the lane needs a second time is read from the source. A raw
// store without records keeps the first offsets, the owners and the states of file sinks.
//
// Batches are not kept until they are durable, since that would limit a file to the memory budget. The
// lane rereads them over a separate connection. If twgd numbers the source's records, that needs a Journal.
package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Relay implements sinks.Raw for the intake, and lane.Raw for the lane.
type Relay struct {
	state   *raw.Store
	read    func(context.Context, record.Partition, record.Span, func(*record.Batch) error) error
	lost    func(ctx context.Context, gap *record.Batch) error
	journal *Journal // nil if the offsets are the source's own
	lane    *lane.Lane
	moved   chan struct{}
}

var _ sinks.Raw = (*Relay)(nil)

// New returns a relay that is ready once Attach has been called.
func New(state *raw.Store, source *Reader) *Relay {
	return &Relay{state: state, read: source.Read, lost: source.Lost, moved: make(chan struct{}, 1)}
}

// NewNumbered is New for a source whose records twgd numbers.
func NewNumbered(j *Journal) *Relay {
	return &Relay{state: j.State, read: j.Read, lost: j.Lost, journal: j, moved: make(chan struct{}, 1)}
}

// Attach sets the lane, which must have the relay as its Raw and Notify as its Moved.
func (r *Relay) Attach(l *lane.Lane) { r.lane = l }

// Notify signals on Moved that the sink's coverage has changed.
func (r *Relay) Notify() {
	select {
	case r.moved <- struct{}{}:
	default:
	}
}

// Moved receives a value after the sink's coverage has changed.
func (r *Relay) Moved() <-chan struct{} { return r.moved }

// Durable returns the offset below which the sink has everything of p, or false if that is unknown.
func (r *Relay) Durable(p record.Partition) (int64, bool) {
	given, filled := r.lane.Given(p)
	set, known := r.lane.Coverage(p)
	return set.ContiguousFrom(given.From), filled && known
}

// Flush makes the lane commit its rows of p now.
func (r *Relay) Flush(p record.Partition) { r.lane.Flush(p) }

// Begin takes p over and waits for the sink. Reading continues after everything that is written or
// reserved; the lane rereads the holes before that.
func (r *Relay) Begin(ctx context.Context, p record.Partition, genesis func(context.Context) (int64, error)) (sinks.Head, error) {
	head, err := r.state.Begin(ctx, p, genesis)
	if err != nil {
		return head, err
	}
	covered, err := r.lane.Learn(ctx, p)
	if err != nil {
		return head, err
	}
	written, err := extended(ctx, head, p, covered, r.lane.Ranges())
	if err == nil && r.journal != nil && written.Next > head.Next {
		err = fmt.Errorf("the sink has offsets up to %d, but the state has cursors only up to %d; restore the latest copy of the state", written.Next, head.Next)
	}
	return written, err
}

// extended moves the head of a chain to the end of what a sink covers or has reserved.
func extended(ctx context.Context, head sinks.Head, p record.Partition, covered record.SpanSet, ranges sinks.FileRanges) (sinks.Head, error) {
	if spans := covered.Spans(); len(spans) > 0 {
		head.Next = max(head.Next, spans[len(spans)-1].To)
	}
	if ranges == nil {
		return head, nil
	}
	files, err := ranges.State(ctx, p)
	head.Next = max(head.Next, files.Reserved.To)
	return head, err
}

// fenceEvery is how often a waiting Append checks whether another process has taken its partition.
const fenceEvery = time.Second

// Append returns when the lane has the batches. They are not durable yet; see Durable.
func (r *Relay) Append(ctx context.Context, p record.Partition, batches []*record.Batch) (sinks.Stored, error) {
	if r.journal == nil {
		return r.putAll(ctx, p, batches)
	}
	noted, err := r.journal.note(ctx, p, batches)
	if err != nil || !noted.Ours || noted.LeaderEpoch != batches[0].LeaderEpoch {
		return noted, err
	}
	// If the lane does not get all that the journal has, the result or that of the retry is not ours. The intake then
	// assigns the partition again, and the lane rereads the rest.
	batches = slices.DeleteFunc(slices.Clone(batches), func(b *record.Batch) bool { return b.Next > noted.Next })
	given, err := r.putAll(ctx, p, batches)
	noted.Lost, noted.Ours = given.Lost, given.Ours && given.Next == noted.Next
	return noted, err
}

func (r *Relay) putAll(ctx context.Context, p record.Partition, batches []*record.Batch) (out sinks.Stored, err error) {
	given, _ := r.lane.Given(p)
	out.Head = sinks.Head{Genesis: given.From, Last: batches[0].First, LeaderEpoch: -1}
	for _, b := range batches {
		next, taken, err := r.put(ctx, b)
		switch {
		case out.Ours && !taken: // the intake appends the rest next
			return out, nil
		case errors.Is(err, errFenced):
			return sinks.Stored{Lost: true}, nil
		case err != nil:
			return out, err
		}
		if out.Next, out.Ours, out.Written = next, taken, time.Now(); !taken {
			break
		}
	}
	return out, nil
}

var errFenced = errors.New("another node has taken over the partition")

func (r *Relay) put(ctx context.Context, b *record.Batch) (next int64, taken bool, err error) {
	if b.Gap != "" {
		if err := r.lost(ctx, b); err != nil {
			return 0, false, err
		}
	}
	for !r.state.Fenced(b.Partition) {
		waiting, cancel := context.WithTimeout(ctx, fenceEvery)
		next, taken, err = r.lane.Put(waiting, b)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return next, taken, err
		}
	}
	return 0, false, errFenced
}

// Skip records the offsets from the head up to to as a gap, and waits until the sink covers them.
func (r *Relay) Skip(ctx context.Context, p record.Partition, to int64, reason string) (sinks.Stored, error) {
	if r.journal != nil {
		return sinks.Stored{}, fmt.Errorf("%v cannot skip offsets, because they are not those of the source", p)
	}
	head, err := r.Head(ctx, p)
	if err != nil {
		return sinks.Stored{}, err
	}
	if to <= head.Next {
		return sinks.Stored{}, fmt.Errorf("%v cannot skip to offset %d: it is already at %d", p, to, head.Next)
	}
	gap := (&record.Batch{Partition: p, First: head.Next, Next: to, LeaderEpoch: -1, Gap: reason}).Weigh(nil)
	defer gap.Release()
	if _, _, err := r.put(ctx, gap); err != nil {
		return sinks.Stored{}, err
	}
	r.lane.Flush(p)
	_, err = r.lane.Await(ctx, p, gap.Span())
	head.Next = to
	return sinks.Stored{Head: head, Ours: true}, err
}

// Head returns the end of what the lane was given or, if another node reads p, of the sink's coverage.
// With a journal, it returns the end of that.
func (r *Relay) Head(ctx context.Context, p record.Partition) (sinks.Head, error) {
	head, err := r.state.Head(ctx, p)
	if err != nil || r.journal != nil {
		return head, err
	}
	if given, ok := r.lane.Given(p); ok {
		head.Next = given.To
		return head, nil
	}
	if err := r.lane.Ask(ctx, p); err != nil {
		return head, err
	}
	covered, _ := r.lane.Coverage(p)
	return extended(ctx, head, p, covered, r.lane.Ranges())
}

// Read reads the source.
func (r *Relay) Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
	return r.read(ctx, p, s, f)
}

// Cursor returns the source's cursor at a head, without reading the source.
func (r *Relay) Cursor(ctx context.Context, p record.Partition, head sinks.Head) (string, error) {
	if head.Next == head.Genesis {
		return "", nil
	}
	return r.state.Cursor(ctx, p, head)
}

// Written always returns false: the time at which an offset was first read is not stored.
func (r *Relay) Written(context.Context, record.Partition, int64) (time.Time, bool, error) {
	return time.Time{}, false, nil
}

// Earlier implements sinks.Raw.
func (r *Relay) Earlier(ctx context.Context, p record.Partition) (record.Partition, bool, error) {
	return r.state.Earlier(ctx, p)
}

// End implements sinks.Raw.
func (r *Relay) End(p record.Partition) { r.state.End(p) }

// Partitions implements sinks.Raw.
func (r *Relay) Partitions(ctx context.Context) ([]record.Partition, error) {
	return r.state.Partitions(ctx)
}

// Close does nothing: the caller of New closes the store.
func (r *Relay) Close() error { return nil }
