package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/internal/pause"
	"github.com/stream-arrow/twgd/sinks"
)

// This file lets commands store and accept findings, and withdraw the times of damaged tables.

// Finding describes something that is known to be wrong with a table. Its class is damage, loss or doubt.
type Finding = change.Report

func (s *RawReader) findingLog() standing.Store { return s.Config.forApply().Findings(s.Bucket) }

// namesOf returns what reports call sink i and its tables.
func (s *Config) namesOf(i int, sink sinks.Sink) findings.Names {
	return findings.Names{Stream: s.DisplayName(), Sink: s.Sinks[i].DisplayName(), TableOf: tableNames(sink)}
}

// auditOf returns an audit of the stream, as the log of findings interprets it.
func (s *Config) auditOf(o *audit.Options, r *audit.Report, began time.Time) findings.Audit {
	a := findings.Audit{Options: o, Report: r, Began: began}
	for i := range s.Sinks {
		c := &s.Sinks[i]
		if sinks.KeepsLatest(c.Options) {
			a.Replicas = append(a.Replicas, c.Name)
		}
		if c.From != "" {
			a.Derived = append(a.Derived, c.Name)
		}
	}
	return a
}

// StoreFindings stores the findings of an audit that began at a time, and ends the earlier ones that it has disproved.
// Verify does that itself, and needs no clock to tell which are earlier.
func (s *RawReader) StoreFindings(ctx context.Context, o *audit.Options, r *audit.Report, began time.Time) error {
	before, err := s.findingLog().Load(ctx)
	if err != nil {
		return err
	}
	before.Findings = slices.DeleteFunc(before.Findings, func(f change.Finding) bool { return f.At.After(began) })
	a := s.Config.auditOf(o, r, began)
	_, err = s.findingLog().Record(ctx, a.Check(before))
	return errors.Join(err, s.storeRawDamage(ctx, a))
}

// storeRawDamage stores the corrupt parts of raw, which `twgd apply` refills from the source. They concern no table.
func (s *RawReader) storeRawDamage(ctx context.Context, a findings.Audit) error {
	if s.Config.Sole() {
		return nil
	}
	var found []change.Finding
	for _, f := range a.Report.Findings {
		if stored, _ := a.Stored(f); stored.Sink == "" && stored.Repairable() {
			found = append(found, stored)
		}
	}
	const most = 1000 // beyond which all of raw is checked
	if len(found) > most {
		found = []change.Finding{{Kind: found[0].Kind, Depth: found[0].Depth, At: found[0].At}}
	}
	return s.Config.forApply().Changes(s.Bucket).UpdateFindings(ctx, "", a.Disproves, found)
}

// inspect looks for damage in some tables of a sink. If rows may be missing, it counts them.
func (s *RawReader) inspect(ctx context.Context, search apply.Search) apply.Detection {
	d := s.forApply().Detect(ctx, search)
	if d.Suspect {
		count, err := s.countRows(ctx, slices.Index(s.Config.SinkNames(), search.Sink))
		if err != nil {
			d.Fail("rows may be missing, and could not be counted", err)
			return d
		}
		missing := missingRows(count)
		isOld := func(f change.Finding) bool { return f.Kind == change.OldRowsMissing }
		if slices.ContainsFunc(missing, isOld) {
			if moved, _ := s.forApply().HasMoved(ctx, search.Sink); moved { // after an error, the rows are reported as missing
				missing = slices.DeleteFunc(missing, isOld)
				d.Unchecked = append(d.Unchecked, "the table lacks rows that are older than raw; the sink has moved, and its former table was not searched for them")
			}
		}
		d.Found = append(d.Found, missing...)
		if unchecked := count.Report.Unchecked; len(unchecked) > 0 {
			d.Unchecked = append(d.Unchecked, "rows may be missing, and could not be counted: "+unchecked[0].Text)
		}
	}
	if len(d.Found) == 0 {
		d.Found = d.Doubts
	}
	return d
}

// isDatabase reports whether a sink's tables are in a database. Its users can empty them without changing their coverage.
func isDatabase(sink sinks.Sink) bool {
	can := ability.Of(sink)
	return can.TableRewriter != nil && can.BulkRewriter == nil
}

// countRows audits sink i closely enough to find its missing rows.
func (s *RawReader) countRows(ctx context.Context, i int) (findings.Audit, error) {
	o := audit.Options{Rows: true, Values: sinks.KeepsLatest(s.Config.Sinks[i].Options), Confirm: true, HideValues: true,
		SkipSource: !s.Config.Sole(), SkipSinks: slices.Delete(s.Config.SinkNames(), i, i+1)}
	began := time.Now()
	report, err := s.Audit(ctx, o)
	return s.Config.auditOf(&o, &report, began), err
}

