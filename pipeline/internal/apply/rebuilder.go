package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/pipeline/internal/migration"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

func (s *Reader) rebuildSink(ctx context.Context, sink string, q Request) (Result, error) {
	r, err := s.newRebuilder(ctx, sink, q, false)
	if err != nil {
		return Result{}, q.yielded(err)
	}
	defer r.close()
	found, err := r.inspect(ctx)
	if err == nil {
		err = q.admit(r.sink, found, &r.result)
	}
	result := r.result
	result.leftOut = r.leftOut
	for i := 0; i < len(r.groups) && err == nil; i++ {
		g := r.groups[i]
		err = g.run(ctx, g.found)
		result.add(g.result)
		if err == nil {
			result.finished = append(result.finished, g.finishedJob())
		}
	}
	result.followed = r.job.OldRowsFollow
	if err == nil {
		err = r.endCohorts(ctx, &result)
	}
	if err == nil && len(result.causes) == 0 {
		result.masked = r.describeMask()
	}
	return result, err
}

func (r *rebuilder) run(ctx context.Context, found rebuild.Inspection) (err error) {
	lease, err := r.job.Lease(ctx, r.opt.operation())
	if err != nil {
		return r.opt.yielded(err)
	}
	defer func() { err = errors.Join(r.opt.yielded(err), lease.Release(ctx)) }()
	if now, err := rebuild.ErasuresBeside(ctx, r.Bucket, r.Config.Name, r.partitions); err != nil {
		return err
	} else if len(now.Requests) != len(r.erasures.Requests) { // the reader's caches may hold erased records
		return permit.ErrForgetting
	}
	if err := r.readExpiry(ctx); err != nil { // no later floor takes effect while the lease is held
		return err
	}
	if err := r.noteRewrite(ctx, true); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.noteRewrite(ctx, false)) }()
	if migrated, err := r.pendingTopics(ctx); err != nil || len(migrated) > 0 { // by a node, since the inspection
		return cmp.Or(err, permit.ErrLeaseLost)
	}
	if err := lease.During(ctx, func(ctx context.Context) error { return r.prepare(ctx, found) }); err != nil {
		return err
	}
	r.opt.SyncCounts(ctx)
	defer r.opt.SyncCounts(ctx)
	done, err := r.job.Run(ctx, lease)
	r.result.Sinks, r.result.causes = []rebuild.Result{done}, r.job.Problems
	r.result.older = found.Older && (!found.Replace || found.Carried > 0)
	if err != nil {
		r.result.unswapped = found.Replace
		return err
	}
	if err := r.resume(ctx, found); err != nil {
		return err
	}
	if err := r.confirmPlan(ctx); err != nil {
		return err
	}
	if r.acceptsLoss() {
		if err := r.acceptLostRows(ctx); err != nil {
			return err
		}
	}
	for _, p := range r.manual {
		r.result.Problems = append(r.result.Problems, "sink "+r.sink.Name+": "+p.Text)
		r.result.causes = append(r.result.causes, p)
	}
	for _, topic := range r.migrating {
		if r.opt.Topic == "" || r.opt.Topic == topic {
			r.result.problem("sink %s: topic %s was left out: %v", r.sink.Name, topic, migration.ErrPending)
		}
	}
	switch {
	case !r.job.Goal.Reshaped || r.result.older || len(r.result.causes) > 0:
		return nil
	case r.job.Tables != nil:
		return r.history().DropFormerPlansOf(ctx, r.partitions)
	}
	return r.history().DropFormerPlans(ctx)
}

// prepare does all that precedes the rows. If their form changes, nodes then restart the stream, so that none writes
// rows of the earlier form behind the rebuild.
func (r *rebuilder) prepare(ctx context.Context, found rebuild.Inspection) error {
	if found.Reshapes() || r.formerTable { // an unreachable node must stop it before anything changes
		if err := r.opt.Reopen(ctx); err != nil {
			return err
		}
	}
	if err := r.recordLostRows(ctx, found); err != nil {
		return err
	}
	if err := r.recordRollback(ctx, found); err != nil {
		return err
	}
	if err := r.beginCohorts(ctx, found); err != nil {
		return err
	}
	if err := r.job.Start(ctx, found); err != nil {
		return err
	}
	r.result.Found = slices.Concat(found.Damage, found.Changes)
	if !found.Replace {
		if err := r.mend(ctx, found); err != nil {
			return err
		}
	}
	if err := r.replan(ctx); err != nil || !r.replans() && !r.formerTable && len(found.Changes) == 0 {
		return err
	}
	return r.opt.Reopen(ctx)
}

// mend opens the sink for a rewrite in place, and gives the columns of its tables their types.
func (r *rebuilder) mend(ctx context.Context, found rebuild.Inspection) error {
	g := &r.job.Goal
	altersRows := len(g.Cleared)+len(g.Filled) > 0 || g.Mask != nil
	if repairer := ability.Of(r.job.Sink).Repairer; repairer != nil && (found.Unsound || found.Reshapes() || len(found.Chores) > 0 || altersRows) {
		if err := repairer.Mend(ctx, r.job.Goal); err != nil {
			return err
		}
	}
	if err := r.job.Sink.Open(ctx); err != nil {
		return err
	}
	return r.alterColumns(ctx)
}

