// Package adoption gives every partition in a shared raw store a running owner. Only the owner reserves
// files, feeds write-only sinks, and erases, compacts and expires records.
//
// A Watcher adopts the partitions of its own node's earlier processes, of nodes that the cluster counts as gone and,
// without a verdict, of those that miss their heartbeats. Each may be wrong. That is safe because the takeover fences the
// previous owner in raw, and unnoticed by senders because a Keeper takes the partition back.
package adoption

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Intake is the part of the ingest loop that a Watcher uses.
type Intake interface {
	Assigned(ctx context.Context) map[record.Partition]record.Span
	FillUnread(ctx context.Context, before, owned map[record.Partition]record.Span)
}

// Options configure the Watcher of one stream.
type Options struct {
	Node  string
	Peers *liveness.View // nil without a cluster
	Raw   *raw.Store
	Lanes []*lane.Lane

	Ingest  bool // false on a node that only recovers, which watches but does not adopt
	Once    bool // the process stops when it has caught up, and other runs with its node's id may overlap with it
	PerNode bool // each node has a partition of its own, which no source reassigns
	Log     *slog.Logger

	// Readable is set for a standalone node that keeps running, and nil otherwise. It returns a function that reports whether
	// another node might need a partition in order to read the source.
	Readable func(context.Context) func(record.Partition) bool
}

// Watcher follows the owners of a stream's partitions. Its methods are safe for concurrent use.
type Watcher struct {
	opt      Options
	fencedBy chan string // the name of a node that the cluster does not know

	mu         sync.Mutex
	unchecked  <-chan struct{}           // closed if a verdict has changed since the last successful look
	adopted    spans                     // owned and not read
	unattended map[record.Partition]bool // see Unattended
	abandoned  map[record.Partition]bool // see Abandoned
	stranded   []Stranded                // replaced, never modified
	examined   bool                      // see Unexamined
	entry      int64                     // of the owner table at the last look
	comebacks  comebacks                 // as of that entry
}

type spans = map[record.Partition]record.Span

// New does no I/O.
func New(opt Options) *Watcher { return &Watcher{opt: opt, fencedBy: make(chan string, 1)} }

const (
	// quietFor is how long a holder must store nothing before its partition is adopted, if a source may
	// still reassign it or there is no verdict. Nodes that only recover wait twice as long.
	quietFor = 15 * time.Second

	// After a verdict has changed, the owner table is read at intervals that double from firstPause. They end
	// at shortWatch or, while partitions are without a reader, at the interval of heartbeats.
	firstPause = time.Second
	shortWatch = 4 * time.Second

	// absentWatch is the longest interval while a gone node may take its own partition back.
	absentWatch = 5 * time.Second

	// lastTakeover is how long a takeover may continue after the shutdown has begun. An abandoned one
	// delays readers by a minute.
	lastTakeover = 2 * time.Second
)

// Run works until ctx ends. moved is called when partitions may have lost their reader.
func (w *Watcher) Run(ctx context.Context, intake Intake, moved func()) {
	adopter := w.opt.Raw.Adopter()
	if adopter == nil {
		return
	}
	daemon := w.opt.Ingest && !w.opt.Once
	standalone := w.opt.Peers == nil
	r := &run{Watcher: w, intake: intake, moved: moved, adopter: adopter,
		judge: judge{node: w.opt.Node, perNode: w.opt.PerNode, standalone: standalone, of: w.opt.Peers.Of}}
	heartbeat, again, unread := time.NewTimer(raw.HeartbeatEvery), time.NewTimer(0), time.NewTicker(quietFor)
	defer heartbeat.Stop()
	defer again.Stop()
	defer unread.Stop()
	if !daemon {
		unread.Stop()
	}
	if standalone && !daemon {
		again.Stop()
	}
	if !standalone {
		var reporting sync.WaitGroup
		running, stop := context.WithCancel(ctx)
		defer reporting.Wait()
		defer stop()
		guard.Go(running, &reporting, func() { w.reportStrangers(running) })
	}
	changed, pause := w.opt.Peers.Changed(), firstPause
	for {
		select {
		case <-ctx.Done():
			return
		case <-heartbeat.C:
			r.report(ctx, r.round(ctx))
			heartbeat.Reset(raw.HeartbeatEvery)
			continue
		case <-unread.C:
			r.followSource(ctx)
			r.reviewStranded(ctx)
			continue
		case <-changed:
			changed, pause = w.opt.Peers.Changed(), firstPause
		case <-again.C:
		}
		began := time.Now()
		if err := w.opt.Raw.CheckOwned(ctx); err != nil {
			r.report(ctx, err)
			again.Reset(shortWatch)
			continue
		}
		r.report(ctx, r.look(ctx, began, changed, pause == firstPause))
		if r.judge.expectsComeback() {
			again.Reset(min(pause, absentWatch))
		} else if pause <= shortWatch || r.unsettled() && pause < raw.HeartbeatEvery {
			again.Reset(pause)
		}
		pause = min(2*pause, raw.HeartbeatEvery)
	}
}

