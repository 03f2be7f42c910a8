package tablesink

import (
	"context"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// This file hides the latency of a bucket from the search for rows.

// OpenForSearch is Open for a caller that reads the topic, the partition and the offset of each row group. These columns
// are adjacent, and the first two are tiny, so one request usually fetches all three.
func (v Finder) OpenForSearch(ctx context.Context, e File) (*parquetfile.File, error) {
	v.Store = &extendedReads{store: v.Store, size: e.Size}
	return v.Open(ctx, e)
}

// A read of up to tinyRead bytes is extended to extendedRead.
const (
	tinyRead     = 4 << 10
	extendedRead = 128 << 10
)

// extendedReads reads one file. It extends tiny reads, and answers later ones from what they have fetched.
type extendedReads struct {
	store parquetfile.Ranger
	size  int64 // of the file

	at      int64 // where fetched begins in the file
	fetched []byte
}

// ReadRange implements parquetfile.Ranger.
func (r *extendedReads) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	if start := off - r.at; n > 0 && start >= 0 && start+n <= int64(len(r.fetched)) {
		return r.fetched[start : start+n], nil
	}
	if n <= 0 || n > tinyRead || off+n > r.size {
		return r.store.ReadRange(ctx, key, off, n)
	}
	fetched, err := r.store.ReadRange(ctx, key, off, min(extendedRead, r.size-off))
	if err != nil {
		return nil, err
	}
	r.at = off
	r.fetched = fetched
	return fetched[:min(n, int64(len(fetched)))], nil
}

// These bound the files that are indexed at a time.
const (
	indexesAtOnce = 8
	indexedRow    = 100     // bytes of memory for each row of the row group that is being indexed
	ownRowGroup   = 100_000 // about the rows of a row group that twgd has written; another engine's may be the whole file
)

// locateAll passes the rows of each file at some offsets to use, in the order of the files. It indexes several files at once.
func (s *Scan) locateAll(ctx context.Context, offsets Spans, use func(File, located) error) error {
	window := guard.Window[File]{Items: indexesAtOnce, Bytes: guard.Budget(), Size: func(e File) int64 {
		if e.Foreign {
			return e.Rows * indexedRow
		}
		return min(e.Rows, ownRowGroup) * indexedRow
	}}
	return guard.InOrder(ctx, window, s.Files, func(ctx context.Context, e File) (located, error) { return s.locate(ctx, e, offsets) }, use)
}
