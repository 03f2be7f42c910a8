package cluster

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm/members"
)

// summary is what answers to check-ins need from the leader's last look. It is computed once per
// look, so that the cost of an answer does not grow with the cluster. It is never modified.
type summary struct {
	members           []MemberStatus
	failed            []MemberStatus // see answer.Failed
	processes         []ProcessStatus
	version           uint64 // identifies members, failed and processes; never 0
	voters, tolerance int
	stuck             map[string]bool // by server id
	replicas          []membership.Node
}

// summarize keeps the version of previous if the members and processes are the same.
func summarize(v membership.View, heard map[string]lastCheckIn, failed []MemberStatus, processes []ProcessStatus, previous summary) summary {
	s := summary{failed: failed, processes: processes, stuck: map[string]bool{}, version: previous.version}
	s.voters, s.tolerance = tolerance(v)
	for i := range v.Nodes {
		x := &v.Nodes[i]
		if x.Stuck {
			s.stuck[x.ID] = true
		}
		if x.Role != membership.None {
			s.replicas = append(s.replicas, *x)
		} else if x.Superseded {
			continue
		}
		m := MemberStatus{ID: x.Name, ServerID: x.ID, State: memberState(x), Address: x.Addr, Roles: rolesOf(heard[x.ID].mode, x.Role)}
		if h, ok := heard[x.ID]; ok {
			m.Level = &h.level
		}
		if x.Ordinal >= 0 {
			m.Ordinal = &x.Ordinal
		}
		s.members = append(s.members, m)
	}
	slices.SortFunc(s.members, func(a, b MemberStatus) int { return compareMembers(&a, &b) })
	if !slices.EqualFunc(s.members, previous.members, sameMember) || !slices.EqualFunc(failed, previous.failed, sameMember) ||
		!slices.Equal(processes, previous.processes) {
		s.version = rand.Uint64() | 1
	}
	return s
}

// absentWorkers lists the members that a view omits because they have no role and no longer check in. They have failed,
// or are draining their streams. It leaves out those that have stopped, and those whose name another disk has taken.
func absentWorkers(v membership.View, rows members.Rows, processes []ProcessStatus) (absent []MemberStatus) {
	if v.Unheard {
		return nil
	}
	newest := map[string]members.Member{} // by name
	for _, m := range rows.Members {
		if m.Joined >= newest[m.Name].Joined {
			newest[m.Name] = m
		}
	}
	for i := range v.Nodes {
		delete(newest, v.Nodes[i].Name)
	}
	for _, m := range newest {
		status := MemberStatus{ID: m.Name, ServerID: m.ID, State: "failed", Roles: []string{}, Address: m.Addr}
		if rows.Marks[m.ID].Intent != members.Stays {
			if !drains(processes, m.Name) {
				continue
			}
			status.State = "terminating"
		}
		if m.Ordinal >= 0 {
			status.Ordinal = &m.Ordinal
		}
		absent = append(absent, status)
	}
	slices.SortFunc(absent, func(a, b MemberStatus) int { return compareMembers(&a, &b) })
	return absent
}

func sameMember(a, b MemberStatus) bool {
	return a.ServerID == b.ServerID && a.State == b.State && a.Address == b.Address && slices.Equal(a.Roles, b.Roles) &&
		sameNumber(a.Ordinal, b.Ordinal) && sameNumber(a.Level, b.Level)
}

func sameNumber(a, b *int) bool { return a == b || a != nil && b != nil && *a == *b }

// nameAlive returns the address at which another disk with the caller's name has a role.
func (s *summary) nameAlive(c checkIn) string {
	for _, x := range s.replicas {
		if x.ID != c.ID && x.Name == c.Name && x.Addr != c.Addr && x.Contact && !x.Superseded {
			return x.Addr
		}
	}
	return ""
}

// listsPerSecond bounds how many member lists the leader sends to workers while the list keeps
// changing. With 500 workers, each sees a change within ten seconds.
const listsPerSecond = 50

// listDue reports whether a node that has the list of version known, sent age ago, gets the current
// one. Nodes of the first release send no version, and always get it.
func (s *summary) listDue(known uint64, role membership.Role, age time.Duration) bool {
	switch {
	case known == s.version:
		return false
	case known == 0 || role != membership.None || len(s.members) <= listsPerSecond:
		return true
	}
	return age >= time.Duration(len(s.members))*time.Second/listsPerSecond
}
