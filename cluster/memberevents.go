package cluster

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/fsm/members"
)

// This file turns changes of the member list into events. Every node follows the changes, and only the leader logs
// them. A new leader therefore reports the failure of its predecessor, but nothing that the predecessor has reported.

// roster is what the events so far have said about the members. It is never modified.
type roster struct {
	failed []string // the names of the members that have failed and not returned
	voters []string // sorted names, as of the last odd number of voters; nil if that is unknown
}

// memberEvent is a change that concerns one member.
type memberEvent struct {
	level  slog.Level
	member string
	text   string
}

// updateRoster sets the roster of an answer, and returns what has happened since the previous answer, which may be nil.
func (a *answer) updateRoster(before *answer) []memberEvent {
	if before != nil && before.ClusterID == a.ClusterID && before.Incarnation == a.Incarnation {
		a.roster = before.roster
	}
	if a.Members == nil {
		return nil
	}
	failed, failures := findFailures(a.roster.failed, slices.Concat(a.Members, a.Failed), a.Processes)
	voters, moves := findMovedVotes(a.roster.voters, a.Members)
	a.roster = roster{failed: failed, voters: voters}
	return slices.Concat(failures, moves)
}

// findFailures returns the names that count as failed now, and an event for each node that has failed or returned.
//
// A new leader lists a silent voter as active for a few seconds, and omits silent workers. So only a running process proves
// that a node has returned, and a node that is missing from one list stays failed.
func findFailures(known []string, all []MemberStatus, processes []ProcessStatus) (failed []string, events []memberEvent) {
	running := map[string]bool{}
	for _, p := range processes {
		running[p.Node] = running[p.Node] || p.State == ProcessRunning
	}
	for _, name := range known {
		if running[name] {
			events = append(events, memberEvent{slog.LevelInfo, name, "node " + name + " has returned"})
		} else {
			failed = append(failed, name)
		}
	}
	for _, m := range all {
		if m.State == "failed" && !running[m.ID] && !slices.Contains(failed, m.ID) {
			failed = append(failed, m.ID)
			events = append(events, memberEvent{slog.LevelWarn, m.ID, "node " + m.ID + " has failed: it does not respond"})
		}
	}
	return failed[max(len(failed)-members.MaxMembers, 0):], events // nodes with random ids never return
}

// findMovedVotes returns the current voters, and an event for each vote that differs from known. A vote moves in two steps,
// between which the number of voters is even, so such a list changes nothing.
func findMovedVotes(known []string, all []MemberStatus) (voters []string, events []memberEvent) {
	for _, m := range all {
		if slices.Contains(m.Roles, "voter") {
			voters = append(voters, m.ID)
		}
	}
	slices.Sort(voters)
	if len(voters)%2 == 0 {
		return known, nil
	}
	if known == nil {
		return voters, nil
	}
	lost := without(known, voters)
	gained := without(voters, known)
	moved := min(len(lost), len(gained))
	add := func(name string, words ...string) {
		events = append(events, memberEvent{slog.LevelInfo, name, strings.Join(words, " ")})
	}
	for i := range moved {
		add(lost[i], "the vote of node", lost[i], "has moved to node", gained[i])
	}
	for _, name := range lost[moved:] {
		add(name, "node", name, "is no longer a voter")
	}
	for _, name := range gained[moved:] {
		add(name, "node", name, "has become a voter")
	}
	return voters, events
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}

func (n *Node) logMemberEvents(events []memberEvent) {
	for _, e := range events {
		n.log.Log(context.Background(), e.level, e.text, "member", e.member, "event", true)
	}
}
