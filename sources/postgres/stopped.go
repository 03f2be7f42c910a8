package postgres

import (
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/shape"
)

// skippedChanges is the gap of a table that is read again.
const skippedChanges = "the replication slot advanced while the table was stopped"

// knows reports whether the mark has a table, even as a stopped one.
func (m *mark) knows(t catalog.Table) bool {
	return m.Tables[t.Name].OID == t.OID || m.Stopped[t.Name].OID == t.OID
}

// declineCopies notes that the tables which are stopped at the first start are not to be copied either.
func (m *mark) declineCopies(p *publication, token string) {
	m.Stopped = map[string]tableState{}
	for _, t := range p.selected {
		if p.stopped[t.Name] != nil {
			m.Stopped[t.Name] = tableState{OID: t.OID, Copy: token, Uncopied: true, Shape: shape.Of(&t, nil)}
		}
	}
}

// trackStopped moves to Stopped the selected tables that a session does not read, and moves back with a gap those that
// it reads again. It replaces both maps, which the previous mark shares.
func (m *mark) trackStopped(p *publication, cursors map[string]cursor, token string, restart bool) {
	all := map[string]tableState{}
	maps.Copy(all, m.Stopped)
	maps.Copy(all, m.Tables)
	read, stopped := map[string]tableState{}, map[string]tableState{}
	for name, state := range all {
		c, hasLog := cursors[name]
		_, wasRead := m.Tables[name]
		switch i := slices.IndexFunc(p.tables, func(t catalog.Table) bool { return t.Name == name }); {
		case i < 0 && p.stopped[name] == nil: // no longer selected
		case i < 0 || !hasLog:
			state.Uncopied = state.Uncopied && !restart
			if i >= 0 && state.Member == "" && p.tables[i].Member == "" { // it is not published yet, so no change is skipped
				state.From = 0
			}
			stopped[name] = state
		case wasRead:
			read[name] = state
		case state.OID != p.tables[i].OID: // a new table has the name
		case state.Uncopied:
			state.Member, state.Gap, state.Stale, state.Resumed = p.tables[i].Member, skippedChanges, skippedChanges, m.LSN
			read[name] = state
		case c.Copy != "" || state.From != 0:
			read[name] = tableState{OID: state.OID, Member: p.tables[i].Member, Copy: token, Gap: skippedChanges, Shape: state.Shape}
		}
	}
	m.Tables, m.Stopped = read, nil
	if len(stopped) > 0 {
		m.Stopped = stopped
	}
}
