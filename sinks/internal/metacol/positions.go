package metacol

import (
	"fmt"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// A table with a row for each record and without ids finds rows by topic name, partition number and offset. These
// repeat when a topic is created again or its log is truncated. Such a table takes each position only once, or
// erasures and rebuilds would remove the rows of other records.

// NeedsUniquePositions reports whether a table's rows have nothing but their positions to tell them apart. The rows of
// a replica also have versions.
func (p Policy) NeedsUniquePositions() bool { return p.OmitsIDs() && !p.Latest }

// CheckPositions returns a Blocked error if two partitions would have the same position in a table. hasTwin reports
// whether the table covers some of the offsets for another partition with the topic name and number of p.
func CheckPositions(added map[record.Partition]record.SpanSet, hasTwin func(p record.Partition, within record.Span) (bool, error)) error {
	for p, set := range added {
		spans := set.Spans()
		if len(spans) == 0 {
			continue
		}
		within := spans[0].Hull(spans[len(spans)-1])
		twin, err := hasTwin(p, within)
		if err != nil {
			return err
		}
		for other, offsets := range added {
			twin = twin || other != p && other.Topic == p.Topic && other.Number == p.Number && offsets.Overlaps(within)
		}
		if twin {
			return &sinks.Error{Kind: sinks.Blocked, Reason: fmt.Sprintf("offsets %v of %v are also those of another topic or generation with this name, "+
				"and with metadata: offset the table cannot tell their rows apart; set metadata: key, and run `twgd apply`", within, p)}
		}
	}
	return nil
}
