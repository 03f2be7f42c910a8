package files

import (
	"sync"

	"github.com/stream-arrow/twgd/sources"
)

// tally counts the files that the readers of a single pass have read or skipped. It is safe for
// concurrent use. A nil tally counts nothing, so that a long-running node does not accumulate ids.
type tally struct {
	mu            sync.Mutex
	read, skipped map[uint64]bool
	firstSkipped  string
}

func newTally() *tally { return &tally{read: map[uint64]bool{}, skipped: map[uint64]bool{}} }

func (t *tally) noteRead(file uint64) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.read[file] = true
}

func (t *tally) noteSkipped(file uint64, why string) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.skipped[file] = true; t.firstSkipped == "" {
		t.firstSkipped = why
	}
}

// Tally implements sources.Tallied. Only a single pass counts files.
func (o *origin) Tally() (sources.Tally, bool) {
	t := o.tally
	if t == nil {
		return sources.Tally{Unfilled: o.unfilled.warning()}, false
	}
	census := o.current().census
	t.mu.Lock()
	defer t.mu.Unlock()
	return sources.Tally{Selected: int64(census.Selected), Ignored: int64(census.Ignored), FirstIgnored: census.Example,
		Read: int64(len(t.read)), Skipped: int64(len(t.skipped)), FirstSkipped: t.firstSkipped, Replaced: o.finder.Repeats(), Unfilled: o.unfilled.warning()}, true
}
