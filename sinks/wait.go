package sinks

import "context"

// Wait describes records of one partition that need other rows, for example because of a foreign key.
type Wait struct {
	Offsets SpanSet // not empty
	Cause   string  // of the first; it has no values
}

// Waiter is implemented by a sink whose receipts may have waiting records.
type Waiter interface {
	// Waited returns offsets that a commit has left out. Those that are not covered by now still wait.
	Waited(ctx context.Context, p Partition) (SpanSet, error)
}
