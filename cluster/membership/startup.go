package membership

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/fsm/members"
)

const (
	ForceAfter = 10 * time.Second // without a leader, before forced candidacy
	LastGrace  = 3 * time.Second  // before the end of the grace period; and how long the last waits for those it granted

	// confirmShortAfter is how long a cluster with fewer nodes than its size stays provisional. It
	// exceeds the time for which DNS answers are commonly cached.
	confirmShortAfter = 10 * time.Minute
)

// NextStartupAction returns the one action that is due for this node. It reads a table of functions
// from top to bottom and takes the first that has an answer: a node that stops waits for permission
// first, a disk with state never founds a cluster, and one without state founds only if no other
// node can.
func NextStartupAction(v StartView) Action {
	rows := emptyRows
	if v.State {
		rows = stateRows
	}
	for _, row := range slices.Concat(departRows, rows) {
		if m, due := row(&v); due {
			return m
		}
	}
	return hold(v.silence())
}

type row func(*StartView) (Action, bool)

var departRows = []row{
	(*StartView).deadline,
	(*StartView).refused,
	(*StartView).letGo,
	(*StartView).goLast,
	(*StartView).nothingToHandOver,
}

var stateRows = []row{
	(*StartView).removed,
	(*StartView).outlived,
	(*StartView).rival,
	(*StartView).confirm,
	(*StartView).recoverOnly,
	(*StartView).place,
	(*StartView).force,
	(*StartView).announced,
}

var emptyRows = []row{
	(*StartView).announced,
	(*StartView).twin,
	(*StartView).resumeClaim,
	(*StartView).recoverOnly,
	(*StartView).restoreSealed,
	(*StartView).join,
	(*StartView).neverFound,
	(*StartView).needStore,
	(*StartView).restore,
	(*StartView).found,
}

// With state.

func (v *StartView) removed() (Action, bool) {
	if v.Leader == nil || !v.Leader.Removed {
		return no()
	}
	return Action{Kind: Renew, Text: "removed: " + v.Leader.ID + " reports that " + v.Me + " was removed permanently"}, true
}

// outlived reports that the state on this disk was given up when a later incarnation was claimed.
// Only a leader or the backup store can say so, never a follower, whose table may be old.
func (v *StartView) outlived() (Action, bool) {
	mine := v.Facts.Incarnation
	switch {
	case mine == 0:
		return no()
	case v.Leader != nil && v.Leader.Facts.ClusterID == v.Facts.ClusterID && v.Leader.Facts.Incarnation > mine:
		return Action{Kind: Renew, Text: fmt.Sprintf("removed: %s leads incarnation %d, but the local state is from incarnation %d", v.Leader.ID, v.Leader.Facts.Incarnation, mine)}, true
	case v.Store != nil && v.Store.Reached && v.Store.Latest > mine && v.Store.Claimant != v.Me:
		return Action{Kind: Renew, Text: fmt.Sprintf("removed: %s has claimed incarnation %d in the backup store, but the local state is from incarnation %d", v.Store.Claimant, v.Store.Latest, mine)}, true
	case v.Store != nil && v.Store.Latest == mine && v.Store.Seal == SealTaken:
		return Action{Kind: Renew, Text: fmt.Sprintf("removed: another node is restoring the final backup of incarnation %d, which has all of the local state", mine)}, true
	}
	return no()
}

