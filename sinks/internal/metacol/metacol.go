// Package metacol decides which metadata columns typed rows have, and where. It does no I/O.
// docs/internals/adr/0051-configuration-versions.md explains the rules.
package metacol

import (
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Layout describes the metadata columns of a table or file. The zero value has all of them, before the fields.
// The topic, the partition and the offset are never omitted.
type Layout struct {
	Omit record.Parts
	NoID bool // RecordID is omitted too
	Last bool // they come after the fields
}

// RecordID is the column of record ids, and Offset that of offsets.
const RecordID, Offset = "_twg_record_id", "__kafka_offset"

// KeyOnly is what metadata: key omits.
const KeyOnly = record.AllParts &^ record.PartTombstone

var partOfColumn = map[string]record.Parts{
	"__kafka_timestamp":      record.PartTimestamp,
	"__kafka_timestamp_type": record.PartKafka,
	"__kafka_leader_epoch":   record.PartKafka,
	"__kafka_producer_id":    record.PartKafka,
	"__kafka_producer_epoch": record.PartKafka,
	"__kafka_headers":        record.PartHeaders,
	"__kafka_key":            record.PartKey,
	"__kafka_tombstone":      record.PartTombstone,
}

// PartOf returns the part that a column stores, or 0 if no layout omits the column.
func PartOf(name string) record.Parts { return partOfColumn[name] }

// Has reports whether the layout has the columns of a part.
func (l Layout) Has(part record.Parts) bool { return l.Omit&part == 0 }

// HasColumn reports whether the layout has a metadata column.
func (l Layout) HasColumn(name string) bool {
	return l.Has(PartOf(name)) && !(l.NoID && name == RecordID)
}

// reduced reports whether only metadata: source can have produced the layout.
func (l Layout) reduced() bool { return !l.Has(record.PartKafka) && l.Omit != KeyOnly }

// Own reports whether a top-level column is twgd's and not the user's.
func Own(name string) bool {
	return name == column.Extra || strings.HasPrefix(name, "_twg_") || strings.HasPrefix(name, "__kafka_")
}

// Order returns the indexes of a shape's fields in the order of their columns.
func (l Layout) Order(fields []column.Field) []int {
	var users, own []int
	for i, f := range fields {
		if l.Last && Own(f.Name) {
			own = append(own, i)
		} else {
			users = append(users, i)
		}
	}
	return append(users, own...)
}

// Stream is what a sink's options need to know of their stream and file. The zero value has no effect.
type Stream struct {
	Absent record.Parts // from the stream's records
	unset  bool         // the file does not set metadata
}

// Complete is the part of sinks.Completer that concerns the options metadata and metadata_position. Rows of bytes
// have one layout, so it resets the defaults that are meant for typed rows.
func Complete(stream sinks.StreamInfo, given func(key string) bool, typed bool, metadata, position *string) Stream {
	if given == nil {
		given = func(string) bool { return true }
	}
	if !typed && !given("metadata") && *metadata == "source" {
		*metadata = "all"
	}
	if !typed && !given("metadata_position") && *position == "last" {
		*position = "first"
	}
	return Stream{Absent: stream.Absent, unset: typed && !given("metadata")}
}

// Policy holds the options of a sink that choose its layouts.
type Policy struct {
	Metadata string // all (default), key, offset or source
	Position string // first (default) or last
	Latest   bool   // the table has one row per key
	Stream   Stream
}

// Check reports options that rows of bytes cannot follow.
func (p Policy) Check(typed bool, report config.Report) {
	if !typed && (p.Metadata == "key" || p.Metadata == "source" || p.OmitsIDs()) {
		report("metadata", "", p.Metadata+" needs rows: typed; rows: bytes always includes all metadata columns")
	}
	if !typed && p.Position == "last" {
		report("metadata_position", "", "last needs rows: typed; with rows: bytes, the value is the last column")
	}
}

// absent returns what metadata: source omits. Deletes get a key column, so that the result is never KeyOnly.
func (p Policy) absent() record.Parts {
	return p.Stream.Absent &^ record.PartKey.If(p.Stream.Absent == KeyOnly)
}

// OmitsIDs reports whether rows are identified by their topic, partition and offset alone.
func (p Policy) OmitsIDs() bool { return p.Metadata == "offset" }

// New returns the layout of a new destination.
func (p Policy) New() Layout {
	if p.OmitsIDs() { // a replica has no rows for deletes
		return Layout{Omit: KeyOnly | p.Stream.Absent | record.PartTombstone.If(p.Latest), NoID: true, Last: p.Position == "last"}
	}
	return Layout{Omit: KeyOnly.If(p.Metadata == "key") | p.absent().If(p.Metadata == "source"), Last: p.Position == "last"}
}

// Continue returns the layout of further rows in a destination that has the stored one. The position never changes,
// and only metadata: key and offset stop filling a column.
func (p Policy) Continue(stored Layout) Layout {
	l := Layout{Last: stored.Last}
	switch kept := stored.Omit & p.absent(); {
	case p.OmitsIDs():
		l.Omit, l.NoID = KeyOnly|stored.Omit&p.Stream.Absent|record.PartTombstone.If(p.Latest), true
	case p.Metadata == "key":
		l.Omit = KeyOnly | kept.If(stored.reduced())
	case p.Metadata == "source", p.Stream.unset && stored.reduced():
		l.Omit = kept
	}
	return l
}

// ForTable returns the layout of rows for a table. has reports whether it has a column. Last is the configured
// position, since a table orders its columns itself.
func (p Policy) ForTable(has func(name string) bool) Layout {
	if has(RecordID) == p.OmitsIDs() || p.OmitsIDs() && !has(Offset) { // it gets new metadata columns, or is replaced
		return p.New()
	}
	stored := Layout{Omit: record.AllParts, Last: p.Position == "last"}
	for name, part := range partOfColumn {
		stored.Omit &^= part.If(has(name))
	}
	return p.Continue(stored)
}
