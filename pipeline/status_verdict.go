package pipeline

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// Verdict says in one sentence how a stream is, and what twgd does about it. The page, `twgd status`,
// /ready and the log show the same one.
type Verdict struct {
	Level string `json:"level"`
	Text  string `json:"text"`
}

// Levels of a verdict.
const (
	good = "good" // nothing to do
	work = "work" // nothing to do, and it is not done yet
	warn = "warn" // it goes on by itself when something else has ended
	bad  = "bad"  // an operator must act
)

func (st *Status) verdict() Verdict {
	v := st.ofFlow()
	if st.Apply != "" {
		v.Text += "; " + st.Apply
		if v.Level == good { // it may have replaced a table, whose newest rows the nodes have yet to write again
			v.Level = work
		}
		if v.Level == work && st.ApplyStalled {
			v.Level = warn
		}
	} else if len(st.Pending) > 0 {
		v.Text += "; a change is pending, see `twgd plan`"
	}
	finding, class := st.worstFinding()
	if class == change.Damage || class == change.Loss {
		if st.State == "blocked" { // what stops the stream is more urgent
			return Verdict{bad, v.Text + "; " + finding}
		}
		return Verdict{bad, finding + "; " + v.Text}
	}
	if failure := st.auditFailure(); failure != "" {
		if v.Level == bad { // what stops the stream is more urgent, and may be the cause
			return Verdict{bad, v.Text + "; " + failure}
		}
		return Verdict{bad, failure + "; " + v.Text}
	}
	if class == change.Doubt && (v.Level == good || v.Level == work) {
		return Verdict{warn, finding + "; " + v.Text}
	}
	if st.Dedup != nil && st.Dedup.Passing && (v.Level == good || v.Level == work) {
		return Verdict{warn, join("records reach the sinks without a duplicate check", st.Dedup.Reason) + "; " + v.Text}
	}
	if rejects := st.rejectSummary(); rejects != "" && (v.Level == good || v.Level == work) {
		return Verdict{warn, rejects + "; " + v.Text}
	}
	for _, k := range st.Sinks {
		if k.Merged > 0 && (v.Level == good || v.Level == work) {
			return Verdict{warn, fmt.Sprintf("the key of sink %s does not identify a row (merged rows: %d); %s", k.Name, k.Merged, v.Text)}
		}
	}
	if misfits := st.misfitSummary(); misfits != "" && (v.Level == good || v.Level == work) {
		return Verdict{warn, misfits + "; " + v.Text}
	}
	if audits := st.auditsFallingBehind(); audits != "" && (v.Level == good || v.Level == work) {
		return Verdict{warn, audits + "; " + v.Text}
	}
	return v
}

// ofFlow is the verdict on how records move from the source to the sinks.
func (st *Status) ofFlow() Verdict {
	switch {
	case st.State == "stopped":
		return Verdict{warn, join("stopped", st.Reason)}
	case st.State == "blocked":
		return Verdict{bad, lasting(cmp.Or(st.Summary, st.Reason), st.For) + st.otherFailingSinks("")}
	case st.State == "waiting":
		return Verdict{warn, lasting(cmp.Or(st.Summary, st.Reason), st.For) + st.otherFailingSinks("")}
	}
	if v, ok := st.ofSinks("blocked", bad, "blocked"); ok {
		return v
	}
	spreading := st.Settling && !slices.ContainsFunc(st.Unread, func(u UnreadPartition) bool { return u.Owner != "" })
	if len(st.Unread) > 0 && !spreading && (st.State != "starting" || st.Unread[0].For != nil && *st.Unread[0].For > settling) {
		return st.ofUnread()
	}
	if v, ok := st.ofSinks("paused", warn, "is not being written"); ok {
		return v
	}
	if v, ok := st.Flow.ofMemory(); ok {
		return v
	}
	if st.State == "paused" && !st.Sole { // without raw, a full budget is how the sink sets the pace
		return Verdict{warn, join("reading paused until writes to raw complete", st.Reason)}
	}
	if v, ok := st.ofWaitingSinks(); ok {
		return v
	}
	if v, ok := st.ofTables(); ok {
		return v
	}
	for _, k := range st.Sinks {
		if k.Lost > 0 {
			return Verdict{work, "sink " + k.Name + " has lost " + records(Count(k.Lost)) + "; rewriting from raw"}
		}
	}
	if st.fills {
		return Verdict{good, "recovery node: backfills sinks from raw"}
	}
	if st.State == "starting" {
		return Verdict{work, "starting: no partition is assigned yet"}
	}
	if len(st.Unread) > 0 {
		return Verdict{work, "starting: partitions are being assigned"}
	}
	if v, ok := st.ofCopies(); ok {
		return v
	}
	v := st.ofBacklog()
	if st.Settling && v.Level == warn {
		v.Level = work
	}
	return v
}

