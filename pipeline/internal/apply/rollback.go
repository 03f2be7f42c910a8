package apply

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
)

// This file accounts for the rows older than raw in a table whose last rebuild a rollback has undone. A repair cannot
// rewrite them, so it gives them their earlier cohorts again. Plans then count them, and a mask can reach them.

// undoneEdit is the entry of change.Remains for such rows.
const undoneEdit = "a rollback of the table has undone it"

// canRollBack reports whether the sink's tables have versions.
func (r *rebuilder) canRollBack() bool { return ability.Of(r.job.Sink).BulkRewriter != nil }

// rememberCohorts notes, before a repair, that a rollback to before it may bring back the present cohorts.
func (r *rebuilder) rememberCohorts(ctx context.Context, found rebuild.Inspection) error {
	if !r.canRollBack() || !found.Unsound && !found.Replace {
		return nil
	}
	changes := r.Config.Changes(r.Bucket)
	c, stored, err := changes.Cohorts(ctx, r.sink.Name)
	if !stored || err != nil {
		return err
	}
	c.Remember(r.job.Partitions)
	return changes.SetCohorts(ctx, r.sink.Name, c)
}

// recordRollback precedes Mend, after which a table no longer shows that it was rolled back. It stores a finding for each
// topic whose old rows may be unmasked again.
func (r *rebuilder) recordRollback(ctx context.Context, found rebuild.Inspection) error {
	if !r.canRollBack() {
		return nil
	}
	changes := r.Config.Changes(r.Bucket)
	c, stored, err := changes.Cohorts(ctx, r.sink.Name)
	if !stored || err != nil { // no edit has rewritten the sink
		return err
	}
	topics, err := r.revert(ctx, &c, found)
	if len(topics) == 0 || err != nil {
		return err
	}
	unmasked, err := r.findUnmasked(ctx, c, topics)
	if err != nil {
		return err
	}
	if err := r.recordUnmasked(ctx, unmasked); err != nil {
		return err
	}
	return changes.SetCohorts(ctx, r.sink.Name, c) // last, so that an interrupted attempt is repeated
}

// revert gives the old rows of the tables that were rolled back their earlier cohorts, and returns their topics. A mask
// must not be applied twice, so a row is doubtful unless it certainly is from before the rollback.
func (r *rebuilder) revert(ctx context.Context, c *change.Cohorts, found rebuild.Inspection) (topics []string, _ error) {
	known, err := r.Config.Findings(r.Bucket).Load(ctx)
	if err != nil {
		return nil, err
	}
	reverted := map[string]int64{}
	for _, p := range r.job.Partitions {
		isUndone := slices.Contains(found.Undone, p)
		reports := slices.DeleteFunc(known.Repairable(r.sink.Name), func(f change.Finding) bool {
			return f.Kind != change.RolledBack || !isAbout(f, p) || !isUndone && f.Entry < c.Reverted[p.Topic]
		})
		if !isUndone && len(reports) == 0 {
			continue
		}
		var doubtful record.SpanSet
		for _, f := range reports {
			since := record.Span{To: math.MaxInt64} // the table may have been rolled forward again
			if isUndone && f.Span != nil {
				since.From = f.Span.From
			}
			doubtful.Add(since)
		}
		inRaw, err := r.job.Reproducible(ctx, p)
		if err != nil {
			return nil, err
		}
		c.Revert(p, c.Of(p).Difference(inRaw), doubtful)
		reverted[p.Topic] = known.Number + 1
	}
	if c.Reverted == nil {
		c.Reverted = map[string]int64{}
	}
	maps.Copy(c.Reverted, reverted)
	return slices.Sorted(maps.Keys(reverted)), nil
}

// findUnmasked returns a finding for each of some topics that has old rows with other values than the configured ones.
func (r *rebuilder) findUnmasked(ctx context.Context, c change.Cohorts, topics []string) (found []change.Finding, _ error) {
	stale, err := r.compareCohorts(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		left, err := r.countLeft(ctx, slices.DeleteFunc(onlyOlder(stale), func(part staleRows) bool { return part.topic != topic }), true)
		if err != nil {
			return nil, err
		}
		// Without a record of their settings, any column may differ.
		mayDiffer := left.Rows > 0 && r.job.Table.Derives() && slices.ContainsFunc(c.List, func(of change.Cohort) bool { return of.Settings.IsUnknown() })
		if !left.KeepsValues() && !mayDiffer {
			continue
		}
		f := change.Finding{Kind: change.Unmasked, Sink: r.sink.Name, Topic: topic, Depth: change.Unprovable,
			Manual: !left.KeepsValues() || left.Unmaskable != "", Detector: change.AnApply, At: time.Now().UTC()}
		if left.Rows != change.Uncounted {
			f.Count = left.Rows
		}
		found = append(found, f)
	}
	return found, nil
}

// recordUnmasked stores the findings, and makes later plans count their rows.
func (r *rebuilder) recordUnmasked(ctx context.Context, found []change.Finding) error {
	if len(found) == 0 {
		return nil
	}
	state, err := r.storedState(ctx)
	if err != nil {
		return err
	}
	if err := r.Config.Changes(r.Bucket).SetRemains(ctx, r.sink.Name, state.Remains.With([]string{undoneEdit})); err != nil {
		return err
	}
	r.result.unreached = append(r.result.unreached, found...)
	return r.recordFindings(ctx, found)
}
