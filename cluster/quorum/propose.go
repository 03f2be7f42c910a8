package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/stream-arrow/twgd/fsm"
)

// Propose commits a command and returns the reply of its table. Only the leader does; right after
// its election the caller waits until the leader is ready. Commands that are proposed together
// share one write.
//
// A command that does not exist at the active feature level is refused with the error of fsm.Admit.
// After that error, ErrNotLeader, ErrTooLarge, ErrDiskFull, ErrDiskHangs and ErrClosed nothing was proposed,
// unless the error is ErrUnknown too. After ErrUnknown, and if ctx ended, the command may have been
// committed, or may be later.
func (q *Quorum) Propose(ctx context.Context, route byte, cmd []byte) ([]byte, error) {
	if err := q.gate.enter(ctx); err != nil {
		return nil, err
	}
	defer q.gate.leave()
	o, err := q.leading(ctx)
	if err != nil {
		return nil, err
	}
	entry, err := fsm.Entry(route, o.clock.Load().Now(), cmd)
	if err != nil {
		return nil, err
	}
	if err := q.machine.Admit(route, cmd); err != nil {
		return nil, err
	}
	return q.apply(ctx, entry)
}

// Query asks a table of the leader, without an entry in the log. The answer includes every command
// that was answered before the call.
func (q *Quorum) Query(ctx context.Context, route byte, x []byte) ([]byte, error) {
	if err := q.Verify(ctx); err != nil {
		return nil, err
	}
	return q.machine.Query(route, x)
}

// leading waits until this server, if it leads, may propose.
func (q *Quorum) leading(ctx context.Context) (*leaderTerm, error) {
	for {
		rung := q.bell.wait()
		if err := q.health.unfit(); err != nil {
			return nil, err
		}
		if q.machine.Halted() != nil { // its tables are out of date, whatever Raft says
			return nil, ErrNotLeader{}
		}
		if o := q.readyTerm(); o != nil {
			return o, nil
		}
		if q.raft.State() != raft.Leader {
			return nil, q.notLeader()
		}
		select {
		case <-rung:
		case <-ctx.Done():
			return nil, fmt.Errorf("waiting for the leader to become ready: %w", ctx.Err())
		}
	}
}

func (q *Quorum) notLeader() error {
	id := string(q.leader())
	if id == q.id {
		id = "" // it has just lost or won
	}
	return ErrNotLeader{Leader: id}
}

// apply puts an entry into the log and waits for the reply.
func (q *Quorum) apply(ctx context.Context, entry []byte) ([]byte, error) {
	if q.health.hangs() { // what is put into raft's queue now stays there
		return nil, ErrDiskHangs
	}
	var f raft.ApplyFuture
	err := q.answer(ctx, func() error {
		f = q.raft.Apply(entry, 0)
		return f.Error()
	})
	if err != nil {
		return nil, q.outcome(err)
	}
	switch r := f.Response().(type) {
	case fsm.Reply:
		return r.Body, nil
	case error:
		return nil, r
	}
	return nil, fmt.Errorf("%w: no reply from the state machine", ErrUnknown)
}

// wait waits for f, which Raft ends at some time, or for the end of ctx. The caller is counted by
// the gate, holds the gate, or is a goroutine of this package: shut waits for all three.
func (q *Quorum) wait(ctx context.Context, f func() error) error { return q.waitOr(ctx, nil, f) }

// answer is wait for a call: while the disk hangs Raft answers nothing, and another server may
// lead.
func (q *Quorum) answer(ctx context.Context, f func() error) error {
	return q.waitOr(ctx, q.health.hung(), f)
}

func (q *Quorum) waitOr(ctx context.Context, hung <-chan struct{}, f func() error) error {
	done := make(chan error, 1)
	q.open.Go(func() { done <- f() })
	select {
	case err := <-done:
		return err
	case <-hung:
		return ErrDiskHangs
	case <-ctx.Done():
		return ctx.Err()
	}
}

// outcome translates an error of Raft. Only what Raft refused before it made an entry was certainly
// not committed: the entry of a leader that lost its term may be committed by the next one.
func (q *Quorum) outcome(err error) error {
	if errors.Is(err, raft.ErrNotLeader) {
		return q.notLeader()
	}
	return fmt.Errorf("%w: %w", ErrUnknown, err)
}

// trust is how long one answer of a majority proves leadership. A server that has answered does not
// vote for another for at least one heartbeat timeout; half of that leaves room for clocks that
// differ.
const trust = heartbeat / 2

// Verify returns nil if this server led at some moment since the call, and has applied all that was
// answered before. Within the time of trust it sends nothing.
func (q *Quorum) Verify(ctx context.Context) error {
	if err := q.gate.enter(ctx); err != nil {
		return err
	}
	defer q.gate.leave()
	o, err := q.leading(ctx)
	if err != nil {
		return err
	}
	asked := q.uptime()
	if !o.strict.Load() && int64(asked) < o.verified.Load() {
		return nil
	}
	if err := q.answer(ctx, func() error { return q.raft.VerifyLeader().Error() }); err != nil {
		return q.unverified(err)
	}
	o.verified.Store(int64(asked + trust))
	return nil
}

func (q *Quorum) unverified(err error) error {
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) {
		return q.notLeader()
	}
	return fmt.Errorf("verifying leadership: %w", err)
}

