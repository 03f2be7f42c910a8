package pipeline

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// SinkTables describes the tables of a sink that has one for each topic.
type SinkTables struct {
	Count   int            `json:"count"`
	States  map[string]int `json:"states"`            // the number of tables in each state that occurs
	Damaged int            `json:"damaged,omitempty"` // the tables that are, whatever their state
	Listed  []SinkTable    `json:"listed"`            // the worst first; see Status.ListTables
	Omitted int            `json:"omitted"`           // the tables that are not listed
}

// SinkTable is the state of one table of a sink.
type SinkTable struct {
	Name string `json:"name"`
	// State is a state of a sink, or unknown if no node reports on some of the table's partitions.
	State     string   `json:"state"`
	Behind    Count    `json:"behind_records"` // offsets that raw has and the table does not cover yet
	Delay     *float64 `json:"behind_s"`       // age of the oldest of them, in seconds; nil if unknown
	LastError string   `json:"last_error,omitempty"`
	Summary   string   `json:"summary,omitempty"` // as in SinkStatus
	For       *float64 `json:"for_s,omitempty"`   // seconds since the table takes no rows
	// LastCommit is the number of seconds since the last commit. It is nil if no node has committed to the table since it
	// started to fill it, which says nothing about earlier commits.
	LastCommit *float64 `json:"last_commit_s"`

	// Damaged means that one of the sink's findings has withdrawn the table's time. HeldBy describes it.
	Damaged bool `json:"damaged,omitempty"`

	Completeness
	// Topics has the topics whose records the table gets. Only the node that reports its Completeness lists them.
	Topics []string `json:"topics,omitempty"`
}

// worstTables is the number of a sink's tables that a status lists by default.
const worstTables = 10

// tableStates lists the states of a table from the best to the worst.
var tableStates = []string{"live", "behind", "unknown", "waiting", "blocked", "paused"}

// ListTables reduces the listed tables of each sink to those whose names contain a pattern. Case is ignored, and * stands
// for any text. The empty pattern selects the ten worst tables. The counts still include all.
//
// Stream.Status and Merger.Merge list all tables. Call ListTables last, because Merge and Account need the whole lists.
func (st *Status) ListTables(pattern string) {
	for i := range st.Sinks {
		all := st.Sinks[i].Tables
		if all == nil {
			continue
		}
		some := *all
		if pattern == "" {
			some.Listed = all.Listed[:min(len(all.Listed), worstTables)]
		} else {
			some.Listed = slices.DeleteFunc(slices.Clone(all.Listed), func(t SinkTable) bool { return !containsPattern(t.Name, pattern) })
		}
		some.Omitted = some.Count - len(some.Listed)
		st.Sinks[i].Tables = &some
	}
}

func containsPattern(name, pattern string) bool {
	rest := strings.ToLower(name)
	for part := range strings.SplitSeq(strings.ToLower(pattern), "*") {
		_, after, found := strings.Cut(rest, part)
		if !found {
			return false
		}
		rest = after
	}
	return true
}

// newSinkTable converts the status of a lane's table. Whole seconds keep the answers between nodes small.
func newSinkTable(t lane.TableStatus, now time.Time) SinkTable {
	since := func(at time.Time) *float64 {
		if at.IsZero() {
			return nil
		}
		return seconds(now.Sub(at).Round(time.Second))
	}
	out := SinkTable{Name: t.Name, State: t.State, Behind: Unknown, LastError: t.Reason, Summary: t.Diagnosis, For: since(t.Since), LastCommit: since(t.LastCommit)}
	if t.Known {
		out.Behind = Count(t.Records)
		out.Delay = seconds(t.Age.Round(time.Second))
	}
	return out
}

// laneTables returns the tables of a lane, or nil if it has none. held is why its whole sink waits, or empty.
func laneTables(l *lane.Lane, held string) *SinkTables {
	var all []SinkTable
	now := time.Now()
	for _, status := range l.Tables() {
		t := newSinkTable(status, now)
		if held != "" {
			t = t.plus(SinkTable{State: "waiting", LastError: held})
		}
		all = append(all, t)
	}
	return joinTables(all)
}

// joinTables combines the entries with the same name, and then counts and sorts them. It returns nil if there are none.
func joinTables(entries []SinkTable) *SinkTables {
	if len(entries) == 0 {
		return nil
	}
	byName := map[string]SinkTable{}
	for _, t := range entries {
		if earlier, repeated := byName[t.Name]; repeated {
			t = earlier.plus(t)
		}
		byName[t.Name] = t
	}
	out := &SinkTables{Count: len(byName), States: map[string]int{}, Listed: slices.SortedFunc(maps.Values(byName), worstFirst)}
	for _, t := range out.Listed {
		out.States[t.State]++
		out.Damaged += btoi(t.Damaged)
	}
	return out
}

