package upsert

import (
	"slices"

	"github.com/stream-arrow/twgd/sinks/internal/latest"
)

// change is a record of a load, or the delete of the key that an update has vacated.
type change struct {
	key      key
	version  latest.Version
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
	row     *stored         // nil if the table has none
	lineage lineage         // of row; needed only if needsLineage is true
	deleted *latest.Version // the latest entry in the table of deleted keys, or nil

	truncated func(*latest.Version) bool
	// again makes a record replace what was stored from the same record.
	again bool
}

// outcome is the row that a key must have. It is the stored one, unchanged, if keeps is true.
type outcome struct {
	keeps   bool
	from    *change         // whose row is written; nil for none, or for a copy of the stored row if values is set
	values  []value         // that the row takes from elsewhere, sorted by field
	deleted *latest.Version // a new entry for the table of deleted keys
	// revoked means that a stored value has turned out to be a placeholder, so earlier records are needed.
	revoked bool
}

// value is an unchanged value of a row.
type value struct {
	field  string
	origin origin
	from   *change // that supplies it
	stored bool    // the stored row does; without either, the value is null
}

// needsLineage reports whether the outcome may depend on the stored row's lineage.
func (h *history) needsLineage() bool {
	return h.row != nil && h.row.partial && slices.ContainsFunc(h.changes, func(c change) bool {
		return c.unchanged != nil || !c.version.After(&h.row.version)
	})
}

// obsolete reports whether a delete or a truncate has removed what a record wrote.
func (h *history) obsolete(v *latest.Version) bool {
	return h.deleted != nil && !v.After(h.deleted) || h.truncated(v)
}

// replaces reports whether a record takes the place of what was stored from another.
func (h *history) replaces(v *latest.Version, stored origin) bool {
	return !stored.known() || v.After(&stored.version) || h.again && *v == stored.version && !stored.erased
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
	for i := range h.changes {
		if c := &h.changes[i]; c.file == noRow && (h.deleted == nil || c.version.After(h.deleted)) {
			h.deleted, out.deleted = &c.version, &c.version
		}
	}
	if h.row != nil && h.obsolete(&h.row.version) {
		h.row = nil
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
		out.values, out.revoked = append(out.values, v), out.revoked || revoked
		out.keeps = out.keeps && v.from == nil && v.origin == h.lineage[field]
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
		if o.known() && !revoked && !h.obsolete(&o.version) {
			v.origin, v.stored = o, !o.erased
		}
	}
	if last := h.last(func(c *change) bool { return c.carries(field) }); last != nil && h.replaces(&last.version, v.origin) {
		return value{field: field, origin: origin{version: last.version}, from: last}, revoked
	}
	return v, revoked
}