// rival deals with another cluster of the same name and secret. Only a leader knows for certain
// whether its cluster is confirmed. A follower believes its leader, and without a leader it waits,
// unless most voters have joined the other cluster.
func (v *StartView) rival() (Action, bool) {
	rivals := v.rivals()
	if i := slices.IndexFunc(rivals, v.soloBeside); i >= 0 {
		p := rivals[i]
		return Action{Kind: Yield, Addr: p.Addr, ClusterID: p.Facts.ClusterID, Text: fmt.Sprintf("the local cluster %s has never had a second member, and yields to %s at %s",
			short(v.Facts.ClusterID), short(p.Facts.ClusterID), p.Addr)}, true
	}
	for _, p := range rivals {
		confirmed, known := v.confirmed()
		switch {
		case known && confirmed && p.Facts.Confirmed:
			return Action{Kind: Conflict, Addr: p.Addr, ClusterID: p.Facts.ClusterID, Text: fmt.Sprintf("two confirmed clusters share this name: %s here and %s at %s; "+
				"run twgd leave --drop on the nodes of one to discard it, including its leases and claims", short(v.Facts.ClusterID), short(p.Facts.ClusterID), p.Addr)}, true
		case known && !confirmed && (p.Facts.Confirmed || v.greater(p)), !known && v.abandonedTo(p):
			return Action{Kind: Yield, Addr: p.Addr, ClusterID: p.Facts.ClusterID, Text: fmt.Sprintf("the local cluster %s yields to %s at %s",
				short(v.Facts.ClusterID), short(p.Facts.ClusterID), p.Addr)}, true
		}
	}
	return no()
}

// soloBeside reports whether this node has founded a cluster of its own beside a working one, as a
// node without a join list does after it has lost its disk. The other cluster must have a leader: if
// the lost disk was its only voter, its nodes come here instead (see abandonedTo). With a backup
// store, the store decides which cluster counts.
func (v *StartView) soloBeside(p Peer) bool {
	return v.Solo && v.Store == nil && p.Facts.Confirmed && p.Leads && !p.Solo
}

func (v *StartView) rivals() (out []Peer) {
	for _, p := range v.Peers {
		if p.Says == HasState && v.Facts.ClusterID != (members.ClusterID{}) && p.Facts.ClusterID != v.Facts.ClusterID && p.Facts.ClusterID != (members.ClusterID{}) {
			out = append(out, p)
		}
	}
	return out
}

func (v *StartView) confirmed() (is, known bool) {
	switch {
	case v.Leading:
		return v.Facts.Confirmed, true
	case v.Leader != nil && v.Leader.Facts.ClusterID == v.Facts.ClusterID:
		return v.Leader.Facts.Confirmed, true
	}
	return false, false
}

// greater decides between two provisional clusters: the one with the greater id yields.
func (v *StartView) greater(p Peer) bool {
	return !p.Facts.Confirmed && string(v.Facts.ClusterID[:]) > string(p.Facts.ClusterID[:])
}

// abandonedTo reports whether so many voters of this cluster have joined a rival that the rest is no
// majority. A provisional rival counts only for a provisional cluster: it may be waiting for this node.
func (v *StartView) abandonedTo(p Peer) bool {
	left := 0
	for _, id := range v.Voters {
		gone := func(o Peer) bool {
			return o.Name == members.NameOf(id) && o.ID != id && o.Facts.ClusterID == p.Facts.ClusterID
		}
		left += one(!slices.ContainsFunc(v.rivals(), gone))
	}
	return (p.Facts.Confirmed || !v.Facts.Confirmed) && len(v.Voters) > 0 && left < majority(len(v.Voters))
}

func (v *StartView) confirm() (Action, bool) {
	heard := func(p Peer) bool { return p.Says != Silent && p.Says != Foreign }
	if !v.Leading || v.Facts.Confirmed || v.Facts.ClusterID == (members.ClusterID{}) || len(v.rivals()) > 0 || v.anyListed(func(p Peer) bool { return !heard(p) }) || !v.complete() {
		return no()
	}
	return Action{Kind: Confirm, Text: "every listed address responded, and none belongs to another cluster with this name"}, true
}

// complete reports whether enough nodes have joined to confirm the cluster. The join list alone
// does not show that, because a name may resolve to only some of the nodes. An empty peer does not
// count: it may be about to join another cluster.
func (v *StartView) complete() bool {
	nodes := v.heard(v.kin)
	return nodes >= v.Expected || nodes >= majority(v.Expected) && v.Asking >= confirmShortAfter
}

// heard counts this node and the distinct other nodes that ok selects.
func (v *StartView) heard(ok func(Peer) bool) int {
	names := map[string]bool{v.Name: true}
	for _, p := range v.Peers {
		if ok(p) {
			names[p.Name] = true
		}
	}
	return len(names)
}

