package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/stream-arrow/twgd/cluster/quorum"
	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/fsm"
)

const (
	// tryFor bounds one try: a leader that is paused or cut off must not keep the caller from the
	// next one.
	tryFor    = 1500 * time.Millisecond
	firstWait = time.Millisecond
	longWait  = 100 * time.Millisecond
	// Tries of a claim grow up to longestClaimTry. Claims are large, so an overloaded leader may need
	// more than tryFor for each, and repeating them adds to its load.
	longestClaimTry = 4 * tryFor
)

// leaseProposer brings the commands and questions of leases to the leader.
type leaseProposer struct{ n *Node }

// Propose implements lease.Proposer.
func (l leaseProposer) Propose(ctx context.Context, cmd []byte) ([]byte, error) {
	return l.n.callLeader(ctx, methodPropose, routed(fsm.RouteLease, cmd))
}

// Query implements lease.Querier.
func (l leaseProposer) Query(ctx context.Context, q []byte) ([]byte, error) {
	return l.n.callLeader(ctx, methodQuery, routed(fsm.RouteLease, q))
}

// routed is the body of propose and query: the route of a table, then the command or question.
func routed(route byte, body []byte) []byte { return append([]byte{route}, body...) }

var errNoLeader = fmt.Errorf("no leader reachable: %w", quorum.ErrNotLeader{})

// callLeader calls a method of the leader until it answers or refuses, or ctx ends. If the outcome
// is unknown, since the leader stopped leading or did not answer in time, the call is repeated:
// every command may be committed twice without harm.
func (n *Node) callLeader(ctx context.Context, method string, body []byte) ([]byte, error) {
	pause, bound := firstWait, tryFor
	if method == methodBackup || method == methodLeave {
		bound = backupWithin // a backup waits for its upload, a leave for leader.run
	}
	claim := method == methodPropose && len(body) > 0 && body[0] == fsm.RouteDedup
	for {
		changed, began := n.leaderChanged.next(), time.Now()
		reply, again, err := n.tryLeader(ctx, bound, method, body)
		if !again || ctx.Err() != nil {
			return reply, err
		}
		if claim && time.Since(began) >= bound {
			bound = min(2*bound, longestClaimTry)
		}
		t := time.NewTimer(pause)
		select {
		case <-changed:
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return nil, errors.Join(err, ctx.Err())
		}
		t.Stop()
		pause = min(2*pause, longWait)
	}
}

// tryLeader calls once: this node if it leads, else the leader or, if that is unknown, any peer.
func (n *Node) tryLeader(ctx context.Context, bound time.Duration, method string, body []byte) (reply []byte, again bool, err error) {
	within, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	if r := n.current(); r != nil {
		reply, err := r.answer(within, method, body)
		if !isNotLeader(err) {
			return reply, err != nil && codeOf(err) == codeUnknown, err
		}
	}
	at := n.leaderOrAnyPeer()
	if at.Address == "" || n.port == nil {
		return nil, true, errNoLeader
	}
	reply, err = n.port.Call(within, at.Address, method, body)
	if ctx.Err() == nil { // else the leader had less time than a try takes
		n.redirect(at, err)
	}
	return reply, err != nil && !refused(err), err
}

// refused reports whether a peer answered that repeating the call does not help.
func refused(err error) bool {
	var r *rpc.RemoteError
	if !errors.As(err, &r) {
		return false
	}
	return r.Code == codeRefused || r.Code == codeUnsafe || r.Code == rpc.CodeTooLarge || r.Code == rpc.CodeInvalid
}

// askLeader is callLeader with JSON both ways.
func askLeader[A any](ctx context.Context, n *Node, method string, q any) (a A, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	reply, err := n.callLeader(ctx, method, body)
	if err == nil {
		err = json.Unmarshal(reply, &a)
	}
	if err != nil && !refused(err) {
		err = fmt.Errorf("%s: %w", method, err)
	}
	return a, err
}

// leaderMethods are those that only a leader answers.
var leaderMethods = []string{methodPropose, methodQuery, methodKey, methodLeave, methodTune, methodBackup}

// answer does what a method asks of the leader. Its error is quorum.ErrNotLeader if this node does
// not lead.
func (r *replica) answer(ctx context.Context, method string, body []byte) ([]byte, error) {
	l, err := r.awaitOpen(ctx)
	if err != nil {
		return nil, err
	}
	switch method {
	case methodKey:
		return l.dedupKey(ctx)
	case methodLeave:
		return answerJSON(ctx, body, l.leaveFor)
	case methodTune:
		return answerJSON(ctx, body, l.tune)
	case methodBackup:
		return answerJSON(ctx, body, l.backup)
	}
	// Members and settings have methods of their own, which check what is changed.
	if len(body) == 0 || body[0] != fsm.RouteLease && body[0] != fsm.RouteDedup {
		return nil, errors.New("unknown table route")
	}
	if method == methodQuery {
		return r.q.Query(ctx, body[0], body[1:])
	}
	return r.propose(ctx, body[0], body[1:])
}

