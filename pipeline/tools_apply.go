package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/period"
	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// applier runs the steps of one stream. It implements change.Hooks.
type applier struct {
	*RawReader
	opt   *change.Options
	began time.Time
	facts *change.Facts
	steps []change.Step

	unfilled []string // sinks that were changed, and may have a backlog
}

func (a *applier) sink(name string) *change.Sink {
	return &a.facts.Sinks[slices.Index(a.Config.SinkNames(), name)]
}

func (a *applier) Begin(ctx context.Context) error {
	for _, s := range a.steps {
		if s.Kind != change.Rewrite || !s.Edit.Pending() {
			continue
		}
		if err := a.Config.changes(a.Bucket).Begin(ctx, s.Sink, s.Edit); err != nil {
			return err
		}
	}
	return nil
}

func (a *applier) Declare(ctx context.Context) error {
	retypes := slices.ContainsFunc(a.steps, func(s change.Step) bool { return s.Kind == change.Retype || len(s.Edit.Retyped) > 0 })
	if !retypes && !slices.ContainsFunc(a.steps, func(s change.Step) bool { return s.Edit.Pending() }) {
		return nil
	}
	if err := a.alterTables(ctx); err != nil {
		return err
	}
	if _, err := a.Config.redeclare(ctx, a.Bucket); err != nil || !retypes {
		return err
	}
	return a.opt.Nodes.Reopen(ctx)
}

// alterTables prepares the tables for the declared types that are not stored yet.
func (a *applier) alterTables(ctx context.Context) error {
	trial := a.dryRun()
	if columns, err := a.Config.redeclare(ctx, trial.Bucket); err != nil || len(columns) == 0 {
		return err
	}
	for _, s := range a.steps {
		if s.Kind != change.Rewrite || len(s.Edit.Retyped) == 0 {
			continue
		}
		if _, err := trial.alterAhead(ctx, s.Sink, requestFor(s.Edit, a.opt)); err != nil {
			return err
		}
	}
	return nil
}

func (a *applier) Finish(ctx context.Context) error {
	defer a.opt.Nodes.SyncCounts(ctx)
	return a.fill(ctx, a.unfilled)
}

func (a *applier) run(ctx context.Context, s *change.Step) (outcome string, err error) {
	switch s.Kind {
	case change.Rewrite:
		return a.rewrite(ctx, s)
	case change.Keep:
		outcome, err = "existing rows were left as they are", a.keep(ctx, a.sink(s.Sink))
	case change.Fill:
		outcome, err = plural.Count(s.Records, "record")+" loaded", a.fill(ctx, []string{s.Sink})
	case change.Retype: // Declare has stored all types
		outcome = s.Text
	}
	if err != nil {
		return "", err
	}
	return outcome, nil
}

func (a *applier) keep(ctx context.Context, k *change.Sink) error {
	if k.Reshaped {
		if err := a.switchTable(ctx, k.Name); err != nil {
			return err
		}
		if err := a.opt.Nodes.Reopen(ctx); err != nil {
			return err
		}
		a.unfilled = append(a.unfilled, k.Name)
	}
	return a.Config.changes(a.Bucket).Settle(ctx, k.Name, k.Settings, true)
}