// recoverOnly settles a recovery node that has a leader. Unlike other nodes, it waits for no role.
func (v *StartView) recoverOnly() (Action, bool) {
	l := v.Leader
	if !v.Recovery || v.Leading || l == nil || l.Role != None || l.NameAlive != "" || v.Departure.Intent != members.Stays {
		return no()
	}
	return Action{Kind: Park, Text: "a recovery node does not vote: " + members.NameOf(l.ID) + " is the leader"}, true
}

// place follows the role that the leader gives this node.
func (v *StartView) place() (Action, bool) {
	l := v.Leader
	switch {
	case v.Leading:
		return Action{Kind: Serve, Text: "is the leader"}, v.Departure.Intent == members.Stays
	case l == nil:
		return no()
	case l.Role != None:
		return Action{Kind: Serve, Text: members.NameOf(l.ID) + " is the leader"}, v.Departure.Intent == members.Stays
	case l.NameAlive != "":
		return v.stayOut()
	}
	return Action{Kind: Park, Text: v.whyNoRole()}, v.Departure.Intent == members.Stays
}

// whyNoRole describes a node that the leader answers and has given no role.
func (v *StartView) whyNoRole() string {
	if v.Leader.Stuck {
		return "waiting: " + members.NameOf(v.Leader.ID) + " cannot reach this node's advertised address"
	}
	return "not a voter: " + members.NameOf(v.Leader.ID) + " is the leader and will promote this node when needed"
}

func (v *StartView) stayOut() (Action, bool) {
	return Action{Kind: StayOut, Addr: v.Leader.NameAlive, Text: fmt.Sprintf("%s is already running at %s: rename one of the two nodes", v.Name, v.Leader.NameAlive)}, true
}

// force forces an election if Raft alone cannot elect a leader: peers refuse a server that has no
// vote in their configuration, and a server that an uncommitted configuration demoted does not
// stand, though its log may be the newest.
func (v *StartView) force() (Action, bool) {
	if v.NoLeader < ForceAfter || !slices.ContainsFunc(v.Peers, v.kin) {
		return no()
	}
	return Action{Kind: Force, Text: "no leader for " + v.NoLeader.Round(time.Second).String() + ", forcing an election: " + v.votersHeard()}, true
}

// kin reports whether a peer belongs to the same cluster.
func (v *StartView) kin(p Peer) bool {
	return p.Says == HasState && p.Facts.ClusterID == v.Facts.ClusterID
}

// Without state.

// twin keeps a new disk out while the old one of the same name is in contact.
func (v *StartView) twin() (Action, bool) {
	if v.Leader == nil || v.Leader.NameAlive == "" {
		return no()
	}
	return v.stayOut()
}

// resumeClaim continues a founding or restore that this disk has claimed.
func (v *StartView) resumeClaim() (Action, bool) {
	s := v.Store
	switch {
	case s == nil || !s.Reached || s.Latest == 0 || s.Claimant != v.Me:
		return no()
	case s.Latest == 1:
		return Action{Kind: Bootstrap, Incarnation: 1, Text: "bootstrapping as incarnation 1"}, true
	}
	return Action{Kind: Restore, Incarnation: s.Latest, Text: fmt.Sprintf("restoring from backup as incarnation %d", s.Latest)}, true
}

// restoreSealed restores a cluster that has left a seal. The store decides between all nodes that
// try, so none has to answer. Former voters that are returning get found_after to resume first.
func (v *StartView) restoreSealed() (Action, bool) {
	s := v.Store
	if s == nil || s.Seal == NoSeal || v.Joining {
		return no()
	}
	if s.Seal == SealTaken {
		return Action{Kind: Claim, Incarnation: s.Latest + 1, Text: fmt.Sprintf("the seal of incarnation %d is claimed: restoring as incarnation %d", s.Latest, s.Latest+1)}, true
	}
	led := v.Leader != nil || slices.ContainsFunc(v.Peers, func(p Peer) bool { return p.Leads })
	if v.founder() != nil && (led || v.Asking < v.FoundAfter) {
		return no()
	}
	return Action{Kind: TakeSeal, Text: fmt.Sprintf("incarnation %d was shut down and sealed: claiming its final backup", s.Latest)}, true
}

