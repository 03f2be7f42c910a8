// Package rebuild rewrites the rows of a sink from raw, in place: each file is replaced atomically, and
// the rows of a table are updated in small transactions.
//
// It touches only offsets that the sink has already written and never changes coverage, so it runs
// beside the lanes of any number of nodes. It keeps no state: after an interruption it is run again.
package rebuild

import (
	"context"
	"fmt"
	"maps"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/misfits"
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
	Sink         sinks.Sink       // open; a FileRewriter or a TableRewriter
	Ranges       sinks.FileRanges // nil for a table
	Values       *schema.Values   // nil if the sink stores values as bytes
	Table        *tables.Tap      // nil unless the stream has derived tables
	MaxRecord    int64
	Window       int64 // offsets that are read together

	Topic      string             // empty for all topics
	Partitions []record.Partition // all partitions of Topic

	// Partial accepts that some rows are not rebuilt, and drops their misfit counts.
	Partial bool
	// AllowRejects permits removing rows whose records are now rejected.
	AllowRejects bool
	Progress     func(done, total int64) // in offsets
}

// Result describes what a Job did.
type Result struct {
	Sink     string   `json:"sink"`
	Rows     int64    `json:"rows"`               // that now match raw
	Repaired int64    `json:"repaired"`           // of those, previously rejected
	Rejected int64    `json:"rejected"`           // records that have no row
	Removed  int64    `json:"removed"`            // of those, records that had a row
	Filtered int64    `json:"filtered,omitempty"` // records for which a query yields no row
	Misfits  int64    `json:"misfits"`            // values that did not reach their column
	Problems []string `json:"problems"`           // what was not rebuilt; the first maxProblems
}

const maxProblems = 20

// run is the state of one Job.Run.
type run struct {
	*Job
	lease       *Lease
	deriver     *lane.Deriver
	log         *rejects.Writer
	repairs     rejects.Repairs
	misfits     misfits.Counts
	result      Result
	done, total int64
}

// Run rebuilds the sink. After an error, the result describes the work that was committed.
func (j *Job) Run(ctx context.Context, lease *Lease) (Result, error) {
	r := &run{Job: j, lease: lease, misfits: misfits.Counts{}, result: Result{Sink: j.Name, Problems: []string{}},
		repairs: rejects.Repairs{Bucket: j.Bucket, Stream: j.Stream},
		log:     rejects.NewWriter(rejects.Options{Bucket: j.Bucket, Stream: j.Stream, Node: "rebuild", Instance: lease.holder})}
	r.deriver = lane.NewDeriver(j.Values, j.Table, j.MaxRecord)
	lane.AllowRereads(j.Sink, j.Raw, j.Values, j.Table, j.MaxRecord)
	store := misfits.Store{Bucket: j.Bucket, Stream: j.Stream}
	old, err := store.Total(ctx)
	if err == nil {
		err = r.rewriteWithRecordTypes(ctx)
	}
	for _, n := range r.misfits {
		r.result.Misfits += n
	}
	if err != nil {
		return r.result, err
	}
	maps.DeleteFunc(old, func(k misfits.Key, _ int64) bool { return k.Sink != j.Name || j.Topic != "" && k.Topic != j.Topic })
	if len(r.result.Problems) > 0 && !j.Partial { // the rows that were left may have the old misfits
		for k, n := range old {
			r.misfits[k] = max(r.misfits[k], n)
		}
	}
	return r.result, store.Correct(ctx, old, r.misfits)
}

func (r *run) rewrite(ctx context.Context) error {
	plans, err := r.plan(ctx)
	if err != nil {
		return err
	}
	// The log is read after the coverage, so that it has all rejects of the planned spans.
	rejected, err := rejects.NewIndex(r.Bucket, r.Stream).OfSink(ctx, r.Name)
	if err != nil {
		return err
	}
	for _, p := range plans {
		r.total += record.NewSpanSet(p.spans...).Len()
		for _, text := range p.obstacles {
			r.problem(text)
		}
	}
	switch can := ability.Of(r.Sink); {
	case can.FileRewriter != nil:
		for _, p := range plans {
			if err := r.rewriteFiles(ctx, can.FileRewriter, p, rejected[p.partition]); err != nil {
				return fmt.Errorf("%v: %w", p.partition, err)
			}
		}
	case can.TableRewriter != nil:
		return r.rewriteTable(ctx, can.TableRewriter, plans, rejected)
	}
	return nil
}

func (r *run) begin(ctx context.Context, plan plan, rejected rejects.ByReason) (*partitionRun, error) {
	repaired, err := r.repairs.Offsets(ctx, r.Name, plan.partition)
	return &partitionRun{run: r, p: plan.partition, logged: rejected.All(), repaired: repaired, empty: record.NewSpanSet(plan.empty...), hidden: plan.hidden}, err
}

// end records which rejected records of a rewritten partition have rows.
func (w *partitionRun) end(ctx context.Context, rejected rejects.ByReason) error {
	n, err := w.repairs.Update(ctx, w.Name, w.p, rejected, w.checked, w.written)
	w.result.Repaired += n
	return err
}

func (r *run) problem(text string) {
	switch n := len(r.result.Problems); {
	case n < maxProblems:
		r.result.Problems = append(r.result.Problems, text)
	case n == maxProblems:
		r.result.Problems = append(r.result.Problems, "further problems are not listed")
	}
}
