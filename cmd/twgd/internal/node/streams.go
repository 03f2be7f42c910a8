package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/handover"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sources"
)

// streams runs the node's streams. They can be added, replaced and removed while the others run.
type streams struct {
	opt pipeline.Options
	log *slog.Logger
	end func() // ends the node

	guard     *storeGuard // nil if the node can have no peers
	unblocked func()      // is called when a stream is no longer refused, as after its lookup file was corrected

	// alone is set without a cluster: the node then ends with its last stream, since the process would
	// look healthy and do nothing.
	alone bool

	changing guard.LongLock // held while streams are replaced
	ctx      context.Context
	host     func(*running) control.Host // for the next runs
	tasks    sync.Map                    // by stream: its *task

	mu    sync.Mutex
	list  []*running // in the order of the configuration; written while changing is held too
	share float64    // of their budgets; 0 means all
	scale float64    // of their budgets and queues, to fit the memory limit

	replaced bool // the streams are no longer those that the node started with
	unusable bool // the node was ended because no stream can run
}

// running is a stream with its goroutine.
type running struct {
	*pipeline.Stream
	listens bool  // senders connect to its source on any node
	refusal error // why it is blocked and not open; guarded by streams.mu
	stop    context.CancelFunc
	stopped bool          // on purpose; guarded by streams.mu
	done    chan struct{} // closed when Run has returned
	err     error         // from then on

	listener   *handover.Slot
	restarting atomic.Bool // another run follows
}

// add prepares streams that begin with the node.
func (s *streams) add(configs []pipeline.Config) {
	s.guard.configure(configs)
	for i := range configs {
		s.list = append(s.list, s.new(&configs[i]))
	}
}

func (s *streams) new(c *pipeline.Config) *running {
	s.opt.Metrics.Begin(c.Name, c.SinkNames()...)
	r, opt := &running{done: make(chan struct{}), listener: new(handover.Slot), listens: listens(c)}, s.opt
	opt.Control = s.host(r)
	opt.Admit = s.guard.admission(c.Name)
	if !opt.Once {
		opt.Refused = func(refusal error) { s.attempted(r, refusal) }
	}
	r.Stream = pipeline.New(c, opt)
	return r
}

func listens(c *pipeline.Config) bool {
	source := sources.Describe(c.Source.Options)
	return source.PerNode && source.Position == sources.PositionInSender
}

// refused returns the cause for each stream whose last attempt to open was refused.
func (s *streams) refused() map[string]error {
	s.mu.Lock()
	defer s.mu.Unlock()
	causes := map[string]error{}
	for _, r := range s.list {
		if r.refusal != nil {
			causes[r.Name()] = r.refusal
		}
	}
	return causes
}

// all returns the streams at present.
func (s *streams) all() []*pipeline.Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]*pipeline.Stream, len(s.list))
	for i, r := range s.list {
		out[i] = r.Stream
	}
	return out
}

// setShare sets the part of their byte budgets that all streams may use. It is below 1 while the
// node has other duties.
func (s *streams) setShare(share float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.share = share
	for _, r := range s.list {
		r.SetShare(share)
	}
}

// setScale scales the budgets and queues of all streams, including those that are added later.
func (s *streams) setScale(scale float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scale = scale
	for _, r := range s.list {
		r.SetScale(scale)
	}
}

// startAll runs the streams until ctx ends.
func (s *streams) startAll(ctx context.Context) {
	s.changing.Lock()
	defer s.changing.Unlock()
	s.ctx = ctx
	for _, r := range s.list {
		s.start(r)
	}
}

