package tables

import (
	"container/list"
	"sync"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// sharing keeps the decoded values and the tables of recent batches, so that live sinks compute each once.
// It is only a cache: a sink that comes too late computes its own.
type sharing struct {
	mu      sync.Mutex
	entries map[shareKey]*shared
	order   list.List // of the entries, the oldest first
	bytes   int64
}

// maxShared limits the memory of results that some sinks have not taken yet.
const maxShared = 16 << 20

// shareKey identifies rows that the intake has offered to all lanes: only those have the same ids in memory.
type shareKey struct {
	ids     *record.ID
	records int
	span    record.Span
	variant int64
}

// shared is the results for one slice. Nothing in it is modified once it is set.
type shared struct {
	key     shareKey
	decoded once[Slice]

	// The mutex of sharing guards the rest.
	nodes   map[string]*once[derived]
	waiting int // taps that have not taken it
	bytes   int64
	place   *list.Element // nil once it is removed
}

// once is a value that the first caller computes. After a failure the next one tries.
type once[T any] struct {
	mu    sync.Mutex
	value T
	done  bool
}

func (o *once[T]) get(compute func() (T, error)) (value T, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.done {
		o.value, err = compute()
		o.done = err == nil
	}
	return o.value, err
}

func (s *sharing) entry(b *sinks.Batch, variant int64, taps int) *shared {
	key := shareKey{&b.IDs[0], len(b.IDs), b.Span, variant}
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[key]; e != nil {
		return e
	}
	if s.entries == nil {
		s.entries = map[shareKey]*shared{}
	}
	e := &shared{key: key, nodes: map[string]*once[derived]{}, waiting: taps}
	s.entries[key], e.place = e, s.order.PushBack(e)
	return e
}

func (s *sharing) node(e *shared, key string) *once[derived] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.nodes[key] == nil {
		e.nodes[key] = new(once[derived])
	}
	return e.nodes[key]
}

// maxEntries limits the results of small batches, whose columns take little memory.
const maxEntries = 4096

// leave counts the memory that a tap has added to an entry, and notes whether it has what it needs.
func (s *sharing) leave(e *shared, bytes int64, taken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.place != nil {
		e.bytes, s.bytes = e.bytes+bytes, s.bytes+bytes
	}
	if taken {
		e.waiting--
	}
	if e.waiting <= 0 {
		s.remove(e)
	}
	for s.bytes > maxShared || s.order.Len() > maxEntries {
		s.remove(s.order.Front().Value.(*shared))
	}
}

func (s *sharing) remove(e *shared) {
	if e.place != nil {
		s.order.Remove(e.place)
		e.place, s.bytes = nil, s.bytes-e.bytes
		delete(s.entries, e.key)
	}
}
