package kafka

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Ownership reports whether this node reads the group's only partition, or else could take it over. Both are false
// if there are several. A cluster uses it to balance such streams.
func (s *Source) Ownership() (owned, available bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	partitions := 0
	for _, t := range s.topics {
		partitions += len(t.partitions)
	}
	if partitions != 1 || s.member == nil || s.o.Alone {
		return false, false
	}
	return len(s.parts) > 0, len(s.parts) == 0 && s.admitted == s.member
}

// RequestOwnership asks the group's leader for the only partition. The request lasts until ctx ends.
func (s *Source) RequestOwnership(ctx context.Context) {
	s.mu.Lock()
	m := s.member
	s.mu.Unlock()
	if m != nil {
		m.requests.Add(1)
		context.AfterFunc(ctx, func() { m.requests.Add(-1) })
		m.ForceRebalance()
	}
}

// requestMark follows the user data of a member that asks for the partition. Other assignors ignore it.
const requestMark = "twgd-request"

// assignor is the cooperative sticky assignor, except that a group's only partition goes to a member that asks for it.
type assignor struct {
	kgo.GroupBalancer
	requests *atomic.Int32
}

func (a assignor) JoinGroupMetadata(topics []string, owned map[string][]int32, generation int32) []byte {
	encoded := a.GroupBalancer.JoinGroupMetadata(topics, owned, generation)
	meta := kmsg.NewConsumerMemberMetadata()
	if a.requests.Load() == 0 || meta.ReadFrom(encoded) != nil {
		return encoded
	}
	meta.UserData = slices.Concat(meta.UserData, []byte(requestMark))
	return meta.AppendTo(nil)
}

func (a assignor) MemberBalancer(members []kmsg.JoinGroupResponseMember) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	b, err := kgo.NewConsumerBalancer(a, members)
	return b, b.MemberTopics(), err
}

func (a assignor) Balance(b *kgo.ConsumerBalancer, topics map[string]int32) kgo.IntoSyncAssignment {
	var partitions int32
	var topic string
	for name, n := range topics {
		if n > 0 {
			topic, partitions = name, partitions+n
		}
	}
	for i := range b.Members() {
		member, meta := b.MemberAt(i)
		if partitions == 1 && bytes.HasSuffix(meta.UserData, []byte(requestMark)) && slices.Contains(meta.Topics, topic) {
			plan := b.NewPlan()
			plan.AddPartition(member, topic, 0)
			plan.AdjustCooperative(b) // the owner releases it first, and a second rebalance assigns it
			return plan
		}
	}
	return a.GroupBalancer.(kgo.ConsumerBalancerBalance).Balance(b, topics)
}
