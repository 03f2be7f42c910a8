package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/stream-arrow/twgd/internal/client/kafkaconn"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
)

// key identifies a partition by the name of its topic, as groups do. The topic behind the name may
// change.
type key struct {
	topic  string
	number int32
}

func (k key) compare(o key) int {
	return cmp.Or(cmp.Compare(k.topic, o.topic), cmp.Compare(k.number, o.number))
}

// part is one assignment of a partition. Each assignment, even of the same partition, is a new
// part, so late results for an earlier one are ignored.
//
// Invariants: the chunks and ready batches of a part cover the offsets from next to ask without a
// hole. Only parts in state reading are fetched, and a part enters that state only after the log
// was compared with what was read up to ask.
type part struct {
	key
	id     record.Partition // as raw calls it, see sources.Start; has no topic until the topic was seen
	known  topicID          // as the brokers call it now
	epoch  uint64
	cancel context.CancelFunc
	ended  chan struct{}   // closed when tend has returned
	after  <-chan struct{} // closed when the part before this one has ended
	wake   chan struct{}   // wakes tend when the state has become checking

	state    state
	assigned bool // reported to the receiver
	// leaving is set while a revocation waits for the receiver: commits are allowed, nothing is
	// read.
	leaving bool

	head      int64 // end of what is stored, according to Gate
	stored    bool
	told      int64 // the highest position that we have sent to the group
	next      int64 // end of what the receiver has got
	nextEpoch int32 // leader epoch of the record before next; -1 if unknown
	ask       int64 // end of what was fetched
	askEpoch  int32
	batchSize int    // of a record batch in the last response
	led       leader // leader at the last comparison of the log
	atLeast   int64  // another writer has stored data up to here
	asking    bool   // a request is in flight
	rest      time.Time
	faults    int    // consecutive errors
	broken    string // why a fetched batch cannot be decoded
	held      string // reported reason for holding it
	end       int64  // end of the log; -1 until known
	stall     stall
	replica   replica
	nextJudge time.Time // before which no hole is checked for missed tombstones; only its decoder uses it
	decoding  bool      // a decoder has one of its chunks, so that no other may take one
}

type state uint8

const (
	starting state = iota // waiting for the topic or Gate
	checking              // the log must be compared with what was read
	reading
)

// adopt creates parts for keys and starts them. The caller holds mu.
func (s *Source) adopt(keys ...key) {
	for _, k := range keys {
		s.adoptOne(k, -1)
	}
}

