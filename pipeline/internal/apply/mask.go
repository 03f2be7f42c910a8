package apply

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// This file lets an edit reach the rows older than raw, either because they already follow it or through a mask.
//
// A mask covers every row that certainly has the earlier values when the pass begins, even if raw still has its record.
// Retention resumes if the pass is interrupted, so any of those rows may be older than raw before it is rewritten.

// reachOldRows is called with the inspection of an edit. If the rows older than raw need not be an obstacle, it
// changes the job and returns a new inspection.
func (r *rebuilder) reachOldRows(ctx context.Context, found rebuild.Inspection) (rebuild.Inspection, error) {
	hasOldRows := slices.ContainsFunc(found.Obstacles, func(p change.Problem) bool { return p.Kind == change.Expired })
	// The rows of a replica take values from earlier records, so their offsets do not show what they follow.
	if !r.opt.Reaches || !hasOldRows || found.Refusal != "" || sinks.KeepsLatest(r.job.Sink) {
		return found, nil
	}
	if len(r.opt.Retyped) > 0 || slices.ContainsFunc(r.opt.Cleared, isField) {
		r.unmaskable = "the edit also changes the type of a column or clears one; apply one edit after the other"
		return found, nil
	}
	c, err := r.readCohorts(ctx)
	if err != nil {
		return found, err
	}
	stale, err := r.compareCohorts(ctx, c)
	if err != nil {
		return found, err
	}
	older, rows, err := r.withRows(ctx, onlyOlder(stale), !found.Unsound)
	if err != nil {
		return found, err
	}
	if len(older) == 0 && c.Mask == nil {
		return r.inspectAsFollowed(ctx)
	}
	switch {
	case !r.opt.Masks:
		return found, nil
	case len(r.opt.Filled) > 0 && c.Mask == nil:
		r.unmaskable = "the same edit declares a column, whose old values are still in _extra; apply the declaration alone, and then the query"
	case found.Unsound || rows == change.Uncounted:
		r.unmaskable = "the sink is damaged or cannot be read"
	case c.Mask == nil: // a mask that has begun is always finished
		r.unmaskable = r.maskRefusal(older)
	}
	if r.unmaskable != "" {
		return found, nil
	}
	r.maskedRows = rows
	return r.inspectWithMask(ctx, maskFor(stale, c.Mask), found)
}

// inspectAsFollowed inspects the sink again, without the obstacle of its old rows.
func (r *rebuilder) inspectAsFollowed(ctx context.Context) (rebuild.Inspection, error) {
	r.job.OldRowsFollow = true
	r.groups = nil
	return r.inspectGroups(ctx)
}

// inspectWithMask returns the inspection for a mask, or the earlier one if the sink refuses the mask.
func (r *rebuilder) inspectWithMask(ctx context.Context, mask *ability.Mask, earlier rebuild.Inspection) (rebuild.Inspection, error) {
	j, groups := r.job, r.groups
	j.Goal.Mask = mask
	found, err := r.inspectAsFollowed(ctx)
	if err != nil {
		return found, err
	}
	r.unmaskable = found.Unmaskable
	if len(found.Obstacles) > 0 {
		r.unmaskable = cmp.Or(r.unmaskable, found.Obstacles[0].Text)
	}
	if r.unmaskable != "" {
		j.Goal.Mask = nil
		j.OldRowsFollow = false
		r.groups = groups
		return earlier, nil
	}
	for _, c := range mask.Columns { // the masked values never had the column's former type
		if _, retyped := j.Goal.Former[c.Name]; retyped || c.Type.Kind != c.Field.Type.Kind {
			j.Goal.Former[c.Name] = column.Type{}
		}
	}
	return found, nil
}

