package apply

import "github.com/stream-arrow/twgd/internal/record"

// outdatedRows describes the risk of filling a replica from a raw store whose partitions have expired unevenly.
const outdatedRows = "if a key's records are in several partitions, raw may have lost a later one first, " +
	"and a replica then gets an outdated or deleted row; have the source send such keys again"

// hasPartitionedTopic reports whether raw has had records in several partitions of one topic.
func hasPartitionedTopic(raw map[record.Partition]record.Span) bool {
	seen := map[string]bool{}
	for p, span := range raw {
		if span.To > 0 && seen[p.Topic] {
			return true
		}
		seen[p.Topic] = seen[p.Topic] || span.To > 0
	}
	return false
}
