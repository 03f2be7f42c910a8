package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/pipeline"
)

// streams runs the node's streams. They can be added, replaced and removed while the others run.
type streams struct {
	opt pipeline.Options
	log *slog.Logger
	end func() // ends the node

	// alone is set without a cluster: the node then ends with its last stream, since the process would
	// look healthy and do nothing.
	alone bool

	changing sync.Mutex // held while streams are replaced
	ctx      context.Context

	mu    sync.Mutex
	list  []*running // in the order of the configuration; written while changing is held too
	share float64    // of their budgets; 0 means all
	scale float64    // of their budgets and queues, to fit the memory limit
}

// running is a stream with its goroutine.
type running struct {
	*pipeline.Stream
	first   bool // it was there when the node started
	stop    context.CancelFunc
	stopped bool          // on purpose; guarded by streams.mu
	done    chan struct{} // closed when Run has returned
	err     error         // from then on
}

// add prepares streams that begin with the node.
func (s *streams) add(configs []pipeline.Config) {
	for i := range configs {
		s.list = append(s.list, s.new(&configs[i], true))
	}
}

func (s *streams) new(c *pipeline.Config, first bool) *running {
	s.opt.Metrics.Begin(c.Name, c.SinkNames()...)
	return &running{Stream: pipeline.New(c, s.opt), first: first, done: make(chan struct{})}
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
		err = errors.Join(err, refusedExit(r.err))
	}
	return err
}

// start runs a stream. The caller holds changing.
func (s *streams) start(r *running) {
	ctx, stop := context.WithCancel(s.ctx)
	r.stop = stop
	go func() {
		defer stop()
		r.err = r.Run(ctx)
		if r.err != nil {
			s.log.Error("stream stopped", "stream", r.Name(), "error", r.err)
		}
		close(r.done)
		s.ended(r)
	}()
}

// ended ends the node if a stream that it has started with is refused, so that the mistake in the
// configuration is seen immediately, or if nothing is left to do, since a restart runs the streams
// again.
func (s *streams) ended(r *running) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.stopped || s.ctx.Err() != nil {
		return
	}
	over := func(r *running) bool {
		select {
		case <-r.done:
			return true
		default:
			return false
		}
	}
	last := s.alone && !slices.ContainsFunc(s.list, func(r *running) bool { return !over(r) })
	if last {
		s.log.Error("all streams have stopped; shutting down")
	}
	if last || r.first && errors.Is(r.err, pipeline.ErrRefused) {
		s.end()
	}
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
// holds changing.
func (s *streams) replace(configs []pipeline.Config, keep func(name string) bool) {
	old := map[string]*running{}
	var stopping []*running
	for _, r := range s.list {
		if keep(r.Name()) {
			old[r.Name()] = r
			continue
		}
		s.mu.Lock()
		r.stopped = true
		s.mu.Unlock()
		r.stop()
		stopping = append(stopping, r)
	}
	for _, r := range stopping {
		<-r.done
	}
	var list, fresh []*running
	for i := range configs {
		r := old[configs[i].Name]
		if r == nil {
			r = s.new(&configs[i], false)
			fresh = append(fresh, r)
		}
		list = append(list, r)
	}
	s.mu.Lock()
	s.list = list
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
