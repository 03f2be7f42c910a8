package sinks

import "context"

// Rereader is implemented by a Folder that takes unchanged values from raw when no row has them. Its options
// have Keying.Rereads.
type Rereader interface {
	// RereadWith is called before the first Writer is made, unless the stream has no raw.
	RereadWith(Reread)
}

// Reread calls f with the records of p at some offsets, in the form in which a Writer gets them. It leaves out
// those that raw no longer has or that cannot be decoded, and returns the offsets of those that were erased.
// It is safe for concurrent use.
type Reread func(ctx context.Context, p Partition, offsets SpanSet, f func(*Batch) error) (erased SpanSet, _ error)

// RejectNoter is implemented by a Writer that must know of the records that its batches lack.
type RejectNoter interface {
	// NoteRejects is called before each Commit, with all records that were rejected instead of added.
	NoteRejects([]Reject)
}

// FilteredOut is the column.Refusal of a record that a query has filtered out, for a sink with Keying.Rereads and
// rows with column.Unchanged. The record is not rejected, but deletes its key. Its row is null, yet the columns that
// the query selects as they are have its values. The sink must not store these unless the key gets a row again.
//
// On a truncate event, it means that the event has no effect.
const FilteredOut = "filtered out"
