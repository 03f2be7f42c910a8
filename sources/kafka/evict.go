package kafka

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/stream-arrow/twgd/internal/process/liveness"
)

const (
	evictWithin = 5 * time.Second // limit of one attempt
	evictAgain  = time.Second     // pause after an attempt that may succeed later
)

// evict removes the members of nodes that are gone from the group, so that their partitions move
// before their sessions time out. It acts once per absence: a node that is cut off from its cluster
// but reaches Kafka rejoins the group, and may then stay.
func (s *Source) evict() {
	var handled time.Time // absences that began until then are dealt with
	for warned := false; ; {
		changed, began := s.o.Peers.Changed(), time.Now()
		var pause time.Duration
		switch err := s.evictSince(handled); {
		case err == nil:
			handled = began
		case !answered(err) || kerr.IsRetriable(err):
			pause = evictAgain
		case !warned:
			warned = true
			s.o.Log.Warn("cannot remove failed nodes from the consumer group, so their partitions move only after session_timeout; twgd needs READ and DESCRIBE on the group",
				"group", s.o.Group, "error", err, "event", true)
			fallthrough
		default:
			handled = began
		}
		if sleep(s.ctx, pause, changed) != nil {
			return
		}
	}
}

// evictSince removes the members whose absence began after a time.
func (s *Source) evictSince(handled time.Time) error {
	ctx, cancel := context.WithTimeout(s.ctx, evictWithin)
	defer cancel()
	members, err := s.wire.members(ctx, s.o.Group)
	if err != nil {
		return err
	}
	for _, m := range members {
		verdict := s.verdictOn(m.ClientID)
		if !verdict.Gone() || !verdict.Since.After(handled) {
			continue
		}
		// With the member id, the request has no effect if the node has rejoined meanwhile.
		removed, err := leaveGroup(ctx, s.wire, s.o.Group, m.MemberID, m.InstanceID, "node "+verdict.State.String())
		if err != nil {
			return err
		}
		if removed {
			node, _, _ := strings.Cut(m.ClientID, "~")
			s.o.Log.Info("removed node "+node+" from the consumer group", "group", s.o.Group, "member", m.ClientID, "state", verdict.State.String(), "event", true)
		}
	}
	return nil
}

// verdictOn ignores other programs in the group, whose client id may equal a node's name.
func (s *Source) verdictOn(client string) liveness.Verdict {
	if client == s.o.Client || !strings.Contains(client, "~") {
		return liveness.Verdict{}
	}
	return s.o.Peers.Of(client)
}

// members returns the members of a group.
func (w *wire) members(ctx context.Context, group string) (members []kmsg.DescribeGroupsResponseGroupMember, err error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{group}
	resp, err := req.RequestWith(ctx, w.Client)
	if err != nil {
		return nil, err
	}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, err
		}
		members = append(members, g.Members...)
	}
	return members, nil
}

// leaveGroup takes a member out of a group. instance is nil for a dynamic member. removed is false
// if the member has left, has never joined, or another process has its instance id now.
func leaveGroup(ctx context.Context, to kmsg.Requestor, group, member string, instance *string, reason string) (removed bool, err error) {
	out := kmsg.NewLeaveGroupRequestMember()
	out.MemberID, out.InstanceID, out.Reason = member, instance, &reason
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.Members = group, []kmsg.LeaveGroupRequestMember{out}
	req.MemberID = member // replaces Members before version 3
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return false, err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	for _, r := range resp.Members {
		err = errors.Join(err, kerr.ErrorForCode(r.ErrorCode))
	}
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.GroupIDNotFound) || errors.Is(err, kerr.FencedInstanceID) {
		return false, nil
	}
	return err == nil, err
}