// answerOthers answers a method of the leader on the port.
func (n *Node) answerOthers(method string) rpc.Handler {
	return func(ctx context.Context, _ rpc.Peer, body []byte) ([]byte, error) {
		r := n.current()
		if r == nil {
			return nil, n.notLeader()
		}
		reply, err := r.answer(ctx, method, body)
		return reply, n.coded(err)
	}
}

// redirect follows the answer of a peer that does not lead.
func (n *Node) redirect(asked leaderAt, err error) {
	var r *rpc.RemoteError
	if errors.As(err, &r) && r.Code == codeNotLeader {
		var at leaderAt
		if json.Unmarshal([]byte(r.Text), &at) == nil && at.Address != "" && at.Address != asked.Address {
			n.setLeaderHint(at)
			return
		}
	}
	if err != nil {
		n.clearLeaderHint(asked)
	}
}

// leaderOrAnyPeer is the leader or, if it is unknown, the next of all known addresses, which may
// know it.
func (n *Node) leaderOrAnyPeer() leaderAt {
	if at := n.knownLeader(); at.Address != "" {
		return at
	}
	all := n.addresses.addresses()
	if len(all) == 0 {
		return leaderAt{}
	}
	next := all[int(n.asking.Add(1))%len(all)]
	if next == n.address() {
		return leaderAt{}
	}
	return leaderAt{Address: next}
}

