// Package rebuild makes a sink equal to a fresh load of raw. Each file is replaced atomically. The rows of a table
// are updated in small transactions, or, if the sink asks for that, loaded into a replacement that is then swapped in.
//
// It touches only offsets that the sink has written before, so it runs beside the lanes of any number of nodes.
// A caller runs Job.Inspect, Job.Start and Job.Run; after an interruption, the same calls continue the work.
package rebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/misfits"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Job is the rebuild of one sink.
type Job struct {
	Stream, Name string
	Bucket       objstore.Bucket // raw's
	Raw          *raw.Store
	RejectLog    *rejects.Index
	Sink         sinks.Sink       // Run needs it open, unless it is replaced
	Ranges       sinks.FileRanges // nil for a table
	Values       *schema.Values   // nil if the sink stores values as bytes
	Table        *tables.Tap      // nil unless the stream has derived tables
	MaxRecord    int64
	Window       int64 // offsets that are read together

	Topic      string             // empty for all topics
	Tables     []string           // set by Only; nil for all tables
	Partitions []record.Partition // all partitions of Topic, or else of Tables
	Spans      Offsets            // nil for all offsets
	Goal       ability.Goal
	Through    map[record.Partition]int64 // a replacement also gets the offsets before these that the sink has never written
	Token      string                     // identifies all that determines the rows; without one, a job always starts over

	// Expected has the first offset of each partition that expect_rows_for includes. Earlier rows are treated like those
	// that raw no longer has, except that they are no obstacle if OnlyRepairs is set.
	Expected    map[record.Partition]int64
	OnlyRepairs bool
	// Expiry has the floors of the option retain, below which no row is written. The jobs of one sink share it. It may be nil.
	Expiry *rowstate.Expiry

	// Partial accepts that some rows are not rebuilt, and drops their misfit counts.
	Partial bool
	// AllowRejects permits removing rows whose records are now rejected.
	AllowRejects bool
	// FewRejects limits AllowRejects to a run in which most records keep their rows.
	FewRejects bool
	// Converts is as in change.Edit, but false if a query computes with a retyped column. If it is set, rows older than
	// raw are no obstacle.
	Converts bool
	// OldRowsFollow means that the rows older than raw already follow the edit, or get Goal.Mask. They are no obstacle.
	OldRowsFollow bool
	// Shape returns all columns of the rows of a partition, without reading a record. It is nil for rows of bytes.
	Shape func(context.Context, record.Partition) (*column.Shape, error)
	// RejectsRemedy tells the user how to set AllowRejects.
	RejectsRemedy string
	Progress      func(done, total int64) // in offsets
	Erasures      rowstate.Erasures       // the result of ErasuresBeside before raw was first read
	Replaced      replaced.Names          // for a replica, the lists of package replaced whose records count as erased

	// Problems is set by Run. It has all obstacles, and the first unforeseen problems.
	Problems change.Problems
	// Rewritten is set by Run. Unless that fails or has problems with records in raw, the rows at these offsets were
	// written from raw, or will be.
	Rewritten Offsets

	found Inspection
	state *progress
}

// Result describes what a Job did.
type Result struct {
	Sink     string   `json:"sink"`
	Rows     int64    `json:"rows"`               // that now match raw
	Repaired int64    `json:"repaired"`           // of those, previously rejected
	Rejected int64    `json:"rejected"`           // records that have no row, unless they were dismissed
	Removed  int64    `json:"removed"`            // of those, records that had a row
	Filtered int64    `json:"filtered,omitempty"` // records for which a query yields no row
	Misfits  int64    `json:"misfits"`            // values that did not reach their column
	Problems []string `json:"problems"`           // what was not rebuilt; the first change.MostListed

	// Discarded describes rows that raw cannot reproduce, and whose loss was allowed.
	Discarded []string `json:"discarded,omitempty"`
}

// run is the state of one Job.Run.
type run struct {
	*Job
	lease      *permit.Lease
	deriver    *lane.Deriver
	log        *rejects.Writer
	repairs    rejects.Repairs
	misfits    misfits.Counts
	result     Result
	tally      tally
	partitions map[record.Partition]*partitionRun
	staged     ability.Staged       // nil unless the tables are replaced
	problems   int                  // unforeseen ones, including those that are not listed
	hasCopies  func() (bool, error) // other programs have files in the sink's folder

	// commitToEnd is commitLeased for a file, and is not canceled if another file fails. A canceled upload
	// could take effect after the lease has been released.
	commitToEnd func(sinks.Writer, sinks.Report) (sinks.Receipt, error)

	done, total, saved int64 // offsets
	savedAt            time.Time
}