func (v *StartView) join() (Action, bool) {
	p := v.founder()
	if p == nil {
		return no()
	}
	// A provisional cluster may have admitted this node and yielded before it sent the log. All
	// others reject the node for as long as it has that cluster's id.
	if own := v.Facts.ClusterID; own != (members.ClusterID{}) && own != p.Facts.ClusterID && p.Facts.ClusterID != (members.ClusterID{}) &&
		!v.Facts.Confirmed && v.Leader == nil && !v.NoRaft {
		return Action{Kind: Yield, Addr: p.Addr, ClusterID: p.Facts.ClusterID, Text: fmt.Sprintf("the local cluster %s yields to %s at %s",
			short(own), short(p.Facts.ClusterID), p.Addr)}, true
	}
	text := "joining through " + p.Addr
	switch {
	case v.Leader != nil && v.Leader.Role == None: // it has joined, and gets no state until it gets a role
		text = v.whyNoRole()
	case !p.HasLeader && !p.Leads:
		text = "waiting: " + p.Name + " at " + p.Addr + " has state, but no leader yet"
	}
	return Action{Kind: Join, Addr: p.Addr, ClusterID: p.Facts.ClusterID, Text: text}, true
}

// founder is the peer to join through: of a confirmed cluster rather than a provisional one, of the
// newest incarnation, of the smaller cluster id, and there a leader rather than a peer that knows
// one. An incarnation that was given up does not count.
func (v *StartView) founder() *Peer {
	var best *Peer
	for i := range v.Peers {
		p := &v.Peers[i]
		outlived := v.Store != nil && v.Store.Reached && p.Facts.Incarnation != 0 && p.Facts.Incarnation < v.Store.Latest
		if p.Says == HasState && !outlived && (best == nil || p.rank(best) < 0) {
			best = p
		}
	}
	return best
}

func (p *Peer) rank(o *Peer) int {
	return cmp.Or(one(o.Facts.Confirmed)-one(p.Facts.Confirmed),
		cmp.Compare(o.Facts.Incarnation, p.Facts.Incarnation),
		bytes.Compare(p.Facts.ClusterID[:], o.Facts.ClusterID[:]),
		one(o.Leads)-one(p.Leads),
		one(o.HasLeader)-one(p.HasLeader))
}

func (v *StartView) neverFound() (Action, bool) {
	if !v.Joining {
		return no()
	}
	if v.Recovery {
		return hold("waiting for a node with state (a recovery node bootstraps a cluster only with run --found): " + v.answers(nil)), true
	}
	return Action{Kind: Hold, Text: "waiting for a node with state (join never bootstraps a cluster): " + v.answers(nil)}, true
}

// needStore waits for the backup store, if one is configured: it says whether the cluster was
// founded before.
func (v *StartView) needStore() (Action, bool) {
	if v.Store == nil || v.Store.Reached {
		return no()
	}
	return Action{Kind: Hold, Text: "waiting for the backup store, to check whether this cluster already exists: " + v.Store.Error}, true
}

// restore restores a cluster that was founded before and has lost all its disks. Silence does not
// prove that they are lost, but once all former voters have answered, nothing is left to wait for.
func (v *StartView) restore() (Action, bool) {
	s := v.Store
	if s == nil || s.Latest == 0 {
		return no()
	}
	before := fmt.Sprintf("incarnation %d was claimed by %s", s.Latest, s.Claimant)
	_, may, text := v.mayFound()
	switch silent := v.unproved(); {
	case slices.ContainsFunc(v.Peers, func(p Peer) bool { return p.ID == s.Claimant }):
		return hold("waiting: " + before + ", which is running and about to continue"), true
	case !s.Restore:
		wait := hold("waiting for a node with state, " + before + " and restore is set to never: to restore anyway, stop this node and run twgd restore")
		if len(silent) == 0 || v.Asking >= v.FoundAfter {
			wait.Mend = v.restoreAdvice(silent)
		}
		return wait, true
	case len(silent) > 0 && v.Asking < v.FoundAfter:
		return Action{Kind: Hold, Text: fmt.Sprintf("waiting for a node with state for up to %s, %s", v.FoundAfter, before)}, true
	case len(silent) > 0 && v.Renewed:
		return Action{Kind: Hold, Text: "waiting: " + v.restoreAdvice(silent), Mend: v.restoreAdvice(silent)}, true
	case len(silent) > 0:
		return Action{Kind: Hold, Text: "waiting: " + before + ", and these voters may still have state: " + strings.Join(silent, ", ") +
			"; start them; if they belong to another cluster, change cluster.name or cluster.backup.to; " + ifDisksAreLost(silent),
			Mend: v.restoreAdvice(silent)}, true
	case !may:
		return Action{Kind: Hold, Text: text}, true
	}
	return Action{Kind: Claim, Incarnation: s.Latest + 1, Text: before + " and none of its voters has state: restoring as incarnation " + fmt.Sprint(s.Latest+1)}, true
}

