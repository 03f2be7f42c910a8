package sinks

import "context"

// UnorderedSnapshot is implemented by a Snapshot whose ReadRows yields rows in any order. The audit then
// sorts them in a temporary file, and keeps each distinct RowLayout in memory.
type UnorderedSnapshot interface {
	RowsInAnyOrder()
}

// ForeignRowCounter is implemented by a Snapshot whose table can have rows that no record has written.
type ForeignRowCounter interface {
	// RowsOutside counts the rows that name no topic, or that name the topic of p but no offset of p.
	RowsOutside(ctx context.Context, p Partition) (int64, error)
}

// TableIdentifier is implemented by a Folder that can tell a table from an earlier one with the same name.
type TableIdentifier interface {
	// TableID returns a value that changes when the topic's table is created again. It is empty if there is no table.
	TableID(ctx context.Context, topic string) (string, error)
}
