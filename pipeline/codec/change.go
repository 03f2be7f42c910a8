package codec

import "github.com/stream-arrow/twgd/pipeline/codec/column"

// ChangeOptions say how Debezium's change events are read.
type ChangeOptions struct {
	// Placeholder is the connector's unavailable.value.placeholder.
	Placeholder string
	// Flattened means that a value is the row itself, as ExtractNewRecordState leaves it.
	Flattened bool
	// FillFromBefore takes a value that an update has left out from the field before, if that has it.
	FillFromBefore bool
}

// Change describes a change event of a database row.
type Change struct {
	// Operation is c (create), u (update), r (snapshot read), d (delete), t (truncate) or e (end of
	// a copy). It is 0 for a flattened event.
	Operation byte
	// Unchanged names the fields whose values an update has left out. They are null in the row.
	Unchanged []string
	// Snapshot says whether the event is the first or the last one of a full snapshot of its table.
	Snapshot SnapshotBound
}

// SnapshotBound is the place of an event in a snapshot, according to its field source.snapshot.
type SnapshotBound byte

// The bounds. Debezium marks the only row of a table with just one of them.
const (
	NoBound SnapshotBound = iota
	FirstOfSnapshot
	LastOfSnapshot
)

// ChangeProgram is a Program for change events. It appends the row as it is after the change: a null
// row for a delete, and a row whose columns are all null for a truncate.
type ChangeProgram interface {
	Program
	// Change describes the event of the last successful Append. It is valid until the next Append.
	Change() Change
}

// ReplicaProgram is a ChangeProgram with the additional operations that a copy of the source table needs.
type ReplicaProgram interface {
	ChangeProgram
	// AppendBefore appends the named fields of the row before the change, which match in any case. It
	// appends a null row if the event has none. The event is that of the last successful Append, whose
	// value must not have been modified since.
	AppendBefore(to *column.Batch, fields []string) error
	// AppendPartial is like Append, except that a field which its column cannot hold becomes null.
	AppendPartial(to *column.Batch, value []byte) error
}
