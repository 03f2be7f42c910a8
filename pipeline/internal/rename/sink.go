package rename

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// refuseSink returns why sink i must not start, or "": it is new, and its destination has the rows of a sink that is gone.
func (c *Checker) refuseSink(ctx context.Context, store *raw.Store, i int) (string, error) {
	k := c.Sinks[i]
	chains, err := store.Partitions(ctx)
	for _, p := range chains {
		known, err := store.SinkNames(ctx, p)
		if err != nil || slices.Contains(known, k.ID) {
			return "", err
		}
		var candidates []string
		for _, id := range slices.DeleteFunc(known, c.hasSink) {
			if has, err := c.hasRowsOfSink(ctx, store, i, id, p); err != nil {
				return "", err
			} else if has {
				candidates = append(candidates, id)
			}
		}
		if len(candidates) > 0 {
			return fmt.Sprintf("sink %s is new, but its destination has rows of this stream. If you renamed it, add `id: %s` to it; otherwise use another destination",
				k.Name, strings.Join(candidates, "` or `id: ")), nil
		}
	}
	return "", err
}

// hasSink reports whether a configured sink has an id.
func (c *Checker) hasSink(id string) bool {
	return slices.ContainsFunc(c.Sinks, func(k Sink) bool { return k.ID == id })
}

// hasRowsOfSink reports whether the folder or the lake table of sink i may have rows of p from a sink with another id.
// A Postgres table can take the same records again, so it is not asked.
func (c *Checker) hasRowsOfSink(ctx context.Context, store *raw.Store, i int, id string, p record.Partition) (bool, error) {
	sink, err := c.NewSink(ctx, store, i, c.ID, id)
	if err != nil {
		return false, err
	}
	defer sink.Close()
	switch can := ability.Of(sink); {
	case can.Spot != nil:
		first, err := can.Spot.First(ctx, p)
		return !first.Empty(), err
	case can.BulkRewriter != nil:
		covered, err := sink.Coverage(ctx, p)
		return covered.Len() > 0, apply.IgnoreNotCreated(err)
	}
	return false, nil
}