func (s *Source) adoptOne(k key, atLeast int64) {
	if s.closed {
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	p := &part{key: k, cancel: cancel, ended: make(chan struct{}), wake: make(chan struct{}, 1), end: -1, atLeast: atLeast}
	if old := s.parts[k]; old != nil {
		p.after = old.ended
		s.remove(old)
	}
	s.parts[k], s.order = p, nil
	s.spawn(func() { s.tend(ctx, p) })
}

// remove removes parts and drops their undelivered batches.
func (s *Source) remove(gone ...*part) {
	for _, p := range gone {
		p.cancel()
		if s.parts[p.key] == p {
			delete(s.parts, p.key)
			s.order = nil
		}
	}
	s.discard(gone...)
}

// sorted returns the parts by topic and number. They are sorted once after any number of changes,
// since thousands of partitions may come and go at once.
func (s *Source) sorted() []*part {
	if s.order == nil {
		s.order = slices.SortedFunc(maps.Values(s.parts), func(a, b *part) int { return a.key.compare(b.key) })
	}
	return s.order
}

// discard drops everything fetched of some parts but not delivered, so that reading continues at
// next. It returns true if there was anything.
func (s *Source) discard(parts ...*part) (some bool) {
	of := make(map[*part]bool, len(parts))
	for _, p := range parts {
		of[p] = true
		p.ask, p.askEpoch = p.next, p.nextEpoch
	}
	for _, c := range s.pending {
		if of[c.part] && !c.dropped {
			s.drop(c)
			some = true
		}
	}
	s.pending = slices.DeleteFunc(s.pending, func(c *chunk) bool { return c.dropped })
	for _, d := range s.ready {
		if of[d.part] {
			s.waiting -= d.batch.Bytes
			d.batch.Release()
			some = true
		}
	}
	s.ready = slices.DeleteFunc(s.ready, func(d decoded) bool { return of[d.part] })
	s.notify()
	return some
}

func (s *Source) drop(c *chunk) {
	c.dropped = true
	if f := s.fetchers[c.broker]; f != nil {
		f.buffered -= c.size
	}
}

// doubt stops reading p until its log was compared again.
func (s *Source) doubt(p *part) {
	p.state = checking
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// tend manages one part for the duration of its assignment.
func (s *Source) tend(ctx context.Context, p *part) {
	defer close(p.ended)
	if p.after != nil {
		<-p.after
	}
	if err := s.identify(ctx, p); err != nil {
		return
	}
	if err := s.place(ctx, p); err != nil {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
			s.settle(ctx, p)
		}
	}
}

// identify waits until the topic and the partition exist, and sets the part's id.
func (s *Source) identify(ctx context.Context, p *part) error {
	for {
		s.mu.Lock()
		t, ok := s.topics[p.topic]
		if _, there := t.partitions[p.number]; ok && t.err == nil && there {
			p.id, p.known = record.Partition{Cluster: s.cluster, Topic: p.topic, TopicID: t.id, Number: p.number}, t.id
			s.mu.Unlock()
			return nil
		}
		changed := s.changed
		s.mu.Unlock()
		if err := sleep(ctx, 0, changed); err != nil {
			return err
		}
	}
}

// place calls Gate for the first offset to read, and reports the assignment to the receiver.
func (s *Source) place(ctx context.Context, p *part) error {
	start, err := s.gate(ctx, p.id, func(ctx context.Context) (int64, error) { return s.genesis(ctx, p) })
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if start.Partition.Topic != "" {
		p.id = start.Partition
	}
	s.epochs++
	p.epoch, p.head, p.stored, p.next, p.nextEpoch = s.epochs, start.Next, start.Stored, start.Next, start.LeaderEpoch
	if !start.Stored {
		p.nextEpoch = -1
	}
	if p.atLeast > p.next {
		p.next, p.nextEpoch = p.atLeast, -1
	}
	p.ask, p.askEpoch, p.assigned = p.next, p.nextEpoch, true
	s.tell(sources.Assigned{Partitions: []sources.Assignment{{Partition: p.id, Epoch: p.epoch, Next: p.next}}})
	s.compareCommit(p)
	s.doubt(p)
	return nil
}

// genesis returns the first offset of a new chain for p: the one fixed at the stream's first start,
// or else the start of the log. A partition that is younger than the subscription begins at 0, so that
// the records which Kafka has already deleted become a gap. It retries until ctx ends.
func (s *Source) genesis(ctx context.Context, p *part) (int64, error) {
	s.mu.Lock()
	at, ok := s.fixed[p.id]
	younger := s.subscription.precedes(p.id)
	s.mu.Unlock()
	if !ok && younger {
		return 0, nil
	}
	for wait := 100 * time.Millisecond; !ok; wait = min(2*wait, recheckEvery) {
		var err error
		if at, err = s.wire.from(ctx, s.spot(p), askEarliest); err == nil {
			break
		}
		s.look()
		if sleep(ctx, wait, nil) != nil {
			return 0, fmt.Errorf("fetching the start offset of %s: %w", p.id, err)
		}
	}
	return at, nil
}

// spot returns p with its current leader.
func (s *Source) spot(p *part) spot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return spot{p.topic, p.number, s.leaderOf(p)}
}

func (s *Source) leaderOf(p *part) leader {
	if t, ok := s.topics[p.topic]; ok && t.err == nil && t.id == p.known {
		if l, ok := t.partitions[p.number]; ok {
			return l
		}
	}
	return leader{-1, -1}
}

