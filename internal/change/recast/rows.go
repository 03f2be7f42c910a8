// Package recast turns stored rows into rows with other column types. It lets rows follow a new type after raw has
// deleted their records.
//
// No value is dropped unless the caller asks for that. One that its column cannot hold moves to the column _extra,
// and returns from there when a later type can hold it.
package recast

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// ErrNoExtra means that a row needs the column _extra, which the shape lacks. See WithExtra.
var ErrNoExtra = errors.New("a value fits no column")

// With returns a shape with one more field. The index of unnested rows stays the last one, as sinks expect.
func With(s *column.Shape, f column.Field) *column.Shape {
	at := s.Index(column.RowIndex)
	if at < 0 {
		at = len(s.Fields)
	}
	return &column.Shape{Version: s.Version, Fields: slices.Insert(slices.Clone(s.Fields), at, f)}
}

// WithExtra returns a shape that also has the column _extra.
func WithExtra(s *column.Shape) *column.Shape {
	return With(s, column.Field{ID: column.FirstAddedID - 1, Name: column.Extra, Type: column.Type{Kind: column.JSON}})
}

// Rows collects converted rows. It is not safe for concurrent use.
type Rows struct {
	goal       *ability.Goal
	batch      sinks.Batch
	fields     map[string]int // the positions in the shape
	converters map[string]ability.ValueConverter
	stored     []datum.Value // of the current row, by field
}

// New returns an empty collection of rows with a shape. Of the goal, it uses Convert, Former, Unconverted and Cleared.
func New(shape *column.Shape, g *ability.Goal) *Rows {
	r := &Rows{goal: g, batch: sinks.Batch{Values: column.NewBatch(shape), ExtraExpected: true}, fields: map[string]int{},
		converters: map[string]ability.ValueConverter{}, stored: make([]datum.Value, len(shape.Fields))}
	for i, f := range shape.Fields {
		r.fields[f.Name] = i
	}
	return r
}

// The limits of a batch.
const (
	batchRows  = 4096
	batchBytes = 4 << 20
)

// Full reports whether the rows should be flushed.
func (r *Rows) Full() bool {
	used, _ := r.batch.Values.Size()
	return len(r.batch.Records) >= batchRows || used+r.batch.Bytes >= batchBytes
}

// Flush passes the rows to add as those of a span, and then forgets them.
func (r *Rows) Flush(p record.Partition, span record.Span, add func(*sinks.Batch) error) error {
	r.batch.Partition = p
	r.batch.Span = span
	err := add(&r.batch)
	r.batch.Values.Truncate(0)
	r.batch = sinks.Batch{Values: r.batch.Values, Records: r.batch.Records[:0], IDs: r.batch.IDs[:0], ExtraExpected: true}
	return err
}

// Add converts a row. After an error, the earlier rows are still valid.
func (r *Rows) Add(row sinks.StoredRow) error {
	m, extra, err := r.split(row)
	if err == nil {
		err = r.addValues(extra, isNDJSON(row.Layout))
	}
	switch {
	case err != nil:
	case m.tombstone:
		err = r.batch.Values.EndNullRow()
	default:
		m.Value = []byte{}
		err = r.batch.Values.EndRow()
	}
	if err != nil {
		r.batch.Values.Truncate(len(r.batch.Records))
		return fmt.Errorf("convert the row at offset %d: %w", row.Offset, err)
	}
	r.batch.Records = append(r.batch.Records, m.Record)
	r.batch.IDs = append(r.batch.IDs, m.id)
	r.batch.Bytes += m.Size()
	return nil
}

// isNDJSON reports whether the values of a file have only the types of JSON.
func isNDJSON(l *sinks.RowLayout) bool { return strings.Contains(filepath.Base(l.File), ".ndjson") }