// run is the state of Run. It alone changes the fields of the Watcher, so it reads them without the mutex.
type run struct {
	*Watcher
	intake  Intake
	moved   func()
	adopter *raw.Adopter
	judge   judge

	pulses map[raw.Holder]pulse      // of holders that must stay quiet
	failed map[record.Partition]bool // partitions whose takeover ended with an error
	fault  string                    // the last error that was logged

	outdated  map[record.Partition]bool // see followSource
	neighbors map[raw.Holder]neighbor   // see findStranded
}

type pulse struct {
	text  string
	since time.Time
}

func (r *run) report(ctx context.Context, err error) {
	if err == nil {
		r.fault = ""
	} else if ctx.Err() == nil && err.Error() != r.fault {
		r.fault = err.Error()
		r.opt.Log.Warn("takeover of orphaned partitions failed; retrying", "error", err)
	}
}

// round writes a heartbeat, and adopts the partitions of processes that have missed theirs. The lanes
// then fill all that this node owns, because retention and erasure wait for the sinks.
func (r *run) round(ctx context.Context) (err error) {
	if r.opt.Ingest {
		err = r.adopter.Round(ctx)
		r.fill(ctx, r.opt.Raw.Owned())
	}
	holders, _ := r.opt.Raw.Holders()
	r.noteUnattended(holders)
	r.findStranded(ctx, holders)
	if due := r.inherited(ctx); len(due) > 0 {
		err = errors.Join(err, r.adopt(ctx, due))
	}
	return err
}

// followSource corrects which partitions count as adopted, once that has been outdated at two calls in a row. A source gives up
// the partitions of a deleted topic, whose backlog would otherwise wait for the next round, unseen by the status. It makes
// no request while nothing is outdated.
func (r *run) followSource(ctx context.Context) {
	unread := r.opt.Raw.Owned()
	for p := range r.intake.Assigned(ctx) {
		delete(unread, p)
	}
	before, due := r.outdated, false
	r.outdated = map[record.Partition]bool{}
	for _, partitions := range []spans{unread, r.adopted} {
		for p := range partitions {
			_, isUnread := unread[p]
			_, isAdopted := r.adopted[p]
			if isUnread != isAdopted {
				r.outdated[p] = true
				due = due || before[p]
			}
		}
	}
	if !due {
		return
	}
	if err := r.opt.Raw.CheckOwned(ctx); err != nil { // after a rebalance, another node has taken them
		r.report(ctx, err)
		return
	}
	r.fill(ctx, r.opt.Raw.Owned())
}

