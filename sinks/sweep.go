package sinks

import "context"

// Sweeper is implemented by an Eraser whose rows can outlive an Erase, as in the old snapshots and the
// orphan files of a table.
type Sweeper interface {
	// Sweep searches everything that the sink stores. It is called at the end of each erasure request, also
	// if raw had no match, since an earlier request may have left rows. It may be repeated, and several
	// processes may call it at once. The result's Others are the files that remain; each Key is the file's
	// location, followed by the reason in parentheses.
	Sweep(ctx context.Context, q SweepQuery) (EraseResult, error)
}

// SweepQuery selects the rows of a Sweep.
type SweepQuery struct {
	Filter
	Rows map[Partition]Sought // has an entry for every partition that the request includes

	// Partial means that rows must also meet conditions that the sink cannot evaluate. It must not remove
	// a row only because it passes the filter.
	Partial bool

	// Decide may be set with Partial. It applies the filter and the conditions to a row below Sought.Below. known is
	// false if the row lacks a column that they need.
	Decide func(p Partition, row StoredRow) (selected, known bool, err error)

	// Reported has the keys of the files that earlier requests have left, in ascending order. Such a file
	// counts as a match if its rows cannot be searched. The value in a directory name such as email=jo may be replaced with "...".
	Reported []string

	// Erase removes what it can. Otherwise nothing is changed: Others are the files that would remain, and
	// Rows omits those that Offsets and Older select.
	Erase bool
}