// ofBacklog is the verdict on a stream in which nothing has failed.
func (st *Status) ofBacklog() Verdict {
	for i := range st.Sinks {
		if k := &st.Sinks[i]; k.State == "behind" {
			return k.late(st.pending())
		}
	}
	if st.Unchecked {
		return Verdict{warn, "cannot check raw for partitions of nodes that are not running"}
	}
	for _, p := range st.Partitions {
		if p.Pending {
			return Verdict{work, fmt.Sprintf("writing the backlog of %s/%d, which no source reads any more", p.Topic, p.Number)}
		}
	}
	v := st.ofIntake()
	if st.Settling && v.Level == good && slices.ContainsFunc(st.Sinks, func(k SinkStatus) bool { return k.Behind == Unknown }) {
		return Verdict{work, "starting: the backlog of the sinks is not known yet"}
	}
	return v
}

// ofSinks is the verdict if a sink has the state.
func (st *Status) ofSinks(state, level, what string) (Verdict, bool) {
	for _, k := range st.Sinks {
		if k.State == state {
			return st.ofSink(&k, level, what), true
		}
	}
	return Verdict{}, false
}

// ofWaitingSinks is the verdict if a sink waits. Only one that has failed has a backoff. The others are reachable, and
// hold some records back, as for a table that is being replaced.
func (st *Status) ofWaitingSinks() (Verdict, bool) {
	for _, k := range st.Sinks {
		if k.State == "waiting" && k.Backoff > 0 {
			return st.ofSink(&k, warn, "unavailable; retrying"), true
		}
	}
	return st.ofSinks("waiting", warn, "is waiting")
}

func (st *Status) ofSink(k *SinkStatus, level, what string) Verdict {
	text := join("sink "+k.Name+" "+what, k.failingTables())
	text = lasting(join(text, cmp.Or(k.Summary, k.LastError)), k.For)
	if k.Behind > 0 {
		text += "; " + records(k.Behind) + st.pending()
	}
	return Verdict{level, text + st.otherFailingSinks(k.Name)}
}

// failing reports whether the sink is blocked or unavailable.
func (k *SinkStatus) failing() bool {
	return k.State == "blocked" || k.State == "waiting" && k.Backoff > 0
}

// failingTables counts the tables of a failing sink that take no rows, or returns "" unless it has several tables. It names a
// single one, which a summary does not.
func (k *SinkStatus) failingTables() string {
	if !k.failing() || k.Tables == nil || k.Tables.Count < 2 {
		return ""
	}
	failing := slices.DeleteFunc(slices.Clone(k.Tables.Listed), func(t SinkTable) bool { return t.State != "blocked" && t.State != "waiting" })
	if len(failing) == 0 {
		return ""
	}
	text := fmt.Sprintf("%s of %s tables failing", grouped(int64(len(failing))), grouped(int64(k.Tables.Count)))
	if len(failing) == 1 && k.Summary != "" {
		text += " (" + failing[0].Name + ")"
	}
	return text
}

