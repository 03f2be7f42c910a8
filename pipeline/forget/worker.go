package forget

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/notice"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/quarantine"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// RawStore is the part of the raw store that a worker uses.
type RawStore interface {
	Partitions(ctx context.Context) ([]record.Partition, error)
	Head(ctx context.Context, p record.Partition) (sinks.Head, error)
	Since(ctx context.Context, p record.Partition, t time.Time) (int64, error)
	Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error
	Erase(ctx context.Context, p record.Partition, offsets record.SpanSet) (raw.Erased, error)
	Erasing(ctx context.Context, left raw.Leftovers) (bool, error)
}

// Sink is one destination.
type Sink struct {
	Name   string
	Eraser sinks.Eraser // nil if the sink cannot delete rows; it is then reported
	// Covers reports whether the sink has these offsets, so that no writer holds one any more.
	Covers func(p record.Partition, offsets record.SpanSet) bool

	// Asking, if set, reports whether Covers is false only because the sink has not said yet what it has of a partition.
	Asking func(p record.Partition) bool
	// Problem, if set, returns why the sink accepts no rows, or "".
	Problem func() string
	// Files is nil unless the sink writes files.
	Files *Files
	// Rows is nil unless the sink can be read back.
	Rows *Rows
	// Replaced names the lists of package replaced that apply to a replica.
	Replaced []string
	// ReplacedIn, if set, takes the place of Replaced for each topic, since the tables of a replica can have different keys.
	ReplacedIn func(topic string) []string
	// Examine makes a quick examination of the sink's tables. It is nil for a sink without tables.
	Examine func(ctx context.Context, partitions []record.Partition) (ability.Examination, error)

	gathering *gathering // the worker's
}

// Options of a Worker.
type Options struct {
	Stream string
	Bucket objstore.Bucket // raw's
	Raw    RawStore
	Sinks  []Sink

	// Owned lists what raw has of the partitions that this process may change.
	Owned func(context.Context) map[record.Partition]record.Span

	// Owns, if set, reports whether a partition from Owned is still this process's. It is called after each step.
	Owns func(context.Context, record.Partition) (bool, error)

	// Quarantine removes the rows for which gone returns true from the quarantine.
	Quarantine func(ctx context.Context, gone func(*quarantine.Row) bool) error

	// Decode returns a record's value as JSON, for conditions. A *schema.Refusal means that the value
	// is undecodable. If Decode is nil, values are read as JSON.
	Decode func(ctx context.Context, topic string, r *record.Record) ([]byte, error)

	// DecodeKey is like Decode for the key, which conditions see as the field _key. It may be nil.
	DecodeKey func(ctx context.Context, topic string, r *record.Record) ([]byte, error)

	// Definitions makes conditions match all names that a column has had. It may be nil.
	Definitions *tabledef.Catalog

	// Changes says that the records are change events.
	Changes bool

	// RowKeys, if set, returns the keys under which the earlier records of an erased key are found.
	// Totals.Earlier counts those in the lists of the replicas, or in ReportedLists if there is no replica.
	RowKeys       func() []replaced.Key
	ReportedLists []string

	// Logs is nil if raw has no logs, or if they are left to expire.
	Logs *Logs

	// FormerPlaces, if set, returns the earlier locations of each sink that may still have rows.
	FormerPlaces func(context.Context) (map[string][]string, error)

	// Unerasable names other destinations that may have the records. They are reported like sinks
	// without an Eraser.
	Unerasable []string

	// SinkNames, if set, lists all sinks that have ever written p.
	SinkNames func(ctx context.Context, p record.Partition) ([]string, error)

	// Versioned, if set, names the stores that keep old versions of objects.
	Versioned func(context.Context) []string

	// Oldest, if set, receives the time of the oldest open request, or zero if there is none.
	Oldest func(created time.Time)

	// Notices wakes the worker when a request is stored. If it is reliable, nodes take turns to look for
	// requests, at twice Every. It may be nil.
	Notices *notice.Board
	// Idle, if set, reports that the stream writes nothing. Polls are then less frequent still.
	Idle func() bool

	Batch int           // how many records it holds and removes together; 0 means 100,000
	Every time.Duration // how often it looks for requests; 0 means 15 s
	Log   *slog.Logger
}

// Worker carries requests out for the partitions of one process.
type Worker struct {
	opt       Options
	gathering *gathering
	replaced  *replaced.Store
	// calling is held by a search while it uses anything but raw, since several partitions are searched at once.
	calling guard.LongLock

	mu      guard.LongLock  // held during Work
	open    map[string]*job // by id
	ended   history
	settled time.Time // when the last partition that only has to settle can continue
}

// job is an open request.
type job struct {
	Request
	*matcher
	problems map[string]string             // the stored ones, by key
	done     map[record.Partition]Progress // finished partitions, which need not be read again
	purge    purge

	quarantined *quarantineNotes
}

