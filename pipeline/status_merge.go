package pipeline

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// NodeStatus is what one node says of a stream.
type NodeStatus struct {
	Node     string
	Recovers bool // it reads no source, and only helps sinks to catch up
	Status
}

// UnreadPartition is a partition that no node reads which has answered.
type UnreadPartition struct {
	Topic  string   `json:"topic"`
	Number int32    `json:"partition"`
	For    *float64 `json:"for_s,omitempty"` // seconds since that is so; nil if unknown
	Owner  string   `json:"owner,omitempty"` // the node that last owned it in raw, if that is known
}

// Merger joins what several nodes say of a stream. It remembers since when partitions are unread.
type Merger struct{ unread map[partitionName]time.Time }

type partitionName struct {
	topic  string
	number int32
}

// Merge returns the status of the stream over all nodes that have answered, as one that did all of it would
// say. alone says that others may read the stream as well, so that nobody knows which partitions have no
// reader.
func (m *Merger) Merge(now time.Time, all []NodeStatus, alone bool) Status {
	out := Status{State: "starting", Partitions: []PartitionStatus{}, Sinks: []SinkStatus{}, Behind: Unknown, Quarantine: QuarantineStatus{Records: Unknown, Shed: Unknown}}
	all = slices.SortedStableFunc(slices.Values(all), func(a, b NodeStatus) int { return cmp.Compare(btoi(a.Recovers), btoi(b.Recovers)) })
	for i := range all {
		n := &all[i]
		out.Name, out.ID, out.Sole = n.Name, n.ID, n.Sole
		out.Settling = n.Settling && (i == 0 || out.Settling)
		if i == 0 || !n.Recovers {
			out.join(n, i == 0, len(all) > 1, alone)
		}
		for j := range n.Sinks {
			out.joinSink(&n.Sinks[j], n)
		}
		out.SourceWarnings = union(out.SourceWarnings, n.SourceWarnings)
		if out.Apply == "" {
			out.Apply, out.ApplyStalled, out.Applying = n.Apply, n.ApplyStalled, n.Applying
		}
		if len(n.Pending) > len(out.Pending) {
			out.Pending = n.Pending
		}
		out.Tables = tables.Merge(out.Tables, n.Tables)
		out.Audit = mergeAudits(out.Audit, n.Audit)
	}
	if len(all) > 1 {
		out.addExtents(all)
	}
	for i := range out.Sinks {
		out.Sinks[i].doubtIfUnfed(all)
		out.Sinks[i].Tables = mergeTables(out.Sinks[i].id(), all)
		out.Sinks[i].summarizeTables()
		out.Sinks[i].withdrawDamaged()
	}
	read := map[partitionName]bool{}
	for _, p := range out.Partitions {
		read[p.name()] = read[p.name()] || !p.Adopted
	}
	out.Partitions = slices.DeleteFunc(out.Partitions, func(p PartitionStatus) bool { return p.Adopted && read[p.name()] }) // its node is back
	slices.SortFunc(out.Partitions, func(a, b PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	if !alone {
		m.findUnread(now, &out, read)
	}
	if len(all) > 0 && all[0].Recovers {
		out.hinder(cause{state: "waiting", reason: "no reachable node is reading the source"}, now)
	}
	out.doubtZeroDelay()
	out.Verdict = out.verdict()
	return out
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// join adds what a node reads.
func (st *Status) join(n *NodeStatus, first, several, alone bool) {
	// Of several nodes some may have no partition, and one may be about to end: no states of the stream.
	idle := (n.State == "starting" || n.State == "stopped") && n.Reason == "" && several
	unknown := (st.State == "starting" || st.State == "stopped") && st.Reason == ""
	older := n.State == st.State && outlasts(n.For, st.For)
	if first || !idle && (slices.Index(States, n.State) > slices.Index(States, st.State) || older || unknown) {
		st.State, st.Reason, st.For = n.State, n.Reason, n.For
		st.Summary = n.Summary
	}
	for _, p := range n.Partitions {
		if several || !alone {
			p.Node = n.Node
		}
		st.Partitions = append(st.Partitions, p)
	}
	for topic, partitions := range n.Topics {
		if st.Topics == nil {
			st.Topics = map[string]int{}
		}
		st.Topics[topic] = max(st.Topics[topic], partitions)
	}
	if first {
		st.Behind, st.Delay, st.Done = n.Behind, n.Delay, n.Done
	} else {
		st.Behind, st.Delay, st.Done = add(st.Behind, n.Behind), longer(st.Delay, n.Delay), later(st.Done, n.Done)
	}
	st.Rate += n.Rate
	st.Buffered += n.Buffered
	st.Flow = worseFlow(st.Flow, n.Flow)
	// Each node reads the whole log of rejects, some of them later than others.
	shed := max(st.Quarantine.Shed, n.Quarantine.Shed)
	if n.Quarantine.Records > st.Quarantine.Records {
		st.Quarantine = n.Quarantine
	}
	st.Quarantine.Shed = shed
	for reason, count := range n.Drops {
		if st.Drops == nil {
			st.Drops = map[string]int64{}
		}
		st.Drops[reason] = max(st.Drops[reason], count)
	}
	st.joinDedup(n.Dedup)
}

func (st *Status) joinDedup(d *DedupStatus) {
	if d == nil {
		return
	}
	if st.Dedup == nil {
		one := *d
		one.Unavailable, one.Unkeyed = maps.Clone(d.Unavailable), maps.Clone(d.Unkeyed)
		st.Dedup = &one
		return
	}
	to := st.Dedup
	to.Passing = to.Passing || d.Passing
	to.Checked, to.Duplicates, to.Dropped = to.Checked+d.Checked, to.Duplicates+d.Duplicates, to.Dropped+d.Dropped
	for _, m := range []struct{ to, from map[string]int64 }{{to.Unavailable, d.Unavailable}, {to.Unkeyed, d.Unkeyed}} {
		for reason, count := range m.from {
			m.to[reason] += count
		}
	}
	if to.Reason == "" {
		to.Reason, to.Circuit = d.Reason, d.Circuit
	}
}

// joinSink adds what a node does for a sink. One that reads no source counts what is left for all, and
// only its rate is new.
func (st *Status) joinSink(k *SinkStatus, n *NodeStatus) {
	i := slices.IndexFunc(st.Sinks, func(s SinkStatus) bool { return s.id() == k.id() })
	if i < 0 {
		st.Sinks = append(st.Sinks, *k)
		return
	}
	to := &st.Sinks[i]
	to.Rate, to.Lost = to.Rate+k.Rate, max(to.Lost, k.Lost)
	to.Merged += k.Merged
	to.Rejecting = to.Rejecting.plus(k.Rejecting)
	to.Misfits = mergeMisfits(to.Misfits, k.Misfits)
	to.Audit = mergeAudits(to.Audit, k.Audit)
	to.Findings = findings.Merge(to.Findings, k.Findings)
	to.Completeness = to.latest(k.Completeness)
	if k.OthersThrough.After(to.OthersThrough) {
		to.OthersThrough = k.OthersThrough
	}
	if n.Recovers {
		return
	}
	to.Covered, to.Behind = add(to.Covered, k.Covered), add(to.Behind, k.Behind)
	to.SinkGaps = to.SinkGaps.plus(k.SinkGaps)
	to.Delay, to.Done = longer(to.Delay, k.Delay), later(to.Done, k.Done)
	if worse(k.State, to.State) || k.State == to.State && outlasts(k.For, to.For) {
		to.State, to.LastError, to.For, to.Backoff = k.State, k.LastError, k.For, k.Backoff
		to.Summary = k.Summary
	}
	to.LeftOut, to.Warnings = union(to.LeftOut, k.LeftOut), union(to.Warnings, k.Warnings)
}

// doubtIfUnfed makes the backlog unknown if a node has partitions but not this sink, because no node counts those.
func (k *SinkStatus) doubtIfUnfed(all []NodeStatus) {
	for i := range all {
		n := &all[i]
		if n.Recovers || len(n.Partitions) == 0 || slices.ContainsFunc(n.Sinks, func(s SinkStatus) bool { return s.id() == k.id() }) {
			continue
		}
		k.Behind, k.Delay, k.Done = Unknown, nil, nil
		k.Warnings = append(slices.Clip(k.Warnings), "node "+n.Node+" reads partitions but does not have this sink")
		if worse("behind", k.State) {
			k.State = "behind"
		}
	}
}

func worse(a, b string) bool {
	order := []string{"live", "behind", "waiting", "blocked", "paused"}
	return slices.Index(order, a) > slices.Index(order, b)
}

// outlasts reports whether one problem has lasted longer than another. Either duration may be unknown.
func outlasts(a, b *float64) bool { return a != nil && (b == nil || *a > *b) }

func add(a, b Count) Count {
	if a == Unknown || b == Unknown {
		return Unknown
	}
	return a + b
}

// later returns the longer time; nil, which is never or unknown, is the longest.
func later(a, b *float64) *float64 {
	if a == nil || b != nil && *a >= *b {
		return a
	}
	return b
}

// longer is later, but for a time that is not known.
func longer(a, b *float64) *float64 {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return later(a, b)
}

// findUnread lists the partitions that exist and that no node reads.
func (m *Merger) findUnread(now time.Time, st *Status, read map[partitionName]bool) {
	since := map[partitionName]time.Time{}
	for _, topic := range slices.Sorted(maps.Keys(st.Topics)) {
		for i := range int32(st.Topics[topic]) {
			name := partitionName{topic, i}
			if read[name] {
				continue
			}
			since[name] = now
			if first, known := m.unread[name]; known {
				since[name] = first
			}
			st.Unread = append(st.Unread, UnreadPartition{Topic: topic, Number: i, For: seconds(now.Sub(since[name]))})
		}
	}
	m.unread = since
}

// worseFlow returns the status of the node that needs more attention. Either may be nil.
func worseFlow(a, b *FlowStatus) *FlowStatus {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	if cmp.Or(btoi(a.Stuck)-btoi(b.Stuck), slices.Index(flow.States, a.State)-slices.Index(flow.States, b.State),
		slices.Index(flow.Bottlenecks, a.Bottleneck)-slices.Index(flow.Bottlenecks, b.Bottleneck), cmp.Compare(a.Pressure, b.Pressure)) < 0 {
		return b
	}
	return a
}

// mergeMisfits combines the counts of two nodes, largest first. Each node reports the totals of the
// whole stream, possibly with a delay, so the higher count wins.
func mergeMisfits(a, b []MisfitStatus) []MisfitStatus {
	all := slices.Concat(a, b)
	slices.SortStableFunc(all, func(x, y MisfitStatus) int { return cmp.Compare(y.Values, x.Values) })
	seen := map[MisfitStatus]bool{}
	return slices.DeleteFunc(all, func(m MisfitStatus) bool {
		m.Values = 0
		repeated := seen[m]
		seen[m] = true
		return repeated
	})
}

// plus adds the fields of another node. Each node that knows the backlog knows all of it.
func (g *SinkGaps) plus(other *SinkGaps) *SinkGaps {
	if g == nil || other == nil { // a node of a release without them
		return nil
	}
	return &SinkGaps{add(g.GapRecords, other.GapRecords), max(g.BacklogWindows, other.BacklogWindows)}
}

// union returns the distinct texts of both lists, sorted.
func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
