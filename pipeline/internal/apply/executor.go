package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/period"
	"github.com/stream-arrow/twgd/internal/change/permit"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/split"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// executor runs the steps of one stream. It implements change.Hooks.
type executor struct {
	*Reader
	opt   *change.Options
	facts *change.Facts
	steps []change.Step

	policy
	revisions map[string]revision // of the sinks to which it applies them
	unfilled  []string            // sinks that were changed, and may have a backlog
	unreached []string            // the findings that repairs have stored about old rows, with their remedies
	result    Result              // of all steps so far

	settleForward func(context.Context) error // stores the Forward settings; nil unless it is the plan of a user
}

// policy has all that differs between a plan and the commands that rewrite without one.
type policy struct {
	// declare stores the types of columns in a bucket, which is an overlay for a dry run.
	declare func(context.Context, objstore.Bucket) ([]change.Column, error)
	// direct is the request of `sink rebuild` or `columns retype`. It is nil for a plan, whose steps decide their own.
	direct *Request
}

// pass is a rewrite of one sink, and what its success means.
type pass struct {
	Request
	accepted change.Problems // that do not make it fail
	settles  bool            // no edit is pending afterwards
	kept     bool            // some rows are left as they were
}

func (a *executor) sink(name string) *change.Sink {
	return &a.facts.Sinks[slices.Index(a.Config.sinkNames(), name)]
}

func (a *executor) Begin(ctx context.Context) error {
	if err := a.noteUndeclared(ctx); err != nil {
		return err
	}
	if err := a.storePatterns(ctx); err != nil {
		return err
	}
	if err := a.doubtNewReplicas(ctx); err != nil {
		return err
	}
	for _, s := range a.steps {
		if s.Kind != change.Rewrite || !s.Edit.Pending() {
			continue
		}
		if err := a.Config.Changes(a.Bucket).Begin(ctx, s.Sink, s.Edit); err != nil {
			return err
		}
	}
	return nil
}

func (a *executor) Declare(ctx context.Context) error {
	retypes, err := a.declareColumns(ctx)
	if err != nil {
		return err
	}
	restart, err := a.storeRevisions(ctx)
	if err != nil || !restart && !retypes {
		return err
	}
	return a.opt.Nodes.Reopen(ctx)
}

// declareColumns reports whether a stored column gets another type.
func (a *executor) declareColumns(ctx context.Context) (bool, error) {
	retypes := slices.ContainsFunc(a.steps, func(s change.Step) bool { return s.Kind == change.Retype || len(s.Edit.Retyped) > 0 })
	if !retypes && !slices.ContainsFunc(a.steps, func(s change.Step) bool { return s.Edit.Pending() }) {
		return false, nil
	}
	if err := a.besideErasures(ctx, func() error { return a.alterTables(ctx) }); err != nil {
		return false, err
	}
	if err := permit.Confirm(ctx, a.Config.Name); err != nil {
		return false, err
	}
	columns, err := a.declare(ctx, a.Bucket)
	a.result.Columns = columns
	if err == nil && len(a.facts.Undeclared) > 0 {
		_, err = a.Config.dropUndeclared(ctx, a.Bucket)
	}
	return retypes, err
}

// awaitsErasures reports whether a request to forget delays the steps instead of ending them. Only nodes work on one.
func (a *executor) awaitsErasures() bool { return a.opt.Task == nil && a.opt.Nodes.Running }

// besideErasures repeats work that has yielded to an erasure, once that has found its records.
func (a *executor) besideErasures(ctx context.Context, work func() error) error {
	err := work()
	for a.awaitsErasures() && errors.Is(err, permit.ErrForgetting) {
		a.opt.Progress("waiting until the nodes have found the records of a `twgd forget` request")
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return err
		}
		err = a.checkErasures(ctx)
		if err == nil {
			err = work()
		}
	}
	return err
}