// switchTable unblocks a sink that cannot be rewritten, after from or unnest was added or removed.
func (a *applier) switchTable(ctx context.Context, sink string) error {
	derived, err := a.Config.openTables(a.Bucket, a.Raw, false)
	if err != nil {
		return err
	}
	defer derived.close()
	tap := derived.tap(sink)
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
func requestFor(e change.Edit, o *change.Options) rebuildRequest {
	return rebuildRequest{Retyped: e.Retyped, Rekeyed: e.Rekeyed, KeepPlans: !e.Pending(), InNode: o.Task != nil, RebuildOptions: RebuildOptions{
		Topic: e.Topic, SpoolDir: o.SpoolDir, AllowRejects: e.Pending() || o.AllowLoss, AllowLoss: o.AllowLoss, Partial: o.Partial,
		Progress: o.Progress, SyncCounts: o.Nodes.SyncCounts, Reopen: o.Nodes.Reopen, Log: o.Log}}
}

func (a *applier) rewrite(ctx context.Context, s *change.Step) (outcome string, err error) {
	r, err := OpenRaw(ctx, a.Config) // an earlier step may have changed raw
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	k, q, ranged := a.sink(s.Sink), requestFor(s.Edit, a.opt), s.Edit.Range != period.Range{}
	q.Spans, q.Partial = s.Spans, q.Partial || len(s.Stays) > 0
	for _, f := range k.Findings { // rows that an interrupted rewrite has passed may have been damaged since
		q.Token = max(q.Token, f.At.Format(time.RFC3339Nano))
	}
	q.Token += k.Settings.Digest()
	for _, found := range a.facts.Found {
		if found.Sink == s.Sink && (found.Edit.Rekeyed || len(found.Edit.Retyped) > 0) {
			q.Token += fmt.Sprint(found.Reasons)
		}
	}
	if ranged {
		if q.Spans, err = a.within(ctx, r, s); err != nil {
			return "", err
		}
	}
	result, err := r.rebuildSink(ctx, s.Sink, q)
	outcome, problems := summarizeRewrite(result, acceptedObstacles(s, a.opt))
	if len(problems) > 0 {
		err = errors.Join(err, fmt.Errorf("%w: %s", change.ErrIncomplete, strings.ReplaceAll(strings.Join(problems, "; "), "--allow-rejects", "--allow-loss")))
	}
	if err != nil {
		return outcome, err
	}
	if !s.Optional {
		a.unfilled = append(a.unfilled, s.Sink)
	}
	if !ranged && (a.opt.Task == nil || a.opt.Task.Repair) {
		err = a.clearFindings(ctx, s.Sink, a.began)
	}
	if err == nil && s.Edit.Pending() {
		err = a.Config.changes(a.Bucket).Settle(ctx, s.Sink, k.Settings, ranged)
	}
	return outcome, err
}

// within returns the offsets of a step that are in its range.
func (a *applier) within(ctx context.Context, r *RawReader, s *change.Step) (change.Spans, error) {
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

// acceptedObstacles returns those that do not make a step fail. Nothing can be done about rows that raw no longer has,
// but another program's file may be the very damage that a repair is for.
func acceptedObstacles(s *change.Step, o *change.Options) []string {
	if o.Partial {
		return s.Stays
	}
	return slices.DeleteFunc(slices.Clone(s.Stays), func(text string) bool { return strings.Contains(text, rebuild.OthersFiles) })
}

// summarizeRewrite moves the problems that the plan has announced into the outcome.
func summarizeRewrite(r RebuildResult, announced []string) (outcome string, problems []string) {
	problems = r.Problems
	for _, s := range r.Sinks {
		outcome = plural.Count(s.Rows, "row") + " rewritten"
		if s.Repaired > 0 {
			outcome += fmt.Sprintf(" (%d previously rejected)", s.Repaired)
		}
		if s.Rejected > 0 {
			outcome += fmt.Sprintf(", %s rejected (%d had a row)", plural.Count(s.Rejected, "record"), s.Removed)
		}
		if s.Misfits > 0 {
			outcome += ", " + plural.Count(s.Misfits, "value") + " without a matching column"
		}
		problems = append(problems, s.Problems...)
	}
	if outcome != "" && len(announced) > 0 {
		outcome += "; not rewritten: " + strings.Join(announced, "; ")
	}
	return outcome, slices.DeleteFunc(problems, func(text string) bool {
		return slices.ContainsFunc(announced, func(known string) bool {
			known, _, _ = strings.Cut(known, ", which has") // the offsets of raw, which grows
			before, after, _ := strings.Cut(known, rebuild.Uncounted)
			return strings.Contains(text, before) && strings.Contains(text, after)
		})
	})
}

// clearFindings removes those of the audits that began before a sink's rewrite.
func (s *RawReader) clearFindings(ctx context.Context, sink string, began time.Time) error {
	return s.Config.changes(s.Bucket).UpdateFindings(ctx, sink, func(f change.Finding) bool { return !f.At.After(began) }, nil)
}

// rebuildAndSettle is the rebuild of a released command. If it rewrites all rows, it also ends the sink's pending step.
func (s *RawReader) rebuildAndSettle(ctx context.Context, sink string, q rebuildRequest) (RebuildResult, error) {
	i, began := slices.Index(s.Config.SinkNames(), sink), time.Now()
	if i < 0 || q.Topic+q.From+q.To != "" {
		return s.rebuildSink(ctx, sink, q)
	}
	derived, err := s.Config.openTables(s.Bucket, s.Raw, true)
	if err != nil {
		return RebuildResult{}, err
	}
	f, _, err := s.Config.storedFacts(ctx, s.Bucket, derived)
	if err := errors.Join(err, derived.close()); err != nil {
		return RebuildResult{}, err
	}
	k := &f.Sinks[i]
	if q.Rekeyed = f.EditOf(k).Rekeyed; k.Begun != nil {
		q.Retyped, q.KeepPlans = slices.Concat(q.Retyped, k.Begun.Retyped), false
	}
	result, err := s.rebuildSink(ctx, sink, q)
	if err != nil || !result.Complete {
		return result, err
	}
	defer q.withDefaults().SyncCounts(ctx)
	kept := k.Kept && q.KeepPlans && !slices.ContainsFunc(k.Written, func(old change.Settings) bool { return old[change.Query] != k.Settings[change.Query] })
	return result, errors.Join(s.clearFindings(ctx, sink, began), s.Config.changes(s.Bucket).Settle(ctx, sink, k.Settings, kept))
}
