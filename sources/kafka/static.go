package kafka

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/sources"
)

// leaveByName is the first version of LeaveGroup that lets a static member leave. Without it the
// others would wait for the partitions of each node that stops.
const leaveByName = 3

// nameMember makes this source a static member of its group, if the brokers know such.
func (s *Source) nameMember() {
	if s.o.StaticMember && s.o.Group != "" && s.o.Member != "" && s.wire.offers(s.ctx, s.wire, kmsg.LeaveGroup, leaveByName) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.name = s.o.instanceID()
	}
}

// instanceID returns the group.instance.id. It differs between lists of topics, because the
// coordinator gives a static member that returns its former partitions, whatever it subscribes to.
func (o *Options) instanceID() string {
	h := fnv.New32a()
	fmt.Fprintf(h, "%q %q", o.TopicsRegex, slices.Sorted(slices.Values(o.names())))
	return fmt.Sprintf("%s.%08x", o.Member, h.Sum32())
}

// finishRebalance starts a rebalance if the group has left a partition unassigned. A cooperative rebalance takes
// a partition from one member, and assigns it only when that member joins again. If its process is killed in
// between, the next one takes its place without a rebalance, and nobody would ever read the partition.
func (s *Source) finishRebalance(m *member) {
	for sleep(s.ctx, unjoined, nil) == nil && s.memberIs(m) { // a rebalance that is under way can end meanwhile
		ctx, cancel := context.WithTimeout(s.ctx, patience)
		members, err := s.wire.members(ctx, s.o.Group)
		cancel()
		if err != nil && !answered(err) || kerr.IsRetriable(err) {
			continue
		}
		s.mu.Lock()
		incomplete := err != nil || leaveUnassigned(members, s.topics)
		s.mu.Unlock()
		if incomplete {
			m.ForceRebalance()
		}
		return
	}
}

// leaveUnassigned reports whether a partition belongs to none of the members. It returns false during a rebalance,
// when brokers omit the assignments.
func leaveUnassigned(members []kmsg.DescribeGroupsResponseGroupMember, topics map[string]topic) bool {
	assigned := map[key]bool{}
	for _, m := range members {
		var assignment kmsg.ConsumerMemberAssignment
		if assignment.ReadFrom(m.MemberAssignment) != nil {
			return false
		}
		for _, t := range assignment.Topics {
			for _, n := range t.Partitions {
				assigned[key{t.Topic, n}] = true
			}
		}
	}
	for name, t := range topics {
		for n := range t.partitions {
			if t.err == nil && !assigned[key{name, n}] {
				return true
			}
		}
	}
	return false
}

// sayByName sends the request that takes a static member out of the group. The library sends none
// for it, so the others would wait until its session has timed out.
func (m *member) sayByName(ctx context.Context) error {
	if m.name == "" {
		return nil
	}
	id, _ := m.GroupMetadata()
	_, err := leaveGroup(ctx, m.Client, m.group, id, &m.name, "node shutting down")
	return err
}

// replaced joins the group again as a dynamic member, because another process has joined under our
// name: its data directory is a copy. If both kept the name, each would throw the other out for ever.
func (s *Source) replaced(m *member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.member != m || s.closed {
		return
	}
	s.tell(sources.Notice{Kind: "member_replaced",
		Text: fmt.Sprintf("duplicate group member: another process joined group %s with this node's id %s, so one data directory is a copy of the other. "+
			"Both nodes keep running; stop one, remove the file `instance` from its data directory and start it again", m.group, m.name)})
	s.name, s.member = "", nil
	s.loseAll()
	s.spawn(func() {
		m.cancel()
		m.Close()
		<-m.ended
		s.takePart()
	})
}