// settle compares the log with what was read until they agree. Meanwhile it reports why the
// partition is held. Problems that disappear within a second are not reported.
func (s *Source) settle(ctx context.Context, p *part) {
	began := time.Now()
	for doubts := 0; ; doubts++ {
		s.mu.Lock()
		at, broken := place{p.ask, p.askEpoch}, p.broken
		s.mu.Unlock()
		why, wait := trouble{reason: broken}, brokenEvery
		if broken == "" {
			var done bool
			if why, wait, done = s.compare(ctx, p, at, began, doubts); done || ctx.Err() != nil {
				return
			}
		}
		if why.reason != "" {
			s.hold(ctx, p, why)
		}
		if sleep(ctx, wait, nil) != nil {
			return
		}
		s.mu.Lock()
		p.broken = ""
		s.mu.Unlock()
	}
}

// trouble is why a part is not read. It is passing if no operator has to act.
type trouble struct {
	reason  string
	passing bool
}

// brokenEvery is the interval at which an undecodable batch is fetched again.
const brokenEvery = time.Minute

// quiet is the number of consecutive problems that are not reported.
const quiet = 2

// compare asks the leader about the log once and acts on the result. If it is not done, it returns
// the reason and the time until the next attempt.
func (s *Source) compare(ctx context.Context, p *part, at place, began time.Time, doubts int) (why trouble, wait time.Duration, done bool) {
	spot := s.spot(p)
	log, err := s.wire.extent(ctx, spot, at)
	if err != nil {
		why, wait = s.cannotAsk(p, err, began, doubts)
		return why, wait, false
	}
	v := judge(at, log, s.o.OnGap == GapStop)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case ctx.Err() != nil || p.ask != at.next:
		return why, time.Millisecond, ctx.Err() != nil
	case s.leaderOf(p) != spot.leader: // the answer is from a former leader
		return why, refreshAfter, false
	// Perhaps only undelivered records have diverged. They are dropped, and the next comparison
	// begins earlier.
	case v.act == hold && s.discard(p):
		return why, time.Millisecond, false
	case v.act == hold && doubts < quiet:
		return why, time.Second / 2, false
	case v.act == hold:
		return trouble{reason: v.reason}, recheckEvery, false
	case v.act == skip:
		s.addGap(p, v.resume)
	}
	s.resume(p, spot.leader)
	return why, 0, true
}

func (s *Source) cannotAsk(p *part, err error, began time.Time, doubts int) (why trouble, wait time.Duration) {
	s.look()
	s.mu.Lock()
	if s.unauthorized[p.topic] { // the brokers name no leader then
		err = kerr.TopicAuthorizationFailed
	}
	s.mu.Unlock()
	wait = min(refreshAfter<<min(doubts, 5), recheckEvery)
	switch {
	case denied(err):
		return trouble{reason: topicError(p.topic, err).Error()}, recheckEvery
	case doubts < 3:
		return trouble{}, wait
	case !answered(err), kafkaconn.Refused(err):
		return s.leaderUnreachable(p, err, began), wait
	case s.isGone(p.topic):
		return trouble{absent(key{p.topic, wholeTopic}, nil) + untilThere, true}, wait
	case errors.Is(err, kerr.LeaderNotAvailable) && s.electing(began):
		return trouble{}, wait
	}
	return trouble{fmt.Sprintf("cannot check the partition's log: %v", err), true}, wait
}

// electing reports whether a partition without a leader since then may get one by itself: the
// brokers are away, or have not had the time to elect one. A broker that stops says first that its
// partitions have no leader, and one that starts says so again.
func (s *Source) electing(since time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures > 0 || time.Since(since) < leaderWithin
}

// answered reports whether err is an answer of a broker.
func answered(err error) bool {
	var e *kerr.Error
	return errors.As(err, &e)
}

func (s *Source) addGap(p *part, resume int64) {
	s.pending = append(s.pending, &chunk{part: p, broker: -1, at: p.ask, gap: "retention", gapEnd: resume})
	p.ask, p.askEpoch = resume, -1
}

// resume starts reading p from its leader.
func (s *Source) resume(p *part, l leader) {
	s.fetchFrom(l.broker)
	p.state, p.led, p.faults, p.rest = reading, l, 0, time.Time{}
	p.replica.inUse = false
	s.report(p, p.stall.why)
	s.notify()
}

// hold reports why p is not read, once per reason.
func (s *Source) hold(ctx context.Context, p *part, why trouble) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil && !p.leaving {
		s.report(p, why)
	}
}
