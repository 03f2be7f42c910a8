package filesink

import (
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/removal"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore/preflight"
)

// Preflight implements ability.Preflighter.
func (s *Sink) Preflight(ctx context.Context, rowsFor time.Duration) preflight.Findings {
	if retain := s.options.Retain; retain > 0 && (rowsFor == 0 || retain < rowsFor) {
		rowsFor = retain
	}
	return preflight.Check(ctx, s.options.Bucket, s.options.Stream+"/", preflight.Need{Files: true, For: rowsFor})
}

// Scratch implements ability.Rehearsable for a sink that stores files in to, where each stream has its own folder.
// inherit names the options that only this kind of sink has.
func Scratch(to config.Location, name string, inherit ...string) ability.Scratch {
	folder := removal.Folder(string(to.Below(name)))
	return ability.Scratch{
		Place:   folder.What,
		Inherit: append(inherit, "to", "compression", "metadata", "metadata_position", "partition_by"),
		Remains: func(context.Context) []removal.Item { return []removal.Item{folder} },
	}
}
