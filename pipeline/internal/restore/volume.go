package restore

import (
	"context"
	"errors"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// A volume that is not mounted looks like a sink without files, so the offsets of its later files would be assigned again.

// checkVolume fails if a file sink cannot use its local directory. Other reasons for which the sink does not open leave its
// listing valid. A directory that lacks the earlier files only causes a warning, because other programs may take files away.
func (s *Sink) checkVolume(ctx context.Context, p record.Partition, state sinks.FileState) error {
	target := s.Sink.Traits().Target
	if !strings.HasPrefix(target, "file:") {
		return nil
	}
	if !s.Lane.Reached() {
		err := s.Sink.Open(ctx)
		if _, ofStore := errors.AsType[*objstore.Error](err); ofStore {
			return err
		}
	}
	unexpired := state.Covered.Within(state.Reserved)
	if unexpired.Len() == 0 || !s.guard.opt.Source.Traits.Numbered || s.lookedForFiles.Swap(true) {
		return nil
	}
	first, err := ability.Of(s.Sink).Spot.First(ctx, p)
	if err != nil {
		s.lookedForFiles.Store(false)
		return err
	}
	if first.Empty() {
		s.guard.opt.Log.Warn("a local sink has no file for its earlier records. If its volume is not mounted, stop the node, move any new files "+
			"to a safe place, mount the volume, and run `twgd audit --values` before any `twgd forget`", "sink", s.Name, "location", target, "event", true)
	}
	return nil
}
