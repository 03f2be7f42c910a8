package pipeline

import (
	"context"
	"fmt"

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
	probe := func(ctx context.Context) error {
		for _, l := range o.lanes { // the present owner may still reach a sink that this node cannot
			paused, _ := l.Paused()
			if reason := l.Status().Reason; reason != "" && !paused {
				return fmt.Errorf("sink %s: %s", l.Name(), reason)
			}
		}
		return s.cfg.Source.Options.Probe(ctx)
	}
	s.opt.Balancer.streams.Run(ctx, leases, balance.Stream{Name: s.cfg.Name, Source: source, Probe: probe, Log: s.log})
}