func ifDisksAreLost(voters []string) string {
	return "if their disks are lost, stop this node, run: twgd restore -c FILE --lost " + strings.Join(voters, ",") + ", and start it again"
}

// restoreAdvice tells the operator how to restore a cluster whose former voters are silent. A node
// that has had a leader is more likely to be cut off, and says nothing about a brief silence. One that
// has discarded its state knows that other nodes have continued, so it must not advise a restore.
func (v *StartView) restoreAdvice(silent []string) string {
	names, ifLost := strings.Join(silent, ", "), ifDisksAreLost(silent)
	switch {
	case len(silent) == 0:
		return "the cluster needs a restore: its voters have empty disks, and cluster.backup.restore is never; stop this node, run: twgd restore -c FILE, and start it again"
	case v.Renewed:
		return "the cluster has continued without this node, and its voters " + names + " do not answer: put their addresses in cluster.join and restart this node, or stop it"
	case !v.HadLeader:
		return "the cluster needs a restore: no answer from its former voters " + names + "; start them and list them in cluster.join, or " + ifLost
	case v.NoLeader < v.FoundAfter:
		return ""
	}
	return "this node has lost contact with the voters " + names + ": start them, or repair the network; " + ifLost
}

// unproved are the nodes in the list of voters, and the claimant, that have not answered with an
// empty disk. The claimant counts because it may not have written its first list yet. The disk that
// made the claim proves nothing by being empty: it is about to continue.
func (v *StartView) unproved() (names []string) {
	all := append(slices.Clone(v.Store.Note), members.NameOf(v.Store.Claimant))
	slices.Sort(all)
	for _, name := range slices.Compact(all) {
		empty := func(p Peer) bool { return p.Name == name && p.Says == Empty }
		other := func(p Peer) bool { return p.Name == name && (p.Says != Empty || p.ID == v.Store.Claimant) }
		if name != v.Name && (!slices.ContainsFunc(v.Peers, empty) || slices.ContainsFunc(v.Peers, other)) {
			names = append(names, name)
		}
	}
	return names
}

func (v *StartView) found() (Action, bool) {
	provisional, may, text := v.mayFound()
	switch {
	case !may:
		return Action{Kind: Hold, Text: text}, true
	case v.Store != nil:
		return Action{Kind: Claim, Incarnation: 1, Text: text}, true
	}
	// A node that ranks before this one may be missing from a stale DNS answer.
	nodes := v.heard(func(p Peer) bool { return p.Says == Empty })
	if nodes < v.Expected && v.Ordinal != 0 && v.Asking < v.FoundAfter {
		return hold(fmt.Sprintf("waiting for more nodes for up to %s: found %d of %d", v.FoundAfter, nodes, v.Expected)), true
	}
	return Action{Kind: Bootstrap, Incarnation: 1, Provisional: provisional || v.Expected > 1, Text: text}, true
}

