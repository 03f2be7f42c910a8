package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// Host is the node of one run of a stream. Its methods do not wait for the work that they start.
type Host interface {
	// Loaded returns the files with which the run has started.
	Loaded() Files
	// Files returns those that a reload would load.
	Files() Files
	// Reload loads them, unless they no longer have this digest.
	Reload(digest string)
	Restart()
	// Restarting reports whether another run follows this one.
	Restarting() bool
	// Execute starts the request of a state whose holder has stopped. Otherwise it returns why it cannot.
	Execute(State) error
}

// ErrBusy is returned by Host.Execute while the node is finishing the apply of another stream.
var ErrBusy = errors.New("the node is busy with the apply of another stream")

// Options describe one run of a stream.
type Options struct {
	Store
	Host      Host
	Node, ID  string            // as in Presence
	Revisions map[string]string // by sink
	Shared    bool              // other processes can run the stream too
	Clustered bool              // the node is a member of a cluster
	NoRaw     bool              // the stream stores no records
	Strict    bool              // each replaced revision waits

	// Unfinished returns the sinks whose rewrite has begun and has not ended. It may be nil.
	Unfinished func(context.Context) ([]string, error)

	Changed func(context.Context) // is called when a holder has ended
	Notices *notice.Board         // may be nil
	Log     *slog.Logger
}

// Session follows the control log for one run of a stream. It is safe for concurrent use, and a nil one does nothing.
type Session struct {
	opt      Options
	opened   int64
	waiting  map[string]bool // sinks
	wake     chan struct{}
	progress atomic.Pointer[Progress]

	checking guard.LongLock
	failure  error     // of the last check; guarded by checking
	retryAt  time.Time // likewise

	mu       sync.Mutex
	state    State
	checked  time.Time            // when the last successful reading of the state began
	doubtful map[string]time.Time // by sink: the end of a commit that may have come after a fence
	commits  map[*time.Time]bool  // when the running ones began

	abandoned bool // an erasure has stopped waiting for this run; guarded by mu
}

// Join starts a session. The node publishes its presence before it reads the state, and a holder does the reverse. So
// either the holder waits for the node, or the node sees what the holder has stored.
func Join(ctx context.Context, opt Options) (_ *Session, err error) {
	s := &Session{opt: opt, waiting: map[string]bool{}, wake: make(chan struct{}, 1), doubtful: map[string]time.Time{}, commits: map[*time.Time]bool{}}
	if err := s.answer(ctx, State{}); err != nil {
		return nil, err
	}
	s.checked = time.Now()
	s.state, err = opt.Load(ctx)
	if err != nil {
		return nil, err
	}
	s.opened = s.state.Number
	if s.state.Holder != nil { // a change restarts the stream, whose status is read before the first poll
		s.progress.Store(new(heldBy(s.state, "starting")))
	}
	for sink, revision := range opt.Revisions {
		switch standing := s.state.Sinks[sink].StandingOf(revision, opt.Node, opt.Shared && opt.Clustered); {
		case standing == Current:
		case standing == Missed || opt.Strict || s.state.Sinks[sink].Strict:
			s.waiting[sink] = true
			opt.Log.Warn("the sink waits, and its records stay in raw", "sink", sink, "reason", ErrReplaced.Error())
		default:
			opt.Log.Warn("new rows follow settings that an apply has replaced", "sink", sink, "reason", ErrReplaced.Error())
		}
	}
	if len(s.waiting) > 0 {
		s.holdUnapplied()
	}
	return s, nil
}

// holdUnapplied is for a node with older files. A sink that only those files have may write what the applied ones mask.
func (s *Session) holdUnapplied() {
	for sink := range s.opt.Revisions {
		stored, known := s.state.Sinks[sink]
		if !s.waiting[sink] && (!known || stored.Removed) {
			s.waiting[sink] = true
			s.opt.Log.Warn("the sink waits, because the applied files do not have it", "sink", sink, "reason", ErrReplaced.Error())
		}
	}
}

// ErrReplaced says why a sink waits.
var ErrReplaced = errors.New("an apply has replaced this node's query or settings; update the node's files and run `twgd reload`, " +
	"or run `twgd apply` to return to them")

// Waits reports whether this run must write nothing to a sink.
func (s *Session) Waits(sink string) bool { return s != nil && s.waiting[sink] }

