package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
)

// reloadTimeout limits each of the checks that follow a reload.
const reloadTimeout = 30 * time.Second

// verify waits for the streams to start, and records those that do not and the warnings of those
// that do. configs has the same order as streams; stopped names those that had stopped before.
func (r *ReloadResult) verify(ctx context.Context, streams []*pipeline.Stream, configs []pipeline.Config, stopped map[string]bool) {
	starting, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	var started []int
	for i, s := range streams {
		if err := s.AwaitStart(starting); err != nil {
			r.fail(&configs[i], err)
			continue
		}
		started = append(started, i)
		if stopped[s.Name()] {
			r.Restarted = append(r.Restarted, s.Name())
		}
	}
	checking, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	for _, i := range started {
		warnings := configs[i].Warnings(checking)
		r.Warnings = append(r.Warnings, warnings...)
		if len(warnings) > 0 && streams[i].Status().Applying {
			r.unlogged = append(r.unlogged, warnings...)
		}
	}
}

func (r *ReloadResult) fail(c *pipeline.Config, err error) {
	r.Failed = append(r.Failed, FailedStart{c.Name, err.Error()})
	for i, a := range r.Changes {
		if a.concerns(c) {
			r.Changes[i].Effect = takesStart
		}
	}
}

// Err returns an error with the command's exit code, unless the whole configuration is in effect.
func (r *ReloadResult) Err() error {
	switch {
	case len(r.Failed) > 0:
		return exit.With(exit.Failed, fmt.Errorf("stream %s is not running; fix the cause and reload again", r.Failed[0].Stream))
	case len(r.Waiting) > 0:
		return exit.With(exit.Refused, fmt.Errorf("restart the node to apply %s", strings.Join(r.Waiting, ", ")))
	}
	return nil
}