// NewWorker does no I/O.
func NewWorker(opt Options) *Worker {
	if opt.Every == 0 {
		opt.Every = 15 * time.Second
	}
	if opt.Log == nil {
		opt.Log = slog.New(slog.DiscardHandler)
	}
	if opt.Oldest == nil {
		opt.Oldest = func(time.Time) {}
	}
	if opt.Batch == 0 {
		opt.Batch = 100_000
	}
	g := &gathering{maxRecords: batchesAtOnce * opt.Batch}
	opt.Sinks = slices.Clone(opt.Sinks)
	for i := range opt.Sinks {
		opt.Sinks[i].gathering = g
	}
	return &Worker{opt: opt, gathering: g, replaced: &replaced.Store{Bucket: opt.Bucket, Stream: opt.Stream}, ended: history{read: map[string]bool{}}}
}

// Run works until ctx ends.
func (w *Worker) Run(ctx context.Context) {
	defer w.opt.Oldest(time.Time{}) // a stream that was removed must not raise an alert
	turn := w.opt.Notices.Turn(openDir(w.opt.Stream))
	for fault := ""; ctx.Err() == nil; {
		now := ""
		if err := w.Work(ctx); err != nil {
			now = err.Error()
		}
		if now != "" && now != fault && ctx.Err() == nil {
			w.opt.Log.Warn("cannot process erasure requests; retrying", "error", now)
		}
		fault = now
		every, view := w.opt.Every, ""
		if open, _ := w.pending(); fault == "" && !open && w.opt.Notices.Reliable() {
			every, view = 2*every, "none"
			if w.opt.Idle != nil && w.opt.Idle() {
				every *= 4
			}
		}
		turn.Done(view)
		turn.Wait(ctx, every, view, nil)
	}
}

// Finish does all that is possible without waiting for a sink or another node, and reports
// whether a request is still open. It may be called while Run is running.
func (w *Worker) Finish(ctx context.Context) (open bool, err error) {
	for {
		began := time.Now()
		if err := w.Work(ctx); err != nil {
			return true, err
		}
		open, settled := w.pending()
		if !open || !settled.After(began) {
			return open, nil
		}
		select {
		case <-time.After(time.Until(settled)):
		case <-ctx.Done():
			return true, ctx.Err()
		}
	}
}

func (w *Worker) pending() (open bool, settled time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.open) > 0, w.settled
}

// Announce wakes the workers of a stream on all nodes that notices reach. The others find a request later.
// That only delays it, because it ends only when the owner of each partition has stored that it is done.
func Announce(notices *notice.Board, stream string) { notices.Post(openDir(stream)) }

// Work does what can be done now. A fault of one partition does not delay the others.
func (w *Worker) Work(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	requests, err := listOpen(ctx, w.opt.Bucket, w.opt.Stream)
	if err != nil {
		return err
	}
	var oldest time.Time
	if len(requests) > 0 {
		oldest = requests[0].Created
	}
	w.opt.Oldest(oldest)
	known := w.open
	w.open = map[string]*job{}
	for _, r := range requests {
		if r.corrupt {
			err = errors.Join(err, w.endCorrupt(ctx, r))
			continue
		}
		if r.Select == nil {
			err = errors.Join(err, fmt.Errorf("request %s is corrupt or needs a newer version of twgd", r.ID))
			continue
		}
		j := known[r.ID]
		if j == nil {
			if _, failed := w.leftEarlier(ctx); failed != nil {
				return errors.Join(err, failed)
			}
			Announce(w.opt.Notices, w.opt.Stream) // other nodes may be relying on this one's poll
			j = &job{Request: r, matcher: newMatcher(r.Select), done: map[record.Partition]Progress{}}
			j.quarantined = newQuarantineNotes(len(requests))
			j.purge.passed = map[record.Partition]Step{}
		}
		ended, one := w.request(ctx, j, len(w.open) == 0)
		if err = errors.Join(err, one); !ended {
			w.open[r.ID] = j
		}
	}
	return err
}

// errUnfinished means that another node has a partition, or that its step is not over.
var errUnfinished = errors.New("a partition is not done")