// Progress describes an unfinished apply or rebuild. It is zero if there is none.
type Progress struct {
	Text string
	// Applying means that a confirmed apply is running, waits for its turn, or is expected to continue within minutes.
	Applying bool
	// Stalled means that none of that is true of a confirmed apply, or that a rewrite was left unfinished.
	Stalled bool
}

// heldBy describes a stream whose holder is running. step is what an apply has reported last.
func heldBy(state State, step string) Progress {
	if state.Request == nil || state.Request.Stopped { // an apply replaces a stopped request before its first step
		return Progress{Text: fmt.Sprintf("a command is changing the stream (%v)", state.Holder)}
	}
	return Progress{Text: fmt.Sprintf("an apply is running (%v): %s", state.Holder, step), Applying: true}
}

// Progress returns the result of the last poll.
func (s *Session) Progress() Progress {
	if s == nil {
		return Progress{}
	}
	return *cmp.Or(s.progress.Load(), new(Progress))
}

// Wake makes the session read the state now.
func (s *Session) Wake() {
	if s == nil {
		return
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// answer publishes the node's presence.
func (s *Session) answer(ctx context.Context, state State) error {
	if !s.opt.Shared {
		return nil
	}
	host, _ := os.Hostname() // it is only compared and shown
	p := Presence{ID: s.opt.ID, Node: s.opt.Node, Host: host, Opened: s.opened, Seen: state.Number,
		Loaded: s.opt.Host.Loaded(), Revisions: s.opt.Revisions, Waiting: len(s.waiting) > 0, Member: s.opt.Clustered}
	if state.Holder != nil {
		p.Files = s.opt.Host.Files()
	}
	return s.opt.publish(ctx, p)
}

// The intervals at which a session reads the state.
const (
	usualPoll    = 30 * time.Second // by one node of a cluster
	applyingPoll = 5 * time.Second  // while an apply has a holder, and after an error
	quickPoll    = time.Second      // in a directory, and for quickFor after a holder's last entry
	quickFor     = time.Minute
)

// AnswerTime returns how long a running node may take to answer an entry.
func (s Store) AnswerTime() time.Duration {
	const margin = 15 * time.Second
	if _, local := s.Bucket.Local(); local {
		return margin
	}
	return usualPoll + margin
}

// follower is the state of Session.Run.
type follower struct {
	*Session
	handled State
	changed time.Time // when that was handled
	watch   Watch
	settled bool // no rewrite was unfinished after that state's holder had ended
}

// Run follows the state until ctx ends.
func (s *Session) Run(ctx context.Context) {
	if s == nil {
		return
	}
	f := &follower{Session: s}
	turn := s.opt.Notices.Turn(s.opt.logFolder())
	for err := f.act(ctx); ctx.Err() == nil; {
		every, view := f.interval(err)
		turn.Done(view)
		turn.Wait(ctx, every, view, s.wake)
		_, err = s.refresh(ctx, usualPoll)
		if err == nil {
			err = f.act(ctx)
		}
	}
}

// interval returns the time until the next poll. Nodes with the same view take turns, unless it is empty.
func (f *follower) interval(err error) (every time.Duration, view string) {
	_, local := f.opt.Bucket.Local()
	held, requested := f.handled.Holder != nil, f.handled.Request != nil
	switch {
	case local, held && time.Since(f.changed) < quickFor:
		return quickPoll, ""
	case err != nil, held && requested:
		return applyingPoll, ""
	case requested, f.Progress().Text != "":
		return usualPoll, ""
	}
	return usualPoll, strconv.FormatInt(f.handled.Number, 10)
}

// act does what the last known state asks for.
func (f *follower) act(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, usualPoll)
	defer cancel()
	if f.isAbandoned() {
		f.opt.Host.Restart()
	}
	f.mu.Lock()
	state := f.state
	f.mu.Unlock()
	if state.Number != f.handled.Number {
		if err := f.handle(ctx, state); err != nil {
			return err
		}
		f.handled, f.changed = state, time.Now()
		f.settled = false
	}
	progress, err := f.tend(ctx, state)
	if err == nil {
		f.progress.Store(&progress)
	}
	return err
}

// handle answers a new entry.
func (f *follower) handle(ctx context.Context, state State) error {
	if state.Number > f.opened && f.opt.Notices.Quiet(f.opt.logFolder(), time.Now().Add(-quickPoll)) {
		f.opt.Notices.Post(f.opt.logFolder())
	}
	if err := f.answer(ctx, state); err != nil {
		return err
	}
	switch {
	case f.opened < state.Restart:
		f.opt.Host.Restart()
	case len(f.waiting) > 0 && f.opt.Host.Loaded().Digest() != state.Confirmed && f.opt.Host.Files().Digest() == state.Confirmed:
		f.opt.Host.Reload(state.Confirmed) // it has missed only the order to do so
	case state.Holder == nil && state.Number > f.opened:
		f.opt.Changed(ctx)
	case state.Holder != nil && state.Request != nil && state.Request.Reload && f.opt.Host.Files().Changed:
		f.opt.Host.Reload(state.Confirmed)
	}
	return nil
}

// hopefulAttempts is the number of failed attempts after which a request is no longer expected to continue soon.
const hopefulAttempts = 3

// tend offers an abandoned request to the node, and describes the request or the holder.
func (f *follower) tend(ctx context.Context, state State) (Progress, error) {
	q := state.Request
	if q == nil && state.Holder == nil {
		return f.describeUnfinished(ctx)
	}
	vacant, err := f.watch.Vacant(ctx, f.opt.Store, state.Holder)
	last := termtext.Line(cmp.Or(f.watch.Last.Text, "starting"))
	switch {
	case err != nil:
		return Progress{}, err
	case q == nil && vacant:
		return f.describeUnfinished(ctx)
	case !vacant:
		return heldBy(state, last), nil
	case q.Stopped:
		return Progress{Text: "an apply has stopped: " + last + "; run `twgd apply`", Stalled: true}, nil
	case time.Now().Before(q.RetryAt):
		text := fmt.Sprintf("an apply has failed, and is tried again at %s: %s", q.RetryAt.UTC().Format("15:04:05 UTC"), last)
		hopeful := q.Attempts < hopefulAttempts
		return Progress{Text: text, Applying: hopeful, Stalled: !hopeful}, nil
	}
	err = f.opt.Host.Execute(state)
	switch {
	case errors.Is(err, ErrBusy):
		return Progress{Text: fmt.Sprintf("an apply waits until node %s has finished that of another stream", f.opt.Node), Applying: true}, nil
	case err != nil:
		return Progress{Text: fmt.Sprintf("an apply is unfinished, and node %s cannot run it: %v", f.opt.Node, err), Stalled: true}, nil
	}
	return Progress{Text: "an apply is starting", Applying: true}, nil
}

// describeUnfinished names a rewrite that a killed, canceled or failed command has left. Once there is none, it makes
// no request until the state changes.
func (f *follower) describeUnfinished(ctx context.Context) (Progress, error) {
	if f.settled || f.opt.Unfinished == nil {
		return Progress{}, nil
	}
	sinks, err := f.opt.Unfinished(ctx)
	if err != nil {
		return Progress{}, err
	}
	if len(sinks) == 0 {
		f.settled = true
		return Progress{}, nil
	}
	return Progress{Text: "a rewrite of sink " + strings.Join(sinks, " and sink ") + " has not finished; `twgd apply` completes it", Stalled: true}, nil
}

// Leave ends the session once the run has made its last commit.
func (s *Session) Leave(ctx context.Context) {
	if s == nil || !s.opt.Shared {
		return
	}
	ctx = context.WithoutCancel(ctx)
	if err := s.reportLate(ctx); err != nil {
		s.opt.Log.Error("outdated rows may have been committed after an apply or an erasure; run `twgd audit --values`, and then `twgd apply`", "error", err)
	}
	if s.isAbandoned() {
		ctx, cancel := context.WithTimeout(ctx, leaveWithin)
		defer cancel()
		_ = s.opt.Bucket.Delete(ctx, s.opt.abandonedKey(s.opt.ID)) // a mark that stays only causes another restart
	}
	if !s.opt.Host.Restarting() {
		ctx, cancel := context.WithTimeout(ctx, leaveWithin)
		defer cancel()
		_ = s.opt.Withdraw(ctx, s.opt.ID) // the next apply does that otherwise
	}
}
