package cluster

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/cluster/membership"
	"github.com/stream-arrow/twgd/fsm/members"
	"github.com/stream-arrow/twgd/fsm/settings"
)

// Status is the "cluster" object of a node's status, as the node sees it. What it does not know is
// left out or null, never 0.
type Status struct {
	Name        string `json:"name"`
	ClusterID   string `json:"cluster_id,omitempty"`
	Size        int    `json:"size"`
	State       string `json:"state"`  // ok, degraded, no_quorum, founding, restoring, stopping
	Leader      string `json:"leader"` // the node's name; empty while there is none
	Term        uint64 `json:"term"`
	Incarnation uint64 `json:"incarnation"`
	ID          string `json:"server_id,omitempty"` // name~disk id of this node

	Members   []MemberStatus `json:"members"`
	Voters    *int           `json:"voters"` // voters in the configuration that this node knows
	Tolerance *int           `json:"failure_tolerance"`
	Leases    *int           `json:"leases"`
	Dedup     *int           `json:"dedup_entries"`

	Waiting  string            `json:"waiting,omitempty"` // what this node waits for, with the names of the nodes
	Mend     string            `json:"mend,omitempty"`    // with no_quorum, or a restore that needs an operator: the case, and the command that mends it
	Alarms   []string          `json:"alarms,omitempty"`  // what needs an operator
	Settings map[string]string `json:"settings,omitempty"`
	Sum      *SumStatus        `json:"sum,omitempty"`
	DiskFull bool              `json:"disk_full,omitempty"`
	Backup   *BackupStatus     `json:"backup,omitempty"`

	FeatureLevel *int `json:"feature_level,omitempty"` // the active level

	// Founding and Seats are the deprecated names of ClusterID and Voters.
	Founding string `json:"founding,omitempty"`
	Seats    *int   `json:"seats"`
}

// MemberStatus is one node as the cluster knows it.
type MemberStatus struct {
	ID       string   `json:"id"`        // the node's name
	ServerID string   `json:"server_id"` // name~disk id
	State    string   `json:"state"`     // active, terminating, left, failed, joining
	Roles    []string `json:"roles"`     // worker, recovery, voter, standby
	Ordinal  *int     `json:"ordinal"`   // null: none
	Address  string   `json:"address"`
	Level    *int     `json:"level,omitempty"` // highest feature level that it supports
}

// SumStatus is the rolling hash of everything this replica has applied: equal on all at one index.
type SumStatus struct {
	Index uint64 `json:"index"`
	Sum   string `json:"sum"` // hex
}

// BackupStatus says how the last backup went.
type BackupStatus struct {
	Last  *time.Time `json:"last"`
	Name  string     `json:"name,omitempty"`
	Error string     `json:"error"`
}

// LeaveOptions say which node leaves the cluster, and how.
type LeaveOptions struct {
	Node string // the name of another node, which is dead. Empty: this one
	Drop bool   // give up the state of this node without asking the leader: for two clusters that have met
	Wait bool   // return when the node is marked as removed, not when the intent is announced
}

// readyWithin is how long a node with state waits for the first answer of a leader before it
// reports itself ready.
const readyWithin = 10 * time.Second

// Role reports whether this node has a vote.
func (n *Node) Role() (voter bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.answer != nil && n.mu.answer.Role == membership.Voter
}

// Roles are what this node does: worker, recovery, voter, standby.
func (n *Node) Roles() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	role := membership.None
	if n.mu.answer != nil {
		role = n.mu.answer.Role
	}
	return rolesOf(n.o.Mode, role)
}

// Ready returns the reasons of the cluster for which this node is not ready. Streams run without a
// quorum, but a node with state waits up to ten seconds for the answer to its first check-in:
// otherwise a rolling restart could stop the next node too early.
func (n *Node) Ready() (reasons []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.diskFull || n.mu.replica != nil && n.mu.replica.q.State().DiskFull {
		reasons = append(reasons, "disk_full: the data directory has no space for the log")
	}
	switch {
	case n.mu.departure.intent == members.Leaving:
		reasons = append(reasons, "this node is leaving the cluster")
	case n.mu.renewed && !n.mu.rejoined && !n.o.recoveryOnly():
		reasons = append(reasons, "this node was removed and has not rejoined")
	case !n.mu.firstWords && n.mu.stateAtStart && time.Since(n.started) < readyWithin:
		reasons = append(reasons, "waiting for the first check-in with a leader")
	}
	return reasons
}

