package postgres

import (
	"bytes"
	"slices"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// An update may leave a value unchanged that its key's row does not have: the record that set the value
// was rejected, or had another key. Such values are held in carriedTable. This file decides where they go.

// lineage says where a value comes from. It is the version of the record that carried it, preceded by
// that of the create event for each change of the key since then, the latest first. It ends with the zero
// version while that record is unknown, and is empty if nothing is known.
type lineage []byte

const versionSize = len(keyed.Version{})

// maxLineage is the most versions in a lineage. It loses those before the last.
const maxLineage = 8

// foreignLineage is that of a value which was in the table before it was taken over.
var foreignLineage = append(make(lineage, versionSize-1), 1)

// head returns the version at which the value entered its current key.
func (l lineage) head() *keyed.Version { return (*keyed.Version)(l) }

// via returns the lineage after a change of the key.
func (l lineage) via(create keyed.Version) lineage {
	if len(l) >= maxLineage*versionSize {
		return slices.Concat(create[:], l[:(maxLineage-2)*versionSize], l[len(l)-versionSize:])
	}
	return slices.Concat(create[:], l)
}

// unknown reports whether no record has supplied the value.
func (l lineage) unknown() bool {
	return len(l) < versionSize || keyed.Version(l[len(l)-versionSize:]) == keyed.Version{}
}

// after reports whether a value replaces that of another lineage. What a create event carries itself
// replaces what its old key had.
func (l lineage) after(m lineage) bool {
	if len(m) < versionSize {
		return true
	}
	for ; len(l) >= versionSize && len(m) >= versionSize; l, m = l[versionSize:], m[versionSize:] {
		if *l.head() != *m.head() {
			return *m.head() == keyed.Version{} || l.head().After(m.head())
		}
	}
	return len(l) < len(m)
}

// move is one of the two events that a change of the key consists of. Both are filed under the old key.
type move struct {
	create bool // or else the delete
	at     keyed.Version
	to     keyed.KeyHash // the new key; zero if a delete does not name it
	// key has the columns of the new key as an array literal, if the create event needs values.
	key string
}

// precedes reports whether a delete may be the first half of a change that ends with a create. Across
// partitions, the two often have the same timestamp.
func precedes(deleted, created *keyed.Version) bool {
	if bytes.Equal(deleted[keyed.VersionLog:keyed.VersionPosition], created[keyed.VersionLog:keyed.VersionPosition]) {
		return created.After(deleted)
	}
	return bytes.Compare(deleted[:keyed.VersionLog], created[:keyed.VersionLog]) <= 0
}

// moves has the moves of some keys.
type moves map[keyed.KeyHash][]move

// first returns the earliest of a key's moves that match, or nil.
func (ms moves) first(key keyed.KeyHash, match func(*move) bool) (first *move) {
	for i := range ms[key] {
		if m := &ms[key][i]; match(m) && (first == nil || first.at.After(&m.at)) {
			first = m
		}
	}
	return first
}

// deleteAfter returns the delete by which the values that a key has at a version leave it, or nil.
func (ms moves) deleteAfter(key keyed.KeyHash, at *keyed.Version) *move {
	return ms.first(key, func(m *move) bool { return !m.create && m.at.After(at) })
}

// createAfter returns the create event that belongs to a delete, or nil if it has not arrived.
func (ms moves) createAfter(key keyed.KeyHash, deleted *move) *move {
	return ms.first(key, func(m *move) bool {
		return m.create && (deleted.to == m.to || deleted.to == keyed.KeyHash{}) && precedes(&deleted.at, &m.at)
	})
}

// heldValue describes a value in carriedTable.
type heldValue struct {
	id      string
	filed   keyed.KeyHash // the key under which it is stored
	name    string        // as in change.Unchanged
	key     keyed.KeyHash // that it has reached
	lineage lineage
	waits   keyed.Version // the delete whose create it waits for; zero if it is for the key's row
}

// maxHops ends the route of a value if forged events form a cycle.
const maxHops = 100_000

// route follows a value through the known changes of its key. It returns false if no record needs it.
func (ms moves) route(v heldValue) (_ heldValue, needed bool) {
	for range maxHops {
		deleted := ms.deleteAfter(v.key, v.lineage.head())
		if deleted == nil {
			return v, true
		}
		created := ms.createAfter(v.key, deleted)
		switch {
		case created == nil:
			v.waits = deleted.at
			return v, true
		case created.key == "":
			return v, false
		}
		v.key, v.lineage = created.to, v.lineage.via(created.at)
	}
	return v, false
}

// storedKey is what a table has for a key.
type storedKey struct {
	row, deleted *keyed.Version     // nil if there is none
	unchanged    map[string]lineage // of the row
}

// settled reports whether the key has a record after the value's own, or its own. Any later record then
// takes unchanged values from the row, so the value need not be held.
func (s storedKey) settled(v *heldValue) bool {
	return s.row != nil && !v.lineage.head().After(s.row) || s.wasDeleted(v)
}

func (s storedKey) wasDeleted(v *heldValue) bool {
	return s.deleted != nil && !v.lineage.head().After(s.deleted)
}

// takes reports whether the row needs the value. With again, it also takes one that it has.
func (s storedKey) takes(v *heldValue, again bool) bool {
	has, unchanged := s.unchanged[v.name]
	return unchanged && s.settled(v) && !s.wasDeleted(v) && (v.lineage.after(has) || again && bytes.Equal(v.lineage, has))
}

// sift divides the values of one key into those that its row takes and those that are held further.
// Of several that wait for the same record, only the latest is needed.
func (s storedKey) sift(values []heldValue, again bool) (taken, held []heldValue) {
	type place struct {
		name  string
		waits keyed.Version
		taken bool
	}
	index := map[place]int{}
	for _, v := range values {
		list, at := &held, place{v.name, v.waits, v.waits == keyed.Version{} && s.takes(&v, again)}
		if at.taken {
			list = &taken
		} else if v.waits == (keyed.Version{}) && s.settled(&v) {
			continue
		}
		if i, ok := index[at]; !ok {
			index[at], *list = len(*list), append(*list, v)
		} else if v.lineage.after((*list)[i].lineage) {
			(*list)[i] = v
		}
	}
	return taken, held
}