// alterTables prepares the tables for the declared types that are not stored yet.
func (a *executor) alterTables(ctx context.Context) error {
	trial := a.dryRun()
	if columns, err := a.declare(ctx, trial.Bucket); err != nil || len(columns) == 0 {
		return err
	}
	for _, s := range a.steps {
		if s.Kind != change.Rewrite || len(s.Edit.Retyped) == 0 {
			continue
		}
		statements, err := trial.alterAhead(ctx, s.Sink, *cmp.Or(a.direct, new(requestFor(s.Edit, a.opt))))
		a.result.Statements = append(a.result.Statements, statements...)
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *executor) Finish(ctx context.Context) error {
	defer a.opt.Nodes.SyncCounts(ctx)
	err := a.fill(ctx, a.unfilled)
	if err == nil && a.settleForward != nil {
		err = a.settleForward(ctx)
	}
	if err == nil && len(a.unreached) > 0 {
		err = fmt.Errorf("%w: %s", change.ErrIncomplete, strings.Join(a.unreached, "\n"))
	}
	return err
}

func (a *executor) run(ctx context.Context, s *change.Step) (outcome string, err error) {
	if agree := a.opt.Nodes.Agree; agree != nil && s.Sink != "" && a.opt.Task == nil {
		if err := agree(ctx); err != nil {
			return "", err
		}
	}
	switch s.Kind {
	case change.Rewrite:
		err = a.besideErasures(ctx, func() (err error) {
			outcome, err = a.rewrite(ctx, s)
			return err
		})
		return outcome, err
	case change.Keep:
		outcome, err = "existing rows were left as they are", a.keep(ctx, a.sink(s.Sink), s.Edit)
	case change.Fill:
		outcome, err = plural.Count(s.Records, "record")+" loaded", a.fill(ctx, []string{s.Sink})
		if split.Of(a.Config.Source) != nil { // each type spans the offsets of the others
			outcome = "its backlog was loaded"
		}
	case change.Inspect:
		err = fmt.Errorf("%w: %s: %s", change.ErrIncomplete, s.Text, strings.Join(s.Reasons, "; "))
	case change.Configure:
		return a.configure(ctx, a.sink(s.Sink))
	case change.Expire:
		return a.expire(ctx, a.sink(s.Sink))
	case change.Retype, revisionKind: // Declare has done these
		outcome = s.Text
	}
	if err != nil {
		return "", err
	}
	return outcome, nil
}

func (a *executor) keep(ctx context.Context, k *change.Sink, e change.Edit) error {
	leaves := !e.NewRows && !k.AppendOnly
	if leaves && !a.facts.NoRaw {
		if err := a.keepCohorts(ctx, k.Name); err != nil {
			return err
		}
	}
	if k.Reshaped {
		if err := a.switchTable(ctx, k.Name); err != nil {
			return err
		}
		if err := a.opt.Nodes.Reopen(ctx); err != nil {
			return err
		}
		a.unfilled = append(a.unfilled, k.Name)
	}
	remains := k.Remains
	if leaves {
		remains = remains.With(e.Reasons)
	}
	return a.settle(ctx, k, remains, true)
}

// switchTable unblocks a sink that cannot be rewritten, after from or unnest was added or removed.
func (a *executor) switchTable(ctx context.Context, sink string) error {
	derived, err := a.Config.OpenTables(a.Bucket, a.Raw, false)
	if err != nil {
		return err
	}
	defer derived.Close()
	tap := derived.Tap(sink)
	if !tap.Derives() {
		return tables.DropPlans(ctx, a.Bucket, a.Config.Name, sink)
	}
	for p := range a.facts.Raw {
		if err := tap.Replan(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// requestFor returns the rebuild for an edit, or for a repair if none is pending.
// Only an edit may reject a record that has a row.
func requestFor(e change.Edit, o *change.Options) Request {
	return Request{Retyped: e.Retyped, Rekeyed: e.Rekeyed, RekeyedTopics: e.RekeyedTopics, KeepPlans: !e.Pending(), InNode: o.Task != nil, RejectsRemedy: "use --allow-loss",
		Topic: e.Topic, ByTable: e.ByTable, Topics: e.Topics, SpoolDir: o.SpoolDir, AllowRejects: e.Pending() || o.AllowLoss, AllowLoss: o.AllowLoss, Partial: o.Partial,
		FewRejects: e.Pending() && !o.AllowLoss, Former: e.Former, Cleared: e.Cleared, Filled: e.Filled, Converts: e.Converts,
		Progress: o.Progress, SyncCounts: o.Nodes.SyncCounts, Reopen: o.Nodes.Reopen, Log: o.Log}
}

func (a *executor) rewrite(ctx context.Context, s *change.Step) (outcome string, err error) {
	r, err := a.Config.Open(ctx) // an earlier step may have changed raw
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	p, err := a.passOf(ctx, r, s)
	if err != nil {
		return "", err
	}
	began := time.Now()
	known, err := a.Config.Findings(a.Bucket).Load(ctx)
	if err != nil {
		return "", err
	}
	result, err := r.rebuildSink(ctx, s.Sink, p.Request)
	if err == nil {
		err = permit.Confirm(ctx, a.Config.Name)
	}
	if err == nil {
		err = a.endFindings(ctx, r, s.Sink, known, began, &result, p.accepted)
	}
	if err != nil {
		err = errors.Join(err, a.reportIfOvertaken(ctx, s.Sink))
	}
	if errors.Is(err, ability.ErrLoss) && a.direct == nil {
		err = fmt.Errorf("%w: %w", change.ErrIncomplete, err)
	}
	for _, t := range result.leftOut {
		if !a.sink(s.Sink).LeftOut.Has(t.Topics[0]) { // otherwise it has a step of its own
			result.problem("table %s was left out: %s", t.Table, t.Reason)
		}
	}
	a.result.add(result)
	outcome = result.outcome(p.accepted)
	problems := result.causes.Without(p.accepted)
	unreached := a.describeUnreached(s.Sink, result.unreached)
	a.unreached = append(a.unreached, unreached...)
	if len(problems) > 0 && a.direct == nil { // the other commands list them in their result
		err = errors.Join(err, fmt.Errorf("%w: %s", change.ErrIncomplete, strings.Join(append(unreached, problems.String()), "\n")))
	}
	if len(problems) > 0 && a.direct != nil && result.left.KeepsValues() {
		a.result.Problems = append(a.result.Problems, "sink "+s.Sink+": "+result.left.String())
	}
	if err != nil || len(problems) > 0 {
		return outcome, err
	}
	if !s.Optional {
		a.unfilled = append(a.unfilled, s.Sink)
	}
	if p.settles {
		k := a.sink(s.Sink)
		remains := p.remains(k.Remains, s.Edit, result)
		if slices.ContainsFunc(result.unreached, func(f change.Finding) bool { return f.Kind == change.Unmasked }) {
			remains = remains.With([]string{undoneEdit})
		}
		s.Left = ""
		if len(remains.Edits) > 0 {
			s.Left = result.left.String()
		}
		err = a.settle(ctx, k, remains, p.kept)
	}
	return outcome, err
}

// passOf returns the pass of a Rewrite.
func (a *executor) passOf(ctx context.Context, r *Reader, s *change.Step) (_ pass, err error) {
	k, ranged := a.sink(s.Sink), s.Edit.Range != period.Range{}
	if a.direct != nil {
		return a.directPass(k), nil
	}
	p := pass{Request: requestFor(s.Edit, a.opt), accepted: k.Obstacles.Accepted(a.opt.Partial),
		settles: s.Edit.Pending(), kept: ranged}
	p.Fresh = k.Begun == nil
	p.Reaches = s.Edit.Pending() && !ranged
	p.Masks = k.Masking != nil
	p.Narrow, p.Columns = s.Edit.Narrow && s.Edit.Pending(), s.Edit.Columns
	p.Spans, p.Partial = s.Spans, p.Partial || len(k.Obstacles) > 0
	for _, f := range k.Findings { // rows that an interrupted rewrite has passed may have been damaged since
		p.Token = max(p.Token, f.At.Format(time.RFC3339Nano))
	}
	p.Token += k.Settings.Digest()
	for _, found := range a.facts.Found {
		if found.Sink == s.Sink && (found.Edit.Rekeyed || len(found.Edit.Retyped) > 0) {
			p.Token += fmt.Sprint(found.Reasons)
		}
	}
	if ranged {
		p.Spans, err = a.within(ctx, r, s)
	}
	return p, err
}

// within returns the offsets of a step that are in its range.
func (a *executor) within(ctx context.Context, r *Reader, s *change.Step) (change.Spans, error) {
	spans := change.Spans{}
	for p := range a.facts.Raw {
		span, err := s.Edit.Range.Offsets(ctx, r.Raw, p)
		if err != nil {
			return nil, err
		}
		if spans[p] = record.NewSpanSet(span); s.Spans != nil {
			spans[p] = s.Spans[p].Within(span)
		}
	}
	return spans, nil
}
