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
			switch {
			case r.Blocks && step.Kind == change.Rewrite && a.sink(step.Sink).Lacks > 0:
				step.Blocked = cmp.Or(step.Blocked, r.String())
			case r.Loses && step.Kind == change.Rewrite && step.Edit.Pending():
				step.Loss = append(step.Loss, r.String())
				step.BlockLoss(a.opt.AllowLoss)
			default:
				step.Effects = append(step.Effects, "warning: "+r.String())
			}
		}
	}
	return nil
}
