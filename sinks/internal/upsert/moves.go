package upsert

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// An update of a primary key arrives as a delete and a create event, which name each other's key in these headers.
const newKeyHeader, oldKeyHeader = "__debezium.newkey", "__debezium.oldkey"

// moves has the changes of keys that concern a load. A create event takes its unchanged values from the old key, as
// that was before its delete. The two events may be in different partitions, and so arrive in any order.
type moves struct {
	leaving  map[key][]note         // of both events, by old key
	arriving map[keyed.Version]move // by the version of the create event

	// inherit sets these.
	old    map[key]history
	values map[sought]value // by the version of the create event
}

type move struct{ from, to key }

func newMoves() moves { return moves{leaving: map[key][]note{}, arriving: map[keyed.Version]move{}} }

func (ms *moves) clone() moves {
	return moves{leaving: maps.Clone(ms.leaving), arriving: maps.Clone(ms.arriving)}
}

func (ms *moves) add(from key, n note) {
	if ms.leaving[from] = append(slices.Clip(ms.leaving[from]), n); len(n.Unchanged) > 0 {
		ms.arriving[n.version] = move{from, n.NewKey}
	}
}

// otherKey returns the key in a header of row i.
func (a *adder) otherKey(i int, name string) (_ key, ok bool) {
	for _, h := range a.batch.Records[i].Headers {
		if h.Key == name {
			return a.form.hashHeader(a.batch.Values.Shape(), h.Value)
		}
	}
	return key{}, false
}

// noteDelete notes a delete of row i if it is part of a move.
func (a *adder) noteDelete(i int, k key, version *keyed.Version) {
	if to, ok := a.otherKey(i, newKeyHeader); ok {
		a.moves.add(k, note{version: *version, NewKey: to})
	}
}

// noteCreate is noteDelete for a record that leaves fields unchanged.
func (a *adder) noteCreate(i int, k key, version *keyed.Version, unchanged []string) {
	if from, ok := a.otherKey(i, oldKeyHeader); ok {
		a.moves.add(from, note{version: *version, Unchanged: unsupplied(unchanged), NewKey: k})
		a.all = append(a.all, change{key: from, file: revisit}) // so that it is looked up
	}
}

// precedes reports whether a record may have been before another in the source. Across partitions, equal
// timestamps do not tell.
func precedes(a, b *keyed.Version) bool {
	return !a.After(b) || logOf(a) != logOf(b) && bytes.Equal(a[:keyed.VersionLog], b[:keyed.VersionLog])
}

// reopenMoves finds the create events of earlier commits whose old keys now get earlier records. It returns the
// changes that have them applied again.
func (l *lookup) reopenMoves() (changes []change) {
	if len(l.notes) == 0 {
		return nil
	}
	l.each(func(h *history, _ []stored) {
		from := h.changes[0].key
		for _, n := range h.notes {
			_, open := l.arriving[n.version]
			if open || !n.isMove() || len(n.Unchanged) == 0 ||
				!slices.ContainsFunc(h.changes, func(c change) bool { return c.file != revisit && precedes(&c.version, &n.version) }) {
				continue
			}
			l.add(from, n)
			changes = append(changes, change{key: from, file: revisit},
				change{key: n.NewKey, version: n.version, file: inRaw, unchanged: new(slices.Sorted(maps.Keys(n.Unchanged)))})
		}
	})
	return changes
}

// inherit prepares for inherited, and forgets its earlier results.
func (l *lookup) inherit() {
	if l.old, l.values = map[key]history{}, map[sought]value{}; len(l.arriving) == 0 {
		return
	}
	l.each(func(h *history, _ []stored) {
		if k := h.changes[0].key; l.leaving[k] != nil {
			l.old[k] = *h
		}
	})
}

// inherited returns the value that a record takes from its old key, or the zero value.
func (s *scope) inherited(at *keyed.Version, field string) value {
	m, ok := s.arriving[*at]
	if !ok {
		return value{}
	}
	id := sought{*at, field}
	v, known := s.values[id]
	if known {
		return v
	}
	s.values[id] = value{} // which ends a cycle
	h := s.old[m.from]
	if last := h.cutBefore(h.departure(m, at)); last != nil {
		h.applyDeletes()
		if v, _ = h.valueOf(field, last); v.origin.known() {
			v.origin.via, v.fresh = *at, true
		}
	}
	s.values[id] = v
	return v
}

// departure returns the version of the delete event of a move, or that of its create event until the delete arrives.
func (h *history) departure(m move, created *keyed.Version) (at *keyed.Version) {
	for _, notes := range [][]note{h.notes, h.leaving[m.from]} {
		for i := range notes {
			if n := &notes[i]; n.NewKey == m.to && len(n.Unchanged) == 0 && precedes(&n.version, created) {
				at = later(at, &n.version)
			}
		}
	}
	return cmp.Or(at, created)
}

// cutBefore ends the history with its last record that has values and is before a version, which leaves out the
// delete of a move. It returns that record's version, or nil.
func (h *history) cutBefore(v *keyed.Version) (last *keyed.Version) {
	if h.row != nil && v.After(&h.row.version) {
		last = &h.row.version
	} else {
		h.row = nil
	}
	for i := range h.changes {
		if c := &h.changes[i]; c.hasValues() && v.After(&c.version) {
			last = later(last, &c.version)
		}
	}
	for i := range h.notes {
		if n := &h.notes[i]; !n.isMove() && v.After(&n.version) {
			last = later(last, &n.version)
		}
	}
	if last != nil {
		h.changes = slices.DeleteFunc(slices.Clone(h.changes), func(c change) bool { return c.version.After(last) })
		h.entries = slices.DeleteFunc(slices.Clone(h.entries), func(e stored) bool { return e.version.After(last) })
	}
	return last
}
