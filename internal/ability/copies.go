package ability

import (
	"context"

	"github.com/stream-arrow/twgd/sinks"
)

// CopySearcher is a sinks.CopyFinder that does not trust the offsets in other programs' files, which may be invented.
type CopySearcher interface {
	// SearchCopies changes nothing. q.Rows has an entry for every partition of the stream. If q.Decide is set, it
	// is called for rows at any offset.
	SearchCopies(ctx context.Context, q sinks.SweepQuery) (Copies, error)
}

// Copies describes the files that other programs have written in a sink's location.
type Copies struct {
	Files    []sinks.OthersFile // that have selected rows, or may have them
	LacksIDs bool               // a row names a record by its offset, and has no id
	Unread   bool               // a file was too large to decode, so only its offsets were compared
}
