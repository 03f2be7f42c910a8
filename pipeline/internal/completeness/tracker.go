// Package completeness finds the time through which each table of a stream is complete, and has the table store it.
//
// One node keeps each table. In each round it
//
//  1. takes a cut: the time, and then the end offsets of the source;
//  2. looks for the latest cut that the table's coverage has reached;
//  3. lists the gaps, and confirms that cut unless one of them concerns the table;
//  4. stores the confirmed time, if no commit of rows is going to carry it.
//
// The order of steps 2 and 3 matters, because a gap is marked before any table can cover it. Nodes exchange nothing,
// since the coverage includes the commits of all of them.
package completeness

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/split"
	"github.com/stream-arrow/twgd/sinks/raw"
)

const (
	// Interval is the pause between the rounds of a running stream.
	Interval = 30 * time.Second
	// ShortestInterval gives the metadata of a new partition time to spread between two rounds.
	ShortestInterval = 3 * time.Second
	// requestTime limits one call to the source, raw or a sink.
	requestTime = 20 * time.Second
	// tablesAtOnce is the number of a sink's tables that are read or written concurrently.
	tablesAtOnce = 8
)

// Options describe one stream.
type Options struct {
	Stream string // its name, for messages
	// Topics are those that the configuration names, and Discovers says that it selects others.
	Topics    []string
	Discovers bool
	// Split is nil unless the stream splits topics.
	Split *split.Rule
	// Source is nil if senders are acknowledged only after raw has their records.
	Source complete.Positions
	Raw    *raw.Store
	Gaps   *gaps.Store
	Sinks  []*Sink
	// Survey marks the losses that earlier releases have recorded.
	Survey func(context.Context) error
	// Surveys reports whether it is this process that calls Survey.
	Surveys func() bool
	// Awaited is zero in a node. In a command, each round reads the tables that are not yet complete through it.
	Awaited time.Time
	// Wake starts the next round of Run early. It may be nil.
	Wake <-chan struct{}
	Log  *slog.Logger
}

// Tracker follows the sinks of one stream. One goroutine uses it. A nil Tracker does nothing.
type Tracker struct {
	opt    Options
	cutter cutter

	partitions map[record.Partition]int64 // the ends of the last reading

	listed   bool // the source has listed its partitions
	surveyed bool // by this process, which has not stored that
	sawOlder bool // in the last round, a node of an earlier release owned a partition

	mu     guard.LongLock // guards the fields below, which the sinks of a round share
	gaps   gaps.State
	gapsAt time.Time // when their last listing began
}

// New does no I/O.
func New(opt Options) *Tracker {
	return &Tracker{opt: opt, cutter: cutter{source: opt.Source, raw: opt.Raw, renamed: map[record.Partition]record.Partition{}, heads: map[record.Partition]head{},
		begun: map[string]time.Time{}, split: opt.Split, parents: map[string]*parentTopic{}}}
}

// Close ends the connections to the source.
func (t *Tracker) Close() {
	if t != nil && t.opt.Source != nil {
		t.opt.Source.Close()
	}
}

// Run does a round after each Interval, until ctx ends. Options.Wake brings two early rounds, because a source may vouch
// for its position only in the second.
func (t *Tracker) Run(ctx context.Context) {
	for hurried := false; t != nil && retry.Sleep(ctx, ShortestInterval) == nil; t.Round(ctx) {
		if hurried {
			hurried = false
			continue
		}
		select {
		case <-time.After(Interval - ShortestInterval):
		case <-t.opt.Wake:
			hurried = true
		case <-ctx.Done():
			return
		}
	}
}

// Begin takes a cut before a single load reads the source, so that the load reaches it. Like Finish, it does nothing
// unless a sink has a heartbeat.
func (t *Tracker) Begin(ctx context.Context) {
	if t.hasHeartbeat() && t.opt.Source != nil {
		const longest = 5 * time.Second // an unreachable source is for the load to report
		ctx, cancel := context.WithTimeout(ctx, longest)
		defer cancel()
		_, err := t.opt.Source.Next(ctx)
		if err != nil && ctx.Err() == context.DeadlineExceeded {
			t.opt.Log.Warn("the source did not report its position in time, so the tables may keep an older completeness time until the next run", "limit", longest)
		}
	}
}

// Finish stores the times after a single load, whose tables get no further commit.
func (t *Tracker) Finish(ctx context.Context) {
	if !t.hasHeartbeat() {
		return
	}
	t.round(ctx, true)
	if ctx.Err() != nil {
		t.opt.Log.Warn("the time for shutting down has run out, so some tables may keep an older completeness time until the next run")
	}
}

