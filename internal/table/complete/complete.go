// Package complete defines what it means that a table is complete through a time, and the hooks with which sources and
// sinks take part. Package pipeline/internal/completeness uses them.
//
// A table is complete through T if it covers every offset that the source had at T, from the table's first offset on.
// Like every position in twgd, that time may lag but must never lead.
package complete

import (
	"time"

	"github.com/stream-arrow/twgd/internal/record"
)

// Coverage has the offsets that one sink has committed to a table.
type Coverage = map[record.Partition]record.SpanSet

// Needs has, for each partition, the span from raw's first offset to the source's end at some time.
type Needs = Compact[record.Span]

// Cut has the offsets that one table must cover to be complete through a time. The zero value is never reached. Its map
// does not change.
type Cut struct {
	Time  time.Time
	Needs Needs
	// Excused has the lost offsets that an operator has accepted. The coverage may lack them.
	Excused Coverage
}

// Lacks returns the offsets of a partition that keep a table from reaching the cut. They include holes before raw's
// first offset, which a backup that is older than raw leaves.
func (c Cut) Lacks(p record.Partition, covered record.SpanSet) record.SpanSet {
	need := c.Needs.Of(p)
	if spans := covered.Spans(); len(spans) > 0 {
		need.From = min(need.From, spans[0].From)
	}
	return record.NewSpanSet(covered.Missing(need)...).Difference(c.Excused[p])
}

// ReachedBy reports whether a table with this coverage is complete through the cut's time.
func (c Cut) ReachedBy(coverage Coverage) bool {
	return c.reached(func(p record.Partition) record.SpanSet { return coverage[p] })
}

// ReachedIn is ReachedBy for the coverage of a version.
func (c Cut) ReachedIn(v Version) bool { return c.reached(v.Coverage.Of) }

func (c Cut) reached(covered func(record.Partition) record.SpanSet) bool {
	for p := range c.Needs.Partitions() {
		if c.Lacks(p, covered(p)).Len() > 0 {
			return false
		}
	}
	return !c.Time.IsZero()
}

// Prefix starts the keys under which Iceberg and Delta tables store their times.
const Prefix = "twgd.complete-through."

// Key returns the key of one sink's time.
func Key(stream, sink string) string { return Prefix + stream + "." + sink }

// Unknown is the stored value that withdraws the times of earlier versions. It is a valid time, so that the comparisons
// of readers need no special case.
const Unknown = "1970-01-01T00:00:00Z"

// Format returns the stored form of a time, which is rounded down to a second.
func Format(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Parse reads a stored time. It returns the zero time for Unknown, and for a text that is no time.
func Parse(text string) time.Time {
	t, err := time.Parse(time.RFC3339, text)
	if err != nil || t.Unix() <= 0 {
		return time.Time{}
	}
	return t.UTC()
}

// Next returns the value that a commit stores, given that of its parent. coverage is that of the new version.
func Next(inherited string, cut Cut, coverage Coverage) string {
	if cut.Time.After(Parse(inherited)) && cut.ReachedBy(coverage) {
		return Format(cut.Time)
	}
	return inherited
}
