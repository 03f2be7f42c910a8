package change

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Task is the part of an apply that a node runs without a user: the steps of one sink that lose nothing.
// It is not stored, so its caller repeats it until it succeeds.
type Task struct {
	Sink   string
	Repair bool   // also for findings, damage and an unfinished rewrite
	Found  []Step // as in Facts
}

// Host runs work in a goroutine that outlives the restarts of the stream which the work asks for. Any other restart
// ends its context. Host returns false if the stream already has such work.
type Host func(stream string, work func(context.Context, Nodes)) (started bool)

// The reasons for which a Task does not run.
var (
	ErrBusy      = errors.New("postponed")
	ErrNeedsUser = errors.New("run `twgd apply`")
)

// Steps is Decide for a task. The facts need the Destination only of its sink.
func (t *Task) Steps(f *Facts) ([]Step, error) {
	i := slices.IndexFunc(f.Sinks, func(k Sink) bool { return k.Name == t.Sink })
	if i < 0 {
		return nil, fmt.Errorf("the stream has no sink %q", t.Sink)
	}
	k := f.Sinks[i]
	edit, asked := f.EditOf(&k), slices.ContainsFunc(t.Found, isRewrite)
	switch {
	case k.Unreachable != "":
		return nil, errors.New(k.Unreachable)
	case k.Paused:
		return nil, fmt.Errorf("%w: the sink is paused", ErrBusy)
	case edit.Pending() || len(k.Changes) > 0 && !asked:
		return nil, fmt.Errorf("an edit is pending (%s); %w", strings.Join(appendNew(edit.Reasons, k.Changes...), ", "), ErrNeedsUser)
	}
	k.Changes = nil // they are those that the task asks for, and no edit of the user's
	if !t.Repair {
		k.Findings = nil
	}
	steps := slices.DeleteFunc(slices.Clone(t.Found), isRewrite)
	switch s := f.rewrite(&k, edit, &Options{}); {
	case len(k.LeftOut) > 0 && (asked || t.Repair && len(s.Reasons) == 0):
		return nil, fmt.Errorf("table %s cannot be inspected: %s", k.LeftOut[0].Table, k.LeftOut[0].Reason)
	case len(s.Reasons) == 0 || !asked && !t.Repair:
	case s.Blocked != "":
		return nil, fmt.Errorf("%s; then %w", s.Blocked, ErrNeedsUser)
	case len(s.Loss) > 0:
		return nil, fmt.Errorf("%s; to accept that, %w with --allow-loss", strings.Join(s.Loss, "; "), ErrNeedsUser)
	default:
		steps = slices.Insert(steps, 0, s)
	}
	return steps, nil
}

func isRewrite(s Step) bool { return s.Kind == Rewrite }

// Run plans the task and runs its steps. The outcome is empty if there were none.
func (t *Task) Run(ctx context.Context, plan func(context.Context, Options) (*Plan, error), o Options) (outcome string, err error) {
	o.Task = t
	if err := o.Nodes.Agree(ctx); err != nil {
		return "", err
	}
	p, err := plan(ctx, o)
	if err != nil {
		return "", err
	}
	defer o.Nodes.SyncCounts(ctx)
	for phase := BeforeReload; phase <= AfterSinks && err == nil; phase++ {
		err = p.run(ctx, phase)
	}
	var outcomes []string
	for _, s := range p.Steps {
		if s.Outcome != "" {
			outcomes = append(outcomes, s.Outcome)
		}
	}
	return strings.Join(outcomes, "; "), errors.Join(err, p.Close())
}
