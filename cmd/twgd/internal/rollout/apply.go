package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/control"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/process/guard"
)

// Apply is an apply whose plans the user has confirmed.
type Apply struct {
	Streams []*Stream // those with something to do
	Options change.Options
	NoWait  bool // leave the work to the nodes

	// Check compares the files of the local node and its cluster again. Reload puts them into effect.
	Check, Reload func(context.Context) error
}

// Run stores a request for each stream, and carries it out unless NoWait is set. If the process dies, nodes finish the
// requests. If ctx ends or a step fails, they are withdrawn.
func (a *Apply) Run(ctx context.Context) (err error) {
	requests, stored := map[*Stream]*control.Request{}, map[*Stream]bool{}
	defer func() {
		err = permit.Explain(ctx, err)
		failed := err != nil
		for _, s := range a.Streams {
			if s.hold == nil {
				continue
			}
			err = errors.Join(err, s.hold.Release(ctx, "", func(state *control.State) {
				if stored[s] && (failed || !a.NoWait && !state.Request.Again) {
					state.Request = nil
				}
			}))
			s.Local.SyncCounts(context.WithoutCancel(ctx))
		}
	}()
	// Two commands take the holds in one order, so that they cannot wait for each other.
	for _, s := range slices.SortedFunc(slices.Values(a.Streams), func(a, b *Stream) int { return cmp.Compare(a.Config.Name, b.Config.Name) }) {
		requests[s] = newRequest(&a.Options, s.Plan)
		ctx, err = s.take(ctx, "twgd apply")
		if err != nil {
			return fmt.Errorf("stream %s: %w", s.Plan.Stream, err)
		}
	}
	if err := a.Check(ctx); err != nil {
		return err
	}
	wasRunning := map[*Stream]bool{}
	for _, s := range a.Streams {
		wasRunning[s] = s.running()
	}
	if err := a.together(ctx, (*Stream).callToApply); err != nil {
		return err
	}
	if err := a.each(func(s *Stream) error { return a.confirm(ctx, s, requests[s], wasRunning[s]) }); err != nil {
		return err
	}
	err = a.each(func(s *Stream) error {
		stored[s] = true
		_, err := s.hold.Update(ctx, func(state *control.State) { state.Request, state.Confirmed = requests[s], s.Files.Digest() })
		return err
	})
	if err != nil || a.NoWait {
		return err
	}
	return a.execute(ctx)
}

func (a *Apply) each(f func(*Stream) error) error {
	for _, s := range a.Streams {
		if err := f(s); err != nil {
			return fmt.Errorf("stream %s: %w", s.Config.DisplayName(), err)
		}
	}
	return nil
}

// together is each for a step that waits for the nodes. It runs concurrently, so that the waits of the streams overlap.
func (a *Apply) together(ctx context.Context, f func(*Stream, context.Context) error) error {
	return guard.ForEach(ctx, max(len(a.Streams), 1), a.Streams, func(ctx context.Context, s *Stream) error {
		if err := f(s, ctx); err != nil {
			return fmt.Errorf("stream %s: %w", s.Config.DisplayName(), err)
		}
		return nil
	})
}

// confirm follows the call of a stream's nodes, and plans again if the plan may be outdated. wasRunning is what the plan has assumed.
func (a *Apply) confirm(ctx context.Context, s *Stream, q *control.Request, wasRunning bool) error {
	if !a.NoWait {
		if err := s.checkFolders(); err != nil {
			return err
		}
	} else if !s.running() {
		s.note("no node is running; the first one that starts with these files runs the apply")
	}
	if s.running() == wasRunning && s.state.Holder == nil && s.hold.State.Number == s.state.Number+1 {
		return nil
	}
	return s.planAgain(ctx, a.Options, q)
}

func (s *Stream) callToApply(ctx context.Context) error {
	return s.Call(ctx, func(p control.Presence) error { return p.Files.Compare(p.Node, s.Config.DisplayName(), s.Files) })
}

// checkFolders refuses to write to a folder of this machine in place of one that the nodes have.
func (s *Stream) checkFolders() error {
	host, _ := os.Hostname() // without one, the nodes count as remote
	here := func(p control.Presence) bool { return p.Host == host }
	if len(s.present) == 0 || len(s.Local.Running) > 0 || slices.ContainsFunc(s.present, here) {
		return nil
	}
	for _, step := range s.Plan.Steps {
		if step.InFolder {
			return change.Refuse("sink %s is in a local folder, and the nodes run on other machines; run the command on one of them, or add --no-wait", step.Sink)
		}
	}
	return nil
}

// execute runs the plans. It repeats those of streams in which a node has committed rows late.
func (a *Apply) execute(ctx context.Context) error {
	var plans []*change.Plan
	for _, s := range a.Streams {
		plans = append(plans, s.Plan)
	}
	err := change.Apply(ctx, plans, func(ctx context.Context) error {
		if err := a.Reload(ctx); err != nil {
			return err
		}
		return a.together(ctx, (*Stream).reload)
	})
	if err != nil || slices.ContainsFunc(plans, (*change.Plan).Preliminary) {
		return err
	}
	rest := *a
	rest.Streams = nil
	err = a.each(func(s *Stream) error {
		if err := s.agree(ctx); err != nil {
			return err
		}
		again := false
		state, err := s.hold.Update(ctx, func(state *control.State) { again, state.Request.Again = again || state.Request.Again, false })
		if err != nil || !again {
			return err
		}
		rest.Streams = append(rest.Streams, s)
		return s.planAgain(ctx, a.Options, state.Request)
	})
	if err != nil || len(rest.Streams) == 0 {
		return err
	}
	return rest.execute(ctx)
}
