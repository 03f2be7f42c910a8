// Package notice lets nodes tell each other that they have changed something in an object store, so
// that background polls need not ask the store while nothing changes.
//
// A notice is a hint: it can be late or lost, and commands write to the store without one. Use it only
// where an old answer delays work or a figure, never to decide what may be written or deleted.
package notice

import (
	"maps"
	"sync"
	"time"
)

const (
	// Fallback is the longest time for which the absence of notices replaces a request.
	Fallback = 10 * time.Minute
	// heardFor is how long one complete delivery vouches for the next.
	heardFor = 3 * time.Second
)

// Board has the time of the last notice of each topic. By convention, a topic is the folder that has
// changed. It is safe for concurrent use. A nil Board delivers nothing, and never replaces a request.
type Board struct {
	send  func(topic string)
	alone func() bool

	mu     sync.Mutex
	topics map[string]*entry
	heard  time.Time // the last delivery, if it was complete
	reset  time.Time // notices from before may be missing
	pruned time.Time
}

type entry struct {
	at      time.Time
	count   uint64
	foreign bool          // another node has posted last
	changed chan struct{} // closed by the next notice or reset; nil if nothing waits
}

// NewBoard returns the board of a cluster member. send passes a notice on, and must not block.
func NewBoard(send func(topic string)) *Board {
	return &Board{send: send, topics: map[string]*entry{}}
}

// Standalone returns the board of a node without a cluster. It is reliable while alone reports that no
// other node is known to use the store.
func Standalone(alone func() bool) *Board {
	return &Board{alone: alone, topics: map[string]*entry{}}
}

// Post announces a change, also to this node. Call it after the write, even if that has failed.
func (b *Board) Post(topic string) {
	if b == nil {
		return
	}
	b.mu.Lock()
	b.note(topic, false)
	b.mu.Unlock()
	if b.send != nil {
		b.send(topic)
	}
}

// Delivery has the notices since the previous one.
type Delivery struct {
	Own, Foreign []string // topics, by the node that has posted last
	// Complete says that all nodes are sending notices, and that none was lost since the previous delivery.
	Complete bool
}

// Receive takes a delivery. The board is reliable while complete ones arrive about once a second.
func (b *Board) Receive(d Delivery) {
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, topic := range d.Own {
		b.note(topic, false) // it may hide an earlier notice of another node
	}
	for _, topic := range d.Foreign {
		b.note(topic, true)
	}
	if d.Complete != (now.Sub(b.heard) <= heardFor) {
		b.invalidate()
	}
	if b.heard = (time.Time{}); d.Complete {
		b.heard = now
	}
	if now.Sub(b.pruned) > Fallback {
		b.pruned = now
		maps.DeleteFunc(b.topics, func(_ string, e *entry) bool { return e.changed == nil && now.Sub(e.at) > Fallback })
	}
}

// Reset makes all earlier readings count as outdated.
func (b *Board) Reset() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.invalidate()
}

// Reliable reports whether the changes of other nodes are being announced.
func (b *Board) Reliable() bool {
	if b == nil || b.alone != nil {
		return b != nil && b.alone()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return time.Since(b.heard) <= heardFor
}

// Since returns the time after which a reading of a topic must have begun to count as current. That is
// the present unless the board is reliable.
func (b *Board) Since(topic string) time.Time {
	now := time.Now()
	if !b.Reliable() {
		return now
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	since := later(b.reset, now.Add(-Fallback))
	if e := b.topics[topic]; e != nil {
		return later(since, e.at)
	}
	return since
}

// Last returns when the last notice of a topic has arrived. It is zero if there was none recently.
func (b *Board) Last(topic string) time.Time {
	if b == nil {
		return time.Time{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if e := b.topics[topic]; e != nil {
		return e.at
	}
	return time.Time{}
}

// Quiet reports whether a reading of a topic that began at the given time counts as current.
func (b *Board) Quiet(topic string, began time.Time) bool { return began.After(b.Since(topic)) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// The caller of the following methods holds mu.

func (b *Board) entry(topic string) *entry {
	e := b.topics[topic]
	if e == nil {
		e = new(entry)
		b.topics[topic] = e
	}
	return e
}

func (b *Board) note(topic string, foreign bool) {
	e := b.entry(topic)
	e.at, e.count, e.foreign = time.Now(), e.count+1, foreign
	e.wake()
}

func (b *Board) invalidate() {
	b.reset = time.Now()
	for _, e := range b.topics {
		e.wake()
	}
}

func (e *entry) wake() {
	if e.changed != nil {
		close(e.changed)
		e.changed = nil
	}
}
