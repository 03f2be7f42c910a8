// Package recovery lets all nodes of a cluster fill a sink together. A lane fills the partitions that
// its process reads. Recovery fills what lanes have left: records that are older than the sink's
// deadline, and partitions that no process reads. It finds the spans that raw has and a sink does
// not, splits them into windows, leases each window, and writes it from raw through the sink's lane.
package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks"
)

// Options configures an agent, which recovers one sink of one stream.
type Options struct {
	Stream string
	Node   string // this process: <node>~<instance>
	Lane   *lane.Lane
	Sink   sinks.Sink
	Raw    sinks.Raw

	// Chains lists what raw has of each partition; nil while it is unknown.
	Chains func(context.Context) map[record.Partition]record.Span

	// Whole, if not nil, reports whether Chains has all partitions. Until then the backlog is not
	// shown, because it would be too small.
	Whole func() bool

	Leases *lease.Client // for windows
	Window int64         // offsets in a window, and in a file that replaces a lost one
	Every  time.Duration // interval of the search for gaps; 0 means 1 s

	// Noted, if not nil, returns what the owner of a partition has noted of the sink's coverage. It may
	// lag, but is never ahead.
	Noted func(context.Context, record.Partition) (record.SpanSet, error)

	// Orphans, if not nil, can take over partitions that no process reads any more. A file sink needs
	// that, because only the owner of a partition decides which files it gets.
	Orphans Orphans

	// Unattended, if not nil, reports whether the node that read a partition is gone. All of its gaps then
	// count as backlog, however recent they are.
	Unattended func(record.Partition) bool

	// Abandoned, if not nil, reports whether no node has adopted such a partition in time. The agent then
	// fills it without waiting for a lane.
	Abandoned func(record.Partition) bool

	// Owners is nil unless the sink is ordered. It returns the node that reads each partition.
	Owners func() map[record.Partition]string

	// Weigh, if not nil, estimates the compressed bytes of a span in raw.
	Weigh func(context.Context, record.Partition, record.Span) (int64, error)

	// Share, if not nil, returns the part of its time that the agent may work, above 0 and at most
	// 1. It shortens its rounds accordingly, and pauses after each.
	Share func() float64

	Metrics *Metrics
	Log     *slog.Logger
}

// Orphans is the part of the raw store that takes partitions over.
type Orphans interface {
	Pulse(ctx context.Context, p record.Partition) (string, error)
	Begin(ctx context.Context, p record.Partition, genesis func(context.Context) (int64, error)) (sinks.Head, error)
	End(p record.Partition)
}

// Agent recovers one sink of one stream. It has several windows in flight, within the memory of the sink's
// lane, and leases each shortly before it reads it.
//
// Every agent covers all partitions, and its knowledge of the sink is never complete, because others
// write there too. So it asks the sink again before it treats a gap as real, though not often, and
// once more after it has leased a window. What is noted beside raw saves requests to the sink, but never
// replaces its answer.
type Agent struct {
	opt    Options
	views  map[record.Partition]*view
	ages   map[window]time.Time // when the first windows were stored
	means  map[record.Partition]mean
	held   map[string]time.Time // leases of others, and until when to skip them
	silent bool                 // the sink did not answer in this search, so it is not asked about the other partitions

	borrowed record.Partition // of an ordered sink, the partition of the last window that was written

	// dating lets all calls of Raw.Written in one search share a listing of each log. Nothing else may use it,
	// because reads under it can return erased records.
	dating context.Context

	mu        sync.Mutex
	noted     map[record.Partition]record.SpanSet // of the sink's coverage, by the owners of the partitions
	backlog   Backlog
	found     bool      // there was a search for gaps
	reporting bool      // the metrics show backlog
	idleAt    time.Time // when the last search ended, if it was complete and found no backlog; otherwise zero
}

