package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

// reloaded is the answer of the node.
type reloaded struct {
	Changes   []applied     `json:"changes"`
	Waiting   []string      `json:"waiting"`             // keys that wait for a restart, from earlier reloads too
	Restarted []string      `json:"restarted,omitempty"` // streams that had stopped and are running again
	Failed    []failedStart `json:"failed,omitempty"`
	Warnings  []string      `json:"warnings,omitempty"` // declarations that have no effect
}

// failedStart is a stream that is not running after a reload.
type failedStart struct {
	Stream string `json:"stream"`
	Error  string `json:"error"`
}

// reloadTimeout limits each of the checks that follow a reload.
const reloadTimeout = 30 * time.Second

// verify waits for the streams to start, and records those that do not and the warnings of those
// that do. configs has the same order as streams; stopped names those that had stopped before.
func (r *reloaded) verify(ctx context.Context, streams []*pipeline.Stream, configs []pipeline.Config, stopped map[string]bool) {
	starting, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	var started []*pipeline.Config
	for i, s := range streams {
		if err := s.AwaitStart(starting); err != nil {
			r.fail(&configs[i], err)
			continue
		}
		started = append(started, &configs[i])
		if stopped[s.Name()] {
			r.Restarted = append(r.Restarted, s.Name())
		}
	}
	checking, cancel := context.WithTimeout(ctx, reloadTimeout)
	defer cancel()
	for _, c := range started {
		r.Warnings = append(r.Warnings, c.Warnings(checking)...)
	}
}

func (r *reloaded) fail(c *pipeline.Config, err error) {
	r.Failed = append(r.Failed, failedStart{c.Name, err.Error()})
	for i, a := range r.Changes {
		if a.concerns(c) {
			r.Changes[i].Effect = takesStart
		}
	}
}

func (r *reloaded) write(to io.Writer) error {
	for _, a := range r.Changes {
		fmt.Fprintln(to, a)
	}
	if len(r.Changes) == 0 {
		fmt.Fprintln(to, "configuration unchanged")
	}
	for _, name := range r.Restarted {
		fmt.Fprintf(to, "stream %s: restarted\n", name)
	}
	for _, f := range r.Failed {
		fmt.Fprintf(to, "stream %s: %s\n", f.Stream, termtext.Line(f.Error))
	}
	for _, w := range r.Warnings {
		fmt.Fprintln(to, "warning:", termtext.Line(w))
	}
	return nil
}

// err returns an error with the command's exit code, unless the whole configuration is in effect.
func (r *reloaded) err() error {
	switch {
	case len(r.Failed) > 0:
		return fail(exitFailed, fmt.Errorf("stream %s is not running; fix the cause and reload again", r.Failed[0].Stream))
	case len(r.Waiting) > 0:
		return fail(exitRefused, fmt.Errorf("restart the node to apply %s", strings.Join(r.Waiting, ", ")))
	}
	return nil
}