// wait waits until the context of startAll has ended and all streams have stopped, and returns their errors.
func (s *streams) wait() (err error) {
	<-s.ctx.Done()
	s.changing.Lock() // a change that is under way ends soon, since its streams do
	defer s.changing.Unlock()
	for _, r := range s.list {
		<-r.done
		s.endTask(r.Name(), "")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.list {
		err = errors.Join(err, refusedExit(r.err))
		if s.unusable {
			err = errors.Join(err, refusedExit(r.refusal))
		}
	}
	return err
}

// start runs a stream. The caller holds changing.
func (s *streams) start(r *running) {
	ctx, stop := context.WithCancel(s.ctx)
	r.stop = stop
	go func() {
		defer stop()
		r.err = r.Run(handover.With(ctx, r.listener))
		if !r.restarting.Load() {
			r.listener.Close()
		}
		if r.err != nil {
			s.log.Error("stream stopped", "stream", r.Name(), "error", r.err)
		}
		close(r.done)
		s.ended(r)
	}()
}

// attempted records the outcome of an attempt to open a stream.
func (s *streams) attempted(r *running, refusal error) {
	s.mu.Lock()
	before := r.refusal
	r.refusal = refusal
	s.endIfUnusable()
	s.mu.Unlock()
	if refusal != nil {
		s.guard.setAdmitted(r.Name(), false)
	} else if before != nil {
		s.unblocked()
	}
}

// ended is called when a stream's Run has returned.
func (s *streams) ended(r *running) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !r.stopped {
		s.endIfUnusable()
	}
}

// endIfUnusable ends a node on which no stream can run. A member of a cluster may have a vote, so it ends only if
// all streams that it started with are refused. The caller holds mu.
func (s *streams) endIfUnusable() {
	usable := func(r *running) bool {
		select {
		case <-r.done:
			return r.stopped || !s.alone // a stream that was stopped on purpose is being replaced
		default:
			return r.stopped || r.refusal == nil || errors.Is(r.refusal, errOtherStore) // the mistake may be another node's
		}
	}
	if s.unusable || s.ctx.Err() != nil || !s.alone && s.replaced || slices.ContainsFunc(s.list, usable) {
		return
	}
	s.unusable = true
	s.log.Error("all streams have stopped or were refused; shutting down")
	s.end()
}

// tune gives a stream new limits while it runs. It returns false if the stream has to be opened again.
func (s *streams) tune(c *pipeline.Config) bool {
	for _, r := range s.list {
		if r.Name() == c.Name {
			return r.Tune(c)
		}
	}
	return false
}

// replace makes the streams those of configs. Streams for which keep returns true go on; the others
// are stopped, together, before their successors start, since these use the same stores. The caller
// holds changing. token is that of the action which asks for it, if any.
func (s *streams) replace(configs []pipeline.Config, token string, keep func(name string) bool) {
	old := map[string]*running{}
	listeners := map[string]*handover.Slot{} // that stay open
	var stopping []*running
	for _, r := range s.list {
		if keep(r.Name()) {
			old[r.Name()] = r
			continue
		}
		s.mu.Lock()
		r.stopped = true
		s.mu.Unlock()
		i := slices.IndexFunc(configs, func(c pipeline.Config) bool { return c.Name == r.Name() })
		r.restarting.Store(i >= 0)
		if i >= 0 && listens(&configs[i]) {
			listeners[r.Name()] = r.listener
			r.listener.Keep(s.ctx)
		}
		r.stop()
		stopping = append(stopping, r)
	}
	for _, r := range stopping {
		<-r.done
		s.endTask(r.Name(), token)
	}
	s.guard.configure(configs)
	var list, fresh []*running
	for i := range configs {
		r := old[configs[i].Name]
		if r == nil {
			r = s.new(&configs[i])
			if j := slices.IndexFunc(stopping, func(e *running) bool { return e.Name() == r.Name() }); j >= 0 {
				r.Inherit(stopping[j].Stream)
			}
			r.listener = cmp.Or(listeners[r.Name()], r.listener)
			r.listener.Resume()
			fresh = append(fresh, r)
		}
		list = append(list, r)
	}
	s.mu.Lock()
	s.list, s.replaced = list, true
	for _, r := range fresh {
		r.SetScale(s.scale)
		if s.share > 0 {
			r.SetShare(s.share)
		}
	}
	s.mu.Unlock()
	for _, r := range fresh {
		s.start(r)
	}
}
