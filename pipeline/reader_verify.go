package pipeline

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
	"github.com/stream-arrow/twgd/sinks"
)

// Verify is the audit of `twgd audit` and of nodes. Unlike Audit, it confirms its findings, stores them, and repeats the
// earlier ones that it has not disproved. Without a budget, it is that of the command, which also withdraws the times of
// damaged tables and stores its verdicts for the status.
func (s *RawReader) Verify(ctx context.Context, o audit.Options) (audit.Report, error) {
	v, err := s.verify(ctx, o)
	return v.Report, err
}

// verification is the result of verify.
type verification struct {
	audit.Report
	unstored []change.Finding
}

func (s *RawReader) verify(ctx context.Context, o audit.Options) (v verification, err error) {
	o.Confirm, o.Values = true, o.Values || o.Incremental || !o.Since.IsZero()
	if o.Budget > 0 {
		o.HideValues, o.Rules.AcceptGaps = true, true
	}
	a := s.Config.auditOf(&o, &v.Report, time.Now())
	before, unread := s.findingLog().Load(ctx)
	o.Open = before.Open()
	v.Report, err = s.Audit(ctx, o)
	if err != nil {
		return v, err
	}
	note := func(text string, err error) {
		if err != nil {
			v.Notes = append(v.Notes, text+": "+termtext.Line(err.Error()))
		}
	}
	check := a.Check(before)
	check.Found = append(check.Found, s.inspectUnusable(ctx, &v.Report)...)
	if o.Budget == 0 && o.Values {
		check.Found = append(check.Found, s.doubtReplicas(ctx, &v.Report)...)
	}
	after, failure := s.findingLog().Record(ctx, check)
	entry := &after.Number
	if failure != nil {
		after, entry, v.unstored = before.After(check), nil, check.Found
	}
	note("the findings were not stored, so `twgd apply` does not know them; audit again with write access to raw", errors.Join(failure, s.storeRawDamage(ctx, a)))
	var markers gaps.State
	var unlisted error
	if store := s.Config.gapStore(s.Bucket); store != nil && o.Budget == 0 { // background audits accept lost records
		markers, unlisted = store.Load(ctx)
	}
	a.Amend(after, markers, s.Config.DisplayName())
	if unread != nil && failure != nil {
		a.Unchecked(termtext.Line(unread.Error()))
	} else if unlisted != nil {
		a.Unchecked(termtext.Line(unlisted.Error()))
	}
	if o.Budget > 0 {
		return v, nil
	}
	audited := slices.DeleteFunc(after.Open(), func(f change.Finding) bool { return slices.Contains(o.SkipSinks, f.Sink) })
	note("a damaged table still shows a time through which it is complete", s.withdrawTimes(ctx, audited))
	note("the verdict was not stored, so the status does not show it", s.recordVerdicts(ctx, a, after, markers, entry))
	return v, nil
}

// recordVerdicts stores those of a command, given the state that follows it. entry is as in verdicts.Verdict.
func (s *RawReader) recordVerdicts(ctx context.Context, a findings.Audit, after standing.State, markers gaps.State, entry *int64) error {
	results := s.Config.auditResults(a)
	for i := range results {
		results[i].Entry, results[i].Explained = entry, a.Explained(results[i].Sink, after, markers)
	}
	return verdicts.Record(ctx, s.Bucket, s.Config.Name, a.Report, a.Began, results)
}

// inspectUnusable inspects the tables that an audit could not open. Such a table is damaged, or only waits for an edit.
func (s *RawReader) inspectUnusable(ctx context.Context, r *audit.Report) (found []change.Finding) {
	for _, c := range s.Config.Sinks {
		var topics []string
		for _, f := range r.Findings {
			if f.Sink == c.Name && f.Kind == "sink" && f.Remedy != "" {
				topics = append(topics, f.Topic)
			}
		}
		selected := func(topic string) bool { return slices.Contains(topics, topic) || slices.Contains(topics, "") }
		if len(topics) > 0 { // the report has failed anyway, so it need not say what this leaves unchecked
			found = append(found, s.forApply().Detect(ctx, apply.Search{Sink: c.Name, Selected: selected}).Found...)
		}
	}
	return found
}

// doubtReplicas looks for truncated replicas in the databases in which an audit has missed no row.
// It adds a note to the report for each one that it cannot check.
func (s *RawReader) doubtReplicas(ctx context.Context, r *audit.Report) (doubts []change.Finding) {
	for i, c := range s.Config.Sinks {
		passed := func(v audit.SinkVerdict) bool { return v.Name == c.Name && v.Verdict == audit.Accounted }
		if s.Config.Sole() || !sinks.KeepsLatest(c.Options) || !slices.ContainsFunc(r.Sinks, passed) {
			continue
		}
		found, notes := s.doubtReplica(ctx, i)
		doubts = append(doubts, found...)
		r.Notes = append(r.Notes, notes...)
	}
	return doubts
}

// auditResults returns what a `twgd audit` has checked of raw, and of each sink that it has not skipped.
func (s *Config) auditResults(a findings.Audit) (results []verdicts.Result) {
	o, r := a.Options, a.Report
	for _, sink := range append(s.SinkNames(), verdicts.Raw) {
		if slices.Contains(o.SkipSinks, sink) {
			continue
		}
		result := verdicts.Result{Sink: sink, Whole: a.SawAll(sink)}
		result.Extent = verdicts.Extent{Depth: a.Depth(sink), Reach: change.AllRules}
		if o.EndToEnd {
			result.Extent.Reach = change.SourceRecords
		} else if sink == verdicts.Raw && !o.SkipSource {
			result.Extent.Reach = change.SourceOffsets
		}
		result.Nodes.Depth = findings.Audit{Options: &audit.Options{Values: true}}.Depth(sink)
		if s.Audit.EndToEnd {
			result.Nodes.Reach = change.SourceRecords
		}
		if slices.Contains(r.Unverified, sink) { // its rows cannot be read, so only a plain audit can pass
			result = verdicts.Result{Sink: sink, Whole: true, Extent: verdicts.Extent{Reach: change.AllRules}}
		}
		results = append(results, result)
	}
	return results
}