// look acts on the verdicts, after a reading of the owner table that began at a time. changed is closed by
// the next verdict, and fresh is true for the first look after one.
func (r *run) look(ctx context.Context, began time.Time, changed <-chan struct{}, fresh bool) error {
	holders, entry := r.opt.Raw.Holders()
	r.judge.looked(began, entry)
	r.judge.noteAbsent(holders)
	if r.noteUnattended(holders); fresh && len(r.unattended) > 0 {
		r.moved()
	}
	due, err := r.orphans(ctx, holders)
	r.findStranded(ctx, holders)
	due = append(due, r.inherited(ctx)...)
	abandoned := map[record.Partition]bool{}
	if r.opt.Ingest {
		err = errors.Join(err, r.adopt(ctx, due), r.takeBack(ctx))
	} else {
		for _, h := range due {
			abandoned[h.Partition] = true
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unchecked, r.abandoned = changed, abandoned
	r.entry, r.comebacks = entry, r.judge.comebacks
	r.examined = r.examined || !r.unsettled() || began.Sub(r.judge.first.at) >= quietFor
	return err
}

func (r *run) noteUnattended(holders []raw.Holder) {
	unattended := map[record.Partition]bool{}
	for _, h := range holders {
		if r.judge.gone(h.Node) || r.opt.PerNode && r.judge.gone(h.Former) {
			unattended[h.Partition] = true
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unattended = unattended
}

// unsettled reports whether partitions may still move without another verdict.
func (r *run) unsettled() bool {
	return len(r.unattended)+len(r.pulses)+len(r.failed)+len(r.adopted)+len(r.neighbors) > 0
}

// orphans returns the holders whose partitions are to be adopted now.
func (r *run) orphans(ctx context.Context, holders []raw.Holder) (due []raw.Holder, err error) {
	quiet, before := quietFor, r.pulses
	if !r.opt.Ingest {
		quiet *= 2
	}
	r.pulses = map[raw.Holder]pulse{}
	for _, h := range holders {
		switch d := r.judge.decide(h); {
		case h.Ours && r.failed[h.Partition], d == atOnce && r.opt.Ingest:
			due = append(due, h)
		case d != leave:
			now, perr := r.pulse(ctx, h, before[h])
			if r.pulses[h] = now; perr != nil {
				err = perr // a damaged log must not hold up the others
			} else if time.Since(now.since) >= quiet {
				due = append(due, h)
			}
		}
	}
	return due, err
}

// pulse returns since when a holder has stored nothing.
func (r *run) pulse(ctx context.Context, h raw.Holder, before pulse) (now pulse, err error) {
	now.since = time.Now()
	if !h.Claiming { // a claim changes the holder when it is completed
		now.text, err = r.opt.Raw.Pulse(ctx, h.Partition)
	}
	if now.text == before.text && !before.since.IsZero() {
		return before, err
	}
	return now, err
}

// adopt takes partitions over, and has the lanes fill the adopted ones that this node still owns.
func (r *run) adopt(ctx context.Context, due []raw.Holder) error {
	taking, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(lastTakeover, cancel) })()
	err := ctx.Err()
	if err == nil {
		err = r.adopter.Adopt(taking, due)
	}
	owned, keep := r.opt.Raw.Owned(), spans{}
	r.failed = map[record.Partition]bool{}
	for _, h := range due {
		if span, ok := owned[h.Partition]; ok {
			keep[h.Partition] = span
		} else if err != nil {
			r.failed[h.Partition] = true
		}
	}
	for p := range r.adopted {
		if span, ok := owned[p]; ok {
			keep[p] = span
		}
	}
	r.fill(ctx, keep)
	return err
}

// fill makes the lanes fill the partitions of owned that the source does not read, and no others.
func (r *run) fill(ctx context.Context, owned spans) {
	r.intake.FillUnread(ctx, r.adopted, owned)
	for p := range r.intake.Assigned(ctx) {
		delete(owned, p)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.adopted = owned
}

// takeBack returns this node's own partition to it after a suspension or a network partition, without
// waiting for the next record.
func (r *run) takeBack(ctx context.Context) (err error) {
	if !r.opt.PerNode || !r.judge.inCluster() {
		return nil
	}
	for p := range r.intake.Assigned(ctx) {
		if r.opt.Raw.Fenced(p) {
			r.opt.Raw.End(p)
			_, one := r.Keeper().retake(ctx, p)
			err = errors.Join(err, one)
		}
	}
	return err
}

// Unattended reports whether the node that read p is gone, so that all of its backlog counts at once.
func (w *Watcher) Unattended(p record.Partition) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.unattended[p]
}

// Abandoned reports, on a node that only recovers, whether no other node has adopted p in time.
func (w *Watcher) Abandoned(p record.Partition) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.abandoned[p]
}
