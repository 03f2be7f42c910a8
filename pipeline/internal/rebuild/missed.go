package rebuild

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/pipeline/internal/missed"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// logMissed logs the expired changes that a replica lacks. It precedes the first commit, which may cover their offsets.
func (r *run) logMissed(ctx context.Context) error {
	if !sinks.KeepsLatest(r.Sink) || !r.found.Older || r.Goal.Migration != nil {
		return nil
	}
	index := rejects.NewIndex(r.Bucket, r.Stream)
	for _, p := range r.Partitions {
		head, err := r.Raw.Head(ctx, p) // before the coverage, which retention follows
		if err != nil {
			return err
		}
		covered := r.found.Covered[p]
		if !r.found.Replace {
			covered, err = r.Sink.Coverage(ctx, p)
		}
		if err != nil && !errors.Is(err, sinks.ErrNotCreated) {
			return err
		}
		if _, err := missed.Log(ctx, index, r.log, r.Name, p, missed.Offsets(covered, head.Genesis)); err != nil {
			return err
		}
	}
	return nil
}