// proposalGate counts the open proposals. A handover closes it, waits until they are answered, and
// opens it again; Close shuts it permanently.
type proposalGate struct {
	mu struct {
		sync.Mutex
		inside int
		forbid int           // how many hold it closed
		shut   bool          // stays closed
		moved  chan struct{} // closed and replaced when one of these changes
	}
}

func newProposalGate() *proposalGate {
	g := &proposalGate{}
	g.mu.moved = make(chan struct{})
	return g
}

// enter waits while the gate is closed. After it returned nil the caller must call leave.
func (g *proposalGate) enter(ctx context.Context) error {
	return g.await(ctx, func() (bool, error) {
		if g.mu.shut {
			return false, ErrClosed
		}
		if g.mu.forbid > 0 {
			return false, nil
		}
		g.mu.inside++
		return true, nil
	})
}

// leave signals only if a call may wait for it: every proposal passes here, and signals are sent
// under the lock.
func (g *proposalGate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.inside--
	if g.mu.inside == 0 && (g.mu.forbid > 0 || g.mu.shut) {
		g.tell()
	}
}

// close returns when no proposal is open. If it fails, the gate is open again.
func (g *proposalGate) close(ctx context.Context) error {
	g.change(func() { g.mu.forbid++ })
	err := g.await(ctx, func() (bool, error) {
		if g.mu.shut {
			return false, ErrClosed
		}
		return g.mu.inside == 0, nil
	})
	if err != nil {
		g.reopen()
	}
	return err
}

func (g *proposalGate) reopen() { g.change(func() { g.mu.forbid-- }) }
func (g *proposalGate) shut()   { g.change(func() { g.mu.shut = true }) }

// drain waits until no proposal is open and no call holds the gate.
func (g *proposalGate) drain() {
	g.await(context.Background(), func() (bool, error) { return g.mu.inside == 0 && g.mu.forbid == 0, nil })
}

func (g *proposalGate) change(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
	g.tell()
}

// tell is called with mu held.
func (g *proposalGate) tell() {
	close(g.mu.moved)
	g.mu.moved = make(chan struct{})
}

// await calls f, with mu held, until it returns true.
func (g *proposalGate) await(ctx context.Context, f func() (bool, error)) error {
	for {
		g.mu.Lock()
		done, err := f()
		moved := g.mu.moved
		g.mu.Unlock()
		if done || err != nil {
			return err
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// leaderTerm is one term of this server as the leader. It begins when the server has applied all
// entries that it held when it was elected: before that, its tables may lack what an earlier leader
// has answered.
type leaderTerm struct {
	term     uint64
	clock    atomic.Pointer[fsm.Clock]
	verified atomic.Int64 // until when, by uptime, this server leads for certain; 0 before it asked
	strict   atomic.Bool  // a successor was told to stand: ask each time
	left     <-chan struct{}
}

// readyTerm returns the leaderTerm of Raft's current term, or nil. A server can lose and regain the leadership
// before watch has ended the earlier leaderTerm, whose tables and clock are then out of date.
func (q *Quorum) readyTerm() *leaderTerm {
	o := q.leaderTerm.Load()
	if o == nil || o.term != q.raft.CurrentTerm() {
		return nil
	}
	return o
}

// uptime is a monotonic clock: the wall clock is no part of it.
func (q *Quorum) uptime() time.Duration { return time.Since(q.began) }

// watch begins a leaderTerm after each election that this server wins, and ends it when leadership
// is lost.
func (q *Quorum) watch() {
	end := func() {}
	defer func() { end() }()
	for {
		select {
		case leads := <-q.raft.LeaderCh():
			end()
			end = func() {}
			if leads {
				end = q.take()
			}
			q.bell.ring()
		case <-q.ctx.Done():
			return
		}
	}
}

// take runs a term until end is called; end returns when it has ended.
func (q *Quorum) take() (end func()) {
	ctx, cancel := context.WithCancel(q.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		q.hold(ctx)
	}()
	return func() { cancel(); <-done }
}

func (q *Quorum) hold(ctx context.Context) {
	o := &leaderTerm{term: q.raft.CurrentTerm(), left: ctx.Done()}
	if err := q.wait(ctx, func() error { return q.raft.Barrier(0).Error() }); err != nil {
		return
	}
	if q.machine.Halted() != nil {
		return
	}
	q.rebase(o)
	q.leaderTerm.Store(o)
	defer q.leaderTerm.Store(nil)
	q.bell.ring()
	q.tick(ctx, o)
}

// rebase starts the leader's clock at the time of the tables.
func (q *Quorum) rebase(o *leaderTerm) {
	var base time.Duration
	q.machine.Read(func(_ *fsm.Tables, now time.Duration, _ uint64) { base = now })
	o.clock.Store(fsm.NewClock(base, q.uptime))
}

// tick lets the time of the tables advance while something in them can expire and no command is
// proposed. Otherwise it writes nothing.
func (q *Quorum) tick(ctx context.Context, o *leaderTerm) {
	for {
		moved, wait := q.machine.moved, never
		if at, ok := q.machine.Next(); ok {
			wait = at - o.clock.Load().Now()
		}
		if wait <= 0 {
			q.apply(ctx, fsm.Tick(o.clock.Load().Now()))
			moved, wait = nil, tickAgain
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-moved:
			timer.Stop()
		case <-ctx.Done():
			timer.Stop()
			return
		}
	}
}

// tickAgain is the pause after a tick that expired nothing or was not stored.
const tickAgain = 100 * time.Millisecond