// maskRefusal returns why masks cannot make some rows follow the configuration, or "". The sink may still refuse them.
func (r *rebuilder) maskRefusal(stale []staleRows) string {
	_, copies := r.Config.Source.(tabledef.Source)
	replica := sinks.KeepsLatest(r.job.Sink)
	switch {
	case replica && copies:
		return fmt.Sprintf("the sink is a replica; to mask its rows, run `twgd source copy %s` after the apply", r.Config.Label)
	case replica:
		return "the sink is a replica"
	case ability.Of(r.job.Sink).Repairer == nil || r.sink.Kind == "files":
		return fmt.Sprintf("a %s sink cannot record which of its rows are masked", r.sink.Kind)
	case hasRecreatedTopic(r.partitions):
		return "a topic was recreated, so an offset does not identify a row"
	}
	for _, part := range stale {
		switch {
		case part.Cause != "":
			return part.Cause
		case part.isDoubtful():
			return "an earlier or interrupted rewrite has left it unknown which query some of them follow"
		}
	}
	return ""
}

func hasRecreatedTopic(partitions []record.Partition) bool {
	origins := map[record.Partition]bool{}
	for _, p := range partitions {
		origins[record.Partition{Topic: p.Topic, Number: p.Number}] = true
	}
	return len(origins) < len(partitions)
}

// maskFor returns the mask for those of some rows that certainly need it. It has no id unless it has begun.
func maskFor(stale []staleRows, begun *change.BegunMask) *ability.Mask {
	mask := new(ability.Mask)
	if begun != nil {
		mask.ID = begun.ID
	}
	for _, part := range stale {
		if part.Cause != "" {
			continue
		}
		for _, c := range part.Masks {
			i := slices.IndexFunc(mask.Columns, func(other ability.MaskedColumn) bool { return other.Topic == part.topic && other.IsLike(&c) })
			if i < 0 {
				i = len(mask.Columns)
				c.Topic = part.topic
				c.Offsets = rebuild.Offsets{}
				mask.Columns = append(mask.Columns, c)
			}
			for p, set := range part.offsets {
				addOffsets(mask.Columns[i].Offsets, p, set.Difference(part.shared[p]))
			}
		}
	}
	return mask
}

// beginMask fixes the id and the offsets of the job's mask, and adds them to c. written has the offsets with rows.
func (r *rebuilder) beginMask(ctx context.Context, c *change.Cohorts, written rebuild.Offsets) error {
	mask := r.job.Goal.Mask
	if mask == nil {
		return r.abandonMask(ctx, c)
	}
	if c.Mask == nil {
		offsets := change.Offsets{}
		for _, masked := range mask.Columns {
			for p, set := range masked.Offsets { // a node may write the others with the new query
				offsets.Add(p, set.Intersection(written[p]))
			}
		}
		c.Mask = c.BeginMask(r.settings(), offsets)
	}
	mask.ID = c.Mask.ID
	for _, masked := range mask.Columns {
		for p, set := range masked.Offsets {
			masked.Offsets[p] = set.Intersection(c.Mask.Offsets.Of(p))
		}
	}
	r.job.Token += fmt.Sprint(" mask ", mask.ID) // the progress of a pass without this mask is not valid
	return nil
}

// continuesMask reports whether the pass may finish a mask that has begun. begun may be nil.
func (r *rebuilder) continuesMask(ctx context.Context, begun *change.BegunMask) (bool, error) {
	if begun == nil || !r.opt.Masks {
		return false, nil
	}
	same, err := r.job.Table.SameQuery(ctx, begun.Settings[change.Query])
	return same && maps.Equal(begun.Settings.WithQuery(r.job.Table.Plan()), r.settings()), err
}

