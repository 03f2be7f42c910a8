package raw

import (
	"context"
	"fmt"
	"sync"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// AppendAfter is Append for batches that follow those of a call that may still be running, so that
// one partition can have several commits under way. previous is closed when that call has returned,
// and AppendAfter returns after that.
//
// Stored.Ours reports that all batches are stored. Otherwise they may be stored or not, for example
// because the previous call has failed or the partition is lost. The caller then waits for all its
// calls and continues with Append, which finds out. A local directory never stores them.
func (s *Store) AppendAfter(ctx context.Context, p record.Partition, batches []*record.Batch, previous <-chan struct{}) (sinks.Stored, error) {
	first, next := batches[0].First, batches[len(batches)-1].Next
	mustFollow(first, batches)
	w, got, err := s.commitAfter(ctx, p, batches, previous)
	<-previous
	if err != nil {
		return sinks.Stored{}, fmt.Errorf("storing %v [%d, %d): %w", p, first, next, err)
	}
	if w == nil || got.lost || got.first != first || got.next != next {
		return sinks.Stored{}, nil
	}
	c := s.chain(p)
	c.Lock()
	defer c.Unlock()
	if open, ok := c.writer.(*logWriter); !ok || open.held != w.held {
		return sinks.Stored{}, nil
	}
	head := *c.head.Load()
	if head.Next < next { // the previous call may have seen this commit already
		head.Last, head.Next, head.LeaderEpoch = got.first, got.next, got.epoch
		c.head.Store(&head)
	}
	return sinks.Stored{Head: head, Ours: true, Written: got.written, Bytes: got.size}, nil
}

// commitAfter stores the batches without the lock of the chain, which the previous call may hold. It
// returns no writer if it has not tried.
func (s *Store) commitAfter(ctx context.Context, p record.Partition, batches []*record.Batch, previous <-chan struct{}) (*logWriter, stored, error) {
	medium, ok := s.medium.(*logs)
	if !ok || s.lock != nil && s.lock.Holds() != nil {
		return nil, stored{}, nil
	}
	l := medium.log
	h, lost := l.find(p)
	if h == nil || lost {
		return nil, stored{}, nil
	}
	w, encode := &logWriter{l, h}, func() (block, error) { return s.encode(p, batches) }
	if l.sealedUpTo(h, batches[0].First) {
		got, err := w.commit(ctx, encode)
		return w, got, err
	}
	// An object has one block of a partition at most, so this commit belongs to a later group than
	// the previous one. It is encoded meanwhile, and no group waits for it.
	m := &member{held: h}
	if err := l.pack(ctx, m, encode); err != nil || !l.awaitSealed(h, m.block.first, previous) {
		return nil, stored{}, err
	}
	l.mu.Lock()
	g := l.add(m)
	l.mu.Unlock()
	got, err := l.carry(ctx, g, m, 0)
	return w, got, err
}

// sealedUpTo reports whether the sealed objects end a partition at offset.
func (l *nodeLog) sealedUpTo(h *held, offset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return h.sealed == offset
}

// awaitSealed waits until sealedUpTo is true, or until previous is closed, and returns its result.
func (l *nodeLog) awaitSealed(h *held, offset int64, previous <-chan struct{}) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for h.sealed != offset && h.advanced.wait(&l.mu, previous) {
	}
	return h.sealed == offset
}

// signal wakes the goroutines that wait for a change of what a mutex guards. Its methods are called
// with that mutex held.
type signal struct{ waiting chan struct{} }

func (s *signal) fire() {
	if s.waiting != nil {
		close(s.waiting)
		s.waiting = nil
	}
}

// wait releases the mutex until the signal fires. It returns false if stop is closed first.
func (s *signal) wait(mu *sync.Mutex, stop <-chan struct{}) bool {
	if s.waiting == nil {
		s.waiting = make(chan struct{})
	}
	fired := s.waiting
	mu.Unlock()
	defer mu.Lock()
	select {
	case <-fired:
		return true
	case <-stop:
		return false
	}
}
