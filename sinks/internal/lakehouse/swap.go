package lakehouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// mostCatchUps limits how often the swap of a table waits for newer rows, because nodes may commit faster than a
// replacement can follow.
const mostCatchUps = 3

// Swap implements ability.Staged.
func (s *staged) Swap(ctx context.Context) error {
	if !s.prepared {
		for _, r := range s.tables {
			if err := r.prepare(ctx); err != nil {
				return r.failure(ctx, err)
			}
		}
		s.prepared = true
	}
	for ; len(s.tables) > 0; s.tables = s.tables[1:] {
		r := s.tables[0]
		err := r.swap(ctx)
		if behind, ok := errors.AsType[*ability.BehindError](err); ok {
			r.catchUps++
			return behind
		}
		if err != nil {
			return r.failure(ctx, err)
		}
	}
	return nil
}

// failure describes an error of the swap. It discards a replacement that can no longer be committed.
func (r *replacement) failure(ctx context.Context, err error) error {
	if errors.Is(err, ErrStale) {
		err = errors.Join(err, r.discard(ctx, r.place))
	}
	return r.table.Failure("replace", err)
}

// prepare makes the checks that would take too long between reading a version and committing the next one.
func (r *replacement) prepare(ctx context.Context) error {
	if intact, err := r.intact(ctx); err != nil {
		return err
	} else if !intact {
		return fmt.Errorf("staged files were deleted, or %w", ErrStale)
	}
	identity := r.survey.Identity
	if err := r.read(ctx); err != nil {
		return err
	} else if r.survey == nil || r.survey.Identity != identity {
		return ErrStale
	}
	if err := r.checkLosses(ctx, true); err != nil {
		return err
	}
	if err := r.confirmCarried(ctx); err != nil {
		return err
	}
	if err := r.removeReplaced(ctx); err != nil {
		return err
	}
	return r.coverExpired(ctx)
}

// coverExpired gives the replacement the table's coverage of the offsets before raw, which nothing can write again.
func (r *replacement) coverExpired(ctx context.Context) error {
	w, err := r.twin.Begin()
	if err != nil {
		return err
	}
	defer w.Discard()
	for _, p := range r.partitions {
		before, err := r.coveredBeforeRaw(ctx, p)
		if err != nil {
			return err
		}
		for _, span := range before.Spans() {
			if err := w.Add(&sinks.Batch{Partition: p, Span: span}); err != nil {
				return err
			}
		}
	}
	_, err = w.Commit(ctx, nil)
	return err
}

func (r *replacement) swap(ctx context.Context) error {
	if r.catchUps > 0 { // the new rows need this step of prepare too
		if err := r.removeReplaced(ctx); err != nil {
			return err
		}
	}
	loaded, err := r.stage.Completeness(ctx)
	if err != nil {
		return err
	}
	admit := func(now *Survey) error {
		if err := r.admit(ctx, now); err != nil {
			return err
		}
		return r.checkCaughtUp(now, loaded.Coverage)
	}
	// The deleted keys are replaced first, which a refusal does not undo, so a replica is also checked before that. If a
	// node commits between the two checks, the next call replaces the keys again.
	if r.shared.Keeper != nil {
		now, err := r.table.Survey(ctx)
		if err != nil || now == nil {
			return cmp.Or(err, ErrStale)
		}
		if err := admit(now); err != nil {
			return err
		}
	}
	if err := r.place.Bucket.Replace(ctx, r.place.Dir+swappingKey, nil); err != nil {
		return err
	}
	if err := r.table.Swap(ctx, r.stage, r.maskID(), admit); err != nil {
		return err
	}
	return r.discard(ctx, r.place)
}

// checkCaughtUp returns an ability.BehindError if a version has later offsets than the replacement has loaded, so that
// readers would see their rows disappear.
func (r *replacement) checkCaughtUp(now *Survey, loaded complete.Compact[sinks.SpanSet]) error {
	behind := tablesink.Spans{}
	for _, p := range r.partitions {
		if endOf(now.Covered[p]) > endOf(loaded.Of(p)) {
			behind[p] = now.Covered[p]
		}
	}
	if len(behind) == 0 || r.catchUps >= mostCatchUps {
		return nil
	}
	return &ability.BehindError{Covered: behind}
}

// endOf returns the offset after the last one of a set, or 0.
func endOf(set sinks.SpanSet) int64 {
	if spans := set.Spans(); len(spans) > 0 {
		return spans[len(spans)-1].To
	}
	return 0
}

// admit returns an error unless a version may be replaced. The sink's own commits since the last check only have
// rows from raw.
func (r *replacement) admit(ctx context.Context, now *Survey) error {
	if now.Identity != r.survey.Identity {
		return ErrStale
	}
	if err := r.confirmChecksum(ctx, now); err != nil {
		return err
	}
	checked := map[string]bool{}
	for _, f := range r.survey.Rows.Files {
		checked[f.Location] = true
	}
	if reflect.DeepEqual(now.Others, r.survey.Others) && !slices.ContainsFunc(now.Rows.Files, func(f tablesink.File) bool { return f.Foreign && !checked[f.Location] }) {
		return nil
	}
	r.survey = now
	return r.checkLosses(ctx, true)
}