// knownLeader is the leader that Raft reports or, if Raft knows none, the last one that a peer
// named.
func (n *Node) knownLeader() leaderAt {
	if r := n.current(); r != nil {
		if st := r.q.State(); st.LeaderID != "" && st.LeaderID != st.ID {
			if a, err := n.addresses.find(st.LeaderID); err == nil {
				return leaderAt{st.LeaderID, a}
			}
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.hint
}

// recentHints has the times at which hints have last woken the waiting calls. Peers name a dead leader until they notice
// its death. If each of those answers ended the pauses, the calls would keep waking each other in a busy loop.
type recentHints map[leaderAt]time.Time

// add reports whether a hint may wake the calls, which it may once in longWait.
func (h *recentHints) add(at leaderAt, now time.Time) bool {
	if *h == nil {
		*h = recentHints{}
	}
	maps.DeleteFunc(*h, func(_ leaderAt, woke time.Time) bool { return now.Sub(woke) >= longWait })
	_, recent := (*h)[at]
	if !recent {
		(*h)[at] = now
	}
	return !recent
}

// setLeaderHint stores where a peer says that the leader is, and wakes the waiting calls if that is news.
func (n *Node) setLeaderHint(at leaderAt) {
	n.mu.Lock()
	news := false
	if n.mu.hint != at && at.Address != "" {
		n.mu.hint = at
		news = n.mu.recentHints.add(at, time.Now())
	}
	n.mu.Unlock()
	if news {
		n.leaderChanged.tell()
		n.wakeCheckIn()
	}
}

// suggestLeader uses an address as the leader while none is known.
func (n *Node) suggestLeader(address string) {
	n.mu.Lock()
	known := n.mu.hint.Address != ""
	n.mu.Unlock()
	if !known {
		n.setLeaderHint(leaderAt{Address: address})
	}
}

// clearLeaderHint forgets an address that did not answer or does not lead, unless a newer one is
// known.
func (n *Node) clearLeaderHint(at leaderAt) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.hint == at {
		n.mu.hint = leaderAt{}
	}
}

// coded gives an error its code, by which a caller decides whether to ask another node, to repeat
// the call, or to give up.
func (n *Node) coded(err error) error {
	switch {
	case err == nil:
		return nil
	case isNotLeader(err):
		return n.notLeader()
	}
	return &rpc.RemoteError{Code: codeOf(err), Text: err.Error()}
}

// codeOf returns the code of an error of the leader: whether the caller may repeat the call.
func codeOf(err error) string {
	for _, e := range []error{quorum.ErrUnknown, quorum.ErrDiskFull, quorum.ErrDiskHangs, quorum.ErrClosed, context.DeadlineExceeded, context.Canceled} {
		if errors.Is(err, e) {
			return codeUnknown
		}
	}
	if errors.Is(err, ErrUnsafe) {
		return codeUnsafe
	}
	return codeRefused
}

// otherLeader is where this node sends callers. While Raft runs, only the leader that Raft names
// counts: a hint may be older than what the caller knows.
func (n *Node) otherLeader() leaderAt {
	r := n.current()
	at := n.knownLeader()
	if at.ID == n.id() || r != nil && at.ID != r.q.State().LeaderID {
		return leaderAt{}
	}
	return at
}

// notLeader is the error that names the leader to a caller.
func (n *Node) notLeader() error {
	text, err := json.Marshal(n.otherLeader())
	if err != nil {
		return err
	}
	return &rpc.RemoteError{Code: codeNotLeader, Text: string(text)}
}

// Dedup brings claims of content to the leader. It tries until the context of the caller ends. If
// no leader answered until then, the error is dedupset.ErrNoLeader, wrapped.
func (n *Node) Dedup() dedupset.Proposer { return dedupProposer{n} }

type dedupProposer struct{ n *Node }

// Propose implements dedupset.Proposer.
func (d dedupProposer) Propose(ctx context.Context, cmd []byte) ([]byte, error) {
	reply, err := d.n.callLeader(ctx, methodPropose, routed(fsm.RouteDedup, cmd))
	return reply, leaderless(err)
}

// DedupLeader lets a dedupset.Filter wait for a slow leader.
func (n *Node) DedupLeader() dedupset.Leader { return dedupProposer{n} }

// Present implements dedupset.Leader. It allows for one election after the node's start, and after
// its last contact with a leader.
func (d dedupProposer) Present() bool {
	n := d.n
	n.mu.Lock()
	absent := min(time.Since(n.mu.answered), time.Since(n.mu.leaderSeen))
	r := n.mu.replica
	n.mu.Unlock()
	return absent < electedWithin || r != nil && r.q.State().LeaderID != ""
}

// Stats implements dedupset.Leader.
func (d dedupProposer) Stats(ctx context.Context) ([]dedupset.Stats, error) {
	reply, err := d.n.callLeader(ctx, methodQuery, routed(fsm.RouteDedup, nil))
	if err != nil {
		return nil, leaderless(err)
	}
	return dedupset.ParseStats(reply)
}

// leaderless marks an error that means that no node leads.
func leaderless(err error) error {
	var r *rpc.RemoteError
	if isNotLeader(err) || errors.As(err, &r) && r.Code == codeNotLeader {
		return fmt.Errorf("%w: %w", dedupset.ErrNoLeader, err)
	}
	return err
}

// DedupKey returns the key that contents are hashed with: from the tables of this replica, or from
// the leader. It tries until ctx ends. The key travels encrypted, and lies on disk only as part of
// the log and its snapshots.
func (n *Node) DedupKey(ctx context.Context) (key [32]byte, err error) {
	if r := n.current(); r != nil {
		if key, known := r.tables.dedupKey(); known {
			return key, nil
		}
	}
	reply, err := n.callLeader(ctx, methodKey, nil)
	if err != nil {
		return key, fmt.Errorf("requesting the content hash key from the leader: %w", leaderless(err))
	}
	if copy(key[:], reply) != len(key) || len(reply) != len(key) {
		return key, fmt.Errorf("the leader's content hash key has %d bytes instead of %d", len(reply), len(key))
	}
	return key, nil
}

// dedupKey is the answer to methodKey. It is not part of the answer to a check-in, which nodes
// keep.
func (l *leader) dedupKey(ctx context.Context) ([]byte, error) {
	if err := l.q.Verify(ctx); err != nil {
		return nil, err
	}
	key, _ := l.tables.dedupKey() // the leader is open: there is one
	return key[:], nil
}

// DedupStats are the sets of claims in the tables of this replica, or as the leader last reported
// them; nil if neither is known.
func (n *Node) DedupStats() []dedupset.Stats {
	if r := n.current(); r != nil {
		if _, known := r.tables.dedupKey(); known {
			return r.tables.dedup()
		}
	}
	n.mu.Lock()
	a, fresh := n.mu.answer, n.mu.answer != nil && time.Since(n.mu.answered) <= answerFor
	n.mu.Unlock()
	if !fresh {
		return nil
	}
	stats, err := dedupset.ParseStats(a.Dedup)
	if err != nil {
		return nil // of another version of the program
	}
	return stats
}

// claimsHeld is the number of claims in all sets; nil if it is unknown.
func (n *Node) claimsHeld() *int {
	all := n.DedupStats()
	if all == nil {
		return nil
	}
	sum := 0
	for _, s := range all {
		sum += int(s.Entries)
	}
	return &sum
}
