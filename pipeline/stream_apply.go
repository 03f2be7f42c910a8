package pipeline

import (
	"context"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
)

const taskLease = 30 * time.Second

// applyFunc runs a task. See change.Task.Run.
type applyFunc func(change.Task) (outcome string, err error)

// unattended starts work as change.Host does. The stream may be closed meanwhile, so work must open raw itself.
func (s *Stream) unattended(work func(ctx context.Context, apply applyFunc)) (started bool) {
	return s.opt.Host != nil && s.opt.Host(s.cfg.Name, func(ctx context.Context, nodes change.Nodes) {
		work(ctx, func(t change.Task) (string, error) { return s.runTask(ctx, &t, nodes) })
	})
}

// runTask runs a task while no other node runs one for the stream.
func (s *Stream) runTask(ctx context.Context, t *change.Task, nodes change.Nodes) (outcome string, err error) {
	err = s.asTask(ctx, func(ctx context.Context) (err error) {
		outcome, err = t.Run(ctx, s.cfg.Plan, change.Options{Nodes: nodes, SpoolDir: s.opt.SpoolDir, Log: s.log})
		return err
	})
	return outcome, err
}

// asTask calls work under the cluster's lease for the stream's tasks.
func (s *Stream) asTask(ctx context.Context, work func(context.Context) error) error {
	held, ok, err := s.opt.Leases.Try(ctx, "apply/"+s.cfg.Name, taskLease)
	if err != nil {
		return fmt.Errorf("%w: %w", change.ErrBusy, err)
	} else if !ok {
		return fmt.Errorf("%w: another rewrite of a sink is running", change.ErrBusy)
	}
	defer func() { _ = held.Release(ctx) }() // the client keeps trying
	leased, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(held.Context(), stop)()
	err = work(leased)
	if err != nil && leased.Err() != nil {
		err = fmt.Errorf("%w: %w", change.ErrBusy, err)
	}
	return err
}
