package verdicts

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

// Options connect a Worker to its stream and node.
type Options struct {
	Schedule
	Sinks     []string
	Bucket    objstore.Bucket
	Leases    *lease.Client
	Notices   *notice.Board // may be nil
	Node      string        // differs between processes
	Preferred bool          // this node goes first
	Log       *slog.Logger

	// ProcessStart is when this process started. It is earlier than the start of the Worker if the stream was restarted.
	ProcessStart time.Time

	// Input returns a text that changes when raw gets a record.
	Input func(context.Context) (string, error)
	// Audit audits raw and these sinks, except paused ones. If it is nil, the Worker only reads the verdicts.
	Audit func(ctx context.Context, sinks []string) (audit.Report, error)
	// Entry returns the Verdict.Entry of the audit that has just ended. It may be nil.
	Entry func() *int64
	// Repair starts repairs, and does not wait for them. It may be nil.
	Repair func([]Repair)
}

// Worker takes part in the audits of one stream.
type Worker struct {
	opt   Options
	state atomic.Pointer[State]
	asked atomic.Pointer[time.Time] // of the last call of Recheck
	wake  chan struct{}
}

// New does no I/O.
func New(opt Options) *Worker {
	w := &Worker{opt: opt, wake: make(chan struct{}, 1)}
	w.state.Store(new(State))
	return w
}

// Verdict returns that of a sink or of Raw.
func (w *Worker) Verdict(sink string) Verdict {
	if v, ok := w.state.Load().Sinks[sink]; ok {
		return v
	}
	return Verdict{State: Unverified, Reason: "not audited yet"}
}

// Recheck asks for an early audit of the failed sinks, which may have been repaired. It does not block.
func (w *Worker) Recheck() {
	w.asked.Store(new(time.Now()))
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *Worker) key() string { return stateKey(w.opt.Stream) }

// Run audits and follows the audits of other nodes until ctx ends.
func (w *Worker) Run(ctx context.Context) {
	turn := w.opt.Notices.Turn(w.key())
	if w.opt.Audit == nil {
		for ctx.Err() == nil {
			_, _ = w.load(ctx) // the earlier verdicts stay until the next attempt
			w.wait(ctx, turn, notice.Fallback)
		}
		return
	}
	if st, err := w.load(ctx); err == nil && !st.mayHaveCrashed(w.opt.ProcessStart) {
		w.asked.Store(new(time.Now()))
	}
	slot := w.nextSlot(time.Now().Add(min(w.opt.Every/4, warmUp)))
	for fault := ""; ctx.Err() == nil; {
		var err error
		switch asked := w.asked.Swap(nil); {
		case !time.Now().Before(slot):
			err = w.leased(ctx, w.scheduled)
			slot = w.nextSlot(time.Now())
			w.asked.CompareAndSwap(nil, asked)
		case asked != nil && len(w.suspects()) > 0:
			err = w.leased(ctx, func(ctx context.Context, st *State) error { return w.recheck(ctx, st, *asked) })
		default:
			w.wait(ctx, turn, time.Until(slot))
			if time.Now().Before(slot) {
				_, err = w.load(ctx)
			}
		}
		if err != nil && ctx.Err() == nil && err.Error() != fault {
			fault = err.Error()
			w.opt.Log.Warn("the background audit could not run; it is retried at its next time", "error", err)
		}
	}
}

// wait returns when the verdicts may have changed, or after a time. A command on another machine posts no notice.
func (w *Worker) wait(ctx context.Context, turn *notice.Turn, most time.Duration) {
	turn.Done("")
	turn.Wait(ctx, min(most, notice.Fallback), "", w.wake)
}

// nextSlot adds this node's delay to the stream's slot. Its random part separates nodes that share no leases.
func (w *Worker) nextSlot(after time.Time) time.Time {
	step := w.opt.period() / 120
	delay := rand.N(step)
	if !w.opt.Preferred {
		delay += 2 * step
	}
	return w.opt.slot(after).Add(delay)
}

// Load reads the verdicts now.
func (w *Worker) Load(ctx context.Context) error {
	_, err := w.load(ctx)
	return err
}

func (w *Worker) load(ctx context.Context) (*State, error) {
	st, err := read[State](ctx, w.opt.Bucket, w.key())
	if err == nil {
		w.state.Store(&st)
	}
	return &st, err
}

// subjects returns Raw and the sinks.
func (w *Worker) subjects() []string { return append([]string{Raw}, w.opt.Sinks...) }

func (w *Worker) suspects() []string {
	return slices.DeleteFunc(w.subjects(), func(sink string) bool { return !w.Verdict(sink).Suspect })
}

const leaseTime = 30 * time.Second

// holding waits for a lease, and calls f with a context that ends if it is lost.
func (w *Worker) holding(ctx context.Context, name string, f func(context.Context) error) error {
	held, err := w.opt.Leases.Acquire(ctx, name, leaseTime)
	if err != nil {
		return err
	}
	defer func() { _ = held.Release(ctx) }() // the client keeps trying
	leased, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(held.Context(), stop)()
	return f(leased)
}

// leased calls f with the current state, while no other node audits the stream.
func (w *Worker) leased(ctx context.Context, f func(context.Context, *State) error) error {
	return w.holding(ctx, "audit/stream/"+w.opt.Stream, func(ctx context.Context) error {
		st, err := w.load(ctx)
		if err != nil {
			return err
		}
		return f(ctx, st)
	})
}

