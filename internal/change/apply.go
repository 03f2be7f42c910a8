package change

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Plan is the steps of one stream.
type Plan struct {
	Stream string `json:"stream"`
	Steps  []Step `json:"steps"`
	// Notes lists the rows that do not follow earlier edits, or that precede the stream's start. They are not pending.
	Notes []string `json:"notes,omitempty"`
	// Findings has what is known to be wrong with the tables, whether or not a step repairs it.
	Findings []Report `json:"findings,omitempty"`
	Hooks    `json:"-"`
}

// Hooks is the work of a plan that belongs to no single step.
type Hooks interface {
	// Begin stores the edits, so that they are still known when the stored columns and queries no longer show them.
	Begin(context.Context) error
	// Declare stores the declared columns, and makes the nodes use them.
	Declare(context.Context) error
	// Finish writes the backlog of the sinks that were changed. It then returns ErrIncomplete if a repair has found
	// rows that it could not reach.
	Finish(context.Context) error
	// CurrentFindings reads the value of Plan.Findings again.
	CurrentFindings(context.Context) ([]Report, error)
	Close() error
}

// Preliminary reports whether the stream must be planned again after Apply.
func (p *Plan) Preliminary() bool {
	return slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Prerequisite })
}

// ErrIncomplete means that a step has ended without rewriting all of its rows.
var ErrIncomplete = errors.New("some rows were not rewritten")

// Apply runs plans without blocked steps, and sets their outcomes. reload puts the files into effect on all nodes.
// After that, the failure of one sink does not stop the others. If a plan is preliminary, Apply ends before the reload.
func Apply(ctx context.Context, plans []*Plan, reload func(context.Context) error) error {
	for _, p := range plans {
		if err := p.beforeReload(ctx); err != nil {
			return fmt.Errorf("stream %s: %w", p.Stream, err)
		}
	}
	if slices.ContainsFunc(plans, (*Plan).Preliminary) {
		return nil
	}
	if err := reload(ctx); err != nil {
		return err
	}
	var failures []error
	for _, p := range plans {
		if err := p.afterReload(ctx); err != nil {
			failures = append(failures, fmt.Errorf("stream %s: %w", p.Stream, err))
		}
	}
	return errors.Join(failures...)
}

func (p *Plan) beforeReload(ctx context.Context) error {
	if err := p.run(ctx, BeforeReload); err != nil {
		return err
	}
	return p.Begin(ctx)
}

func (p *Plan) afterReload(ctx context.Context) error {
	if err := p.Declare(ctx); err != nil {
		return err
	}
	if err := p.run(ctx, Sinks); err != nil {
		return err
	}
	err := p.Finish(ctx)
	if err != nil && !errors.Is(err, ErrIncomplete) {
		return err
	}
	return errors.Join(err, p.run(ctx, AfterSinks))
}

func (p *Plan) run(ctx context.Context, phase Phase) (failures error) {
	for i := range p.Steps {
		s := &p.Steps[i]
		if s.Phase != phase {
			continue
		}
		outcome, err := s.Run(ctx)
		if s.Outcome = outcome; err != nil && s.Sink != "" {
			err = fmt.Errorf("sink %s: %w", s.Sink, err)
		}
		failures = errors.Join(failures, err)
		if err != nil && (s.Sink == "" || ctx.Err() != nil) {
			break
		}
	}
	return failures
}
