package cli

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
)

// pendingNotes returns the planNotes of all streams. It does not retry failed connections.
func pendingNotes(ctx context.Context, cfg *nodeconfig.Config, tried []connection) (notes []string) {
	for i := range cfg.Streams {
		s := &cfg.Streams[i]
		switch failed := slices.DeleteFunc(slices.Clone(tried), func(c connection) bool { return !s.Named(c.Stream) || c.Error == "" }); {
		case len(failed) == 0:
			notes = append(notes, planNotes(ctx, s)...)
		case !slices.ContainsFunc(failed, func(c connection) bool { return c.What == "raw" || c.What == "state" }):
			notes = append(notes, s.Warnings(ctx)...)
		}
	}
	return notes
}