func (w *Worker) scheduled(ctx context.Context, st *State) error {
	if !w.opt.due(st, time.Now()) {
		return nil
	}
	began := time.Now().UTC()
	input, err := w.opt.Input(ctx) // the audit reports why raw is unreadable
	active := slices.DeleteFunc(w.subjects(), func(sink string) bool { return err == nil && w.opt.idle(st.Sinks[sink], input, time.Now()) })
	if len(active) == 0 {
		return w.update(ctx, func(st *State) { st.Scheduled, st.Seconds = began, 0 })
	}
	next, repairs, err := w.run(ctx, active, input)
	if err != nil {
		return err
	}
	next.Scheduled, next.Seconds = began, next.Ended.Sub(next.Attempted).Seconds()
	if err := w.publish(ctx, next); err != nil || len(repairs) == 0 {
		return err
	}
	w.opt.Repair(repairs)
	return nil
}

// recheck starts no repair, because each repair asks for a recheck.
func (w *Worker) recheck(ctx context.Context, st *State, asked time.Time) error {
	stale := slices.DeleteFunc(w.suspects(), func(sink string) bool { return st.Sinks[sink].At.After(asked) })
	if len(stale) == 0 {
		return nil
	}
	next, _, err := w.run(ctx, stale, "")
	if err != nil {
		return err
	}
	return w.publish(ctx, next)
}

// update edits the stored state. It reads that again, because `twgd audit` writes it without the lease.
func (w *Worker) update(ctx context.Context, edit func(*State)) error {
	st, err := w.load(ctx)
	if err != nil {
		return err
	}
	next := *st
	next.Version = version
	edit(&next)
	return write(ctx, w.opt.Bucket, w.key(), &next)
}

// run audits some subjects while the node audits no other stream, and returns the state with the results.
func (w *Worker) run(ctx context.Context, subjects []string, input string) (next *State, repairs []Repair, err error) {
	if w.Verdict(Raw).Suspect { // raw is read only for the comparison with a sink
		subjects = w.subjects()
	}
	var report audit.Report
	var failure error
	var began time.Time
	err = w.holding(ctx, "audit/node/"+w.opt.Node, func(ctx context.Context) error {
		began = time.Now().UTC()
		if err := w.update(ctx, func(st *State) { st.Attempted, st.Ended = began, time.Time{} }); err != nil {
			return err
		}
		report, failure = w.opt.Audit(ctx, subjects)
		return ctx.Err()
	})
	if err != nil {
		return nil, nil, err
	}
	st, err := w.load(ctx) // with the verdicts that commands have stored during the audit
	if err != nil {
		return nil, nil, err
	}
	next = &State{Version: version, Attempted: began, Ended: time.Now().UTC(), Scheduled: st.Scheduled, Seconds: st.Seconds, Sinks: map[string]Verdict{}}
	for _, sink := range w.subjects() {
		old, v := w.Verdict(sink), verdictOf(&report, sink)
		if sink != Raw && !slices.Contains(subjects, sink) {
			next.Sinks[sink] = old
			continue
		}
		if sink == Raw && old.Suspect && v.State == Verified && len(report.SinksSkipped) > 0 {
			v = Verdict{State: Unverified, Reason: "a sink is paused"}
		}
		if failure != nil {
			v = Verdict{State: Unverified, Reason: objstore.Describe(failure)}
		}
		v.At, v.Input = next.Attempted, input
		if failure == nil && w.opt.Entry != nil {
			v.Entry = w.opt.Entry()
		}
		k := sinkVerdict(&report, sink)
		if sink != Raw && v.State == Verified {
			v.Pace = old.Pace.after(k.Increment, k.Behind, w.opt.Budget())
		}
		repair, err := w.planRepair(ctx, sink, &old, &v, report.Findings)
		if err != nil {
			return nil, nil, err
		}
		repairs = append(repairs, repair...)
		overlooked := old.overlooks(began)
		if overlooked && v.State != Failed {
			next.Sinks[sink] = old
			continue
		}
		if overlooked {
			extent, _ := old.Command()
			v.Input = Extent{change.Values, extent.Reach}.input() // the failure is now that of both audits
			v.Faults = max(v.Faults, old.Faults)
		}
		next.Sinks[sink] = old.then(v, k.Compared > 0)
	}
	return next, repairs, nil
}

// sinkVerdict returns the zero value if the report does not include the sink.
func sinkVerdict(r *audit.Report, sink string) audit.SinkVerdict {
	for _, k := range r.Sinks {
		if k.Name == sink {
			return k
		}
	}
	return audit.SinkVerdict{}
}

// publish stores the verdicts of a run, and logs those that have changed.
func (w *Worker) publish(ctx context.Context, next *State) error {
	defer w.opt.Notices.Post(w.key())
	if err := write(ctx, w.opt.Bucket, w.key(), next); err != nil {
		return err
	}
	old := w.state.Swap(next)
	for sink, v := range next.Sinks {
		switch was := old.Sinks[sink]; {
		case v.State == Failed && was.State != Failed:
			w.opt.Log.Error("the background audit has failed", "sink", sink, "findings", v.Findings, "reason", v.Reason)
		case v.State == Verified && was.Suspect:
			w.opt.Log.Info("the background audit passes again", "sink", sink, "event", true)
		}
	}
	return nil
}
