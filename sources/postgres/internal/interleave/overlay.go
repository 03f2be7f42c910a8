package interleave

import (
	"slices"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// Overlay applies to the rows of a read the changes that its snapshot does not see.
type Overlay struct {
	key        []int
	incomplete *incomplete
	known      *known          // may be nil
	logged     map[string]bool // the keys of rows that need no copy
	truncated  bool
	// The changed rows, by their identity in the snapshot and by their present one. Only rows without a key can share one.
	original, current map[string][]*changedRow
	inserted          []*changedRow
	id                []byte
}

type changedRow struct {
	values  Row // those that are unchanged are in the snapshot
	deleted bool
}

func newOverlay(key []int, in *incomplete) *Overlay {
	return &Overlay{key: key, incomplete: in, original: map[string][]*changedRow{}, current: map[string][]*changedRow{}}
}

func (o *Overlay) identity(row Row) []byte {
	o.id = appendIdentity(o.id[:0], row, o.key)
	return o.id
}

func (o *Overlay) push(to map[string][]*changedRow, row Row, r *changedRow) {
	id := string(o.identity(row))
	to[id] = append(to[id], r)
}

func (o *Overlay) pop(from map[string][]*changedRow, row Row) *changedRow {
	if len(from) == 0 {
		return nil
	}
	rows := from[string(o.identity(row))]
	if len(rows) == 0 {
		return nil
	}
	from[string(o.id)] = rows[1:]
	return rows[0]
}

func (o *Overlay) apply(c *Change) {
	r := &changedRow{}
	switch c.Kind {
	case pgoutput.Truncate:
		o.truncated, o.inserted = true, nil
		clear(o.current)
		return
	case pgoutput.Insert:
		o.inserted = append(o.inserted, r)
	default:
		if known := o.pop(o.current, c.Old); known != nil {
			r = known
		} else {
			o.push(o.original, c.Old, r)
		}
	}
	if r.deleted = c.Kind == pgoutput.Delete; !r.deleted {
		r.values = filled(c.New, r.values)
		o.push(o.current, r.values, r)
	}
}

// filled returns a row with its unchanged values taken from an earlier one, which may be nil.
func filled(row, earlier Row) Row {
	row = slices.Clone(row)
	for i := range earlier {
		if row[i].Kind == pgoutput.Unchanged {
			row[i] = earlier[i]
		}
	}
	return row
}

// Update returns a row of the read as it is now, unless it is gone or the log has it.
func (o *Overlay) Update(row Row) (_ Row, exists bool) {
	switch r := o.pop(o.original, row); {
	case o.truncated, r != nil && r.deleted:
		return nil, false
	case r != nil:
		row = filled(r.values, row)
	}
	if len(o.logged) > 0 && o.logged[string(o.identity(row))] {
		return nil, false
	}
	if len(o.incomplete.rows) > 0 {
		o.incomplete.remove(o.identity(row))
	}
	if o.known != nil {
		o.known.add(o.identity(row))
	}
	return row, true
}

// Inserted returns the rows that a read of the whole table lacks.
func (o *Overlay) Inserted() (rows []Row) {
	for _, r := range o.inserted {
		if !r.deleted {
			rows = append(rows, r.values)
		}
	}
	return rows
}
