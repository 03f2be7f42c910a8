package apply

import (
	"cmp"
	"context"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// noteRenames warns of a step that loads a history whose query lacks a name of a renamed column. It blocks a rewrite
// that would write the records which the sink's lane holds back for that reason, and lists a loss for an edit that
// would lose the values of earlier records.
func (a *executor) noteRenames(ctx context.Context, step *change.Step, tap *tables.Tap) error {
	if !tap.Derives() || step.Kind != change.Fill && step.Kind != change.Rewrite {
		return nil
	}
	catalog := a.Config.Catalog(a.Bucket)
	if err := catalog.Load(ctx); err != nil {
		return err
	}
	for _, table := range catalog.All() {
		for _, r := range tap.Renames(table) {
			drops, err := dropsName(ctx, tap, a.sink(step.Sink), r)
			if err != nil {
				return err
			}
			switch {
			case r.Blocks && step.Kind == change.Rewrite && a.sink(step.Sink).Lacks > 0:
				step.Blocked = cmp.Or(step.Blocked, r.String())
			case drops && step.Kind == change.Rewrite:
				step.Loss = append(step.Loss, r.String())
				step.BlockLoss(a.opt.AllowLoss)
			default:
				step.Warn(r.String())
			}
		}
	}
	return nil
}

// dropsName reports whether a query with which the sink was written has the name that r lacks.
func dropsName(ctx context.Context, tap *tables.Tap, k *change.Sink, r tables.Rename) (bool, error) {
	for _, old := range k.Written {
		drops, err := tap.Drops(ctx, old[change.Query], r)
		if drops || IgnoreBlocked(err) != nil { // a plan that is not stored has written no row
			return drops, err
		}
	}
	return false, nil
}

// refuseRenames applies the rules of noteRenames to a rebuild, which shows no plan.
func (a *executor) refuseRenames(ctx context.Context, sink string) error {
	derived, err := a.Config.OpenTables(a.Bucket, a.Raw, true)
	if err != nil {
		return err
	}
	defer derived.Close()
	step := change.Step{Kind: change.Rewrite, Sink: sink}
	err = a.noteRenames(ctx, &step, derived.Tap(sink))
	if err != nil || len(step.Loss) == 0 || a.direct.AllowLoss {
		return err
	}
	return &change.RequestError{Text: "sink " + sink + ": " + step.Loss[0] + "; --allow-loss accepts the loss"}
}
