package upsert

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// lookup has what both tables say about the keys of some changes.
type lookup struct {
	*scope
	changes       []change // by key
	rows, entries []stored // by key
	lineages      map[place]lineage
	notes         map[key][]note
}

// lookUp finds the rows that a plan has not hidden yet, and the entries. changes must be sorted by key.
func (s *scope) lookUp(ctx context.Context, t Table, changes []change, hidden Positions) (_ *lookup, err error) {
	keys := append(make([]key, 0, len(changes)+1), key{}) // which finds the rows that have none
	for i := range changes {
		if k := changes[i].key; k != keys[len(keys)-1] {
			keys = append(keys, k)
		}
	}
	l := &lookup{scope: s, changes: changes, lineages: map[place]lineage{}, notes: map[key][]note{}}
	if l.rows, err = t.Rows.find(ctx, keys); err != nil {
		return nil, err
	}
	l.rows = slices.DeleteFunc(l.rows, func(row stored) bool {
		positions := hidden[t.Rows.Files[row.file].Location]
		return positions != nil && positions.Contains(row.position)
	})
	if l.entries, err = t.Deleted.find(ctx, keys); err != nil {
		return nil, err
	}
	return l, l.readTexts(ctx, t)
}

// each visits the history of each key, which is valid during the call, and its visible rows.
func (l *lookup) each(visit func(h *history, visible []stored)) {
	rows, entries, h := l.rows, l.entries, new(history)
	for rest := l.changes; len(rest) > 0; {
		k, n := rest[0].key, 1
		for n < len(rest) && rest[n].key == k {
			n++
		}
		var visible []stored
		*h = history{scope: l.scope, changes: rest[:n], notes: l.notes[k]}
		visible, rows = take(rows, k)
		h.entries, entries = take(entries, k)
		if h.row = newest(visible); h.row != nil && h.row.partial {
			h.lineage = l.lineages[place{h.row.file, h.row.position}]
		}
		visit(h, visible)
		rest = rest[n:]
	}
}

// readTexts reads the lineages and the notes that are needed.
func (l *lookup) readTexts(ctx context.Context, t Table) error {
	rows, notes, entries := Positions{}, Positions{}, map[place]*stored{}
	l.each(func(h *history, _ []stored) {
		if h.needsLineage() {
			rows.Add(t.Rows.Files[h.row.file].Location, h.row.position)
		}
		if !h.needsNotes() {
			return
		}
		for i := range h.entries {
			if e := &h.entries[i]; e.partial {
				notes.Add(t.Deleted.Files[e.file].Location, e.position)
				entries[place{e.file, e.position}] = e
			}
		}
	})
	corrupt := func(s Files, at place, err error) error {
		if err == nil {
			return nil
		}
		return tablesink.Blocked("%s is corrupt: %v", s.Files[at.file].Location, err)
	}
	err := t.Rows.eachLineage(ctx, rows, func(at place, text []byte) (err error) {
		l.lineages[at], err = parseLineage(text)
		return corrupt(t.Rows, at, err)
	})
	if err != nil {
		return err
	}
	return t.Deleted.eachLineage(ctx, notes, func(at place, text []byte) error {
		e := entries[at]
		n, err := parseNote(e.version, text)
		n.at = at
		l.notes[e.key] = append(l.notes[e.key], n)
		return corrupt(t.Deleted, at, err)
	})
}

// lookUpMoved is lookUp that adds the keys to which earlier commits have moved the values of the changes.
func (s *scope) lookUpMoved(ctx context.Context, t Table, changes []change, hidden Positions) (*lookup, error) {
	var added []change
	l, err := s.lookUp(ctx, t, changes, hidden)
	for err == nil {
		more := l.reopenMoves()
		if len(more) == 0 {
			break
		}
		slices.SortFunc(more, byKey)
		added = append(added, more...)
		l, err = s.lookUp(ctx, t, more, hidden)
	}
	if err != nil || len(added) == 0 {
		return l, err
	}
	changes = slices.Concat(changes, added)
	slices.SortFunc(changes, byKey)
	return s.lookUp(ctx, t, changes, hidden)
}

// pending returns the values that the rows need and that only raw has.
func (l *lookup) pending() map[sought]bool {
	l.inherit()
	out := map[sought]bool{}
	l.each(func(h *history, _ []stored) {
		if len(h.lineage) == 0 && !slices.ContainsFunc(h.changes, func(c change) bool { return c.unchanged != nil }) {
			return
		}
		for _, v := range h.decide().values {
			if v.pending() {
				out[sought{v.origin.version, v.field}] = true
			}
		}
	})
	return out
}