func (t *Tracker) hasHeartbeat() bool {
	return t != nil && slices.ContainsFunc(t.opt.Sinks, func(k *Sink) bool { return k.opt.Heartbeat > 0 })
}

func (t *Tracker) isCommand() bool { return !t.opt.Awaited.IsZero() }

// Listed reports whether the tables include those of all topics that the source has.
func (t *Tracker) Listed() bool { return t.listed }

// KnowsAllRoutes reports whether the last round had all routes that raw has now. A time that a parent's table has stored
// since the round began can include a new one.
func (t *Tracker) KnowsAllRoutes(ctx context.Context) bool {
	if t.opt.Split == nil {
		return true
	}
	chains, err := t.opt.Raw.Chains(ctx)
	isNew := func(p record.Partition) bool {
		_, known := t.partitions[p]
		return !known && t.opt.Split.IsRoute(p.Topic)
	}
	return err == nil && !slices.ContainsFunc(chains, isNew)
}

// Round advances the times of the tables that this process keeps.
func (t *Tracker) Round(ctx context.Context) { t.round(ctx, false) }

func (t *Tracker) round(ctx context.Context, last bool) {
	keeps := map[*Sink]func(string) bool{}
	for _, k := range t.opt.Sinks {
		if keepsTopic := k.opt.Keeps(k.opt.TableOf); keepsTopic != nil {
			keeps[k] = keepsTopic
		} else {
			k.assign(nil, nil)
		}
	}
	if len(keeps) == 0 {
		return
	}
	timed, cancel := context.WithTimeout(ctx, requestTime)
	r, err := t.cutter.read(timed)
	cancel()
	t.listed = t.listed || r.listed
	t.partitions = r.ends
	unmarked := t.checkMarkers(ctx)
	partitions := slices.SortedFunc(maps.Keys(r.ends), record.Partition.Compare)
	var steps []*step
	for k := range keeps {
		s := &step{Tracker: t, Sink: k, keeps: keeps[k], unmarked: unmarked, last: last}
		if err != nil {
			s.sourceFault = err.Error()
		}
		if len(partitions) > 0 || err == nil {
			s.tables = k.assign(partitions, keeps[k])
		}
		s.addCuts(ctx, &r)
		steps = append(steps, s)
	}
	var running sync.WaitGroup
	for _, s := range steps {
		guard.Go(ctx, &running, func() { s.advance(ctx) })
	}
	running.Wait()
	for _, s := range steps {
		s.review(ctx)
	}
}

// olderOwner returns a node of an earlier release that owns a partition, and whether there is one. It does no I/O.
func (t *Tracker) olderOwner() (node string, found bool) {
	holders, _ := t.opt.Raw.Holders()
	for _, h := range holders {
		if !h.MarksGaps {
			return h.Node, true
		}
	}
	return "", false
}

// checkMarkers says why some losses may have no marker, or returns "". After an upgrade, it first has them marked.
func (t *Tracker) checkMarkers(ctx context.Context) string {
	if node, older := t.olderOwner(); older {
		if !t.sawOlder && !t.isCommand() {
			t.sawOlder = t.opt.Gaps.SetSurveyed(ctx, false) == nil
		}
		t.surveyed, t.gaps.Surveyed = false, false
		return "node " + node + " has run an earlier release, which does not mark lost records; upgrade it"
	}
	t.sawOlder = false
	if t.gaps.Surveyed || t.surveyed {
		return ""
	}
	if _, err := t.listGaps(ctx, time.Now()); err != nil {
		return objstore.Describe(err)
	}
	if t.gaps.Surveyed {
		return ""
	}
	const searching = "raw is being searched for losses that an earlier release has recorded"
	if !t.opt.Surveys() {
		return searching
	}
	for _, k := range t.opt.Sinks {
		k.setHold(searching)
	}
	err := t.opt.Survey(ctx)
	if err == nil && !t.isCommand() { // a command cannot tell the release of a node with a local raw store
		err = t.opt.Gaps.SetSurveyed(ctx, true)
	}
	if err != nil {
		return searching + ", which has failed: " + objstore.Describe(err)
	}
	t.surveyed = t.isCommand()
	return ""
}

// listGaps returns the result of a listing that began at a time or later.
func (t *Tracker) listGaps(ctx context.Context, since time.Time) (gaps.State, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.gapsAt.After(since) {
		return t.gaps, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	began := time.Now()
	state, err := t.opt.Gaps.Load(ctx)
	if err == nil {
		t.gaps, t.gapsAt = state, began
	}
	return state, err
}
