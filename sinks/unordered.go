package sinks

// UnorderedSnapshot is implemented by a Snapshot whose ReadRows yields rows in any order. The audit then
// sorts them in a temporary file, and keeps each distinct RowLayout in memory.
type UnorderedSnapshot interface {
	RowsInAnyOrder()
}