// otherFailingSinks names the sinks that are blocked or unavailable, except the one that the verdict explains.
func (st *Status) otherFailingSinks(explained string) string {
	var names []string
	for _, k := range st.Sinks {
		if k.Name != explained && k.failing() {
			names = append(names, "sink "+k.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "; also failing: " + strings.Join(names, ", ")
}

// settling is how many seconds a stream may take until its first partition is assigned.
const settling = 15

// ofUnread is the verdict if no node reads some partitions, as after the death of one until the group
// gives them to another.
func (st *Status) ofUnread() Verdict {
	first := st.Unread[0]
	for _, u := range st.Unread {
		if u.For != nil && (first.For == nil || *u.For > *first.For) {
			first = u
		}
	}
	if cause := st.absent.describe(); cause != "" {
		text := cause + ", so " + plural.Phrase(len(st.Unread), "partition is", "partitions are") + " not read"
		return Verdict{warn, lasting(text, first.For) + "; " + st.absent.advice()}
	}
	text := fmt.Sprintf("%s/%d is not assigned to a reachable node", first.Topic, first.Number)
	if n := len(st.Unread); n > 1 {
		text = fmt.Sprintf("%d partitions are not assigned to a reachable node, including %s/%d", n, first.Topic, first.Number)
	}
	return Verdict{warn, lasting(text, first.For)}
}

// absentOwners has the sorted names of the nodes that own partitions and do not read them, by the cause.
type absentOwners struct {
	unreachable []string // they have not answered, and have announced no stop
	stopping    []string
	stopped     []string
}

// describe names the nodes with their causes, or returns "" if there are none.
func (a absentOwners) describe() string {
	var causes []string
	add := func(nodes []string, state string) {
		if len(nodes) > 0 {
			causes = append(causes, describeNodes(nodes, state))
		}
	}
	add(a.unreachable, "unreachable")
	add(a.stopping, "stopping")
	add(a.stopped, "stopped")
	return strings.Join(causes, " and ")
}

// advice asks for a restart only if a node may have failed.
func (a absentOwners) advice() string {
	const wait = "wait until other nodes take over"
	if len(a.unreachable) > 0 {
		return "restart the failed nodes, or " + wait
	}
	return wait
}

// describeNodes says that nodes have a state, and names the first few of them.
func describeNodes(nodes []string, state string) string {
	const most = 3
	switch {
	case len(nodes) == 1:
		return "node " + nodes[0] + " is " + state
	case len(nodes) <= most:
		return "nodes " + strings.Join(nodes, ", ") + " are " + state
	}
	return fmt.Sprintf("nodes %s and %d more are %s", strings.Join(nodes[:most], ", "), len(nodes)-most, state)
}

// pending says where the records are that a sink lacks.
func (st *Status) pending() string {
	if st.Sole {
		return " pending in the source"
	}
	return " pending, safe in raw"
}

// intake names what follows the source.
func (st *Status) intake() string {
	if st.Sole {
		return "the sink"
	}
	return "raw"
}

// late is the verdict for a sink that reads from raw what it has not taken.
func (k *SinkStatus) late(pending string) Verdict {
	if k.Covered == Unknown && k.Behind == Unknown {
		return Verdict{work, "sink " + k.Name + " is opening; its backlog is not known yet"}
	}
	text := "sink " + k.Name + " is behind: " + records(k.Behind) + pending
	if k.Done == nil {
		return Verdict{warn, text + tooSlow(";", k.Rate)}
	}
	return Verdict{work, text + "; ETA " + plural.Span(*k.Done)}
}

// keepingUp is how many seconds of its own pace the intake may be behind and still keep up, beside its buffered
// records: the ends of the logs and what raw has are not seen at the same time.
const keepingUp = 5

func (st *Status) ofIntake() Verdict {
	switch {
	case len(st.Partitions) == 0:
		return Verdict{good, "idle: no partition is assigned to this node"}
	case st.Behind == Unknown:
		return Verdict{work, "running; source lag not known yet"}
	case st.Behind == 0 && st.Rate == 0:
		return st.ofIdle()
	case float64(int64(st.Behind)-st.Buffered) <= keepingUp*st.Rate:
		return Verdict{good, "keeping up with the source at " + pace(st.Rate)}
	case st.Done == nil:
		return Verdict{warn, fmt.Sprintf("%s is %s behind the source", st.intake(), records(st.Behind)) + tooSlow(";", st.Rate)}
	}
	return Verdict{work, fmt.Sprintf("%s is %s behind the source; ETA %s", st.intake(), records(st.Behind), plural.Span(*st.Done))}
}

// ofIdle is the verdict if the source has nothing new. A sink may still have rows in an open file, or not
// have said yet what it has.
func (st *Status) ofIdle() Verdict {
	for _, k := range st.Sinks {
		switch {
		case k.Behind == Unknown:
			return Verdict{work, "running; backlog of sink " + k.Name + " not known yet"}
		case k.Behind > 0:
			return Verdict{good, "keeping up with the source; sink " + k.Name + " has " + records(k.Behind) + " to commit"}
		}
	}
	return Verdict{good, "caught up with the source"}
}

// tooSlow says that who does not catch up, unless the rate is not known yet or nothing was done.
func tooSlow(who string, rate float64) string {
	if rate < 1 {
		return ""
	}
	return who + " not catching up at " + pace(rate)
}

func pace(rate float64) string {
	if rate < 1 {
		return "less than 1 record/s"
	}
	return records(Count(math.Round(rate))) + "/s"
}

func join(what, reason string) string {
	if reason == "" {
		return what
	}
	return what + ": " + reason
}

// lasting adds since when something is so.
func lasting(what string, seconds *float64) string {
	if seconds == nil || *seconds < 1 {
		return what
	}
	return what + " (for " + plural.Span(*seconds) + ")"
}

// records formats a number of records with a comma after each three digits.
func records(n Count) string {
	text := n.String()
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	if n == 1 {
		return text + " record"
	}
	return text + " records"
}

// ofMemory is the verdict if a lack of memory holds up the stream.
func (f *FlowStatus) ofMemory() (Verdict, bool) {
	switch {
	case f == nil || f.Bottleneck != flow.Memory:
		return Verdict{}, false
	case f.Stuck:
		return Verdict{bad, "stuck: " + stuckReason}, true
	}
	return Verdict{warn, "reading is throttled to stay within the memory limit"}, true
}

// ofTables is the verdict if a table has been computing the same records for long.
func (st *Status) ofTables() (Verdict, bool) {
	for _, t := range st.Tables {
		if c := t.Computing; c != nil {
			return Verdict{warn, lasting(c.String(), &c.For) + "; the sinks below it wait"}, true
		}
	}
	return Verdict{}, false
}

// misfitSummary describes the misfits of the first sink that has any, or returns "".
func (st *Status) misfitSummary() string {
	for _, k := range st.Sinks {
		if len(k.Misfits) == 0 {
			continue
		}
		var total int64
		fields := map[string]bool{}
		for _, m := range k.Misfits {
			total += m.Values
			fields[m.Field] = true
		}
		values, which := "values", termtext.Quote(k.Misfits[0].Field)
		if total == 1 {
			values = "value"
		}
		if len(fields) > 1 {
			which += fmt.Sprintf(" and %d more", len(fields)-1)
		}
		return fmt.Sprintf("%s %s did not fit a column in sink %s (field %s)", grouped(total), values, k.Name, which)
	}
	return ""
}