// How long after its start a node expects its first leader.
const (
	electedWithin  = 5 * time.Second
	restoredWithin = 30 * time.Second
)

// Starting reports whether this node has not heard from a leader yet and expects to soon: during
// the first election, or for longer if the cluster may be restored from a backup. Work that is
// better with the cluster's state, such as deduplication, should wait meanwhile.
func (n *Node) Starting() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	limit := electedWithin
	if n.backupState != nil && !n.mu.stateAtStart {
		limit = restoredWithin
	}
	return !n.mu.firstWords && time.Since(n.started) < limit
}

// Subscribe calls f at once, and at each change, with whether this node has a vote and which share
// of its byte budget it may use. The calls come one after the other; f must return soon.
func (n *Node) Subscribe(f func(voter bool, budget float64)) {
	n.mu.Lock()
	// f is registered only once it has the current values, so an older call cannot follow a newer one.
	for current := false; !current; {
		t := n.mu.told
		n.mu.Unlock()
		f(t.voter, t.budget)
		n.mu.Lock()
		current = n.mu.told == t
	}
	n.mu.subs = append(n.mu.subs, f)
	n.mu.Unlock()
}

// notifySubscribers calls the subscribers if the role or the budget has changed.
func (n *Node) notifySubscribers() {
	now := announced{voter: n.Role(), budget: 1}
	if now.voter {
		now.budget = n.o.VoterBudget
		if f, err := strconv.ParseFloat(n.Settings()[settings.VoterBudget], 64); err == nil {
			now.budget = f
		}
	}
	n.mu.Lock()
	changed := n.mu.told != now
	n.mu.told = now
	subs := slices.Clone(n.mu.subs)
	n.mu.Unlock()
	for _, f := range subs {
		if changed {
			f(now.voter, now.budget)
		}
	}
}

// Status is what this node knows of the cluster now.
func (n *Node) Status() Status {
	s, last := n.status()
	s.Founding, s.Seats = s.ClusterID, s.Voters
	s.Members = shownMembers(s.Members, cmp.Or(last, new(answer)))
	return s
}

// shownMembers adds the members of an answer that nodes show but do not call. The leader lists a released node as left,
// so that nobody waits for it. Such a node is shown as terminating until its streams have drained.
func shownMembers(called []MemberStatus, a *answer) []MemberStatus {
	all := slices.Concat(called, a.Failed)
	for i := range all {
		m := &all[i]
		if m.State == "left" && drains(a.Processes, m.ID) {
			m.State = "terminating"
		}
	}
	slices.SortFunc(all, func(a, b MemberStatus) int { return compareMembers(&a, &b) })
	return all
}

// status is Status without the deprecated fields, and with only the members that nodes call. It also returns the leader's
// last answer, which is nil if there is none or if this node no longer follows the cluster.
func (n *Node) status() (Status, *answer) {
	v := n.view()
	n.mu.Lock()
	a, m, fresh := n.mu.answer, n.mu.move, n.mu.answer != nil && time.Since(n.mu.answered) <= answerFor
	r := n.mu.replica
	released := n.mu.departure.stopped
	n.mu.Unlock()
	s := Status{Name: n.o.Name, Size: n.size(), Incarnation: v.Facts.Incarnation, ClusterID: v.Facts.ClusterID.String(), ID: v.Me,
		Members: n.Members(), Alarms: n.alarms.texts(), Settings: n.Settings(), Backup: n.backupState.status(), Dedup: n.claimsHeld()}
	if value, ok := s.Settings[settings.ReplaceAfter]; ok {
		s.Settings[settings.Settle] = value // its deprecated name
	}
	if a != nil {
		s.FeatureLevel = new(settings.LevelOf(a.Settings))
	}
	if r != nil {
		r.status(&s)
	}
	switch {
	case fresh:
		s.fromAnswer(a)
	case released: // it no longer checks in, so the lack of answers says nothing about the cluster
		s.State, s.Waiting = "stopping", "this node is draining its streams, and no longer follows the cluster; ask another node"
		return s, nil
	default:
		s.Members = n.unheard(s.Members)
	}
	s.State = stateOf(v, m, &s, fresh)
	if released {
		s.State = "stopping"
	}
	if m.Kind != membership.Serve && (m.Kind != membership.Park || !v.Recovery) {
		s.Waiting = m.Text
	}
	s.Mend = m.Mend
	if s.State == "no_quorum" && s.Mend == "" {
		s.Mend = repairHint(v, append(n.prober.all(), peerStatus{hello: n.hello(), last: time.Now()}))
	}
	return s, a
}

