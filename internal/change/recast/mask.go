package recast

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Masker applies an ability.Mask to stored rows. It is not safe for concurrent use.
type Masker struct {
	// Holds reports whether a stored column is the one with a name. By default, the names must be equal.
	Holds func(stored, name string) bool

	columns []ability.MaskedColumn
	funcs   map[int]ability.MaskFunc // by the position in columns

	stored *sinks.RowLayout // of the latest row
	layout *sinks.RowLayout // stored, followed by the masked columns that it lacks
	places []int            // of each of columns in layout; -1 if there is no value to remove
	values []datum.Value
}

// NewMasker returns a Masker for a mask, which may be nil.
func NewMasker(mask *ability.Mask) *Masker {
	m := &Masker{Holds: func(stored, name string) bool { return stored == name }, funcs: map[int]ability.MaskFunc{}}
	if mask != nil {
		m.columns = mask.Columns
	}
	return m
}

// Apply returns a row with the masked values, and without their fields in the column _extra. The row is valid until
// the next call. Its columns begin with those of the stored row.
func (m *Masker) Apply(ctx context.Context, p record.Partition, row sinks.StoredRow) (sinks.StoredRow, error) {
	if len(m.columns) == 0 {
		return row, nil
	}
	if row.Layout != m.stored {
		m.locateColumns(row.Layout)
	}
	m.values = append(m.values[:0], row.Values...)
	m.values = append(m.values, make([]datum.Value, len(m.layout.Columns)-len(row.Values))...)
	row.Layout = m.layout
	row.Values = m.values
	if tombstone := m.valueOf("__kafka_tombstone"); tombstone != nil && tombstone.Int != 0 {
		return row, nil
	}
	for i := range m.columns {
		if !m.columns[i].Offsets[p].Overlaps(record.Span{From: row.Offset, To: row.Offset + 1}) {
			continue
		}
		if err := m.maskColumn(ctx, i); err != nil {
			return row, fmt.Errorf("mask column %s of the row at offset %d: %w", m.columns[i].Name, row.Offset, err)
		}
	}
	return row, nil
}

// locateColumns prepares for the rows of a layout. A file may be older than a column, whose mask need not be null for null.
func (m *Masker) locateColumns(stored *sinks.RowLayout) {
	layout := *stored
	layout.Columns = slices.Clone(stored.Columns)
	m.places = m.places[:0]
	for _, masked := range m.columns {
		at := slices.IndexFunc(layout.Columns, func(c sinks.StoredColumn) bool { return m.Holds(c.Name, masked.Name) })
		if at < 0 && !masked.Removes() {
			at = len(layout.Columns)
			layout.Columns = append(layout.Columns, sinks.StoredColumn{Name: masked.Name})
		}
		m.places = append(m.places, at)
	}
	m.stored = stored
	m.layout = &layout
}

// valueOf returns the value of a column in the current row, or nil if there is no such column.
func (m *Masker) valueOf(name string) *datum.Value {
	at := slices.IndexFunc(m.layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == name })
	if at < 0 {
		return nil
	}
	return &m.values[at]
}

// maskColumn replaces the value of column i in the current row.
func (m *Masker) maskColumn(ctx context.Context, i int) error {
	c := &m.columns[i]
	displaced, err := m.takeFromExtra(c)
	if err != nil {
		return err
	}
	if c.Removes() {
		if m.places[i] >= 0 && !c.OnlyInExtra {
			m.values[m.places[i]] = datum.Value{}
		}
		return nil
	}
	if m.funcs[i] == nil {
		mask, err := c.Compile(ctx)
		if err != nil {
			return err
		}
		m.funcs[i] = mask
	}
	value := m.values[m.places[i]]
	if value.Kind == datum.Null { // an earlier change of the column's type may have moved the value
		value = displaced
	}
	value = asFormerScalar(value, c.Field.Type)
	masked, err := m.funcs[i](withPlainDigits(value).AppendJSON(nil))
	if err != nil {
		return err
	}
	m.values[m.places[i]], err = datum.ParseJSON(string(masked.AppendJSON(nil)))
	return err
}

// takeFromExtra removes the field of a column from the current row's _extra, and returns its value.
func (m *Masker) takeFromExtra(c *ability.MaskedColumn) (value datum.Value, _ error) {
	stored := m.valueOf(column.Extra)
	if stored == nil || stored.Kind == datum.Null {
		return value, nil
	}
	members, err := membersOfExtra(*stored)
	if err != nil {
		return value, err
	}
	var others []datum.Value
	for _, member := range members {
		switch {
		case member.Name == c.Name || member.Name == c.Field.Name:
			value = member
		case !slices.ContainsFunc(c.Keys(), func(key string) bool { return strings.EqualFold(key, member.Name) }):
			others = append(others, member)
		}
	}
	*stored = datum.OfMembers(others)
	return value, nil
}
