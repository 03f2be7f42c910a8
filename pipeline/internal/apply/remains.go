package apply

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// This file plans the edits that existing rows do not follow, and remembers them for later plans.

// dropUndeclared stops the filling of the columns that others: ignore excludes. The bucket is an overlay for a dry run.
func (s *Config) dropUndeclared(ctx context.Context, bucket objstore.Bucket) ([]string, error) {
	if !s.Decode.Value.Given() {
		return nil, nil
	}
	return s.Decode.Values(bucket, s.Name).DropUndeclared(ctx)
}

// noteUndeclared stores which sinks have values of those columns, or of omitted metadata, before the stored columns
// and settings stop showing it.
func (a *executor) noteUndeclared(ctx context.Context) error {
	for i := range a.facts.Sinks {
		k := &a.facts.Sinks[i]
		strips := slices.ContainsFunc(a.steps, func(s change.Step) bool {
			return s.Sink == k.Name && slices.ContainsFunc(s.Edit.Cleared, change.IsOptionalMetadata)
		})
		if len(a.facts.Undeclared) == 0 && !strips {
			continue
		}
		k.Remains.Columns = slices.Concat(a.facts.Unfilled(k), a.facts.Omitted(k))
		if err := a.Config.Changes(a.Bucket).SetRemains(ctx, k.Name, k.Remains); err != nil {
			return err
		}
	}
	return nil
}

// remains returns what is left in the rows of a sink after the pass has succeeded.
func (p pass) remains(before change.Remains, e change.Edit, result Result) change.Remains {
	allFollow := result.left != nil && result.left.Rows == 0
	if allFollow && !p.kept {
		before.Edits = nil
	}
	switch {
	case p.kept || len(p.accepted) > 0, result.followed && !allFollow:
		return before.With(e.Reasons)
	case result.older && len(p.Cleared) > 0:
		return change.Remains{Edits: before.Edits}
	case result.older && p.Converts:
		return before
	case len(p.Cleared) == 0: // the rewrite of a replica may leave its omitted metadata
		return change.Remains{Columns: slices.DeleteFunc(slices.Clone(before.Columns), isField)}
	}
	return change.Remains{}
}

func isField(column string) bool { return !change.IsOptionalMetadata(column) }

// settle records that no edit of a sink is pending.
func (a *executor) settle(ctx context.Context, k *change.Sink, remains change.Remains, kept bool) error {
	changes := a.Config.Changes(a.Bucket)
	if err := changes.SetRemains(ctx, k.Name, remains); err != nil {
		return err
	}
	return changes.Settle(ctx, k.Name, k.Settings, kept)
}

// planForward adds the step that lists the edits which only new rows follow.
func (a *executor) planForward() {
	forward := &a.facts.Forward
	step, lasting := forward.Step(func(sink, key string) bool {
		return slices.ContainsFunc(a.steps, func(s change.Step) bool {
			if s.Sink != sink || !s.Edit.Pending() {
				return false
			}
			k := a.sink(sink)
			return a.facts.PlansOption(k, key) || s.Kind == change.Rewrite && s.Edit.Whole && (!s.Edit.Narrow || k.Tables == nil)
		})
	})
	a.settleForward = func(ctx context.Context) error {
		return a.settle(ctx, &change.Sink{Name: change.WholeStream, Settings: forward.Settings}, forward.Remains.With(lasting), false)
	}
	step.Run = func(context.Context) (string, error) { return "existing rows were left as they are", nil }
	if len(step.Reasons) > 0 {
		a.steps = append(a.steps, step)
	}
}

// notes returns those of the plan.
func (a *executor) notes(ctx context.Context) ([]string, error) {
	notes := a.facts.Notes()
	if len(a.facts.Undeclared) > 0 {
		return notes, nil
	}
	names, err := a.Config.dropUndeclared(ctx, a.dryRun().Bucket)
	for _, name := range names {
		notes = append(notes, "column "+name+" is not declared, but is still filled; to stop that, declare it, run `twgd apply`, remove it, and apply again")
	}
	return notes, err
}
