package kafka

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
)

// watch reads the cluster's topology every few seconds, and at once after look was called.
func (s *Source) watch() {
	for {
		began := time.Now()
		seen, err := s.wire.topology(s.ctx, s.o.names())
		var refusal error
		if err == nil {
			refusal = s.admit(seen)
		}
		if s.ctx.Err() != nil {
			return
		}
		s.mu.Lock()
		var missing []key
		if err != nil {
			s.unanswered(s.wire.connector.Cause(err, began))
		} else if refusal != nil {
			s.answers()
			s.hinder(otherCluster, refusal.Error())
		} else {
			missing = s.see(seen)
		}
		wait := refreshEvery
		if s.failures > 0 {
			wait = min(time.Second<<min(s.failures-1, 3), refreshEvery)
		}
		s.mu.Unlock()
		if err == nil {
			s.giveUp()
			s.reportMissing(missing)
		}
		if !s.rest(wait) {
			return
		}
	}
}

// rest waits until the next look is due. It returns false when the source is closed.
func (s *Source) rest(wait time.Duration) bool {
	if sleep(s.ctx, refreshAfter, nil) != nil {
		return false
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-s.ctx.Done():
		return false
	case <-s.nudge:
	case <-t.C:
	}
	return true
}

// look makes watch read the topology soon.
func (s *Source) look() {
	select {
	case s.nudge <- struct{}{}:
	default:
	}
}

// see handles a new topology, and returns what is found missing.
func (s *Source) see(seen topology) (missing []key) {
	defer s.notify()
	s.answers()
	if !s.sameCluster(seen.cluster) {
		return nil
	}
	wanted := s.o.wanted()
	maps.DeleteFunc(seen.topics, func(name string, _ topic) bool { return !wanted(name) })
	keepIDs(seen.topics, s.topics)
	s.topics, s.ends = seen.topics, true // who reads nothing tells how many partitions there are, too
	for _, p := range slices.Clone(s.sorted()) {
		s.seePart(p)
	}
	missing = s.seeMissing()
	s.seeDenied()
	return missing
}

// keepIDs adds the ids that were seen before to topics without one. During an upgrade, the answer
// may come from a broker that is still the old one and knows no ids.
func keepIDs(now, before map[string]topic) {
	for name, t := range now {
		if t.id == (topicID{}) {
			t.id = before[name].id
			now[name] = t
		}
	}
}

// sameCluster detects that the brokers now belong to another cluster. Its partitions are different
// ones, even if the names are equal.
func (s *Source) sameCluster(id string) bool {
	if s.o.ClusterID != "" {
		id = s.o.ClusterID
	}
	if s.topics == nil {
		s.cluster = id
	}
	reason := ""
	if id != s.cluster {
		reason = fmt.Sprintf("the brokers now belong to cluster %q, but the stream reads from %q", id, s.cluster)
	}
	s.hinder(otherCluster, reason)
	return reason == ""
}

// seePart compares a part with the current state of its topic.
func (s *Source) seePart(p *part) {
	t, ok := s.topics[p.topic]
	switch {
	case p.state == starting && !p.identified(), p.leaving:
	case ok && t.err == nil && t.id != p.known:
		s.renew(p, t)
	case !ok || t.err != nil: // missing or not visible: settle reports it if it lasts
		if p.state == reading && (!ok || errors.Is(t.err, kerr.UnknownTopicOrPartition)) {
			s.doubt(p)
		}
	case p.state == reading && s.leaderOf(p) != p.led:
		s.doubt(p)
	case p.replica.inUse && !slices.Contains(t.inSync[p.number], p.replica.broker):
		p.replica.avoid(time.Now())
	}
}

func (p *part) identified() bool { return p.id.Topic != "" }

// renew ends a part whose topic has another id, and begins a new one. If the topic had no id, the
// brokers were upgraded: Gate finds the chain that has its records. Otherwise it was deleted and
// created again. The new topic has another log, which is read from its start like that of every
// later topic.
func (s *Source) renew(p *part, t topic) {
	if p.assigned {
		s.tell(sources.Revoked{Partitions: []record.Partition{p.id}, Lost: true, Done: func() {}})
	}
	s.adopt(p.key)
	if p.known == (topicID{}) {
		return
	}
	now := p.id
	now.TopicID = t.id
	s.tell(sources.Notice{Kind: "topic_recreated", Partition: now,
		Text: fmt.Sprintf("the topic %s was recreated: its id changed from %x to %x", p.topic, p.known, t.id)})
}
