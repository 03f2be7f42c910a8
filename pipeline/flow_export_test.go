package pipeline

import (
	"context"
	"log/slog"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/process/flow"
)

// Regulated puts a running intake without lanes under flow control until ctx ends.
func Regulated(ctx context.Context, in *Intake, control *FlowControl) (*Stream, func() *FlowStatus) {
	s := New(&Config{Name: "s", Budget: config.Size(in.opt.Budget)}, Options{Flow: control, Log: slog.New(slog.DiscardHandler)})
	s.open = &openStream{intake: in, source: in.opt.Source}
	go s.regulate(ctx, s.open)
	return s, func() *FlowStatus { return s.flowStatus(s.open) }
}

// UnsetBudget makes the budget of a stream count as a default.
func (s *Stream) UnsetBudget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budgetUnset = true
}

// FlowOfLane returns the flow status of an intake with one lane, on a node that scales its sizes.
func FlowOfLane(in *Intake, queueUnset bool, scale float64) *FlowStatus {
	control := &FlowControl{Settings: flow.Settings{BuffersDegraded: 1}}
	s := New(&Config{Name: "s"}, Options{Flow: control, Log: slog.New(slog.DiscardHandler)})
	s.sinks, s.scale = []SinkConfig{{queueUnset: queueUnset}}, scale
	return s.flowStatus(&openStream{intake: in, source: in.opt.Source, lanes: in.opt.Lanes})
}