// plus adds what is known about other partitions of the table.
func (t SinkTable) plus(other SinkTable) SinkTable {
	if slices.Index(tableStates, other.State) > slices.Index(tableStates, t.State) {
		t.State = other.State
		t.LastError = other.LastError
		t.Summary = other.Summary
		t.For = other.For
	} else if other.State == t.State {
		t.For = longer(t.For, other.For)
	}
	t.Damaged = t.Damaged || other.Damaged
	t.Completeness = t.latest(other.Completeness)
	t.Topics = union(t.Topics, other.Topics)
	t.Behind = add(t.Behind, other.Behind)
	t.Delay = longer(t.Delay, other.Delay)
	if t.Behind == Unknown {
		t.Delay = nil
	}
	if t.LastCommit == nil || other.LastCommit != nil && *other.LastCommit < *t.LastCommit {
		t.LastCommit = other.LastCommit
	}
	return t
}

// worstFirst puts the damaged tables first. It orders tables by state, then by backlog, and then by name. An unknown backlog comes after the known ones.
func worstFirst(a, b SinkTable) int {
	return cmp.Or(
		btoi(b.Damaged)-btoi(a.Damaged),
		cmp.Compare(slices.Index(tableStates, b.State), slices.Index(tableStates, a.State)),
		cmp.Compare(b.Behind, a.Behind),
		cmp.Compare(a.Name, b.Name))
}

// tablesOf returns what a node reports of the tables of a sink, or nil.
func (n *NodeStatus) tablesOf(sink string) *SinkTables {
	i := slices.IndexFunc(n.Sinks, func(k SinkStatus) bool { return k.id() == sink })
	if i < 0 {
		return nil
	}
	return n.Sinks[i].Tables
}

// mergeTables combines the tables of a sink over all nodes.
func mergeTables(sink string, all []NodeStatus) *SinkTables {
	var entries []SinkTable
	for i := range all {
		if tables := all[i].tablesOf(sink); tables != nil {
			entries = append(entries, tables.Listed...)
		}
	}
	return joinTables(entries)
}

// unreportedTopics returns the topics with a partition whose table no node has reported, with the reason.
func (st *Status) unreportedTopics(sink string, all []NodeStatus) map[string]string {
	reasons := map[string]string{}
	for _, u := range st.Unread {
		reasons[u.Topic] = "a partition is not assigned to a reachable node"
	}
	for i := range all {
		n := &all[i]
		if n.Recovers || n.tablesOf(sink) != nil {
			continue
		}
		for _, p := range n.Partitions {
			reasons[p.Topic] = "node " + n.Node + " reads a partition and does not report its table"
		}
	}
	return reasons
}

// doubtTables makes the state and the backlog of tables unknown if the figures lack some of their partitions. o is the
// stream on this node, and may be nil.
func (st *Status) doubtTables(o *openStream, all []NodeStatus) {
	for i := range st.Sinks {
		k := &st.Sinks[i]
		if k.Tables == nil {
			continue
		}
		if reasons := st.unreportedTopics(k.id(), all); len(reasons) > 0 {
			k.Tables = k.Tables.withUnreported(reasons, o.tableNamer(k.id()))
			k.summarizeTables()
			k.withdrawDamaged()
		}
	}
}

// tableNamer returns a function that names the table of a topic in a sink. It returns nil if this node cannot tell.
func (o *openStream) tableNamer(sink string) func(topic string) string {
	if o == nil {
		return nil
	}
	i := slices.IndexFunc(o.lanes, func(l *lane.Lane) bool { return l.Name() == sink })
	if i < 0 || ability.Of(o.sinks[i]).PerTopic == nil {
		return nil
	}
	return func(topic string) string { return ability.TableName(o.sinks[i], topic) }
}

// withUnreported adds the tables of some topics as unknown, given the reason for each topic. Without tableOf, any table may
// be concerned.
func (t *SinkTables) withUnreported(reasons map[string]string, tableOf func(topic string) string) *SinkTables {
	entries := slices.Clone(t.Listed)
	doubt := func(name, reason string) {
		entries = append(entries, SinkTable{Name: name, State: "unknown", Behind: Unknown, LastError: reason})
	}
	topics := slices.Sorted(maps.Keys(reasons))
	if tableOf == nil {
		for _, table := range t.Listed {
			doubt(table.Name, reasons[topics[0]])
		}
		return joinTables(entries)
	}
	for _, topic := range topics {
		doubt(tableOf(topic), reasons[topic])
	}
	return joinTables(entries)
}
