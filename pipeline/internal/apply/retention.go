package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/sinks"
)

// This file warns of what a sink cannot get from a raw store that has lost records to retention.

const outdatedRows = "if a key's records are in several partitions, raw may have lost a later one first, " +
	"and a replica then gets an outdated or deleted row; have the source send such keys again"

// warnOfRetention adds a warning to a step that fills a new sink, or that repairs a replica.
func (a *executor) warnOfRetention(step *change.Step) {
	if step.Kind != change.Fill && step.Kind != change.Rewrite {
		return
	}
	var text string
	switch k := a.sink(step.Sink); {
	case step.Kind == change.Fill && len(k.Written) == 0, a.facts.IsNew(k):
		text = a.Config.LateSinkWarning(a.facts.Raw, k.Name)
	case len(k.Findings)+len(k.Damage) > 0 && a.Config.risksOutdatedRows(a.facts.Raw, k.Name):
		text = outdatedRows
	}
	if text != "" {
		step.Warn(text)
	}
}

// LateSinkWarning describes what the sinks lack that are added while raw has these offsets, or returns "".
func (s *Config) LateSinkWarning(raw map[record.Partition]record.Span, added ...string) string {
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