func (r *replica) status(s *Status) {
	st := r.q.State()
	s.Term, s.DiskFull = st.Term, st.DiskFull
	index, sum := r.tables.Sum()
	s.Sum = &SumStatus{Index: index, Sum: hex.EncodeToString(sum[:])}
	if st.LeaderID != "" {
		s.Leader = members.NameOf(st.LeaderID)
	}
	voters := 0
	for _, x := range st.Servers {
		if x.Voter {
			voters++
		}
	}
	s.Voters = &voters
}

func (s *Status) fromAnswer(a *answer) {
	s.Leader, s.Term = members.NameOf(a.ID), max(s.Term, a.Term)
	voters, tolerance, leases := a.Voters, a.Tolerance, a.Leases
	s.Voters, s.Tolerance, s.Leases = &voters, &tolerance, &leases
	if a.Backup != nil && s.Backup != nil {
		s.Backup = a.Backup // the leader makes them
	}
	if a.ID == s.ID {
		return // the answer only repeats this node's alarms
	}
	for _, t := range a.Alarms {
		if !slices.Contains(s.Alarms, t) {
			s.Alarms = append(s.Alarms, s.Leader+" reports: "+t) // "this node" in its text is the leader
		}
	}
}

// unheard are the members that a leader reported some time ago. Those that do not answer this node
// now are marked as failed.
func (n *Node) unheard(members []MemberStatus) []MemberStatus {
	me, all := n.id(), n.prober.all()
	out := slices.Clone(members)
	for i := range out {
		m := &out[i]
		answers := func(h peerStatus) bool { return h.answered() && h.hello.ID == m.ServerID }
		if m.ServerID != me && m.State == "active" && !slices.ContainsFunc(all, answers) {
			m.State = "failed"
		}
	}
	return out
}

// stateOf is the state of the cluster in one word, as this node sees it.
func stateOf(v membership.StartView, m membership.Action, s *Status, fresh bool) string {
	switch {
	case m.Kind == membership.Restore || m.Kind == membership.Claim && m.Incarnation > 1 || m.Mend != "" && !v.HadLeader:
		return "restoring"
	case m.Kind == membership.Claim || m.Kind == membership.Bootstrap:
		return "founding"
	case fresh && s.Tolerance != nil && *s.Tolerance < (s.Size-1)/2:
		return "degraded"
	case fresh:
		return "ok"
	case s.Leader != "": // Raft follows it, but it has not yet reported how many voters it reaches
		return "degraded"
	case !v.State && v.Me != "" && m.Kind != membership.Join && !v.Recovery && m.Mend == "":
		return "founding"
	}
	return "no_quorum"
}

// warnOfFile raises an alarm if the file of this node names another size than the cluster has.
func (n *Node) warnOfFile(shared map[string]string) {
	size, err := strconv.Atoi(shared[settings.Size])
	if err != nil || size == n.o.Size {
		n.alarms.clear("size")
		return
	}
	n.alarms.raise("size", sizeAlarm(n.o.Node, n.o.Size, size))
}

// sizeAlarm describes a node whose file has another size than the cluster. It never advises a command that lowers the
// size: such a file is usually left over from before a growth, which the command would undo.
func sizeAlarm(node string, inFile, inCluster int) string {
	text := fmt.Sprintf("cluster.size is %d in the cluster, but %d in the config file of %s: to keep %[1]d, correct that file and restart %[3]s", inCluster, inFile, node)
	if inFile < inCluster {
		return text + "; only twgd tune changes the size of a cluster"
	}
	return text + fmt.Sprintf("; to grow the cluster, run twgd tune cluster.size=%d", inFile)
}

// metrics are those of the cluster. A value that is unknown at a scrape is left out, never 0.
type metrics struct {
	n      *Node
	commit prometheus.Histogram
}

