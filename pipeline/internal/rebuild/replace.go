package rebuild

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/recovery"
)

// stage loads a replacement of the sink's tables. A second round adds what the nodes have written during the first.
func (r *run) stage(ctx context.Context) error {
	err := r.lease.During(ctx, func(ctx context.Context) (err error) {
		r.staged, err = ability.Of(r.Sink).Replacer.Stage(ctx, r.Goal, r.stageID())
		return err
	})
	if err != nil {
		return err
	}
	live, staged := r.oneAtATime(r.Sink.Coverage), r.oneAtATime(r.staged.Coverage)
	for round := range 2 {
		plans, err := eachPartition(ctx, guard.Requests, r.Partitions, func(ctx context.Context, p record.Partition) (plan, error) {
			return r.planStage(ctx, live, staged, p)
		})
		if err != nil {
			return err
		}
		var loaded int64
		for _, p := range plans {
			loaded += p.loaded
		}
		if round == 0 && loaded == 0 {
			r.startOver()
		}
		r.done, r.total = loaded, loaded
		if err := r.begin(ctx, plans); err != nil {
			return err
		}
		if err := r.fill(ctx, &transactions{run: r, begin: r.staged.Begin, appends: true}, plans); err != nil {
			return err
		}
	}
	return nil
}

// stageID identifies the replacement. It changes when a floor rises, because an interrupted replacement may have rows
// that have expired since.
func (r *run) stageID() string {
	var floors []byte
	for _, p := range r.Partitions {
		if floor := r.Expiry.Floor(p); floor > 0 {
			floors = fmt.Appendln(floors, p.Path(), floor)
		}
	}
	if len(floors) == 0 {
		return r.state.ID
	}
	return fmt.Sprintf("%.16x", sha256.Sum256(append(floors, r.state.ID...)))
}

// planStage returns what the replacement lacks of a partition.
func (r *run) planStage(ctx context.Context, ofLive, ofStaged coverageFunc, p record.Partition) (plan, error) {
	written, err := r.noted(ctx, p)
	if err != nil {
		return plan{}, err
	}
	written.Union(r.found.Covered[p])
	written.Add(record.Span{To: r.Through[p]})
	if live, err := ofLive(ctx, p); err == nil { // otherwise no node can write the table either
		written.Union(live)
	}
	staged, err := ofStaged(ctx, p)
	if err != nil {
		return plan{}, err
	}
	records, err := r.records(ctx, p, r.Expected[p])
	if err != nil {
		return plan{}, err
	}
	raw := records.Span
	lacks := record.NewSpanSet(staged.Missing(raw.Intersect(upTo(written)))...)
	return plan{partition: p, first: raw.From, hidden: records.Hidden, fill: lacks, loaded: staged.Within(raw).Len()}, nil
}

// upTo returns all offsets before the end of a set.
func upTo(set record.SpanSet) record.Span {
	if spans := set.Spans(); len(spans) > 0 {
		return record.Span{To: spans[len(spans)-1].To}
	}
	return record.Span{}
}

// fill writes the offsets that a table does not cover, in their order.
func (r *run) fill(ctx context.Context, t *transactions, plans []plan) error {
	lacking := make([]plan, len(plans))
	for i, p := range plans {
		lacking[i] = plan{partition: p.partition, spans: recovery.Windows(p.fill.Spans(), r.partSize())}
	}
	return t.writeParts(ctx, inOrder(lacking, r.partSize()))
}

// publish ends a replacement or a conversion, given the outcome of its writes.
func (r *run) publish(ctx context.Context, err error) error {
	if loss, ok := errors.AsType[unannounced](err); ok {
		if r.staged != nil {
			r.result = Result{Sink: r.Name}
		}
		r.clearProblems()
		r.problem(loss.Error())
		return errUnpublished
	}
	if why, ok := errors.AsType[kept](err); ok {
		r.result = Result{Sink: r.Name}
		r.clearProblems()
		r.problem("the table was not replaced: " + string(why))
		return errUnpublished
	}
	if err == nil {
		err = r.lease.Renew(ctx)
	}
	converter := ability.Of(r.Sink).Converter
	switch {
	case err != nil:
		return err
	case r.staged != nil:
		return r.swap(ctx)
	case converter == nil || len(r.found.Changes) == 0:
		return nil
	case len(r.result.Problems) > 0:
		r.problem("the sink stays blocked until all of its files are converted")
		return errUnpublished
	}
	return converter.EndConversion(ctx)
}

// swap replaces the tables. It first adds the rows that nodes have committed since a table's replacement was loaded.
func (r *run) swap(ctx context.Context) error {
	for {
		err := r.lease.During(ctx, r.staged.Swap)
		behind, isBehind := errors.AsType[*ability.BehindError](err)
		if !isBehind {
			return err
		}
		err = r.catchUp(ctx, behind.Covered)
		// Other tables may have been replaced already, so a record that is now rejected is left to the nodes.
		if _, rejected := errors.AsType[kept](err); err != nil && !rejected {
			return err
		}
		if err := r.lease.Renew(ctx); err != nil {
			return err
		}
	}
}

// catchUp loads the replacement of one table up to the end of the table's coverage.
func (r *run) catchUp(ctx context.Context, covered map[record.Partition]record.SpanSet) error {
	live := func(_ context.Context, p record.Partition) (record.SpanSet, error) { return covered[p], nil }
	var plans []plan
	for _, p := range slices.SortedFunc(maps.Keys(covered), record.Partition.Compare) {
		lacking, err := r.planStage(ctx, live, r.staged.Coverage, p)
		if err != nil {
			return err
		}
		plans = append(plans, lacking)
	}
	if err := r.begin(ctx, plans); err != nil {
		return err
	}
	return r.fill(ctx, &transactions{run: r, begin: r.staged.Begin, appends: true}, plans)
}

// errUnpublished means that the problems in the result leave a rebuild unfinished.
var errUnpublished = errors.New("the rebuild is unfinished")
