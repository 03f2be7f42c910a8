package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
)

// begin fixes the stream's first offsets, then starts reading.
func (s *Source) begin() {
	for {
		err := s.fix(s.ctx)
		if s.ctx.Err() != nil {
			return
		}
		s.mu.Lock()
		reason := ""
		if err != nil {
			reason = err.Error()
		}
		s.hinder(unsettled, reason)
		s.mu.Unlock()
		if err == nil {
			break
		}
		if sleep(s.ctx, recheckEvery, nil) != nil {
			return
		}
	}
	if s.o.Alone && s.o.Group != "" {
		s.awaitOwnGroup()
	}
	s.nameMember()
	if s.o.Group != "" && s.o.Peers != nil {
		s.spawn(s.evict)
	}
	s.takePart()
}

// takePart joins the group, or adopts the configured partitions.
func (s *Source) takePart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	if s.o.Group != "" {
		m := s.join()
		s.member = m
		s.spawn(func() { s.awaitAdmission(m) })
		return
	}
	for topic, numbers := range s.o.Partitions {
		for _, n := range numbers {
			s.adopt(key{topic, n})
		}
	}
}

// fix resolves `start` for the existing partitions and has the result stored. If it was stored
// before, the stored offsets apply.
func (s *Source) fix(ctx context.Context) error {
	cluster, topics, err := s.firstLook(ctx)
	if err != nil {
		return err
	}
	fixed, err := s.resolve(ctx, cluster, topics)
	if err != nil {
		return fmt.Errorf("resolving start offsets: %w", err)
	}
	warning, err := s.wire.uncommitted(ctx, &s.o, topics)
	if err != nil {
		return err
	}
	resolved := fixed
	if s.o.FirstStart != nil {
		if fixed, err = s.o.FirstStart(ctx, cluster, fixed); err != nil {
			return err
		}
	}
	subscription, err := s.subscribe(ctx, cluster, topics)
	if err != nil {
		return fmt.Errorf("storing the stream's topics: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fixed, s.subscription = fixed, subscription
	if warning != "" && maps.Equal(resolved, fixed) { // otherwise an earlier start has chosen the offsets
		s.tell(sources.Notice{Kind: "no_committed_offsets", Text: warning})
	}
	return nil
}

// firstLook waits until watch has seen the cluster.
func (s *Source) firstLook(ctx context.Context) (string, map[string]topic, error) {
	for {
		s.mu.Lock()
		cluster, topics, changed := s.cluster, s.topics, s.changed
		s.mu.Unlock()
		if topics != nil {
			return cluster, topics, nil
		}
		if err := sleep(ctx, 0, changed); err != nil {
			return "", nil, err
		}
	}
}

// resolve returns the offset that `start` means now, for each existing partition of the stream.
func (s *Source) resolve(ctx context.Context, cluster string, topics map[string]topic) (map[record.Partition]int64, error) {
	from, err := parseStart(s.o.Start)
	if err != nil {
		return nil, err
	}
	present := map[string]topic{}
	for name, t := range topics {
		if t.err == nil {
			present[name] = t
		}
	}
	var known map[key]commit
	if from.committed && s.o.Group != "" {
		if known, err = s.wire.committed(ctx, s.o.Group, present); err != nil {
			return nil, fmt.Errorf("fetching the offsets of group %s: %w", s.o.Group, err)
		}
	}
	return s.resolveAll(ctx, cluster, present, from, known)
}

// found is the first offset of one partition.
type found struct {
	p   record.Partition
	at  int64
	err error
}

func (s *Source) resolveAll(ctx context.Context, cluster string, topics map[string]topic, from start, known map[key]commit) (map[record.Partition]int64, error) {
	var all []*found
	var asking sync.WaitGroup
	free := make(chan struct{}, 16) // limits concurrent requests
	for name, t := range topics {
		for n, l := range t.partitions {
			if !s.o.pinned(name, n) {
				continue
			}
			f := &found{p: record.Partition{Cluster: cluster, Topic: name, TopicID: t.id, Number: n}}
			all = append(all, f)
			if c, ok := known[key{name, n}]; ok {
				f.at = c.offset
				continue
			}
			guard.Go(s.guard, &asking, func() {
				free <- struct{}{}
				f.at, f.err = s.resolveOne(ctx, spot{name, n, l}, from)
				<-free
			})
		}
	}
	asking.Wait()
	fixed, err := make(map[record.Partition]int64, len(all)), error(nil)
	for _, f := range all {
		fixed[f.p], err = f.at, errors.Join(err, f.err)
	}
	return fixed, err
}

// resolveOne retries a few times, because a new topic has no leader for a moment.
func (s *Source) resolveOne(ctx context.Context, at spot, from start) (offset int64, err error) {
	for try := range 5 {
		if offset, err = s.wire.from(ctx, at, from.millis); err == nil {
			return offset, nil
		}
		s.look()
		if sleep(ctx, refreshAfter<<try, nil) != nil {
			break
		}
		s.mu.Lock()
		if l, ok := s.topics[at.topic].partitions[at.number]; ok {
			at.leader = l
		}
		s.mu.Unlock()
	}
	return 0, fmt.Errorf("%s/%d: %w", at.topic, at.number, err)
}

// waitDone waits until the receiver has released partitions, or the timeout has passed.
func (s *Source) waitDone(done <-chan struct{}) {
	t := time.NewTimer(min(time.Duration(s.o.SessionTimeout)/2, revokeBound))
	defer t.Stop()
	select {
	case <-done:
	case <-t.C:
	case <-s.ctx.Done():
	}
}

// place is the read position of a partition, which is compared with the log to find a divergence.
type place struct {
	next  int64 // the offset to read next
	epoch int32 // leader epoch of the record before it; -1 if unknown
}

// extent describes a partition's log according to its leader.
type extent struct {
	start, end int64 // first offset of the log, and the end of what is replicated

	// The leader's answer about the epoch of a place: where that epoch ends, or the greatest one
	// below it that still has records. It is -1 if the leader knows none. asked is false if the place
	// has no epoch or the broker does not say where epochs end.
	asked    bool
	epochEnd int64
}

// verdict is the result of judge.
type verdict struct {
	act    act
	reason string // for hold
	resume int64  // for skip: the next offset of the log
}

type act uint8

const (
	read act = iota // the log has not diverged: continue at place.next
	skip            // retention has deleted [place.next, resume)
	hold            // the log has diverged, or an operator must decide: read nothing
)

// judge compares a place with the log. It checks for divergence first. If a diverged log were
// mistaken for one that retention has shortened, its new records would be appended to the old ones,
// with a gap for a range that was never lost.
func judge(at place, log extent, stopAtGap bool) verdict {
	if reason := diverged(at, log); reason != "" {
		return verdict{act: hold, reason: reason + behind(at, log)}
	}
	switch {
	case at.next >= log.start:
		return verdict{act: read}
	case stopAtGap:
		return verdict{act: hold, reason: fmt.Sprintf("retention deleted offsets [%d, %d) and on_gap is stop"+sources.Advice+"%d` resumes without further loss", at.next, log.start, log.start)}
	}
	return verdict{act: skip, resume: log.start}
}

// behind is the way on where the log has diverged. Raw keeps what it has, so the first offset of
// the log that can still be stored is the one at our position.
func behind(at place, log extent) string {
	n := max(at.next, log.start)
	way := fmt.Sprintf(sources.Advice+"%d` resumes from there", n)
	if log.end < n {
		way = fmt.Sprintf("; reading cannot resume until the log reaches offset %d", n)
	}
	if log.asked {
		way += "; if these brokers do not track leader epochs, set source.kafka.leader_epochs: false"
	}
	return way
}

// diverged returns why the log is not the one that was read, or an empty text. An epoch without
// records is forgotten when a replica copies a compacted log, so only its end counts, and not which
// epoch the answer names.
func diverged(at place, log extent) string {
	switch {
	case log.asked && log.epochEnd < 0:
		return fmt.Sprintf("the log has diverged: its leader has no record of leader epoch %d, under which offset %d was read", at.epoch, at.next-1)
	case log.asked && log.epochEnd < at.next:
		return fmt.Sprintf("the log has diverged: leader epoch %d ends at offset %d, but was read up to %d", at.epoch, log.epochEnd, at.next)
	case at.next > log.end:
		return fmt.Sprintf("the log has diverged: it ends at offset %d, before the stored position %d", log.end, at.next)
	}
	return ""
}
