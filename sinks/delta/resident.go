package delta

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
)

// residents limits the memory for the file lists of all tables of a sink. A table may have many files,
// and a sink may have thousands of tables. The states that were used least recently are parked in temporary files,
// and the small states of idle tables are packed. It is safe for concurrent use.
type residents struct {
	mu     sync.Mutex
	tables map[*table]resident
	bytes  int64 // of those with at least minParked
	uses   int64
	swept  time.Time // when idle tables were last searched for
}

type resident struct {
	bytes   int64
	lastUse int64     // in the order of residents.uses
	changed time.Time // when bytes last did
}

const (
	// minParked is the memory below which a state is neither counted nor parked.
	minParked = 32 << 10
	// maxPacked is the memory up to which the state of an idle table is packed.
	maxPacked = 1 << 20
	// shedAfter is for how many times lakehouse.IdleAfter a parked state is kept. By then, its polls have made more
	// requests than reading its log again does.
	shedAfter = 12
)

// counted returns the memory that counts against the limit.
func (r resident) counted() int64 {
	if r.bytes < minParked {
		return 0
	}
	return r.bytes
}

// note records the memory of a table that has just been used. It returns other tables whose states must be parked, so
// that all fit into a limit.
func (r *residents) note(t *table, bytes, limit int64) (surplus []*table) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.uses++
	now := resident{bytes: bytes, lastUse: r.uses, changed: time.Now()}
	if before := r.tables[t]; before.bytes == bytes {
		now.changed = before.changed
	}
	r.remove(t)
	if bytes == 0 {
		return nil
	}
	if now.counted() > 0 && r.bytes+bytes > limit {
		surplus = r.removeOldest(r.bytes + bytes - limit)
	}
	if r.tables == nil {
		r.tables = map[*table]resident{}
	}
	r.tables[t] = now
	r.bytes += now.counted()
	return surplus
}

// removeIdle removes the tables whose small states have not changed for some time, and returns them.
func (r *residents) removeIdle(after time.Duration) (idle []*table) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.swept) < after/4 {
		return nil
	}
	r.swept = time.Now()
	for t, state := range r.tables {
		if state.bytes <= maxPacked && time.Since(state.changed) > after {
			r.remove(t)
			idle = append(idle, t)
		}
	}
	return idle
}

// removeOldest removes the least recently used tables until they have freed some bytes, and returns them.
func (r *residents) removeOldest(bytes int64) []*table {
	var oldest []*table
	for t, state := range r.tables {
		if state.counted() > 0 {
			oldest = append(oldest, t)
		}
	}
	slices.SortFunc(oldest, func(a, b *table) int { return cmp.Compare(r.tables[a].lastUse, r.tables[b].lastUse) })
	n := 0
	for ; n < len(oldest) && bytes > 0; n++ {
		bytes -= r.tables[oldest[n]].bytes
		r.remove(oldest[n])
	}
	return oldest[:n]
}

func (r *residents) remove(t *table) {
	r.bytes -= r.tables[t].counted()
	delete(r.tables, t)
}

// minResident is the least limit for the states of a sink's tables, which is otherwise half its queue.
const minResident = 16 << 20

// endTurn releases the table's turn, and parks the states of tables that are idle, or that take too much memory together.
func (t *table) endTurn() {
	var surplus, idle []*table
	if t.parkable {
		surplus = t.sink.residents.note(t, t.log.Memory(), max(t.sink.deps.Queue/2, minResident))
		idle = t.sink.residents.removeIdle(lakehouse.IdleAfter(t.sink.config.RollAge()))
	}
	<-t.turn
	for _, other := range surplus {
		other.park(false)
	}
	for _, other := range idle {
		other.park(true)
	}
}

// park moves the table's state to a temporary file, or packs it in memory. A table that is in use is left alone, and
// counted again afterwards.
func (t *table) park(inMemory bool) {
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	default:
		return
	}
	if inMemory {
		t.log.Pack()
		unused := lakehouse.IdleAfter(t.sink.config.RollAge()) / 2 // maintenance may have used it after the last commit
		t.known.packIfIdle(unused, &t.sink.shared.Packing)
	} else if err := t.log.Park(t.sink.deps.SpoolDir); err != nil {
		t.sink.shared.Upkeep.Warn(t, "cannot move a Delta table's file list to disk; it stays in memory", err)
		return
	}
	t.files.mu.Lock()
	defer t.files.mu.Unlock()
	t.files.files = nil
}
