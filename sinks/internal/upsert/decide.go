package upsert

import (
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// change is a record of a load, or the delete of the key that an update has vacated.
type change struct {
	key      key
	version  keyed.Version
	file     int32 // index in the plan's files, or one of the constants below
	position uint32
	// unchanged has the fields that the record does not carry. Changes share it.
	unchanged *[]string
}

const (
	noRow    = -1 // the file of a delete
	revisit  = -2 // that of a change which only has its key decided again
	inRaw    = -3 // that of a record that changes no row, such as a rejected one, but whose values later ones may take
	filtered = -4 // the same for a record that a query has filtered out, which also removes the row
)

func (c *change) removesRow() bool { return c.file == noRow || c.file == filtered }
func (c *change) hasValues() bool  { return c.file != noRow && c.file != revisit }

func (c *change) fields() []string {
	if c.unchanged == nil {
		return nil
	}
	return *c.unchanged
}

func (c *change) carries(field string) bool { return !slices.Contains(c.fields(), field) }

// scope is what the decisions for all keys of a load share.
type scope struct {
	truncated func(*keyed.Version) bool
	// again makes a record replace what was stored from the same record.
	again    bool
	supplies map[sought]supply // what was read from raw
	moves
}

// history is all that is known about one key.
type history struct {
	*scope
	changes []change
	row     *stored  // nil if the table has none
	lineage lineage  // of row; needed only if needsLineage is true
	entries []stored // of the table of deleted keys; the partial ones are notes
	notes   []note   // needed only if needsNotes is true

	// applyDeletes sets these.
	ofRows, ofValues floors  // a filtered record ends the row, but not its values
	source           *stored // the stored row, even if a filtered record has removed it; may be nil
}

// floors has the latest deletes of a key. Each may be nil.
type floors struct {
	added  *keyed.Version // among the changes
	stored *keyed.Version // among the entries that are in effect
}

func later(a, b *keyed.Version) *keyed.Version {
	if a == nil || b != nil && b.After(a) {
		return b
	}
	return a
}

func (f floors) latest() *keyed.Version { return later(f.added, f.stored) }

// outcome is the row that a key must have. It is the stored one, unchanged, if keeps is true.
type outcome struct {
	keeps  bool
	from   *change // whose row is written; nil for none, or for a copy of the stored row if values is set
	values []value // that the row takes from elsewhere, sorted by field
	// revoked means that a stored value has turned out to be a placeholder, or a delete to be void, so earlier records are needed.
	revoked bool
}

// value is an unchanged value of a row.
type value struct {
	field  string
	origin origin
	from   *change // that supplies it
	stored *stored // or the row that does; without either, the value is null
	fresh  bool    // it was found through a record of the load
}

// pending reports whether the value must be read from raw.
func (v *value) pending() bool {
	return v.from == nil && v.stored == nil && v.origin.known() && v.origin.fate == present
}

// needsLineage reports whether the outcome or the new notes may depend on the stored row's lineage.
func (h *history) needsLineage() bool {
	return h.row != nil && h.row.partial && (h.leaving[h.row.key] != nil || slices.ContainsFunc(h.changes, func(c change) bool {
		return c.unchanged != nil || c.file == filtered || !c.version.After(&h.row.version)
	}))
}

// needsNotes is needsLineage for the key's notes.
func (h *history) needsNotes() bool {
	var last *keyed.Version
	for i := range h.entries {
		if h.entries[i].partial {
			last = later(last, &h.entries[i].version)
		}
	}
	if last == nil {
		return false
	}
	superseded := h.row != nil && h.row.version.After(last) && !h.again
	return slices.ContainsFunc(h.changes, func(c change) bool {
		return c.file == revisit || precedes(&c.version, last) || c.file >= 0 && c.unchanged != nil && !superseded
	})
}

// removed reports whether a delete or a truncate has removed what a record wrote. The delete may be nil.
func (h *history) removed(v, deleted *keyed.Version) bool {
	return deleted != nil && !v.After(deleted) || h.truncated(v)
}

// applyDeletes drops the stored row if it is deleted. It reports whether an entry is void: a query had filtered its
// record out, and a rebuild gives that record a row.
func (h *history) applyDeletes() (void bool) {
	h.ofRows, h.ofValues = floors{}, floors{}
	for i := range h.changes {
		c := &h.changes[i]
		if c.removesRow() {
			h.ofRows.added = later(h.ofRows.added, &c.version)
		}
		if c.file == noRow {
			h.ofValues.added = later(h.ofValues.added, &c.version)
		}
	}
	wasFiltered := withValues(h.notes)
	for i := range h.entries {
		switch v := &h.entries[i].version; {
		case h.entries[i].partial, h.row != nil && h.row.version == *v:
		case h.again && slices.ContainsFunc(h.changes, func(c change) bool { return c.file >= 0 && c.version == *v }):
			void = true
		default:
			if h.ofRows.stored = later(h.ofRows.stored, v); !wasFiltered[*v] {
				h.ofValues.stored = later(h.ofValues.stored, v)
			}
		}
	}
	if h.source = h.row; h.row != nil && h.removed(&h.row.version, h.ofRows.latest()) {
		if h.row = nil; h.removed(&h.source.version, h.ofValues.latest()) {
			h.source = nil
		}
	}
	return void
}

// winner returns the change whose row takes the place of the stored one, or nil.
func (h *history) winner() (last *change) {
	floor := h.ofRows.latest()
	for i := range h.changes {
		if c := &h.changes[i]; c.file >= 0 && (last == nil || c.version.After(&last.version)) && !h.removed(&c.version, floor) {
			last = c
		}
	}
	if last == nil || h.row == nil || last.version.After(&h.row.version) || h.again && last.version == h.row.version {
		return last
	}
	return nil
}

// decide applies the rule that each value of a row is that of the latest record that carries it. The result does
// not depend on how records are divided into loads, or on the order of those.
func (h *history) decide() (out outcome) {
	void := h.applyDeletes()
	var fields []string
	var version *keyed.Version
	if out.from = h.winner(); out.from != nil {
		fields, version = out.from.fields(), &out.from.version
	} else if out.keeps = h.row != nil; out.keeps {
		fields, version = slices.Sorted(maps.Keys(h.lineage)), &h.row.version
	}
	supplied := false
	for _, field := range fields {
		v, revoked := h.valueOf(field, version)
		out.values, out.revoked = append(out.values, v), out.revoked || revoked || void && !v.origin.known()
		out.keeps = out.keeps && !v.pending() && v.from == nil && (v.stored == nil || v.stored == h.row) && v.origin == h.lineage[field]
		supplied = supplied || v.origin.known()
	}
	if out.keeps || out.from != nil && !supplied { // the row is right as it is
		out.values = nil
	}
	return out
}

// valueOf returns the value that a field has at a version.
func (h *history) valueOf(field string, at *keyed.Version) (best value, revoked bool) {
	best.field = field
	// A record may have been stored before its placeholder was recognized, or with another query.
	revokes := func(o origin) bool {
		return slices.ContainsFunc(h.changes, func(c change) bool { return c.version == o.version && !c.carries(field) })
	}
	consider := func(v value) {
		if v.field = field; h.supply(&v) && h.prefers(&v, &best) {
			best = v
		}
	}
	if h.source != nil {
		v := value{origin: h.lineage.of(field, h.source.version)}
		if v.origin.fate == present {
			v.stored = h.source
		}
		if revoked = revokes(v.origin); !revoked && !h.removed(v.origin.entered(), h.ofValues.added) {
			consider(v)
		}
	}
	settled, floor := best.origin.known(), h.ofValues.latest() // the row has what the notes before it say
	for i := range h.changes {
		switch c := &h.changes[i]; {
		case !c.hasValues() || c.version.After(at) || h.removed(&c.version, floor):
		case !c.carries(field):
			consider(h.inherited(&c.version, field))
		case c.file >= 0:
			consider(value{origin: origin{version: c.version}, from: c, fresh: true})
		default:
			consider(value{origin: origin{version: c.version}, fresh: true})
		}
	}
	for i := range h.notes {
		n := &h.notes[i]
		if n.isMove() || n.version.After(at) || settled && !n.version.After(&h.source.version) {
			continue
		}
		if o := n.Unchanged.of(field, n.version); o.known() && !h.removed(o.entered(), floor) && !revokes(o) {
			consider(value{origin: o})
		}
	}
	return best, revoked
}

// prefers reports whether v is a later value than best, or a better copy of the same one.
func (s *scope) prefers(v, best *value) bool {
	switch a, b := &v.origin, &best.origin; {
	case !a.known() || !b.known():
		return a.known()
	case *a.entered() != *b.entered():
		return a.entered().After(b.entered())
	case a.fate == erased || b.fate == erased:
		return b.fate != erased
	case a.version != b.version: // a create event was applied before all records of its old key
		return v.fresh || !best.fresh && a.version.After(&b.version)
	}
	return s.rank(v) > s.rank(best)
}

// rank orders the copies of one value. A rebuild decodes it again, and other loads take the cheapest.
func (s *scope) rank(v *value) int {
	switch {
	case s.again && v.from != nil:
		return 5
	case s.again && v.fresh && v.pending():
		return 4
	case v.stored != nil:
		return 3
	case v.from != nil:
		return 2
	case v.pending():
		return 1
	}
	return 0
}