// Run rebuilds the sink. After an error, the result describes the work that was committed.
func (j *Job) Run(ctx context.Context, lease *permit.Lease) (Result, error) {
	r := &run{Job: j, lease: lease, misfits: misfits.Counts{}, result: j.state.Result, savedAt: time.Now(),
		repairs: rejects.Repairs{Bucket: j.Bucket, Stream: j.Stream},
		log:     rejects.NewWriter(rejects.Options{Bucket: j.Bucket, Stream: j.Stream, Node: "rebuild", Instance: lease.Holder()})}
	r.result.Sink = j.Name
	r.clearProblems()
	r.misfits.Add(j.Name, j.state.Misfits)
	r.deriver = lane.NewDeriver(j.Values, j.Table, j.MaxRecord)
	lane.AllowRereads(j.Sink, j.Raw, j.Values, j.Table, j.MaxRecord)
	store := misfits.Store{Bucket: j.Bucket, Stream: j.Stream}
	old, err := store.Total(ctx)
	if err == nil {
		err = r.confirmDone(ctx)
	}
	if err == nil {
		err = r.logMissed(ctx)
	}
	if err == nil {
		err = r.publish(ctx, r.rewriteUnlessRejected(ctx))
	}
	if errors.Is(err, errUnpublished) {
		return r.result, nil
	}
	for _, n := range r.misfits {
		r.result.Misfits += n
	}
	if err != nil {
		return r.result, err
	}
	r.result.Discarded = append(r.result.Discarded, j.found.Losses...)
	if j.Spans != nil { // the counts of misfits have no offsets
		return r.result, j.finish(ctx)
	}
	topics := record.TopicNames(j.Partitions)
	maps.DeleteFunc(old, func(k misfits.Key, _ int64) bool {
		return k.Sink != j.Name || !j.CoversSink() && !slices.Contains(topics, k.Topic)
	})
	if len(r.result.Problems) > 0 && !j.Partial { // the rows that were left may have the old misfits
		for k, n := range old {
			r.misfits[k] = max(r.misfits[k], n)
		}
	}
	if err := store.Correct(ctx, old, r.misfits); err != nil {
		return r.result, err
	}
	return r.result, j.finish(ctx)
}

func (r *run) rewrite(ctx context.Context) error {
	if r.found.Replace {
		return r.stage(ctx)
	}
	plans, err := r.plan(ctx)
	if err == nil {
		err = r.begin(ctx, plans)
	}
	if err != nil {
		return err
	}
	if can := ability.Of(r.Sink); can.FileRewriter != nil {
		err = r.rewriteFiles(ctx, can.FileRewriter, plans)
	} else {
		err = r.rewriteTable(ctx, can.TableRewriter, plans)
	}
	if err != nil {
		return err
	}
	return r.checkpoint(ctx)
}

// begin prepares the planned partitions. The log is read after the coverage, so that it has all rejects of their spans.
func (r *run) begin(ctx context.Context, plans []plan) error {
	rejected, err := r.RejectLog.OfSink(ctx, r.Name)
	if err != nil {
		return err
	}
	r.partitions = map[record.Partition]*partitionRun{}
	if r.Rewritten == nil {
		r.Rewritten = Offsets{}
	}
	return guard.Metered(ctx, guard.Requests, plans, func(ctx context.Context, plan plan) (*partitionRun, error) {
		p := plan.partition
		repaired, dismissed, err := r.repairs.Closed(ctx, r.Name, p)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", p, err)
		}
		erased, err := r.Erasures.Forbidden(ctx, p, r.Replaced.In(p.Topic))
		if err != nil {
			return nil, fmt.Errorf("%v: %w", p, err)
		}
		return &partitionRun{run: r, p: p, first: plan.first, reasons: rejected[p], logged: rejected[p].All(), repaired: repaired,
			dismissed: dismissed, empty: record.NewSpanSet(plan.empty...), hidden: plan.hidden, orphaned: plan.orphaned, erased: erased}, nil
	}, func(plan plan, w *partitionRun) error {
		r.partitions[w.p] = w
		r.noteRewritten(plan)
		r.total += record.NewSpanSet(plan.spans...).Len() + plan.fill.Len()
		r.addProblems(plan.obstacles...)
		return nil
	})
}

// noteRewritten adds the offsets of a plan that raw can reproduce to r.Rewritten.
func (r *run) noteRewritten(p plan) {
	offsets := record.NewSpanSet(p.spans...)
	offsets.Union(r.wanted(p.partition))
	offsets.Remove(record.Span{To: p.first})
	offsets = offsets.Difference(p.expired).Difference(p.orphaned)
	offsets.Union(r.Rewritten[p.partition])
	r.Rewritten[p.partition] = offsets
}

// recordRepairs records which rejected records have got rows since its last call.
func (r *run) recordRepairs(ctx context.Context) error {
	changed := slices.DeleteFunc(slices.Collect(maps.Values(r.partitions)), func(w *partitionRun) bool { return w.checked.Len() == 0 })
	return guard.Metered(ctx, guard.Requests, changed, func(ctx context.Context, w *partitionRun) (int64, error) {
		n, err := r.repairs.Update(ctx, r.Name, w.p, w.reasons, w.checked.Difference(w.erased), w.written)
		if err != nil {
			return 0, fmt.Errorf("%v: %w", w.p, err)
		}
		return n, nil
	}, func(w *partitionRun, n int64) error {
		r.result.Repaired += n
		w.checked = record.SpanSet{}
		return nil
	})
}

// problem notes rows that were left as they are for a reason that no plan can foresee.
func (r *run) problem(text string) {
	if r.problems <= change.MostListed {
		r.addProblems(change.Problem{Text: text})
	}
	r.problems++
}

func (r *run) addProblems(more ...change.Problem) {
	r.Problems = append(r.Problems, more...)
	r.result.Problems = r.Problems.Texts()
}

func (r *run) clearProblems() { r.Problems, r.result.Problems, r.problems = nil, []string{}, 0 }
