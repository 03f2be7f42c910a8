package findings

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
)

const (
	// pollEvery is the interval at which one node looks for the findings of commands, which post no notice.
	pollEvery = 30 * time.Second
	// pollFolderEvery replaces it for a directory, whose reads cost nothing.
	pollFolderEvery = time.Second
)

// WatcherOptions connect a Watcher to its stream.
type WatcherOptions struct {
	Store   standing.Store
	Markers *gaps.Store   // may be nil
	Notices *notice.Board // may be nil
	Log     *slog.Logger
	// Changed is called after the standing has changed. It must not block.
	Changed func()
}

// Watcher follows the standing of a running stream, and stores what its node finds. It is safe for concurrent use.
type Watcher struct {
	opt  WatcherOptions
	view atomic.Pointer[view]
	wake chan struct{}

	syncing  guard.LongLock // guards the fields below
	state    standing.State
	loaded   bool
	markers  gaps.State
	listedAt time.Time // when the last listing of the markers began

	mu       sync.Mutex
	unstored []change.Finding // that this node obeys, until it has stored them
	outdated bool             // a marker may have been added
}

// view is what readers see.
type view struct {
	Standing
	fault string // why the log has never been read
}

// NewWatcher does no I/O.
func NewWatcher(opt WatcherOptions) *Watcher {
	w := &Watcher{opt: opt, wake: make(chan struct{}, 1)}
	w.view.Store(&view{fault: "the findings have not been read yet"})
	return w
}

// Standing returns what the node knows. It does no I/O.
func (w *Watcher) Standing() Standing {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.view.Load().With(w.unstored...)
}

// Unknown says why the node does not know the findings, or returns "".
func (w *Watcher) Unknown() string { return w.view.Load().fault }

// Entry returns the number of an entry that has all that this node has found, or nil if some is not stored.
func (w *Watcher) Entry() *int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if v := w.view.Load(); v.fault == "" && len(w.unstored) == 0 {
		return &v.entry
	}
	return nil
}

// Report stores findings. After an error, the node obeys them, and keeps trying to store them.
func (w *Watcher) Report(ctx context.Context, found ...change.Finding) error {
	w.mu.Lock()
	w.unstored = standing.State{Findings: w.unstored}.After(standing.Check{Found: found}).Findings
	w.mu.Unlock()
	err := w.Sync(ctx)
	if err != nil && len(found) > 0 {
		w.opt.Changed()
	}
	return err
}

// Expect makes all nodes read the log and the markers soon, because this one has changed them. It does not block.
func (w *Watcher) Expect() {
	w.mu.Lock()
	w.outdated = true
	w.mu.Unlock()
	w.opt.Notices.Post(w.opt.Store.Folder())
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// Run follows the changes of other processes until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	turn, every := w.opt.Notices.Turn(w.opt.Store.Folder()), pollEvery
	if _, local := w.opt.Store.Bucket.Local(); local {
		every = pollFolderEvery
	}
	for failing := false; ; {
		known := w.sharedView()
		if failing { // the other nodes must not rely on this poll
			known = ""
		}
		turn.Done(known)
		turn.Wait(ctx, every, known, w.wake)
		if ctx.Err() != nil {
			return
		}
		err := w.Sync(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			w.opt.Log.Warn("the findings about the tables could not be read or stored; retrying", "error", err)
		}
		failing = err != nil
	}
}

// sharedView returns the view of notice.Turn. Only a node without findings lets others poll in its place.
func (w *Watcher) sharedView() string {
	if s := w.Standing(); w.Unknown() == "" && len(s.open) == 0 {
		return fmt.Sprint(s.entry)
	}
	return ""
}

// Sync stores what this node has found, and reads what others have.
func (w *Watcher) Sync(ctx context.Context) error {
	w.syncing.Lock()
	defer w.syncing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, pollEvery)
	defer cancel()
	w.mu.Lock()
	unstored, outdated := slices.Clone(w.unstored), w.outdated
	w.outdated = false
	w.mu.Unlock()

	known, loaded := w.state.Number, w.loaded
	logFault := w.syncLog(ctx, unstored)
	if len(unstored) > 0 || loaded && w.state.Number != known { // the other nodes rely on this one's poll
		w.opt.Notices.Post(w.opt.Store.Folder())
	}
	err := errors.Join(logFault, w.syncMarkers(ctx, outdated))
	next := &view{Standing: Of(w.state, w.markers)}
	if !w.loaded {
		next.fault = objstore.Describe(logFault)
	}
	w.mu.Lock()
	before := w.view.Swap(next)
	if logFault == nil {
		w.unstored = slices.DeleteFunc(w.unstored, func(f change.Finding) bool {
			return slices.ContainsFunc(unstored, func(stored change.Finding) bool { return stored.Subject() == f.Subject() && stored.At.Equal(f.At) })
		})
	}
	w.mu.Unlock()
	if !maps.Equal(subjects(before.open), subjects(next.open)) {
		w.opt.Changed()
	}
	return err
}

// subjects returns the class of each finding.
func subjects(l List) map[change.Subject]change.Class {
	all := map[change.Subject]change.Class{}
	for _, f := range l {
		all[f.Subject()] = f.Class()
	}
	return all
}

func (w *Watcher) syncLog(ctx context.Context, unstored []change.Finding) (err error) {
	var next standing.State
	switch {
	case len(unstored) > 0:
		next, err = w.opt.Store.Record(ctx, standing.Check{Found: unstored})
	case w.loaded:
		next, err = w.opt.Store.Refresh(ctx, w.state)
	default:
		next, err = w.opt.Store.Load(ctx)
	}
	if err == nil {
		w.state, w.loaded = next, true
	}
	return err
}

// syncMarkers lists the markers if they may have changed. Nodes announce theirs, and a command can only accept them or,
// rarely, mark a loss that a node has overlooked.
func (w *Watcher) syncMarkers(ctx context.Context, outdated bool) error {
	announced := w.opt.Notices.Last(w.opt.Store.Folder()).After(w.listedAt)
	_, local := w.opt.Store.Bucket.Local()
	if w.opt.Markers == nil || !outdated && !announced && !local && len(w.markers.Open) == 0 && time.Since(w.listedAt) < notice.Fallback {
		return nil
	}
	began := time.Now()
	markers, err := w.opt.Markers.Load(ctx)
	if err != nil {
		w.listedAt = time.Time{}
		return err
	}
	w.markers, w.listedAt = markers, began
	return nil
}