// split sets r.stored. It returns the row's metadata, and the values that have no column.
func (r *Rows) split(row sinks.StoredRow) (m metadata, extra []datum.Value, err error) {
	m = newMetadata(row)
	clear(r.stored)
	for i, c := range row.Layout.Columns {
		v := row.Values[i]
		at, hasColumn := r.fields[c.Name]
		switch {
		case v.Kind == datum.Null, m.set(c.Name, v), slices.Contains(r.goal.Cleared, c.Name):
		case c.Name == column.Extra:
			members, err := membersOfExtra(v)
			if err != nil {
				return m, nil, err
			}
			extra = append(extra, members...)
		case hasColumn:
			r.stored[at] = v
		default:
			extra = slices.Insert(extra, 0, v.Named(c.Name))
		}
	}
	return m, slices.DeleteFunc(extra, func(v datum.Value) bool { return slices.Contains(r.goal.Cleared, v.Name) && !IsMetadata(v.Name) }), nil
}

// membersOfExtra returns the fields in a value of the column _extra, which is not null.
func membersOfExtra(v datum.Value) (_ []datum.Value, err error) {
	if v.Kind != datum.Object {
		v, err = datum.ParseJSON(v.Text)
	}
	if err != nil || v.Kind != datum.Object {
		return nil, errors.New(column.Extra + " is not a JSON object")
	}
	return v.Items, nil
}

// addValues appends a value to each column.
func (r *Rows) addValues(extra []datum.Value, fromJSON bool) error {
	values := r.batch.Values
	for i, f := range values.Shape().Fields {
		if f.Name == column.Extra {
			continue
		}
		to := values.Column(i)
		former, retyped := r.goal.Former[f.Name]
		// If _extra has the field too, that is the whole value, of which a struct column has only a part.
		misfit := slices.IndexFunc(extra, func(v datum.Value) bool { return v.Name == f.Name })
		restorable := retyped && misfit >= 0 && (r.stored[i].Kind == datum.Null || r.stored[i].Nested())
		if restorable && r.convert(to, f, extra[misfit]) {
			extra = slices.Delete(extra, misfit, misfit+1)
			continue
		}
		v := r.asFormer(r.stored[i], former, f.Type, fromJSON)
		if restorable && extra[misfit].Nested() && r.convert(to, f, declaredPart(extra[misfit], f.Type)) {
			continue
		}
		if r.convert(to, f, v) {
			continue
		}
		if !v.Nested() || !r.convert(to, f, declaredPart(v, f.Type)) {
			to.AppendNull()
		}
		if misfit < 0 {
			extra = append(extra, v.Named(f.Name))
		}
	}
	at, hasExtra := r.fields[column.Extra]
	switch {
	case len(extra) > 0 && !hasExtra:
		return ErrNoExtra
	case len(extra) > 0:
		values.Column(at).AppendBytes(withPlainDigits(datum.OfMembers(extra)).AppendJSON(nil))
	case hasExtra:
		values.Column(at).AppendNull()
	}
	return nil
}

// convert appends a value as it is, or else as the stream would decode it. It appends nothing if neither fits.
func (r *Rows) convert(to *column.Column, f column.Field, v datum.Value) bool {
	if tryAppend(to, v) {
		return true
	}
	decode, known := r.converters[f.Name]
	if !known {
		decode, _ = r.goal.Convert(f) // a type that JSON cannot fill takes only its own values
		r.converters[f.Name] = decode
	}
	if decode == nil {
		return false
	}
	decoded, fits := decode(withPlainDigits(v).AppendJSON(nil))
	if !fits {
		return false
	}
	parsed, err := datum.ParseJSON(string(decoded.AppendJSON(nil)))
	return err == nil && tryAppend(to, parsed)
}

// Holds reports whether the first column would keep a stored value, or at least a part of it. The rows must be empty,
// and have the column _extra.
func (r *Rows) Holds(v datum.Value, from *sinks.RowLayout) bool {
	values := r.batch.Values
	defer values.Truncate(0)
	r.stored[0] = v
	if r.addValues(nil, isNDJSON(from)) != nil || values.EndRow() != nil {
		return false
	}
	return !values.Column(0).Value(0).Null() || values.Column(r.fields[column.Extra]).Value(0).Null()
}
