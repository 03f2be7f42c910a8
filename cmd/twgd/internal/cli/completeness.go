package cli

import (
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
)

// This file shows through what time tables are complete.

// describeCompleteness returns the time of a table, and what holds it back.
func describeCompleteness(c pipeline.Completeness) string {
	text := "not known to be complete through any time"
	if !c.Through.IsZero() {
		text = "complete through " + c.Through.UTC().Format(time.RFC3339)
	}
	if c.HeldBy == "" {
		return text
	}
	return text + ": " + termtext.Line(c.HeldBy)
}

// lateAfter is the age from which the status says what holds a time back. Every busy table lacks its latest records.
const lateAfter = 10 * time.Minute

// completenessLines returns the lines of `twgd status` and `twgd top` about the times of a stream's sinks.
func completenessLines(s *pipeline.Status, now time.Time) (lines []string) {
	if len(s.Sinks) > 0 && !slices.ContainsFunc(s.Sinks, func(k pipeline.SinkStatus) bool { return !k.Unsupported }) {
		return []string{"complete through: " + termtext.Line(s.Sinks[0].HeldBy)}
	}
	for _, k := range s.Sinks {
		c := k.Completeness
		if now.Sub(c.Through) < lateAfter {
			c.HeldBy = ""
		}
		if slices.ContainsFunc(k.Findings, isDamage) && !c.Unsupported { // which have their own lines
			c.HeldBy = "a table is damaged"
		}
		if !c.Unsupported && (!c.Through.IsZero() || c.HeldBy != "") {
			lines = append(lines, k.Name+": "+describeCompleteness(c))
		}
	}
	return lines
}

// completeThrough is the cell of a table's time in a list.
func completeThrough(t *pipeline.SinkTable) string {
	if t.Through.IsZero() {
		return "-"
	}
	return t.Through.UTC().Format(time.RFC3339)
}

// completeAge is the same cell where there is little room.
func completeAge(t *pipeline.SinkTable, now time.Time) string {
	if t.Through.IsZero() {
		return "-"
	}
	return duration(new(max(now.Sub(t.Through), 0).Seconds())) + " ago"
}
