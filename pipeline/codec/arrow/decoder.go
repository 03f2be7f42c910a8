// Package arrow decodes Avro, JSON, Protobuf and XML values into Apache Arrow record batches. It needs no
// running node, and is the only codec package that depends on Arrow.
//
// Use a [Decoder] for values with one schema, and the type Format of package avro, json, protobuf or xml.
// For schemas that evolve, decode into a column.Batch as the examples of package codec do, and convert it with
// [Schema] and [View]. The same two functions convert the Values of a sinks.Batch.
//
// # Types
//
// Every field is nullable, except the key of a map.
//
//	Column                          Arrow
//	Bool                            bool
//	Int32, Int64, Float32, Float64  the same
//	Decimal                         decimal128 with the same precision and scale
//	Bytes                           binary
//	Text, JSON                      utf8
//	UUID                            fixed_size_binary[16], with the metadata of the extension arrow.uuid
//	Date                            date32
//	Time                            time64[us]
//	Timestamp                       timestamp[us, tz=UTC]
//	LocalTimestamp                  timestamp[us]
//	Struct, List, Map               struct, list, map
//
// All buffers are garbage collected, so releasing a record batch is optional.
package arrow

import (
	"errors"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Decoder collects values of one schema into record batches. It is not safe for concurrent use.
type Decoder struct {
	program codec.Program
	schema  *arrow.Schema
	rows    *column.Batch
}

// NewDecoder returns a Decoder for values that were written with a schema. JSON and XML take their columns
// from the format instead, and ignore the schema. A Decoder adds no columns later, so infer them from a
// sample first if you do not declare them:
//
//	format := json.Format{Columns: json.Format{}.Infer(sample)}
//
// The last column is always column.Extra. It holds a JSON object with the fields that have no column or do
// not fit theirs, such as undeclared JSON members, and is null if there are none.
func NewDecoder(format codec.Format, schema codec.Schema) (*Decoder, error) {
	fields, err := format.Fields(schema)
	if err != nil {
		return nil, err
	}
	if err := checkFields(fields); err != nil {
		return nil, err
	}
	shape, _ := new(column.Shape).Grow(fields, column.Rules{Extra: true}) // misfits go to column.Extra
	program, err := format.Compile(schema, shape)
	if err != nil {
		return nil, err
	}
	return &Decoder{program: program, schema: Schema(shape), rows: column.NewBatch(shape)}, nil
}

// checkFields refuses declared types that are incomplete.
func checkFields(fields []column.Field) error {
	for _, f := range fields {
		var err error
		switch t := f.Type; {
		case t.Kind < column.Bool || t.Kind > column.Map:
			err = errors.New("its type has no valid Kind")
		case t.Kind == column.Decimal && (t.Precision < 1 || t.Precision > column.MaxPrecision || t.Scale < 0 || t.Scale > t.Precision):
			err = fmt.Errorf("a decimal needs a Precision from 1 to %d, and a Scale of at most that", column.MaxPrecision)
		case t.Kind == column.List && len(t.Fields) != 1:
			err = errors.New("a list needs one field, its element")
		case t.Kind == column.Map && len(t.Fields) != 2:
			err = errors.New("a map needs two fields, its key and its value")
		default:
			err = checkFields(t.Fields)
		}
		if err != nil {
			return fmt.Errorf("field %q: %w", f.Name, err)
		}
	}
	return nil
}

// Schema returns the schema of all record batches.
func (d *Decoder) Schema() *arrow.Schema { return d.schema }

// Append decodes one value into a row, and does not retain it. The value must not have a schema registry
// header. After an error no row is added, and the Decoder remains usable. The error is a *codec.Error if the
// value is invalid, or column.ErrFull if Flush must be called first.
func (d *Decoder) Append(value []byte) error { return d.program.Append(d.rows, value) }

// Rows returns the number of rows that were appended since the last Flush.
func (d *Decoder) Rows() int { return d.rows.Rows() }

// Flush returns those rows as a record batch, which the caller owns, and starts a new one.
func (d *Decoder) Flush() (arrow.RecordBatch, error) {
	rows := d.rows
	d.rows = column.NewBatch(rows.Shape())
	return View(d.schema, rows)
}