// mayFound reports whether this node may found the cluster, and why. If another node has to, this
// one waits.
func (v *StartView) mayFound() (provisional, may bool, text string) {
	notEmpty := func(p Peer) bool { return p.Says != Empty }
	claiming := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.Says == Claiming })
	insists := v.Ordinal == 0 || v.Found
	switch {
	case claiming >= 0:
		return false, false, "waiting: " + v.Peers[claiming].Name + " at " + v.Peers[claiming].Addr + " is bootstrapping"
	case !v.anyListed(func(Peer) bool { return true }):
		return false, true, "bootstrapping: no other address is listed"
	case !v.anyListed(notEmpty) && v.lowest():
		return false, true, "bootstrapping: no listed node has state, and " + v.Name + " ranks first"
	case insists && v.Asking >= v.FoundAfter:
		return true, true, fmt.Sprintf("bootstrapping: no node with state has responded for %s; a confirmed cluster will take precedence: %s", v.FoundAfter, v.answers(notEmpty))
	case insists:
		return false, false, fmt.Sprintf("waiting for a node with state for up to %s: %s", v.FoundAfter, v.answers(nil))
	}
	return false, false, "waiting for a node with state, or for the first-ranked node to bootstrap: " + v.answers(nil) + "; run --found forces a bootstrap"
}

// lowest reports whether this node is the first of the empty ones that may found: by ordinal, else by name.
func (v *StartView) lowest() bool {
	return !slices.ContainsFunc(v.Peers, func(p Peer) bool {
		a, b := uint(p.Ordinal), uint(v.Ordinal)
		return p.Says == Empty && !p.Joining && p.ID != v.Me && (a < b || a == b && p.Name <= v.Name)
	})
}

// anyListed looks for an address of the join list that is not this node itself.
func (v *StartView) anyListed(ok func(Peer) bool) bool {
	return slices.ContainsFunc(v.Peers, func(p Peer) bool { return p.Listed && p.ID != v.Me && ok(p) })
}

func no() (Action, bool)      { return Action{}, false }
func hold(text string) Action { return Action{Kind: Hold, Text: text} }

// silence says what a node with state waits for while it knows no leader.
func (v *StartView) silence() string {
	return "waiting for a leader: " + v.votersHeard()
}

// votersHeard says what is known of each voter: "1 of 3 voters, silent: n2, on a new disk: n3".
func (v *StartView) votersHeard() string {
	var up, silent, superseded []string
	for _, id := range v.Voters {
		switch p := v.answerOf(id); {
		case id == v.Me || p != nil && p.ID == id:
			up = append(up, members.NameOf(id))
		case p != nil && p.ID != "":
			superseded = append(superseded, members.NameOf(id))
		default:
			silent = append(silent, members.NameOf(id))
		}
	}
	out := []string{fmt.Sprintf("%d of %d voters", len(up), len(v.Voters))}
	if len(silent) > 0 {
		out = append(out, "unreachable: "+strings.Join(silent, ", "))
	}
	if len(superseded) > 0 {
		out = append(out, "on a new disk: "+strings.Join(superseded, ", "))
	}
	return strings.Join(out, ", ")
}

// answerOf is the answer of a server id, else of its name with another disk id, else nil.
func (v *StartView) answerOf(id string) *Peer {
	answers := func(ok func(Peer) bool) *Peer {
		if i := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.Says != Silent && p.Says != Foreign && ok(p) }); i >= 0 {
			return &v.Peers[i]
		}
		return nil
	}
	if p := answers(func(p Peer) bool { return p.ID == id }); p != nil {
		return p
	}
	return answers(func(p Peer) bool { return p.Name == members.NameOf(id) })
}

// answers lists the answers of the listed addresses that ok picks; nil picks all.
func (v *StartView) answers(ok func(Peer) bool) string {
	var out []string
	for _, p := range v.Peers {
		if p.Listed && p.ID != v.Me && (ok == nil || ok(p)) {
			out = append(out, p.says())
		}
	}
	if len(out) == 0 {
		return "all nodes responded"
	}
	return strings.Join(out, ", ")
}

func (p *Peer) says() string {
	switch p.Says {
	case Empty:
		return p.Name + " at " + p.Addr + " has no state"
	case Claiming:
		return p.Name + " at " + p.Addr + " is bootstrapping"
	case HasState:
		return p.Name + " at " + p.Addr + " has state"
	}
	if p.Error == "" {
		return p.Addr + " is unreachable"
	}
	return p.Addr + ": " + p.Error
}

func short(c members.ClusterID) string { return hex.EncodeToString(c[:4]) }
