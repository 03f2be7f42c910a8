package audit

import (
	"context"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
)

// This file accounts for the rows that the option retain deletes from a table.

// expiryFacts describes the expired rows of one sink.
type expiryFacts struct {
	rowstate.Expiry
	configured bool             // the sink has the option retain
	overdue    int64            // rows that should have been deleted
	lingering  expiry.Lingering // old rows that cannot expire yet
	err        error            // why they could not be counted
}

// readFloors adds the expired offsets of sink i to those that it has deleted.
func (a *auditor) readFloors(ctx context.Context, i int) error {
	s := a.Sinks[i]
	if ability.RowExpirerOf(s.Sink) == nil || a.Reread != nil {
		return nil
	}
	floors, err := rowstate.Sink{Bucket: a.Bucket, Stream: a.Stream, Name: s.Name}.Expiry(ctx, s.Retain)
	a.facts.Sinks[i].expiry = &expiryFacts{Expiry: floors, configured: s.Retain > 0}
	for _, f := range a.allPartitions() {
		f.Sinks[i].Deleted.To = max(f.Sinks[i].Deleted.To, floors.Floor(f.Partition))
	}
	return err
}

// floor returns the offset below which retain has given up the rows of sink i, or 0 if they cannot be read.
func (a *auditor) floor(i int, f *PartitionFacts) int64 {
	s := a.facts.Sinks[i]
	if s.expiry == nil || !s.readable() || f.Sinks[i].unusable != "" {
		return 0
	}
	return s.expiry.Floor(f.Partition)
}

// rereadDeleted adds the files or rows that sink i has deleted since the audit began.
func (a *auditor) rereadDeleted(ctx context.Context, i int, f *PartitionFacts) {
	a.readDeleted(asof.Now(ctx), i, f)
	if s := a.Sinks[i]; s.Retain > 0 {
		floor, err := expiry.Store{Bucket: a.Bucket, Stream: a.Stream, Sink: s.Name}.Highest(ctx, f.Partition)
		a.sinkFault(i, err)
		f.Sinks[i].Deleted.To = max(f.Sinks[i].Deleted.To, floor)
	}
}

// countOverdue counts the rows that expiry should have deleted, if the audit counts rows.
func (a *auditor) countOverdue(ctx context.Context) {
	for i, s := range a.facts.Sinks {
		if !a.Rows || s.expiry == nil || !s.readable() {
			continue
		}
		floors := map[record.Partition]int64{}
		for _, f := range a.facts.Partitions {
			if floor := s.expiry.Overdue(f.Partition); floor > 0 && f.Sinks[i].unusable == "" {
				floors[f.Partition] = floor
			}
		}
		found, err := expiry.Count(ctx, a.Sinks[i].Sink, floors)
		s.expiry.overdue = found.Rows
		s.expiry.err = err
		if err == nil && s.expiry.configured && !a.Incremental { // the status has this count, which scans the table
			s.expiry.lingering, s.expiry.err = a.countLingering(ctx, i)
		}
	}
}

// countLingering counts the old rows of sink i that no floor has passed.
func (a *auditor) countLingering(ctx context.Context, i int) (expiry.Lingering, error) {
	s := a.Sinks[i]
	period, err := expiry.Store{Bucket: a.Bucket, Stream: a.Stream, Sink: s.Name}.Period(ctx, s.Retain)
	if period == 0 || err != nil {
		return expiry.Lingering{}, err
	}
	floors := map[record.Partition]int64{}
	for _, f := range a.facts.Partitions {
		if f.Sinks[i].unusable == "" {
			floors[f.Partition] = a.facts.Sinks[i].expiry.Deleting(f.Partition)
		}
	}
	return expiry.CountLingering(ctx, s.Sink, floors, expiry.LingeringBefore(period))
}

// overdueRows reports the result of countOverdue.
func (j *judge) overdueRows() {
	for _, s := range j.facts.Sinks {
		switch {
		case s.expiry == nil:
		case s.expiry.err != nil:
			j.unchecked(Finding{Kind: "sink", Sink: s.Name}, "the expired rows of sink %s were not counted: %s", s.Name, reason(s.expiry.err))
		case s.expiry.overdue > 0:
			text := "sink " + s.Name + " still has " + plural.Count(s.expiry.overdue, "row") + " older than retain; " +
				"a running node or `" + j.command("run --once") + "` deletes them, and otherwise the status says why it cannot"
			j.report.Findings = append(j.report.Findings, Finding{Kind: "overdue", Sink: s.Name, Count: s.expiry.overdue, Text: text})
		}
		if s.expiry != nil {
			j.lingeringRows(s.Name, s.expiry.lingering)
		}
	}
}

// lingeringRows fails only a strict audit, because a late record is enough to leave such a row.
func (j *judge) lingeringRows(sink string, found expiry.Lingering) {
	if found.Rows > 0 {
		j.strictly(Finding{Kind: "overdue", Sink: sink, Count: found.Rows}, "sink %s: %s", sink, found.Describe(j.command("forget")))
	}
	if found.Undated {
		j.note("sink %s: %s", sink, expiry.UndatedNote)
	}
}

// adviceOnOldRows tells a user who deletes the sink's old rows on purpose what to do.
func (s SinkFacts) adviceOnOldRows() string {
	switch {
	case s.expiry == nil:
		return "set the sink's expect_rows_for"
	case s.expiry.configured:
		return "apply a retain that includes them"
	}
	return "set the sink's retain"
}
