package pipeline

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
)

// decide sets the steps.
func (a *applier) decide(ctx context.Context) (err error) {
	if t := a.opt.Task; t != nil {
		if err := rebuild.CheckNoCommand(ctx, a.Bucket, a.Config.Name); err != nil { // it would explain any damage
			return postponed(err)
		}
		a.steps, err = t.Steps(a.facts)
		return err
	}
	a.steps = append([]change.Step{}, change.Decide(a.facts, a.opt)...)
	return errors.Join(a.blockUnfitTypes(ctx), a.blockDuringErasure(ctx))
}

// blockDuringErasure blocks the rewrites that an open forget request would refuse, and omits the optional ones.
func (a *applier) blockDuringErasure(ctx context.Context) error {
	rewrites := func(s change.Step) bool { return s.Kind == change.Rewrite }
	if !slices.ContainsFunc(a.steps, rewrites) {
		return nil
	}
	_, err := rebuild.ErasuresBeside(ctx, a.Bucket, a.Config.Name, slices.Collect(maps.Keys(a.facts.Raw)))
	if !errors.Is(err, rebuild.ErrForgetting) {
		return err
	}
	a.steps = slices.DeleteFunc(a.steps, func(s change.Step) bool { return rewrites(s) && s.Optional })
	for i, s := range a.steps {
		if rewrites(s) {
			a.steps[i].Blocked = cmp.Or(s.Blocked, err.Error()+"; if none is running, start one, or run `twgd run --once`")
		}
	}
	return nil
}

// blockUnfitTypes blocks the steps whose types would empty most of a column.
func (a *applier) blockUnfitTypes(ctx context.Context) error {
	for i, s := range a.steps {
		if s.Column == nil || s.Column.OfKey || s.Blocked != "" || a.opt.AllowLoss {
			continue
		}
		err := a.tryColumn(ctx, *s.Column)
		if refused, ok := errors.AsType[*RequestError](err); ok {
			a.steps[i].Blocked = strings.Replace(refused.Text, "--allow-misfits", "--allow-loss", 1)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// tryColumn tries a declared type on a sample of its topic.
func (a *applier) tryColumn(ctx context.Context, c change.Column) error {
	for _, field := range a.Config.Decode.Values(a.Bucket, a.Config.Name).Columns {
		if field.Name != c.Name {
			continue
		}
		r := &retyper{RawReader: a.RawReader, field: field}
		if err := r.findColumn(ctx); err != nil {
			return err
		}
		r.stored = slices.DeleteFunc(r.stored, func(s storedColumn) bool { return s.topic.Topic != c.Topic })
		return r.tryType(ctx)
	}
	return nil
}
