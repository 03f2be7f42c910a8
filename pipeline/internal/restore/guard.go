// Package restore keeps sinks correct after raw has gone back, as when it is restored from a backup.
//
// Nothing in raw can show that, but the sinks then have offsets that raw lacks. With Kafka, those offsets still name
// the same records, so only the file sinks need their later files back (files.go). Other sources get their offsets
// from twgd, and a sink would skip the new records that got them again. Therefore:
//
//   - The owner of a partition asks the sinks before it assigns an offset, and continues after the furthest one
//     (begin.go). Records that the source delivers again return to their offsets (package refill).
//   - A sink that does not answer gets a Mark, and no rows until it has been checked (check.go).
//   - If it then turns out to have rows at offsets that were assigned again, the owner copies those records to the
//     end of raw for that sink alone (clash.go).
//
// The Ledger of a partition records all this for lanes, the audit, rebuilds and erasure.
package restore

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// Reason is that of the gaps that a restore leaves.
const Reason = "raw was restored from an earlier copy"

// Options configure a Guard.
type Options struct {
	Stream    string
	Raw       *raw.Store
	Bucket    objstore.Bucket // raw's
	Exclusive bool            // raw belongs to this process
	Source    sources.Description
	Log       *slog.Logger

	// Owned and Assigned list the partitions that this process may change, and those that it reads.
	Owned, Assigned func(context.Context) map[record.Partition]record.Span
	// Cursor returns the source's position at the end of a partition.
	Cursor func(context.Context, record.Partition) (string, error)
	// Reassign makes the source give up a partition and call Begin again.
	Reassign func(record.Partition)
	// BeforeGap, if not nil, must succeed before a loss is recorded.
	BeforeGap func(context.Context, record.Partition, record.Span) error
	// Gap reports offsets whose records are lost.
	Gap func(record.Partition, record.Span)
}

// Guard compares the sinks of one stream with raw. It is safe for concurrent use once all sinks are added.
type Guard struct {
	opt     Options
	sinks   []*Sink
	started time.Time
	wake    chan struct{}
	warned  atomic.Bool

	mu         sync.Mutex
	partitions map[record.Partition]*partition
}

// partition is what a Guard remembers of one. Guard.mu guards all but settling.
type partition struct {
	settling chan struct{} // holds a value during a settlement
	settled  time.Time     // when that last succeeded
	clashes  bool          // a marked sink has answered with later offsets since
}

// New does no I/O.
func New(opt Options) *Guard {
	return &Guard{opt: opt, started: time.Now(), wake: make(chan struct{}, 1), partitions: map[record.Partition]*partition{}}
}

// with calls f with the mutex held.
func (g *Guard) with(p record.Partition, f func(*partition)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.partitions[p] == nil {
		g.partitions[p] = &partition{settling: make(chan struct{}, 1)}
	}
	f(g.partitions[p])
}

func (g *Guard) owns(p record.Partition) bool {
	_, owned := g.opt.Raw.Owned()[p]
	return owned || g.opt.Exclusive
}

var errNotOwner = errors.New("another node has taken over the partition")

// editOf converts a change of a Ledger. It leaves an invalid one alone, which Load reports.
func editOf(change func(*Ledger)) raw.Edit {
	return func(text string) (string, bool) {
		l, err := parse(text)
		if l.Unchecked == nil {
			l.Unchecked = map[string]Mark{}
		}
		change(&l)
		return l.encode(), err == nil
	}
}

// update changes the Ledger of a partition that this process owns.
func (g *Guard) update(ctx context.Context, p record.Partition, change func(*Ledger)) error {
	ours, err := g.opt.Raw.SetSinkState(ctx, p, stateName, 0, editOf(change))
	if err == nil && !ours {
		return errNotOwner
	}
	return err
}

// reached returns the change that records how far a sink is ahead of raw.
func reached(end int64) func(*Ledger) {
	now := time.Now().UnixMilli()
	return func(l *Ledger) {
		if end > l.End {
			l.Noticed, l.End = now, end
		}
	}
}

// warn logs the first sign of a restore.
func (g *Guard) warn(p record.Partition, sink string, end int64) {
	if g.warned.Swap(true) {
		return
	}
	g.opt.Log.Warn("raw has gone back, as after a restore from a backup; the sinks keep their rows. "+
		"Once they have caught up, repeat every `twgd forget` that was requested after the backup. Then take a new backup. "+
		"If this backup is restored again, a sink that was unreachable can miss records or get them twice",
		"partition", p.String(), "sink", sink, "sink_end", end, "event", true)
}

const (
	// reviewEvery is the interval at which Run looks at the partitions that no source has begun.
	reviewEvery = 15 * time.Second
	// assignedWithin is how long after Begin, or after the start, a partition that is read may be missing from Options.Assigned.
	assignedWithin = 10 * time.Second
)

// Run resolves clashes, and checks the partitions that this process owns without reading them, until ctx ends.
func (g *Guard) Run(ctx context.Context) {
	for g.opt.Source.Traits.Numbered {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
		case <-time.After(reviewEvery):
		}
		assigned := g.opt.Assigned(ctx)
		for p := range g.opt.Owned(ctx) {
			_, reading := assigned[p]
			if err := g.review(ctx, p, reading); err != nil && ctx.Err() == nil && !errors.Is(err, errNotOwner) {
				g.opt.Log.Warn("comparing the sinks with raw failed; retrying", "partition", p.String(), "error", err)
			}
		}
	}
}

func (g *Guard) review(ctx context.Context, p record.Partition, reading bool) error {
	var clashes bool
	var settled time.Time
	g.with(p, func(s *partition) { clashes, settled = s.clashes, s.settled })
	switch {
	case reading || time.Since(cmp.Or(settled, g.started)) < assignedWithin:
		if clashes {
			g.opt.Reassign(p)
		}
	case clashes, settled.IsZero() && g.opt.Source.PerNode:
		return g.settleUnread(ctx, p)
	}
	return nil
}
