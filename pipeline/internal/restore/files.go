package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// A file sink's coverage is kept in raw, so it goes back too. A restore needs a restart, so each process looks once
// for the files of a partition that raw does not know.

// reconcileFiles adopts those files if this process owns p. It then refuses a file that would overlap another.
func (s *Sink) reconcileFiles(ctx context.Context, p record.Partition, file record.Span) error {
	if _, done := s.adopted.Load(p); !done && s.guard.owns(p) {
		if err := s.adopt(ctx, p); err != nil {
			return err
		}
	}
	if file.Empty() {
		return nil
	}
	files, err := s.latestFiles(ctx, p)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(files, func(f record.Span) bool { return f != file && f.Overlaps(file) }) {
		return nil
	}
	// A range of which only some files exist is completed by smaller ones.
	covered, err := s.Sink.Coverage(ctx, p)
	if err != nil || !covered.Overlaps(file) {
		return err
	}
	return &sinks.Error{Kind: sinks.Retry, Reason: fmt.Sprintf("%s, and other files have offsets of %v of %v; the partition's owner divides the rest again", Reason, file, p)}
}

// latestFiles returns the files that were after the sink's first missing offset when this process first looked.
func (s *Sink) latestFiles(ctx context.Context, p record.Partition) ([]record.Span, error) {
	if files, known := s.listed.Load(p); known {
		return files.([]record.Span), nil
	}
	files, err := s.tail(ctx, p, math.MaxInt64)
	if err == nil {
		s.listed.Store(p, files)
	}
	return files, err
}

// adopt adds the files that raw does not know to the sink's coverage.
func (s *Sink) adopt(ctx context.Context, p record.Partition) error {
	files, err := s.latestFiles(ctx, p)
	if err != nil {
		return err
	}
	state, err := s.Ranges.State(ctx, p) // after the listing, so it has the reservation of every file since the restore
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(files, func(f record.Span) bool { return !isReserved(state, f) }); i >= 0 {
		if state.Reserved == (record.Span{}) {
			if ours, err := s.wroteFirstFile(ctx, p); !ours {
				s.listed.Delete(p)
				return err
			}
		}
		covered, err := s.Sink.Coverage(ctx, p)
		if err != nil {
			return err
		}
		switch err := s.guard.update(ctx, p, reached(endOf(files))); {
		case errors.Is(err, errNotOwner):
			return nil
		case err != nil:
			return err
		}
		// Other programs may have merged the files before the first one that has its name.
		from := min(files[i].From, state.Reserved.To)
		if ours, err := s.Ranges.Adopt(ctx, p, covered.Within(record.Span{From: from, To: math.MaxInt64})); !ours {
			return err
		}
		s.guard.warn(p, s.Name, endOf(files))
	}
	s.adopted.Store(p, true)
	return nil
}

// isReserved reports whether a span consists of whole files that are written or reserved.
func isReserved(state sinks.FileState, span record.Span) bool {
	return span.To <= state.Reserved.To && !slices.ContainsFunc(state.Missing, func(f record.Span) bool {
		return f.Overlaps(span) && f.Intersect(span) != f
	})
}

// wroteFirstFile reports whether the files of a partition for which the sink has no state are from after the backup,
// and not from a sink of another name or from another raw store.
func (s *Sink) wroteFirstFile(ctx context.Context, p record.Partition) (bool, error) {
	g := s.guard
	names, err := g.opt.Raw.SinkNames(ctx, p)
	if err != nil || slices.ContainsFunc(names, func(name string) bool { return !g.configured(name) }) {
		return false, err
	}
	dated := ability.Of(s.Sink).Expirer
	if numbered := g.opt.Source.Traits.Numbered; numbered || dated == nil { // each raw store gives a numbered partition another topic id
		return numbered, nil
	}
	var stream struct{ Created time.Time }
	body, err := g.opt.Bucket.Read(ctx, g.opt.Stream+"/_stream")
	if err == nil {
		err = json.Unmarshal(body, &stream)
	}
	if err != nil {
		return false, err
	}
	older, err := dated.WrittenBefore(ctx, p, stream.Created)
	return err == nil && older == 0, err
}