// abandonMask ends a mask that has begun, if there is one. Unless the sink has none of its rows, they become doubtful.
func (r *rebuilder) abandonMask(ctx context.Context, c *change.Cohorts) error {
	if c.Mask == nil {
		return nil
	}
	masked := true
	if repairer := ability.Of(r.job.Sink).Repairer; repairer != nil {
		found, err := repairer.Inspect(ctx, ability.Goal{Partitions: r.partitions, InRaw: r.job.Reproducible, Mask: &ability.Mask{ID: c.Mask.ID},
			Scratch: r.job.Goal.Scratch, ScratchPrefix: r.job.Goal.ScratchPrefix})
		if err != nil {
			return err
		}
		masked = found.Masked || found.Refusal != "" || len(found.Damage) > 0
	}
	for i := 0; masked && i < len(r.partitions); i++ {
		c.Add(c.Mask.Settings, r.partitions[i], c.Mask.Offsets.Of(r.partitions[i]))
	}
	c.Mask = nil
	return nil
}

// refuseBegunMask keeps a command from abandoning a mask unasked, after which its rows could not be masked any more.
func (r *rebuilder) refuseBegunMask(ctx context.Context) error {
	if r.opt.Reaches || r.opt.Partial {
		return nil
	}
	c, _, err := r.Config.Changes(r.Bucket).Cohorts(ctx, r.sink.Name)
	if err != nil || c.Mask == nil {
		return err
	}
	return change.Refuse("an apply has begun to mask the rows of sink %s; run `twgd apply --allow-loss` to finish it", r.sink.Name)
}

// describeMask returns the outcome of the job's finished mask, or "" if it has none.
func (r *rebuilder) describeMask() string {
	if r.job.Goal.Mask == nil {
		return ""
	}
	text := plural.Count(r.maskedRows, "row") + " older than raw masked"
	if ability.Of(r.job.Sink).BulkRewriter != nil {
		text += "; earlier versions of the table keep the old values until they expire"
	}
	return text
}

// tryMask describes the job's mask for a plan, or returns nil if it has none.
func (r *rebuilder) tryMask(ctx context.Context, found rebuild.Inspection) *change.Masking {
	mask := r.job.Goal.Mask
	if mask == nil {
		return nil
	}
	names := map[string]bool{}
	for _, c := range mask.Columns {
		if c.OnlyInExtra {
			names[column.Extra] = true
		} else {
			names[c.Name] = true
		}
	}
	m := &change.Masking{Columns: slices.Sorted(maps.Keys(names))}
	if !found.Masked { // otherwise some of the stored values are already masked
		var err error
		m.Effect, err = r.job.TryMask(ctx)
		if err != nil {
			m.Effect = change.Effect{Untried: ReasonOf(err)}
		}
	}
	m.Effect.Offsets = r.maskedRows
	return m
}

// warnOfUnmasking adds a warning to a repair if earlier versions of the table may have values that its query hides: the
// query changes or removes a field, and the sink has not always had that query.
func (a *executor) warnOfUnmasking(ctx context.Context, step *change.Step, tap *tables.Tap) error {
	if step.Kind != change.Rewrite || !a.sink(step.Sink).RepairsAroundOldRows() || !a.revisions[step.Sink].stored.HadOtherQueries() || !tap.Derives() {
		return nil
	}
	for _, topic := range record.Topics(slices.Collect(maps.Keys(a.facts.Raw))) {
		stream, _, err := a.Config.Decode.Known(ctx, a.Bucket, a.Config.Name, topic, false)
		if err != nil {
			return err
		}
		fromStream, err := tap.CompareIn(ctx, "", topic.Topic, stream)
		if err != nil {
			return err
		}
		if len(fromStream.Columns) > 0 {
			step.Warn("if the table went back to a version from before a mask, its rows older than raw have their unmasked values again, " +
				"and this step does not mask them")
			return nil
		}
	}
	return nil
}

// warnOfKeys adds a warning to the edit of a query that hides values which the keys of the records also have.
func (a *executor) warnOfKeys(step *change.Step) {
	if step.Kind != change.Rewrite {
		return
	}
	for _, text := range a.facts.ExposedByKeys(a.sink(step.Sink)) {
		step.Warn(text)
	}
}