// New returns an agent. It does no I/O.
func New(opt Options) *Agent {
	if opt.Every == 0 {
		opt.Every = time.Second
	}
	if opt.Window == 0 {
		opt.Window = 100_000
	}
	if opt.Unattended == nil {
		opt.Unattended = func(record.Partition) bool { return false }
	}
	if opt.Abandoned == nil {
		opt.Abandoned = func(record.Partition) bool { return false }
	}
	if opt.Log == nil {
		opt.Log = slog.New(slog.DiscardHandler)
	}
	return &Agent{opt: opt, views: map[record.Partition]*view{}, ages: map[window]time.Time{}, means: map[record.Partition]mean{}, held: map[string]time.Time{}, noted: map[record.Partition]record.SpanSet{}}
}

const (
	roundTime     = 10 * time.Second // between the requests of a search that are not made each time
	windowTimeout = 15 * time.Minute // for one window
	hangTimeout   = 5 * time.Second  // for a sink to notice that its context has ended
	leaseTimeout  = 3 * time.Second  // for acquiring or releasing a lease
)

// Run searches for gaps and fills them until ctx ends. If a sink ignores the end of its context, it
// returns an error that names the window. Run and Watch must not run at the same time.
func (a *Agent) Run(ctx context.Context) error { return a.run(ctx, true) }

// Watch searches for gaps until ctx ends, without filling them, so that the backlog is known even
// if no node recovers.
func (a *Agent) Watch(ctx context.Context) error {
	err := a.run(ctx, false)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.found = false // the result is no longer updated
	a.idleAt = time.Time{}
	return err
}

func (a *Agent) run(ctx context.Context, work bool) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer guard.Catch(ctx)
		a.loop(ctx, work)
	}()
	<-ctx.Done()
	select {
	case <-ended:
		return nil
	case <-time.After(hangTimeout):
		return fmt.Errorf("recovery of sink %s: %w: %s", a.opt.Lane.Name(), guard.ErrHanging, a.Backlog().Working)
	}
}

