package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/internal/split"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/sinks"
)

// This file warns of what a sink cannot get from a raw store that has lost records to retention.

const outdatedRows = "if a key's records are in several partitions, raw may have lost a later one first, " +
	"and a replica then gets an outdated or deleted row; have the source send such keys again"

// warnOfRetention adds a warning to a step that fills a new sink, or that repairs a replica.
func (a *executor) warnOfRetention(ctx context.Context, step *change.Step) (err error) {
	if step.Kind != change.Fill && step.Kind != change.Rewrite {
		return nil
	}
	var text string
	switch k := a.sink(step.Sink); {
	case step.Kind == change.Fill && len(k.Written) == 0, a.facts.IsNew(k):
		text, err = a.LateSinkWarning(ctx, a.facts.Raw, k.Name)
	case len(k.Findings)+len(k.Damage) > 0:
		var raw map[record.Partition]record.Span
		raw, err = a.extendWholeRoutes(ctx, a.facts.Raw)
		if a.Config.risksOutdatedRows(raw, k.Name) {
			text = outdatedRows
		}
	}
	if text != "" {
		step.Warn(text)
	}
	return err
}

// extendWholeRoutes returns a copy of raw's extents in which the routes that have lost nothing begin at offset 0.
func (s *Reader) extendWholeRoutes(ctx context.Context, raw map[record.Partition]record.Span) (map[record.Partition]record.Span, error) {
	if !s.Config.Retains {
		return raw, nil
	}
	rule := split.Of(s.Config.Source)
	routes := slices.DeleteFunc(slices.Collect(maps.Keys(raw)), func(p record.Partition) bool { return !rule.IsRoute(p.Topic) })
	extended := maps.Clone(raw)
	err := guard.Metered(ctx, guard.Requests, routes, func(ctx context.Context, p record.Partition) (record.Span, error) {
		return s.deletedBefore(ctx, p, raw[p].From)
	}, func(p record.Partition, deleted record.Span) error {
		if deleted.Empty() {
			extended[p] = record.Span{To: raw[p].To}
		}
		return nil
	})
	return extended, err
}

// LateSinkWarning describes what the sinks lack that are added while raw has these offsets, or returns "".
func (s *Reader) LateSinkWarning(ctx context.Context, raw map[record.Partition]record.Span, added ...string) (string, error) {
	raw, err := s.extendWholeRoutes(ctx, raw)
	if err != nil {
		return "", err
	}
	return s.Config.lateSinkWarning(raw, added...), nil
}

// lateSinkWarning takes every offset before an extent for deleted.
func (s *Config) lateSinkWarning(raw map[record.Partition]record.Span, added ...string) string {
	text := "a new sink gets no rows for the records that retention has deleted from raw"
	if s.risksOutdatedRows(raw, added...) {
		text += "; " + outdatedRows
	}
	_, copies := s.Source.(tabledef.Source) // whose offsets begin at 0
	for _, span := range raw {
		if span.From > 0 && copies {
			return fmt.Sprintf("%s; to give it all current rows, run `twgd source copy %s`", text, s.Label)
		} else if span.From > 0 && s.Retains {
			return text
		}
	}
	return ""
}

// risksOutdatedRows reports whether one of the sinks is a replica, and a topic with several partitions has lost records.
func (s *Config) risksOutdatedRows(raw map[record.Partition]record.Span, names ...string) bool {
	isReplica := func(c SinkConfig) bool { return slices.Contains(names, c.Name) && sinks.KeepsLatest(c.Options) }
	if !s.Retains || !slices.ContainsFunc(s.Sinks, isReplica) {
		return false
	}
	partitions := map[string]int{}
	for p, span := range raw {
		if span.To > 0 {
			partitions[p.Topic]++
		}
	}
	for p, span := range raw {
		if span.From > 0 && partitions[p.Topic] > 1 {
			return true
		}
	}
	return false
}

// ExpiredRejects returns those open rejects of sink i that no apply retries, because raw has deleted their records or
// the sink's retain has passed them. It returns none for a stream without raw, whose source has the records.
func (s *Reader) ExpiredRejects(ctx context.Context, i int, all map[record.Partition]unresolved.Rejects) (unresolved.Offsets, error) {
	if s.Config.Sole || len(all) == 0 {
		return nil, nil
	}
	floors, err := s.expiryOf(ctx, &s.Config.Sinks[i])
	if err != nil {
		return nil, err
	}
	expired := unresolved.Offsets{}
	for p, r := range all {
		open := r.Open()
		if open.Len() == 0 {
			continue
		}
		head, err := s.Raw.Head(ctx, p)
		if err != nil {
			return nil, err
		}
		expired[p] = open.Within(record.Span{To: max(head.Genesis, floors.Floor(p))})
	}
	return expired, nil
}

// deletedBefore returns the offsets of a partition that raw has once had, up to end, which raw begins at or after.
// A partition can also begin after offset 0 without any retention.
func (s *Reader) deletedBefore(ctx context.Context, p record.Partition, end int64) (record.Span, error) {
	if end == 0 {
		return record.Span{}, nil
	}
	if split.Of(s.Config.Source).IsRoute(p.Topic) { // it begins at its first record, after offsets of other types
		first, err := s.proofs().FirstEver(ctx, p, s.Raw.Origin)
		return record.Span{From: min(first, end), To: end}, err
	}
	starts, err := s.Raw.FirstOffsets(ctx)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return record.Span{}, err
	}
	start, known := starts[p]
	_, copies := s.Config.Source.(tabledef.Source) // whose offsets begin at 0
	if known || copies || s.Config.Retains {
		return record.Span{From: min(start, end), To: end}, nil
	}
	counts, err := s.proofs().Counts(ctx, p)
	if len(counts) == 0 {
		return record.Span{}, err
	}
	return record.Span{From: min(counts[0].From, end), To: end}, err
}

// DoubtLateReplicas stores a doubt about each replica among the added sinks that has a LateSinkWarning.
func (s *Reader) DoubtLateReplicas(ctx context.Context, raw map[record.Partition]record.Span, added ...string) error {
	var found []change.Finding
	for _, c := range s.Config.Sinks {
		if !slices.Contains(added, c.Name) || !sinks.KeepsLatest(c.Options) || s.Config.lateSinkWarning(raw, c.Name) == "" {
			continue
		}
		for _, p := range slices.SortedFunc(maps.Keys(raw), record.Partition.Compare) {
			deleted, err := s.deletedBefore(ctx, p, raw[p].From)
			if err != nil {
				return err
			}
			if !deleted.Empty() {
				found = append(found, aboutOldRows(change.StartedLate, c.Name, p, deleted))
			}
		}
	}
	return s.recordFindings(ctx, found)
}

// doubtNewReplicas is DoubtLateReplicas for the sinks that a plan fills for the first time.
func (a *executor) doubtNewReplicas(ctx context.Context) error {
	var added []string
	for _, s := range a.steps {
		if (s.Kind == change.Fill || s.Kind == change.Rewrite) && len(a.sink(s.Sink).Written) == 0 && a.facts.IsNew(a.sink(s.Sink)) {
			added = append(added, s.Sink)
		}
	}
	return a.DoubtLateReplicas(ctx, a.facts.Raw, added...)
}
