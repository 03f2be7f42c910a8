package raw

import (
	"os"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/process/scratch"
)

// ring is the file of an objectCache, in which the newest bytes overwrite the oldest. Its positions keep growing when the
// file starts again, so a position alone tells whether its bytes are still there. The cache's mutex guards store.
type ring struct {
	dir   string
	limit int64 // bytes in the file

	file   *os.File // nil before the first body, and if it cannot be made
	failed bool
	full   bool // the last write to the file has failed

	end atomic.Int64 // the position behind the newest body; it advances before that is written
}

// keptBody is a part of a ring: a page of an object's body, its index, or its description. The zero value is not kept.
type keptBody struct {
	ring     *ring
	at, size int64
}

// store writes bytes over the oldest ones. It returns the zero value if that fails.
func (r *ring) store(body []byte) keptBody {
	if r.file == nil && !r.failed {
		f, err := scratch.File(r.dir)
		r.file, r.failed = f, err != nil
	}
	before, size := r.end.Load(), int64(len(body))
	if r.file == nil || size > r.limit {
		return keptBody{}
	}
	at := before
	if room := r.limit - at%r.limit; size > room {
		at += room
	}
	r.end.Store(at + size)
	_, err := r.file.WriteAt(body, at%r.limit)
	r.full = err != nil
	if r.full && at+size <= r.limit { // nothing was overwritten, and a full disk must not push older bodies out
		r.end.Store(before)
	}
	if r.full {
		return keptBody{}
	}
	return keptBody{ring: r, at: at, size: size}
}

// has reports whether the bytes from a position on have not been overwritten.
func (r *ring) has(at int64) bool { return r.end.Load()-at <= r.limit }

// valid reports whether the file still has the bytes.
func (b keptBody) valid() bool { return b.ring != nil && b.ring.has(b.at) }

// readAt fills a buffer from a position in the kept bytes. It reports false if they are not kept any more.
func (b keptBody) readAt(into []byte, at int64) bool {
	_, err := b.ring.file.ReadAt(into, b.at%b.ring.limit+at)
	return err == nil && b.valid()
}
