package upsert

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// note is an entry in the table of deleted keys that is no delete. It has no values, but says where they are:
//
//   - Without NewKey, the record has no row, but later ones may take the fields that are not Unchanged from it.
//   - With only NewKey, it is the delete event of a changed key.
//   - With both, it is the create event that takes the Unchanged fields from this key.
type note struct {
	version   keyed.Version
	at        place   // in the table, if it is stored
	Unchanged lineage `json:"unchanged,omitempty"`
	NewKey    key     `json:"new_key,omitzero"`
}

func (n *note) isMove() bool { return n.NewKey != key{} }

func parseNote(version keyed.Version, text []byte) (note, error) {
	n := note{version: version}
	if err := json.Unmarshal(text, &n); err != nil {
		return n, fmt.Errorf("column %s: %w", datafile.Unchanged, err)
	}
	return n, nil
}

func (n *note) text() []byte {
	text, _ := json.Marshal(n) // cannot fail
	return text
}

// MarshalText implements encoding.TextMarshaler.
func (k key) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%016x%016x", k.high, k.low), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *key) UnmarshalText(text []byte) error {
	if _, err := fmt.Sscanf(string(text), "%016x%016x", &k.high, &k.low); err != nil || len(text) != 2*len(keyed.KeyHash{}) {
		return errors.New("a key's hash must have 32 hexadecimal digits")
	}
	return nil
}

// withValues returns the versions of the notes that are no moves. A delete with one of them is a filtered record.
func withValues(notes []note) (versions map[keyed.Version]bool) {
	for i := range notes {
		if versions == nil {
			versions = map[keyed.Version]bool{}
		}
		versions[notes[i].version] = versions[notes[i].version] || !notes[i].isMove()
	}
	return versions
}

// newEntries appends what the table of deleted keys must get for a key that was decided, and that had a row or nil.
func (h *history) newEntries(out []Deletion, row *stored) []Deletion {
	k := h.changes[0].key
	var stored *keyed.Version // the latest delete, even if it is void
	for i := range h.entries {
		if !h.entries[i].partial {
			stored = later(stored, &h.entries[i].version)
		}
	}
	last, ofValues := h.ofRows.added, h.ofValues.added
	if last != nil && (stored == nil || last.After(stored)) {
		out = append(out, Deletion{Key: k.hash(), Version: *last})
	} else {
		last = nil
	}
	if ofValues != nil && ofValues != last && (h.ofValues.stored == nil || ofValues.After(h.ofValues.stored)) {
		out = append(out, Deletion{Key: k.hash(), Version: *ofValues})
	}
	for _, n := range append(h.notesOfValues(row), h.leaving[k]...) {
		known := func(old note) bool {
			return old.version == n.version && old.NewKey == n.NewKey && maps.Equal(old.Unchanged, n.Unchanged)
		}
		if !slices.ContainsFunc(h.notes, known) {
			out = append(out, Deletion{k.hash(), n.version, n.text()})
		}
	}
	return out
}

// notesOfValues returns a note for each record that has no row after the commit, and whose values may be needed.
func (h *history) notesOfValues(row *stored) (notes []note) {
	ended, floor := h.ofRows.latest(), h.ofValues.latest()
	if h.leaving[h.changes[0].key] != nil { // its values outlive the delete
		floor = nil
	}
	isNeeded := func(v *keyed.Version, hasRow bool) bool {
		return (!hasRow || ended != nil && !v.After(ended)) && !h.removed(v, floor)
	}
	if row != nil && isNeeded(&row.version, true) {
		notes = append(notes, note{version: row.version, Unchanged: h.lineage})
	}
	kept := 0 // the notes that no later one replaces
	for i := range h.changes {
		c := &h.changes[i]
		if c.file == noRow {
			kept = len(notes)
		}
		if !c.hasValues() || !isNeeded(&c.version, c.file >= 0) {
			continue
		}
		n := note{version: c.version, Unchanged: lineage{}}
		for _, field := range c.fields() {
			n.Unchanged[field] = h.inherited(&c.version, field).origin
		}
		for len(notes) > kept && n.replaces(&notes[len(notes)-1]) {
			notes = notes[:len(notes)-1]
		}
		if notes = append(notes, n); &c.version == h.ofRows.added { // the note tells its entry from a delete
			kept = len(notes)
		}
	}
	return notes
}

// replaces reports whether a note has a later origin for each field that another has one for.
func (n *note) replaces(old *note) bool {
	for field, o := range n.Unchanged {
		if !o.known() && old.Unchanged.of(field, old.version).known() {
			return false
		}
	}
	return logOf(&n.version) == logOf(&old.version) && n.version.After(&old.version)
}
