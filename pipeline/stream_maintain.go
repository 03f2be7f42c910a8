package pipeline

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

// maintainAfter stops reading, does the maintenance that is due, and records the outcome in p. After a
// failed load it has little time, since the stores may be unreachable.
func (s *Stream) maintainAfter(ctx context.Context, p *LoadProgress, failed bool) {
	o, why := s.state()
	if o == nil || why.state == "stopped" {
		return
	}
	until := s.opt.Until
	if soon := time.Now().Add(s.opt.Grace); failed && (until.IsZero() || soon.Before(until)) {
		until = soon
	}
	o.intake.loop.Throttle(ctx, true)
	timed, cancel := ctx, func() {}
	if !until.IsZero() {
		timed, cancel = context.WithDeadline(ctx, until)
	}
	defer cancel()
	switch err := s.maintain(timed, o, p); {
	case err == nil:
	case timed.Err() != nil:
		p.Done = false
		s.log.Warn("maintenance was interrupted; the next run continues it", "error", err)
	default:
		p.MaintenanceError = err.Error()
		s.log.Error("maintenance failed; the next run retries it", "error", err)
	}
}

// maintain does once what a running stream does periodically. A step that fails does not stop the others.
func (s *Stream) maintain(ctx context.Context, o *openStream, p *LoadProgress) (all error) {
	step := func(name string, err error) {
		if err != nil {
			all = errors.Join(all, fmt.Errorf("%s: %w", name, err))
		}
	}
	step("raw log compaction", o.raw.Maintain(ctx)) // first, since erasure and retention wait for it
	open, err := forget.Pending(ctx, o.bucket, s.cfg.Name)
	if open {
		open, err = o.forgetter.Finish(ctx)
	}
	p.ErasureOpen = open
	step("erasure", err)
	o.trimmer.Maintain(ctx, step)
	step("reject log compaction", o.rejects.Index().Fold(ctx))
	for i, l := range o.lanes {
		if k := ability.Of(o.sinks[i]).Maintainer; k != nil && l.Status().Reason == "" { // a paused or failing sink is left alone
			step("sink "+l.Name(), k.Maintain(ctx))
		}
	}
	step("findings", s.settleFindings(ctx, o))
	return all
}