var (
	descMembers   = desc("cluster_members", "Number of nodes in contact with the leader.")
	descVoters    = desc("cluster_voters", "Number of voters.")
	descIsLeader  = desc("cluster_is_leader", "1 if this node is the leader.")
	descHasLeader = desc("cluster_has_leader", "1 if this node can reach a leader.")
	descLeases    = desc("leases_held", "Number of leases held by this node.")
	descTolerance = desc("cluster_failure_tolerance", "Number of voters that can fail without loss of quorum.")
	descEven      = desc("cluster_voters_even", "1 if the number of voters is even, as during a membership change. Investigate if it lasts more than 30 s.")
	descSeatsEven = desc("cluster_seats_even", "Deprecated: use twg_cluster_voters_even.")
	descLevel     = desc("cluster_feature_level", "Active feature level of the cluster.")
	descAlarms    = desc("cluster_alarms", "Number of active cluster alarms on this node.")
	descBackup    = desc("backup_last_success_timestamp_seconds", "Time of the latest backup known to this node.")
	descFailures  = desc("backup_failures_total", "Backups that failed on this node.")
	descClaims    = desc("dedup_entries", "Number of entries in the stream's dedup set.", "stream")
	descClaimed   = desc("dedup_bytes", "Size of the stream's dedup set on each replica, including its index.", "stream")
	descReach     = desc("dedup_window_held_seconds", "Effective dedup window of the stream; shorter than configured if the entry limit caused early evictions.", "stream")
	descEvicted   = desc("dedup_evicted_total", "Dedup entries evicted early or not stored because of the entry limit.", "stream")
)

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("twg_"+name, help, labels, nil)
}

func newMetrics(n *Node) *metrics {
	return &metrics{n: n, commit: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "twg_cluster_commit_seconds",
		Help: "Commit latency of commands on the leader.", Buckets: prometheus.ExponentialBuckets(0.0005, 2, 14)})}
}

func (m *metrics) register(to prometheus.Registerer) {
	if to != nil {
		to.MustRegister(m, m.commit)
	}
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(c chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descMembers, descVoters, descIsLeader, descHasLeader, descLeases, descTolerance, descEven, descAlarms, descBackup, descFailures,
		descClaims, descClaimed, descReach, descEvicted, descSeatsEven, descLevel} {
		c <- d
	}
}

// Collect implements prometheus.Collector.
func (m *metrics) Collect(c chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64) { c <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v) }
	s := m.n.Status()
	gauge(descLeases, float64(m.n.leases.Stats().Held))
	gauge(descIsLeader, oneIf(m.n.leading() != nil))
	gauge(descHasLeader, oneIf(s.Leader != ""))
	gauge(descAlarms, float64(len(s.Alarms)))
	if s.Tolerance != nil {
		gauge(descTolerance, float64(*s.Tolerance))
		gauge(descMembers, float64(inContact(s.Members)))
	}
	if s.Voters != nil {
		gauge(descVoters, float64(*s.Voters))
		even := oneIf(*s.Voters > 0 && *s.Voters%2 == 0)
		gauge(descEven, even)
		gauge(descSeatsEven, even)
	}
	if s.FeatureLevel != nil {
		gauge(descLevel, float64(*s.FeatureLevel))
	}
	m.collectDedup(c)
	if m.n.backupState == nil {
		return
	}
	m.n.backupState.mu.Lock()
	defer m.n.backupState.mu.Unlock()
	c <- prometheus.MustNewConstMetric(descFailures, prometheus.CounterValue, float64(m.n.backupState.mu.failures))
	if last := m.n.backupState.mu.last; last != nil {
		gauge(descBackup, float64(last.Time.UnixMilli())/1000)
	}
}

// collectDedup adds the metrics of each set of claims.
func (m *metrics) collectDedup(c chan<- prometheus.Metric) {
	for _, s := range m.n.DedupStats() {
		gauge := func(d *prometheus.Desc, v float64) {
			c <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, s.Stream)
		}
		gauge(descClaims, float64(s.Entries))
		gauge(descClaimed, float64(s.Bytes))
		gauge(descReach, s.Held.Seconds())
		c <- prometheus.MustNewConstMetric(descEvicted, prometheus.CounterValue, float64(s.Evicted), s.Stream)
	}
}

func inContact(all []MemberStatus) (n int) {
	for _, m := range all {
		if m.State == "active" || m.State == "terminating" || m.State == "joining" {
			n++
		}
	}
	return n
}

func oneIf(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
