package pipeline

import (
	"context"

	"github.com/stream-arrow/twgd/pipeline/internal/balance"
	"github.com/stream-arrow/twgd/pipeline/internal/sourcelease"
)

// Balancer spreads the streams that only one node can read over the cluster. The streams of a node share one.
// The zero value is ready to use.
type Balancer struct{ streams balance.Balancer }

// balance lets the stream move between nodes until ctx ends.
func (s *Stream) balance(ctx context.Context, o *openStream) {
	source, movable := o.source.(balance.Source)
	if !movable || s.opt.Balancer == nil || s.opt.Once {
		return
	}
	// No stream has an empty name, so these leases are apart from those of the sources.
	leases := sourcelease.Leases{Client: s.opt.Leases, Self: s.opt.client(), Peers: s.opt.Peers}
	s.opt.Balancer.streams.Run(ctx, leases, balance.Stream{Name: s.cfg.Name, Source: source, Probe: s.cfg.Source.Options.Probe, Log: s.log})
}