// alterAhead alters the tables of a sink for types that only s, a dry run, has stored. This may fail, and nodes that
// already had the types would then write values that the columns cannot hold.
func (s *Reader) alterAhead(ctx context.Context, sink string, q Request) (statements []string, _ error) {
	r, err := s.newRebuilder(ctx, sink, q, false)
	if err != nil {
		return nil, yielded(err)
	}
	defer r.close()
	if err := r.alterInPlace(ctx); err != nil {
		return r.result.Statements, fmt.Errorf("sink %s: %w", sink, err)
	}
	return r.result.Statements, nil
}

// alterInPlace leaves a table to the rebuild if it must be replaced, or is blocked until it is repaired.
func (r *rebuilder) alterInPlace(ctx context.Context) error {
	can := ability.Of(r.job.Sink)
	if can.TableRewriter == nil || can.BulkRewriter != nil {
		return nil
	}
	if err := r.describeRows(ctx); err != nil {
		return err
	}
	var found ability.Condition
	var err error
	if can.Repairer != nil {
		if found, err = can.Repairer.Inspect(ctx, r.job.Goal); err != nil || found.Replace {
			return err
		}
	}
	if err = r.job.Sink.Open(ctx); err == nil {
		err = r.eachRetyped(ctx, func(retypedColumn) error { return nil }) // opens the table of each topic
	}
	if err == nil {
		return r.alterColumns(ctx)
	}
	if sinks.KindOf(err) == sinks.Blocked && len(found.Damage)+len(found.Changes) > 0 {
		return nil
	}
	return err
}

func (r *rebuilder) alterColumns(ctx context.Context) error {
	return r.eachRetyped(ctx, func(c retypedColumn) error {
		r.opt.Progress("altering the table of sink " + r.sink.Name)
		convert, err := r.converterFor(c.Field)
		if err != nil {
			return err
		}
		statement, err := c.table.Retype(ability.WithConverter(ctx, convert), c.Field)
		if statement != "" {
			r.result.Statements = append(r.result.Statements, statement)
		}
		return err
	})
}

// resume makes running nodes open the sink again. After a mere repair they would do so anyway, only later.
func (r *rebuilder) resume(ctx context.Context, found rebuild.Inspection) error {
	if found.Reshapes() {
		return r.opt.Reopen(ctx)
	}
	if len(found.Damage)+len(found.Chores) > 0 {
		if err := r.opt.Reopen(ctx); err != nil {
			r.opt.Log.Info("a blocked sink resumes at its next retry", "sink", r.sink.Name, "error", err)
		}
	}
	return nil
}

func (r *rebuilder) replans() bool { return r.job.Table.Derives() && !r.opt.KeepPlans }

// replan gives the configured plan to the records that are rebuilt.
func (r *rebuilder) replan(ctx context.Context) (err error) {
	j := r.job
	if err := r.rememberPlans(ctx); err != nil {
		return err
	}
	if r.formerTable {
		return tables.DropPlans(ctx, r.Bucket, r.Config.Name, j.Name)
	}
	if !r.replans() {
		return nil
	}
	r.replanned = rebuild.AllOffsets(j.Partitions)
	if j.Spans != nil {
		if r.replanned, err = j.Extent(ctx); err != nil {
			return err
		}
	}
	for p, set := range r.replanned {
		for _, span := range set.Spans() {
			if err := j.Table.ReplanSpan(ctx, p, span); err != nil {
				return err
			}
		}
	}
	return nil
}

// history returns a tap for the sink, even if it takes no derived table.
func (r *rebuilder) history() *tables.Tap {
	return r.job.Table.OrPlain(r.Bucket, r.Config.Name, r.sink.Name)
}

// rememberPlans lets erasures interpret the rows that stay as they are after from was added or removed.
func (r *rebuilder) rememberPlans(ctx context.Context) error {
	if !r.job.Goal.Reshaped {
		return nil
	}
	extents, err := r.Extents(ctx)
	for p, span := range extents {
		if err := r.history().RememberPlans(ctx, p, span.To); err != nil {
			return err
		}
	}
	return err
}

// confirmPlan reports a node that has put its own plan back into effect.
func (r *rebuilder) confirmPlan(ctx context.Context) error {
	for p, set := range r.replanned {
		outdated, _, err := r.job.Table.Outdated(ctx, p)
		if err != nil {
			return err
		}
		if spans := outdated.Intersection(set).Spans(); len(spans) > 0 {
			r.result.problem("sink %s: a running node applies another query to %v from offset %d; "+
				"run `twgd reload` on every node, and rebuild again", r.sink.Name, p, spans[0].From)
			return nil
		}
	}
	return nil
}

// noteRewrite tells audits that a rebuild starts or has ended. After an interruption, the end of its lease does.
func (r *rebuilder) noteRewrite(ctx context.Context, running bool) error {
	if ctx.Err() != nil {
		return nil
	}
	rewrite := proof.Rewrite{Offsets: r.job.Spans, Running: running, Reshapes: r.job.Goal.Reshaped}
	// A mask needs AllowLoss for the values that it replaces, but keeps all rows, so their counts remain valid.
	rewrite.Lossy = rewrite.Reshapes && r.opt.AllowLoss && !r.job.OldRowsFollow
	if r.job.Spans == nil && r.job.Tables != nil { // what audits have proved about the other tables stays valid
		rewrite.Offsets = rebuild.AllOffsets(r.job.Partitions)
	}
	if r.job.Tables != nil { // the old rows of the other tables are still counted
		rewrite.Tables = r.job.Goal.Partitions
	}
	for _, done := range r.result.Sinks {
		rewrite.Lossy = rewrite.Lossy || r.lossAccepted || len(done.Discarded) > 0
	}
	return r.proofs().NoteRewrite(ctx, r.sink.Name, rewrite)
}