// request carries one out. Only the oldest open request may end, because it may have removed the
// records of a later one from raw, and not yet from the sinks.
func (w *Worker) request(ctx context.Context, r *job, oldest bool) (ended bool, err error) {
	ctx, stop := w.reportActivity(ctx, r)
	defer stop()
	if err := w.listProblems(ctx, r); err != nil {
		return false, err
	}
	if err := w.tryPurge(ctx, r); err != nil {
		return false, err
	}
	w.gathering.each(ctx, slices.SortedFunc(maps.Keys(w.opt.Owned(ctx)), record.Partition.Compare), func(p record.Partition) {
		perr := w.partition(ctx, r, p)
		if perr = errors.Join(perr, w.noteProblem(ctx, r, p.Path(), perr)); perr != nil {
			err = errors.Join(err, fmt.Errorf("%v: %w", p, perr))
		}
	})
	if err != nil || !oldest {
		return false, err
	}
	all, err := w.opt.Raw.Partitions(ctx)
	if err != nil {
		return false, err
	}
	var sum Totals
	unknown := slices.DeleteFunc(slices.Clone(all), func(p record.Partition) bool { return r.done[p].Step == Done })
	err = eachProgress(ctx, w.opt.Bucket, w.opt.Stream, r.ID, unknown, func(p record.Partition, is Progress) error {
		if is.Step != Done {
			return errUnfinished
		}
		r.done[p] = is
		return nil
	})
	if errors.Is(err, errUnfinished) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	for _, p := range all {
		sum.add(r.done[p].Totals)
	}
	err = w.end(ctx, r, sum)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) { // another node may have ended it
		err = errors.Join(err, w.noteProblem(ctx, r, "end", err))
	}
	return err == nil, err
}

// end ends a request whose partitions are done. It deletes the open request after all required steps, so that any node
// repeats them after a crash. The index is only a cache, so the request does not wait for it.
//
// The quarantine is searched here for late rows and for those that are older than raw.
func (w *Worker) end(ctx context.Context, r *job, sum Totals) error {
	bucket, stream := w.opt.Bucket, w.opt.Stream
	_, err := bucket.Read(ctx, endedDir(stream)+r.ID+suffix)
	if errors.Is(err, objstore.ErrNotFound) {
		err = w.conclude(ctx, r, sum)
	}
	if err != nil {
		return err
	}
	batches, err := bucket.List(ctx, batchDir(stream, r.ID), "", 0)
	if err != nil {
		return err
	}
	if err := guard.ForEach(ctx, guard.Requests, batches, func(ctx context.Context, b objstore.Entry) error { return bucket.Delete(ctx, b.Key) }); err != nil {
		return err
	}
	if err := bucket.Delete(ctx, openDir(stream)+r.ID+suffix); err != nil {
		return err
	}
	if err := updateIndex(ctx, bucket, stream); err != nil && ctx.Err() == nil {
		w.opt.Log.Warn("cannot update the index of erasure requests; the next request tries again", "error", err)
	}
	return nil
}

// partition takes one partition as many steps further as it can.
func (w *Worker) partition(ctx context.Context, r *job, p record.Partition) error {
	is, err := w.progress(ctx, r, p)
	for next := true; next && err == nil && is.Step != Done; {
		advance := func(ctx context.Context) (err error) {
			next, err = w.advance(ctx, r, p, &is)
			return err
		}
		if is.Step == Searching && !is.hasRowsToSearch() || is.Step == Found && !is.Untraced { // they change only raw's bucket, and hold no records afterwards
			err = w.gathering.overlap(ctx, 0, advance)
		} else {
			err = advance(ctx)
		}
	}
	return err
}

// advance makes one step and stores the progress. A step that has to be repeated may already have removed rows from some
// sinks. Their number is stored too, because the next attempt no longer finds them.
func (w *Worker) advance(ctx context.Context, r *job, p record.Partition, is *Progress) (next bool, err error) {
	step, rows := is.Step, maps.Clone(is.Rows)
	next, err = w.step(ctx, r, p, is)
	if next && err == nil {
		return w.storeProgress(ctx, r, p, is)
	}
	if is.Step == step && !maps.Equal(rows, is.Rows) {
		_, failed := w.storeProgress(ctx, r, p, is)
		err = errors.Join(err, failed)
	}
	return false, err
}

// storeProgress returns false if p has another owner now. A step can be long, and a new owner's progress must stay.
func (w *Worker) storeProgress(ctx context.Context, r *job, p record.Partition, is *Progress) (ours bool, _ error) {
	ours, is.Version = true, version
	is.maskPaths(r.matcher)
	err := w.gathering.overlap(ctx, 0, func(ctx context.Context) (err error) {
		if w.opt.Owns != nil {
			if ours, err = w.opt.Owns(ctx, p); !ours || err != nil {
				return err
			}
		}
		return put(ctx, w.opt.Bucket, progressKey(w.opt.Stream, r.ID, p.Path()), *is)
	})
	return ours, err
}

// progress returns how far a request is in a partition.
func (w *Worker) progress(ctx context.Context, r *job, p record.Partition) (is Progress, err error) {
	if is, ok := r.done[p]; ok {
		return is, nil
	}
	err = w.gathering.overlap(ctx, 0, func(ctx context.Context) (err error) {
		is, err = ProgressOf(ctx, w.opt.Bucket, w.opt.Stream, r.ID, p)
		return err
	})
	if is.corrupt {
		return w.restart(ctx, r, p)
	}
	if err == nil && is.Step == Done {
		r.done[p] = is
	}
	return is, err
}
