// Package trim enforces the retention of a running stream. A [Trimmer] has four kinds of loops, which delete
//
//   - the old segments of raw, after recording how many rows each sink should have of them,
//   - the old files of sinks that keep files for a time,
//   - the old rows of table sinks that have the option retain, and
//   - the old files of the quarantine.
//
// Each node runs the first three for the partitions that it owns. Package retention decides how much of a partition in
// raw is deleted, and package expiry deletes the rows.
package trim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Options has the dependencies of a Trimmer.
type Options struct {
	Stream    string
	Label     string          // the name of the stream in commands
	Bucket    objstore.Bucket // raw's
	Raw       *raw.Store
	Exclusive bool // raw belongs to this process alone
	Limits    Limits
	Sinks     []Sink
	Audited   bool // background audits are on, and need the row counts of deleted records

	Quarantine Quarantine

	Session *control.Session // tells whether an apply is running; may be nil
	Gaps    *gaps.Store      // gets a marker for records that a sink never receives; may be nil
	Rejects *rejectlog.Log   // gets an entry for those records

	// Owned returns what raw has of the partitions that this node may change now. It returns none during a rebuild.
	Owned func(context.Context) (map[record.Partition]record.Span, error)
	// Trimmed is called after raw has deleted the offsets of a partition below first.
	Trimmed func(ctx context.Context, p record.Partition, first int64)
	// HeldBack is called after each round with the bytes that raw keeps only because a sink lacks them.
	HeldBack func(bytes int64)

	Log *slog.Logger
}

// Limits has the options of raw that decide its retention. A limit of 0 is not in effect.
type Limits struct {
	Retain       time.Duration // raw.retain
	RetainAtMost time.Duration // raw.retain_at_most
	RetainBytes  int64         // raw.retain_bytes
	Fold         time.Duration // raw.fold, which determines how often the size of a shared store is checked
}

// Sink is a sink of the stream, with its lane.
type Sink struct {
	Lane   *lane.Lane
	Sink   sinks.Sink
	Retain time.Duration // the option retain of a table sink; 0 if its rows do not expire

	Tap *tables.Tap // may be nil if the sink takes no derived table
	// OneRowEach means that the sink's queries neither filter nor unnest, so each record should yield one row.
	OneRowEach bool
	// NewDeriver returns a deriver that runs the queries and stores no columns. It is called only if Tap derives a table.
	NewDeriver func() *lane.Deriver
}

// Trimmer deletes the old data of one stream. It is safe for concurrent use.
type Trimmer struct {
	opt      Options
	expiries []*rowExpiry   // in the order of sinks; nil for a sink whose rows do not expire
	trimming guard.LongLock // held during a round that deletes segments or files
	dropped  sync.Map       // partitions of which raw has nothing left that this process has to delete
}

// New does no I/O.
func New(opt Options) *Trimmer {
	t := &Trimmer{opt: opt}
	for _, k := range opt.Sinks {
		t.expiries = append(t.expiries, t.newRowExpiry(k))
	}
	return t
}

// Maintain runs one round of each loop, for a single load. It passes the name and the result of each round to report.
// A round that fails does not stop the others.
func (t *Trimmer) Maintain(ctx context.Context, report func(name string, err error)) {
	for _, e := range t.expiries { // before raw's retention, while the records still tell their exact ages
		if e != nil && e.lane.Status().Reason == "" {
			report("row retention of sink "+e.lane.Name(), t.expiryRound(ctx, e))
		}
	}
	if t.opt.Limits.inEffect() {
		report("raw retention", t.trimRaw(ctx, t.opt.Raw.Quota(t.opt.Limits.RetainBytes)))
	}
	if t.expireEvery() > 0 {
		report("sink retention", t.expireAll(ctx))
	}
	if q := &t.opt.Quarantine; q.Retain > 0 {
		report("quarantine retention", errors.Join(t.expireQuarantine(ctx, q.Bucket), t.expireFormerQuarantine(ctx)))
	}
}

// firstPause is the pause before the first round. It is short, because a node may restart more often
// than rounds are due. The next ones follow soon, for partitions and sinks that were not ready.
const firstPause = time.Minute

// repeat calls f until ctx ends, after pauses that double from firstPause to longest. It logs an error
// unless the call before had the same one.
func (t *Trimmer) repeat(ctx context.Context, longest time.Duration, failed string, f func() error) {
	fault := ""
	for pause := min(firstPause, longest); retry.Sleep(ctx, pause) == nil; pause = min(2*pause, longest) {
		err := f()
		if err != nil && err.Error() != fault && ctx.Err() == nil {
			t.opt.Log.Warn(failed, "error", err)
		}
		fault = ""
		if err != nil {
			fault = err.Error()
		}
	}
}

// trimmedAtOnce is how many partitions are looked at at the same time: each takes some requests.
const trimmedAtOnce = 16

// eachOwned calls f for all partitions that the node owns, several at once. It returns the first error.
func (t *Trimmer) eachOwned(ctx context.Context, f func(record.Partition) error) error {
	t.trimming.Lock()
	defer t.trimming.Unlock()
	spans, err := t.opt.Owned(ctx)
	if err != nil {
		return err
	}
	owned := slices.SortedFunc(maps.Keys(spans), record.Partition.Compare)
	for i, err := range guard.Each(ctx, trimmedAtOnce, owned, f) {
		if err != nil {
			return fmt.Errorf("partition %v: %w", owned[i], err)
		}
	}
	return nil
}