// missingRows returns the findings of an audit about missing rows. An edit that is not applied yet may explain its others.
func missingRows(a findings.Audit) []change.Finding {
	missing := []string{change.Lost, change.RowsMissing, change.OldRowsMissing}
	return slices.DeleteFunc(a.Check(standing.State{}).Found, func(f change.Finding) bool { return !slices.Contains(missing, f.Kind) })
}

// publish stores what a command has found, and withdraws the times of the damaged tables.
func (s *RawReader) publish(ctx context.Context, found []change.Finding) error {
	if len(found) == 0 {
		return nil
	}
	state, err := s.findingLog().Record(ctx, standing.Check{Found: found})
	if err != nil {
		return err
	}
	return s.withdrawTimes(ctx, state.Open())
}

// withdrawTimes withdraws the stored times of the damaged tables, for a command. A running node does so too.
func (s *RawReader) withdrawTimes(ctx context.Context, open findings.List) (failures error) {
	for i := range s.Config.Sinks {
		c := &s.Config.Sinks[i]
		damage := slices.DeleteFunc(slices.Clone(open), func(f change.Finding) bool { return f.Class() != change.Damage || !f.Concerns(c.Name) })
		if len(damage) == 0 || s.Config.whyNoTime(c) != "" {
			continue
		}
		if err := s.withdrawTimesOf(ctx, c, damage); err != nil {
			failures = errors.Join(failures, fmt.Errorf("sink %s: %w", c.DisplayName(), err))
		}
	}
	return failures
}

func (s *RawReader) withdrawTimesOf(ctx context.Context, c *SinkConfig, damage findings.List) (err error) {
	paused, err := pause.List(ctx, s.Bucket, s.Config.Name)
	if _, isPaused := paused[c.Name]; isPaused {
		err = errors.New("it is paused")
	}
	if err != nil {
		return err
	}
	partitions, err := s.Raw.Partitions(ctx)
	if err != nil {
		return err
	}
	sink, err := s.Config.newSink(ctx, s.Bucket, c, sinks.Deps{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, sink.Close()) }()
	tableOf, store := tableNames(sink), ability.Of(sink).TimeStore
	tables := map[string][]record.Partition{}
	for _, p := range partitions {
		tables[tableOf(p.Topic)] = append(tables[tableOf(p.Topic)], p)
	}
	for _, table := range tables {
		if store != nil && len(damage.OfTable(table[0].Topic, tableOf)) > 0 {
			err = errors.Join(err, store.WithdrawCompleteness(ctx, table))
		}
	}
	return err
}

// AcceptFindings accepts the open findings of a kind, and returns them. sink and topic are empty for all. It refuses to
// accept what `twgd apply` can repair.
func (s *RawReader) AcceptFindings(ctx context.Context, kind, sink, topic string) (accepted []Finding, _ error) {
	sink = s.Config.SinkID(sink)
	if sink != "" && !slices.Contains(s.Config.SinkNames(), sink) {
		return nil, &RequestError{Text: fmt.Sprintf("stream %s has no sink %q", s.Config.DisplayName(), sink)}
	}
	selected := func(f change.Finding) bool {
		return f.Kind == kind && (sink == "" || f.Sink == sink) && (topic == "" || f.Topic == topic)
	}
	state, err := s.findingLog().Load(ctx)
	if err != nil {
		return nil, err
	}
	open := slices.DeleteFunc(state.Open(), func(f change.Finding) bool { return !selected(f) })
	if _, known := change.Kinds[kind]; !known && len(open) == 0 {
		return nil, &RequestError{Text: fmt.Sprintf("no finding has the kind %q; `twgd plan` prints the command for each open one", kind)}
	}
	if len(open) > 0 && !slices.ContainsFunc(open, func(f change.Finding) bool { return !f.Repairable() }) {
		return nil, &RequestError{Text: "findings of the kind " + kind + " are repaired from raw, and need no acceptance; run `twgd apply -c FILE`"}
	}
	stored, err := s.findingLog().Accept(ctx, func(f change.Finding) bool { return selected(f) && !f.Repairable() })
	if err == nil {
		err = s.forApply().AcceptMarkers(ctx, stored)
	}
	for _, c := range s.Config.Sinks {
		own := slices.DeleteFunc(slices.Clone(stored), func(f change.Finding) bool { return !f.Concerns(c.Name) })
		accepted = append(accepted, findings.List(own).Describe(findings.Names{Stream: s.Config.DisplayName(), Sink: c.DisplayName(), TableOf: oneTable})...)
	}
	return accepted, err
}
