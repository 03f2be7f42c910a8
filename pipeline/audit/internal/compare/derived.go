package compare

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// IndexOf returns the _twg_index of a row, or -1.
func (c *Comparer) IndexOf(row sinks.StoredRow) int32 {
	c.use(row.Layout)
	if i, ok := c.index[column.RowIndex]; ok {
		if n, err := strconv.ParseInt(row.Values[i].Text, 10, 32); err == nil {
			return int32(n)
		}
	}
	return -1
}

// CompareDerived is like Compare for a row of a derived table. want is the row that its plan yields.
func (c *Comparer) CompareDerived(ctx context.Context, r Record, want column.Value, row sinks.StoredRow, result *Result) error {
	if c.decoder == nil {
		c.decoder = new(decoder) // a query's columns have no aliases
	}
	p := c.pair(r, row, result)
	p.metadata()
	p.periods()
	p.tombstone(r.Value == nil)
	for _, f := range want.Type().Fields {
		result.feed(f.Name)
	}
	if err := p.placeAll(ctx, derivedFields(want)); err != nil {
		return err
	}
	result.Rows++
	return nil
}

// derivedFields returns the fields that a query has computed. The members of _extra come first, so that
// they are the ones found there.
func derivedFields(row column.Value) []field {
	var extra, fields []field
	for i, f := range row.Type().Fields {
		switch v := ofColumn(row.At(i)); {
		case f.ID >= column.FirstAddedID:
		case f.Name != column.Extra:
			fields = append(fields, field{Value: v.Named(f.Name)})
		default:
			for _, member := range v.Items {
				extra = append(extra, field{Value: member})
			}
		}
	}
	return append(extra, fields...)
}

// Derivation is what the plan of a table makes of a record, for a sink that keeps the latest rows.
type Derivation struct {
	Deleted  bool     // the record is a delete, or was filtered out
	Rejected bool     // the record has not reached the queries
	Misread  []string // the fields whose misfits they have read as null

	fields    []field
	before    []field // the key that the record deletes or vacates, if that is in the value
	unchanged []string
	filtered  bool              // as in Change
	sweep     *tablecopy.Effect // nil if a sweep only sets the field tablecopy.Marker
}

// DerivationOf copies a row that the sink gets.
func DerivationOf(row column.Value) (d Derivation) {
	d.Deleted, d.fields = row.Null(), derivedFields(row)
	for i, f := range row.Type().Fields {
		if f.Name == column.Refusal && f.ID >= column.FirstAddedID {
			d.filtered = ofColumn(row.At(i)).Text == sinks.FilteredOut
		}
		if f.Name == tablecopy.EffectColumn && f.ID >= column.FirstAddedID {
			d.sweep = new(tablecopy.ParseEffect(row.At(i).Bytes()))
		}
		if f.Name == column.Before && f.ID >= column.FirstAddedID && !row.At(i).Null() {
			d.before = derivedFields(row.At(i))
		}
		if f.Name == column.Unchanged && f.ID >= column.FirstAddedID {
			for _, name := range ofColumn(row.At(i)).Items {
				d.unchanged = append(d.unchanged, name.Text)
			}
		}
	}
	return d
}

// rowOf is decoder.row, except that a derived table supplies the fields. Misreads are added to result,
// unless that is nil.
func (c *Comparer) rowOf(ctx context.Context, r Record, result *Result) ([]field, Change, error) {
	fields, change, err := c.decoder.row(ctx, r.Partition.Topic, r.Record)
	if c.Derive == nil || err != nil || change.Deleted && change.before == nil || change.Op == "t" || change.Op == string(tablecopy.End) {
		return fields, change, err
	}
	d, err := c.Derive(ctx, r)
	if err == nil && d.Rejected {
		return nil, change, malformedError{errors.New("the record cannot be decoded")}
	}
	for i := 0; result != nil && i < len(d.Misread); i++ {
		var misread field
		if at := fieldNamed(fields, d.Misread[i]); at >= 0 {
			misread = fields[at]
		}
		result.addMisfit(ReadAsNull, d.Misread[i], r.Offset, &misread)
	}
	change.Deleted, change.Filtered, change.Unchanged, change.before = d.Deleted, d.filtered, d.unchanged, d.before
	return slices.DeleteFunc(d.fields, func(f field) bool { return slices.Contains(d.unchanged, f.Name) }), change, err
}

// ofColumn converts a value of any type.
func ofColumn(v column.Value) (out datum.Value) {
	if v.Null() {
		return out
	}
	switch t := v.Type(); t.Kind {
	case column.Float32:
		return datum.OfFloat(datum.Float32, v.Float())
	case column.Text:
		return datum.OfText(string(v.Bytes()))
	case column.Struct:
		out.Kind = datum.Object
		for i, f := range t.Fields {
			out.Items = append(out.Items, ofColumn(v.At(i)).Named(f.Name))
		}
	case column.Map:
		for i := range v.Len() {
			out.Items = append(out.Items, ofColumn(v.At(i)).Named(string(v.Key(i))))
		}
		return datum.OfMembers(out.Items)
	case column.List:
		out.Kind = datum.List
		for i := range v.Len() {
			out.Items = append(out.Items, ofColumn(v.At(i)))
		}
	default:
		return fromColumn(v)
	}
	return out
}
