package upsert

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// This file limits the memory of passes over stored files. A lookup in the Index needs little, and never waits.

const (
	// largeFile is the size from which a pass over a data file needs more memory than a commit is charged with.
	largeFile = 1 << 20
	// passBytesPerRow estimates what a pass holds for each row of a segment.
	passBytesPerRow = 96
	// mostPassBytes suffices for two passes over the largest segments.
	mostPassBytes = 2 * passBytesPerRow * segmentRows
)

// passMemory is shared by all tables of the process.
var passMemory = semaphore.NewWeighted(mostPassBytes)

// withinMemory runs a pass over a data file or its index, once there is memory for it. A pass must not start another.
func withinMemory(ctx context.Context, f tablesink.File, pass func() error) error {
	if f.Size < largeFile {
		return pass()
	}
	bytes := max(passBytesPerRow*min(f.Rows, segmentRows), largeFile)
	if passMemory.Acquire(ctx, bytes) != nil {
		return context.Cause(ctx)
	}
	defer passMemory.Release(bytes)
	return pass()
}