func (a *Agent) loop(ctx context.Context, work bool) {
	clear(a.views) // they assume that the partitions were watched without a break
	wait := retry.Backoff{Base: a.opt.Every, Max: 30 * time.Second}
	for ctx.Err() == nil {
		pause := a.opt.Every
		switch more, err := a.round(ctx, work); {
		case err != nil && ctx.Err() == nil:
			pause = wait.Next(rand.Float64())
			if more { // one broken table must not slow down the others
				pause = 0
			}
			a.failed(err)
		case more:
			pause = 0
		default:
			wait.Reset()
			a.failed(nil)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// failed records the error of the last round.
func (a *Agent) failed(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	a.mu.Lock()
	changed := a.backlog.LastError != text
	a.backlog.LastError = text
	a.mu.Unlock()
	if changed && err != nil {
		a.opt.Log.Warn("recovery failed; retrying", "error", err)
	}
}

// round searches for gaps and, if work is set, fills them. A problem of one partition, such as a
// damaged segment, does not delay the others. A problem of the sink ends the round. more says that
// windows are left, and that the next round should follow at once.
func (a *Agent) round(ctx context.Context, work bool) (more bool, err error) {
	if a.paused() {
		a.noteIdle(true)
		return false, nil
	}
	f, err := a.find(ctx)
	complete := len(f.due) == 0 && len(f.supposed) == 0 && err == nil
	a.noteIdle(complete && f.whole)
	if f.whole {
		a.show(ctx, f)
	}
	switch {
	case !work || err != nil && destination(err):
		return false, err
	case complete:
		a.opt.Lane.Complete()
		return false, nil
	}
	more, ferr := a.fillAll(ctx, f.due)
	return more, errors.Join(err, ferr)
}

// waitingFor is how long an agent skips a window whose records wait for other rows.
const waitingFor = 30 * time.Second

// takeBack gives windows back to the lane, as far as it fills their partitions. Without leases nobody
// else would fill them.
func (a *Agent) takeBack(due []window) {
	for _, w := range firsts(due) {
		a.opt.Lane.TakeBack(w.p)
	}
}

// longestRest limits a pause, because the share may change meanwhile.
const longestRest = time.Minute

// share returns the part of its time that the agent may work.
func (a *Agent) share() float64 {
	if a.opt.Share == nil {
		return 1
	}
	if share := a.opt.Share(); share > 0 && share < 1 {
		return share
	}
	return 1
}

// rest pauses after work, as the share requires.
func (a *Agent) rest(ctx context.Context, worked time.Duration) {
	share := a.share()
	if share == 1 {
		return
	}
	select {
	case <-time.After(min(time.Duration(float64(worked)*(1-share)/share), longestRest)):
	case <-ctx.Done():
	}
}

// destination reports whether err would also occur with every other window.
func destination(err error) bool {
	var fault *sinks.Error
	return errors.As(err, &fault) && fault.Kind != sinks.Fenced && !lane.OfTopic(err)
}

// Windows splits gaps at the multiples of rows. So agents that see the same gaps get the same
// windows without coordination.
func Windows(gaps []record.Span, rows int64) []record.Span {
	var out []record.Span
	for _, g := range gaps {
		for at := g.From; at < g.To; {
			end := g.To
			if next := at - at%rows; g.To-next > rows {
				end = next + rows
			}
			out = append(out, record.Span{From: at, To: end})
			at = end
		}
	}
	return out
}

// sightings record when this process saw the end of a chain, to tell which offsets have been in raw
// for a given time. They need only the process's monotonic clock, and no requests.
type sightings struct {
	seen []sighting // ascending in both
	old  int64      // the highest next that was removed from seen
}

type sighting struct {
	at   time.Time
	next int64
}

// see records that raw ends at next, and returns the offset below which everything has been there
// for margin. It keeps about eight sightings per margin, so the result is exact to an eighth of it.
func (s *sightings) see(next int64, now time.Time, margin time.Duration) int64 {
	for len(s.seen) > 0 && !now.Before(s.seen[0].at.Add(margin)) {
		s.old = max(s.old, s.seen[0].next)
		s.seen = s.seen[1:]
	}
	n := len(s.seen)
	if n == 0 || s.seen[n-1].next < next && now.Sub(s.seen[n-1].at) >= margin/8 {
		if n > 0 || next > s.old {
			s.seen = append(s.seen, sighting{now, next})
		}
	}
	return s.old
}

// window is a span of one partition.
type window struct {
	p record.Partition
	s record.Span
}

func (w window) String() string { return fmt.Sprintf("%v %v", w.p, w.s) }

// failure names the window in an error.
func (w window) failure(err error) error { return fmt.Errorf("window %v of %v: %w", w.s, w.p, err) }

// claim returns the name of a window's lease. Agents may see different gaps in one window, because
// one may not know the latest writes. So the name has the first offset of the window's place in the
// grid, not that of the gap.
func (w window) claim(stream, sink string, grid int64) string {
	cell := w.s.From
	if grid > 0 {
		cell -= cell % grid
	}
	return fmt.Sprintf("recovery/%s/%s/%s/%s", stream, sink, w.p.Path(), objstore.NumberName(cell))
}

// apart is how many windows count as equally urgent. Each agent has its own order among them.
const apart = 64

// apartFrom orders the windows so that agents begin with different ones. It uses rendezvous hashing
// of the names of window and node, so no agent needs to know the others. The order of urgency is
// kept in groups of apart windows.
func apartFrom(due []window, node string, name func(window) string) {
	weights := make(map[window]uint64, len(due))
	for _, w := range due {
		weights[w] = weight(name(w), node)
	}
	for group := range slices.Chunk(due, apart) {
		slices.SortStableFunc(group, func(v, w window) int { return cmp.Compare(weights[w], weights[v]) })
	}
}

// weight returns the weight of a node for a window.
func weight(name, node string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name))
	h.Write([]byte{0})
	h.Write([]byte(node))
	return mix(h.Sum64())
}

// mix is the finalizer of MurmurHash3. FNV alone does not spread the difference of two similar
// names over all bits.
func mix(x uint64) uint64 {
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}
