package compare

import (
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// Stage is the place of a change event in a full snapshot of its table.
type Stage uint8

// The stages. Debezium gives a table's only row either the first or the last one.
const (
	OutsideSnapshot Stage = iota // including the events of an incremental snapshot
	FirstInSnapshot
	WithinSnapshot
	LastInSnapshot
	Unmarked // the record may be a flattened event, and does not tell
)

var stages = map[string]Stage{"first": FirstInSnapshot, "first_in_data_collection": FirstInSnapshot, "true": WithinSnapshot,
	"last": LastInSnapshot, "last_in_data_collection": LastInSnapshot}

// Origin is what the field source of one of Debezium's events says about it.
type Origin struct {
	Table  string // tells the source's tables apart; empty if the record is no such event
	Stage  Stage
	Closes bool // it is the last record of the snapshot of all tables
	// Flattened means that the record has the fields which ExtractNewRecordState adds. That transform drops truncates.
	Flattened bool
}

// UnnamedTable is the Table of an event that does not name one.
const UnnamedTable = "\x00\x00"

// originOf interprets an event's operation. source returns a member of its field source.
func originOf(op string, source func(name string) datum.Value) Origin {
	o := Origin{Table: source("db").Text + "\x00" + source("schema").Text + "\x00" + source("table").Text + source("collection").Text}
	if op == "r" {
		mark := source("snapshot").Text
		o.Stage = stages[mark]
		o.Closes = mark == "last"
	}
	return o
}

// isDebeziumHeader reports whether a header is one of those that Debezium 3 gives every record.
func isDebeziumHeader(h record.Header) bool { return strings.HasPrefix(h.Key, "__debezium.") }

// flattenedOrigin returns the Origin of a row from the fields that ExtractNewRecordState adds on request. key is its decoded key.
func flattenedOrigin(fields []field, key datum.Value, headers []record.Header, u schema.Unwrapping) Origin {
	added := map[string]datum.Value{} // by their names in the event
	suspected := u.Connect || u.Flattened || u.ReplacesOnSnapshot || slices.ContainsFunc(headers, isDebeziumHeader)
	for i := range fields {
		f := &fields[i]
		if f.Name == column.RecordType {
			suspected = suspected || strings.HasSuffix(f.Text, ".Value") // Debezium's name for the record of a row
		} else if name, isAdded := strings.CutPrefix(f.Name, "__"); isAdded {
			added[strings.TrimPrefix(name, "source_")] = f.Value
		}
	}
	op, hasOperation := added["op"]
	_, hasMark := added["snapshot"]
	_, hasDeleted := added["deleted"]
	switch {
	case hasOperation && (hasMark || op.Text != "r"): // only a read can be part of a snapshot
		o := originOf(op.Text, func(name string) datum.Value { return added[name] })
		o.Table += key.Member("__dbz__physicalTableIdentifier").Text // by which a router keeps merged tables apart
		o.Flattened = true
		return o
	case suspected || hasOperation || hasMark || hasDeleted:
		return Origin{Table: UnnamedTable, Stage: Unmarked}
	}
	return Origin{}
}
