package raw

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// HeartbeatEvery is the pause between two calls of Adopter.Round. All processes of a stream must
// agree on it, so it is no setting.
const HeartbeatEvery = 5 * time.Minute

// missedHeartbeats is the number of rounds without a new object after which a log counts as dead.
const missedHeartbeats = 3

// Adopter takes over orphans: partitions whose owner has ended, and that no other process has begun
// to read. Only an owner folds, trims and erases, and the log of an owner is never deleted.
//
// It counts its own rounds and compares no clocks. If it takes a live process for dead, that process
// learns it with its next commit, as after any takeover.
type Adopter struct {
	store *Store
	seen  map[pulse]int // for how many rounds each has not changed
}

// pulse changes as long as the process that is responsible for a partition is alive.
type pulse struct {
	place  int32
	holder share
	newest int64 // object of the holder's log; 0 for a takeover that was not completed
}

// Adopter returns nil if the store belongs to one process. One goroutine may use the result.
func (s *Store) Adopter() *Adopter {
	if _, ok := s.medium.(*logs); !ok {
		return nil
	}
	return &Adopter{store: s}
}

// Round writes a heartbeat into the log of this process, and takes over the partitions of logs that
// have missed theirs. After a fault of the store it counts from zero, because the other processes
// may have had the same fault.
func (a *Adopter) Round(ctx context.Context) error {
	m, before, began := a.store.medium.(*logs), a.seen, time.Now()
	a.seen = map[pulse]int{}
	if len(m.log.all()) > 0 {
		if err := m.log.writeEnds(ctx); err != nil {
			return fmt.Errorf("writing a heartbeat: %w", err)
		}
	}
	partitions, err := m.partitions(ctx, true)
	if err != nil {
		return err
	}
	table, _ := m.owners.known()
	var orphans []wanted
	for _, p := range partitions {
		if m.log.holds(p) {
			continue
		}
		place, _ := m.owners.find(p)
		now := pulse{place: place, holder: table.Partitions[place].holder()}
		if table.Partitions[place].Claim == nil && now.holder.Log != m.log.name {
			newest, _, fault := m.reader.newest(ctx, now.holder.Log, began.Add(-time.Second))
			if fault != nil {
				err = fault // a damaged log must not hold up the others
				continue
			}
			now.newest = newest.number
		}
		if before[now] < missedHeartbeats {
			a.seen[now] = before[now] + 1
		} else {
			orphans = append(orphans, wanted{partition: p, from: now.holder})
		}
	}
	return errors.Join(err, a.take(ctx, m.log, orphans))
}

// take takes orphans over. It does not join the takeover of a reader, because it fails as a whole
// if another process has claimed one of them.
func (a *Adopter) take(ctx context.Context, l *nodeLog, orphans []wanted) error {
	results, err := l.takeAlone(ctx, orphans)
	for p, r := range results {
		if r.held != nil {
			a.store.End(p) // a chain that is still open from an earlier term has an old head
			a.store.opt.Log.Info("taking over a partition whose owner has stopped", "partition", p.String())
		}
	}
	if errors.Is(err, errClaimed) {
		return nil
	}
	return err
}

// Owned lists what raw has of the partitions that the log of this process owns, whether the process
// reads them or not. It does no I/O: the answer is as old as the last commit or CheckOwned.
func (s *Store) Owned() map[record.Partition]record.Span {
	out := map[record.Partition]record.Span{}
	if m, ok := s.medium.(*logs); ok {
		for _, h := range m.log.all() {
			e := m.log.extent(h)
			out[h.partition] = record.Span{From: e.genesis(), To: e.end.next}
		}
	}
	return out
}

// Owns reports whether Owned has a partition after CheckOwned.
func (s *Store) Owns(ctx context.Context, p record.Partition) (bool, error) {
	if err := s.CheckOwned(ctx); err != nil {
		return false, err
	}
	_, ours := s.Owned()[p]
	return ours, nil
}

// CheckOwned finds out which partitions other processes have taken over.
func (s *Store) CheckOwned(ctx context.Context) error {
	if m, ok := s.medium.(*logs); ok {
		return m.log.check(ctx)
	}
	return nil
}
