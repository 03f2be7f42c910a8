package compare

import "github.com/stream-arrow/twgd/internal/datum"

// Stage is the place of a change event in a full snapshot of its table.
type Stage uint8

// The stages. Debezium gives a table's only row either the first or the last one.
const (
	OutsideSnapshot Stage = iota // including the events of an incremental snapshot
	FirstInSnapshot
	WithinSnapshot
	LastInSnapshot
)

var stages = map[string]Stage{"first": FirstInSnapshot, "first_in_data_collection": FirstInSnapshot, "true": WithinSnapshot,
	"last": LastInSnapshot, "last_in_data_collection": LastInSnapshot}

// Origin is what the field source of one of Debezium's events says about it.
type Origin struct {
	Table string // tells the source's tables apart
	Stage Stage
}

func originOf(op string, source datum.Value) Origin {
	o := Origin{Table: source.Member("db").Text + "\x00" + source.Member("schema").Text + "\x00" + source.Member("table").Text + source.Member("collection").Text}
	if op == "r" {
		o.Stage = stages[source.Member("snapshot").Text]
	}
	return o
}
