package lakehouse

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// This file keeps the rows that erased records had replaced out of a replacement.

// erasedKeys returns nil unless the table has keys whose latest record was erased. It skips unreadable files.
func (r *repair) erasedKeys(ctx context.Context) (*upsert.ErasedKeys, error) {
	if r.goal.Erased == nil || r.shared.Keeper == nil || r.survey.Key == "" {
		return nil, nil
	}
	erased, offsets := tablesink.Spans{}, record.SpanSet{}
	for _, p := range r.partitions {
		set, err := r.goal.Erased(ctx, p)
		if err != nil {
			return nil, err
		}
		erased[p] = set
		offsets.Union(set)
	}
	if offsets.Len() == 0 {
		return nil, nil
	}
	keys := upsert.NewErasedKeys(erased)
	for _, f := range r.survey.Rows.Files {
		if f.Format != "" || !f.MayHave(offsets) {
			continue
		}
		hidden, err := deletedIn(ctx, f)
		if err == nil {
			err = keys.AddRows(ctx, r.survey.Rows.Finder, f, hidden)
		}
		if err != nil && !isLost(err) {
			return nil, err
		}
	}
	if deleted := r.survey.Keys; deleted != nil {
		for _, f := range deleted.Rows.Files {
			if err := keys.AddDeleted(ctx, deleted.Rows.Finder, f); err != nil && !isLost(err) {
				return nil, err
			}
		}
	}
	if len(keys.Deletions) == 0 {
		return nil, nil
	}
	return keys, nil
}

// inheritErased gives an empty replacement the erased keys of the table, unless it has another key.
func (r *replacement) inheritErased(ctx context.Context) error {
	if r.layout.Key != r.survey.Key {
		return nil
	}
	keys, err := r.erasedKeys(ctx)
	if keys == nil {
		return err
	}
	v, err := r.currentStage(ctx)
	if err != nil {
		return err
	}
	return v.AddDeleted(ctx, keys.Deletions)
}

// removeReplaced removes the staged rows that inheritErased could not prevent, because their keys have other hashes now.
func (r *replacement) removeReplaced(ctx context.Context) error {
	if key, err := upsert.ParseKey(r.survey.Key); key.FromValue || err != nil {
		return err
	}
	keys, err := r.erasedKeys(ctx)
	if keys == nil {
		return err
	}
	v, err := r.currentStage(ctx)
	if err != nil {
		return err
	}
	matches, err := v.Rows().Select(ctx, keys.Replaced)
	if len(matches) == 0 || err != nil {
		return err
	}
	plan, err := upsert.NewErasure(sinks.NewFilter(), nil).Plan(ctx, v.Rows().Rewriter, filesOf(matches, v.Keyed()), keys.Replaced)
	if err != nil {
		return err
	}
	keys.Attribute(plan.Deleted)
	return v.Remove(ctx, matches, plan)
}

func (r *replacement) currentStage(ctx context.Context) (Version, error) {
	v, err := r.stage.Current(ctx)
	if v == nil && err == nil {
		err = ErrStale
	}
	return v, err
}
