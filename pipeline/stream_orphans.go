package pipeline

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// adopt takes over partitions that no node reads any more, until ctx ends. The lanes fill all that
// this node owns, because retention and requests to forget wait for the sinks.
func (s *Stream) adopt(ctx context.Context, o *openStream) {
	adopter := o.raw.Adopter()
	if adopter == nil {
		return
	}
	var filled map[record.Partition]record.Span
	const failed = "takeover of orphaned partitions failed; retrying"
	s.repeat(ctx, raw.HeartbeatEvery, raw.HeartbeatEvery, failed, func() error {
		err := adopter.Round(ctx)
		owned := o.raw.Owned()
		o.intake.loop.FillUnread(ctx, filled, owned)
		filled = owned
		return err
	})
}

// owned lists what raw has of the partitions that this node may change, whether it reads them or not.
func (o *openStream) owned(ctx context.Context) map[record.Partition]record.Span {
	if o.exclusive() {
		return o.extents(ctx)
	}
	owned := o.raw.Owned()
	if o.relay != nil { // the chains are empty
		for p := range owned {
			if given, ok := o.lanes[0].Given(p); ok {
				owned[p] = given
			}
		}
	}
	return owned
}

// exclusive reports whether raw belongs to this process alone.
func (o *openStream) exclusive() bool { return !o.shared && o.chains != nil }

// stillOwned is owned after a check with the store, or nil if that fails. An idle node would
// otherwise work on a partition of which the next owner has stored more. It is also nil during a
// rebuild, which erasure and retention must wait for.
func (o *openStream) stillOwned(ctx context.Context) map[record.Partition]record.Span {
	if running, err := rebuild.Running(ctx, o.bucket, o.name); running || err != nil {
		return nil
	}
	if o.raw.CheckOwned(ctx) != nil {
		return nil
	}
	return o.owned(ctx)
}
