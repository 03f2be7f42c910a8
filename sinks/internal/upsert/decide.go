package upsert

import (
	"slices"

	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// change is a record of a load, or the delete of the key that an update has vacated.
type change struct {
	key      key
	version  keyed.Version
	file     int32 // index in the load's files, noRow or revisit
	position uint32
	// unchanged has the fields that the record does not carry. Changes share it.
	unchanged *[]string
}

const (
	noRow   = -1 // the file of a delete
	revisit = -2 // that of a change which only has its key decided again
)

func (c *change) carries(field string) bool {
	return c.unchanged == nil || !slices.Contains(*c.unchanged, field)
}

// history is all that is known about one key.
type history struct {
	changes []change
	row     *stored  // nil if the table has none
	lineage lineage  // of row; needed only if needsLineage is true
	entries []stored // of the table of deleted keys

	truncated func(*keyed.Version) bool
	inherited inheritance
	// again makes a record replace what was stored from the same record.
	again bool

	// applyDeletes sets these. Each may be nil.
	deleted *keyed.Version // the latest delete among the changes
	floor   *keyed.Version // the same, or a later entry that is in effect
}

// outcome is the row that a key must have. It is the stored one, unchanged, if keeps is true.
type outcome struct {
	keeps   bool
	from    *change        // whose row is written; nil for none, or for a copy of the stored row if values is set
	values  []value        // that the row takes from elsewhere, sorted by field
	deleted *keyed.Version // a new entry for the table of deleted keys
	// revoked means that a stored value has turned out to be a placeholder, or a delete to be void, so earlier records are needed.
	revoked bool
}

// value is an unchanged value of a row.
type value struct {
	field  string
	origin origin
	from   *change // that supplies it
	stored *stored // or the row that does; without either, the value is null
}

// needsLineage reports whether the outcome may depend on the stored row's lineage.
func (h *history) needsLineage() bool {
	return h.row != nil && h.row.partial && slices.ContainsFunc(h.changes, func(c change) bool {
		return c.unchanged != nil || !c.version.After(&h.row.version)
	})
}

// removed reports whether a delete among the changes, or a truncate, has removed what a record wrote.
func (h *history) removed(v *keyed.Version) bool {
	return h.deleted != nil && !v.After(h.deleted) || h.truncated(v)
}

// obsolete is removed for a change, which must also be after the entries.
func (h *history) obsolete(v *keyed.Version) bool {
	return h.floor != nil && !v.After(h.floor) || h.truncated(v)
}

// applyDeletes drops the stored row if it is deleted. It reports whether an entry is void: a query had filtered its
// record out, and a rebuild gives that record a row.
func (h *history) applyDeletes() (void bool) {
	for i := range h.changes {
		if c := &h.changes[i]; c.file == noRow && (h.deleted == nil || c.version.After(h.deleted)) {
			h.deleted = &c.version
		}
	}
	h.floor = h.deleted
	for i := range h.entries {
		v := &h.entries[i].version
		switch {
		case h.row != nil && h.row.version == *v:
		case h.again && slices.ContainsFunc(h.changes, func(c change) bool { return c.file >= 0 && c.version == *v }):
			void = true
		case h.floor == nil || v.After(h.floor):
			h.floor = v
		}
	}
	if h.row != nil && h.obsolete(&h.row.version) {
		h.row = nil
	}
	return void
}

// replaces reports whether a record takes the place of what was stored from another.
func (h *history) replaces(v *keyed.Version, stored origin) bool {
	return !stored.known() || v.After(stored.entered()) || h.again && *v == *stored.entered() && !stored.erased
}

// last returns the latest change that has a row, is not obsolete and passes a test, or nil.
func (h *history) last(test func(*change) bool) (last *change) {
	for i := range h.changes {
		if c := &h.changes[i]; c.file >= 0 && (last == nil || c.version.After(&last.version)) && test(c) && !h.obsolete(&c.version) {
			last = c
		}
	}
	return last
}

// decide applies the rule that each value of a row is that of the latest record that carries it. The result does
// not depend on how records are divided into loads, or on the order of those.
func (h *history) decide() (out outcome) {
	void := h.applyDeletes()
	if last := newest(h.entries); h.deleted != nil && (last == nil || h.deleted.After(&last.version)) {
		out.deleted = h.deleted
	}
	var fields []string
	switch last := h.last(func(*change) bool { return true }); {
	case last != nil && (h.row == nil || h.replaces(&last.version, origin{version: h.row.version})):
		if out.from = last; last.unchanged != nil {
			fields = *last.unchanged
		}
	case h.row != nil:
		for field := range h.lineage {
			fields = append(fields, field)
		}
		out.keeps = true
		slices.Sort(fields)
	}
	supplied := false
	for _, field := range fields {
		v, revoked := h.valueOf(field)
		out.values, out.revoked = append(out.values, v), out.revoked || revoked || void && !v.origin.known()
		out.keeps = out.keeps && v.from == nil && (v.stored == nil || v.stored == h.row) && v.origin == h.lineage[field]
		supplied = supplied || v.origin.known()
	}
	if out.keeps || out.from != nil && !supplied { // the row is right as it is
		out.values = nil
	}
	return out
}

// valueOf returns the latest value of a field that the key's row leaves unchanged.
func (h *history) valueOf(field string) (v value, revoked bool) {
	v.field = field
	if h.row != nil {
		o, copied := h.lineage[field]
		if !copied {
			o.version = h.row.version
		}
		revoked = slices.ContainsFunc(h.changes, func(c change) bool { return c.version == o.version && !c.carries(field) })
		if o.known() && !revoked && !h.removed(o.entered()) {
			if v.origin = o; !o.erased {
				v.stored = h.row
			}
		}
	}
	last := h.last(func(c *change) bool { return c.carries(field) || h.inherited[c.version][field].origin.known() })
	switch {
	case last == nil || !h.replaces(&last.version, v.origin):
		return v, revoked
	case last.carries(field):
		return value{field: field, origin: origin{version: last.version}, from: last}, revoked
	}
	return h.inherited[last.version][field], revoked
}
