package postgres

import (
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// A table departs when it is dropped, renamed or unpublished. The slot may still have changes of it, so it leaves the mark
// in two steps. One session drains it: it reads all changes up to its inspection into the table's old log, and ends there.
// The next one removes the table from the mark, and lets its new name, if it has one, continue at that position.

// departures maps the name of each departed table to the name under which it is selected now, or to "".
type departures map[string]string

// findDepartures compares the tables of a mark, which may be nil, with the server's. A table that the configuration no longer
// selects under any name is not drained, because the user may have removed it to keep its changes out of raw.
func (p *publication) findDepartures(m *mark) {
	p.departed = departures{}
	if m == nil {
		return
	}
	for name, state := range m.Tables {
		now := p.oids[state.OID]
		if now != nil && now.Name != name {
			p.departed[name] = now.Name
		} else if now == nil && p.config.selects(name) {
			p.departed[name] = ""
		}
	}
}

func (d departures) has(name string) bool {
	_, departed := d[name]
	return departed
}

// delays reports whether a table must wait for the drain, because it has a departed table's name or is one.
func (d departures) delays(t catalog.Table) bool {
	return d.has(t.Name) || slices.Contains(slices.Collect(maps.Values(d)), t.Name)
}

// stoppedLogs returns the reasons of the stopped tables, except for those whose logs must be drained first.
func (p *publication) stoppedLogs() map[string]error {
	stopped := maps.Clone(p.stopped)
	maps.DeleteFunc(stopped, func(name string, _ error) bool { return p.departed.has(name) })
	return stopped
}

// owed returns the tables of a mark whose changes a session must not skip.
func (p *publication) owed(m *mark) (names []string) {
	for name := range m.Tables {
		now := p.names[name]
		if p.departed.has(name) || now != nil && now.Member != "" && p.stopped[name] == nil {
			names = append(names, name)
		}
	}
	return names
}

// drain is the result of a session that has read the changes of departed tables. It is kept only in memory, since a new
// process can repeat it.
type drain struct {
	tables   departures
	timeline int
	end      pgoutput.LSN
	ledger   *ledger // of that session
}

// covers reports whether raw has exactly the changes before d.end of the tables that are departed now. d may be nil.
func (d *drain) covers(m *mark, now departures, cursors map[string]cursor) bool {
	if d == nil || !maps.Equal(d.tables, now) || !d.ledger.settled() || m.Timeline != d.timeline || m.LSN > d.end {
		return false
	}
	for name := range now {
		if cursors[name].after(d.end) { // another node has read the slot meanwhile
			return false
		}
	}
	return true
}

// handOver removes the departed tables, which are drained up to end. It replaces the maps that the previous mark shares.
// The new states have no Member, so that the planner gives each a copy.
func (m *mark) handOver(p *publication, cursors map[string]cursor, end pgoutput.LSN, token string) {
	tables, stopped := maps.Clone(m.Tables), map[string]tableState{}
	maps.Copy(stopped, m.Stopped)
	for name := range p.departed {
		state, namesake := m.Tables[name], p.names[name]
		delete(tables, name)
		if namesake != nil {
			next := tableState{OID: namesake.OID, Copy: token, Gap: state.pendingGap(cursors[name])}
			if state.followed(cursors[name]) {
				next.From = end
			}
			tables[name] = next
		} else if p.stopped[name] != nil {
			stopped[name] = state
		}
	}
	for name, renamed := range p.departed {
		state := m.Tables[name]
		if renamed != "" && state.followed(cursors[name]) {
			tables[renamed] = tableState{OID: state.OID, Copy: token, From: end, Gap: tables[renamed].Gap, Shape: state.Shape}
			delete(stopped, renamed)
		}
	}
	m.Tables, m.Stopped = tables, stopped
}

// lastSeen describes a departed table as of its last inspection, with the exclusions of both of its names.
func (c *Config) lastSeen(name, renamed string, state tableState) catalog.Table {
	t := catalog.Table{OID: state.OID, Name: name, Key: state.Shape.Key, Listed: c.listsColumnsOf(name) || c.listsColumnsOf(renamed)}
	for _, column := range state.Shape.Columns {
		if column.Number == marker.Number {
			continue
		}
		excluded := c.excludes(name, column.Name) || renamed != "" && c.excludes(renamed, column.Name)
		t.Columns = append(t.Columns, catalog.Column{Name: column.Name, Published: !column.Hidden && !excluded, Excluded: excluded})
	}
	return t
}
