package postgres

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
)

// This file decides, without I/O, whether a stream can continue and which tables it must copy.

// found is the state of the server at the start of a session.
type found struct {
	system      wal.System
	database    uint32
	publication uint32               // 0 if there is none
	slot        *catalog.Slot        // nil if there is none
	switches    map[int]pgoutput.LSN // see wal.History; needed only after a change of timeline
}

// resume returns the position from which the server can continue a mark, or why it cannot.
func (m *mark) resume(f found, cursors map[string]cursor) (from pgoutput.LSN, lost string) {
	from, end := m.LSN, f.system.Flushed
	if f.system.ID != m.System || f.database != m.Database {
		return 0, "this is not the database that the stream has read, or it was restored from a dump or upgraded"
	}
	rewound := "the server's log ends before changes that raw has, as after a restore from a backup"
	if f.system.Timeline != m.Timeline {
		var descends bool
		if end, descends = f.switches[m.Timeline]; !descends {
			return 0, fmt.Sprintf("the server is on timeline %d, which does not continue the stream's timeline %d", f.system.Timeline, m.Timeline)
		}
		from, rewound = min(from, end), fmt.Sprintf("the server was promoted at %s, and lacks later changes that raw has", end)
	}
	for name, c := range cursors {
		if t, known := m.Tables[name]; known && !t.needsCopy(c) && c.after(end) {
			return 0, rewound
		}
	}
	switch {
	case from > end:
		return 0, rewound
	case f.slot == nil:
		return 0, "the replication slot no longer exists"
	case f.slot.Invalid:
		return 0, "the server has invalidated the replication slot, usually because it exceeded max_slot_wal_keep_size"
	case f.slot.Confirmed > from:
		return 0, fmt.Sprintf("the replication slot is at %s, after raw's position %s: it was recreated or read by another client, or raw was restored", f.slot.Confirmed, from)
	case f.publication != m.Publication:
		return 0, "the publication was dropped or replaced"
	}
	return from, ""
}

// planTables returns the states of the current tables. A table gets a new copy, named by token, if it is new, has
// been out of the publication or is requested. Tables without a log are omitted.
func planTables(before map[string]tableState, tables []catalog.Table, cursors map[string]cursor, requested []string, token string) map[string]tableState {
	after := map[string]tableState{}
	for i := range tables {
		t := &tables[i]
		c, hasLog := cursors[t.Name]
		if !hasLog {
			continue
		}
		state := before[t.Name]
		if state.OID != t.OID || state.Member != t.Member || slices.Contains(requested, t.Name) || slices.Contains(requested, allTables) {
			state = tableState{OID: t.OID, Member: t.Member, Copy: token, Gap: state.pendingGap(c)}
		}
		if now := shapeOf(t); state.needsCopy(c) {
			state.Stale, state.Shape = "", now
		} else {
			state.Stale, state.Shape = cmp.Or(state.Stale, state.Shape.silentChange(t)), now
		}
		after[t.Name] = state
	}
	return after
}

// shape has the parts of a table's definition whose change may alter rows without an event.
type shape struct {
	Columns []columnShape `json:"columns,omitempty"`
	Key     []string      `json:"key,omitempty"`
	Leaves  []uint32      `json:"partitions,omitempty"`
	Files   string        `json:"files"`
}

type columnShape struct {
	Number  int    `json:"n"`
	Name    string `json:"name"`
	Version string `json:"xmin"`
}

func shapeOf(t *catalog.Table) shape {
	s := shape{Key: t.Key, Leaves: t.Leaves, Files: t.Files}
	for _, c := range t.Columns {
		if c.Published {
			s.Columns = append(s.Columns, columnShape{c.Number, c.Name, c.Version})
		}
	}
	return s
}

// silentChange describes a change since s after which the events may no longer add up to the table's rows.
func (s shape) silentChange(t *catalog.Table) string {
	for _, c := range t.Columns {
		i := slices.IndexFunc(s.Columns, func(old columnShape) bool { return old.Number == c.Number })
		switch {
		case !c.Published:
		case i < 0 && c.Filled:
			return fmt.Sprintf("column %s was added with a default", c.Name)
		case i < 0 && slices.ContainsFunc(s.Columns, func(old columnShape) bool { return old.Name == c.Name }):
			return fmt.Sprintf("column %s was dropped and added again", c.Name)
		case i < 0:
		case s.Columns[i].Name != c.Name:
			return fmt.Sprintf("column %s was renamed to %s", s.Columns[i].Name, c.Name)
		case s.Columns[i].Version != c.Version && s.Files != t.Files:
			return fmt.Sprintf("column %s was altered, and the table rewritten", c.Name)
		}
	}
	if !slices.Equal(s.Key, t.Key) {
		return "its key has changed"
	}
	if slices.ContainsFunc(s.Leaves, func(oid uint32) bool { return !slices.Contains(t.Leaves, oid) }) {
		return "a partition was detached or dropped"
	}
	return ""
}
