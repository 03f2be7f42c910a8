// Package avro decodes Avro's binary encoding into columns. It takes values as they are, without
// the header of a container file or of a registry.
//
// Schemas become columns like this:
//
//   - A union of null and T is a T. Columns may all be null anyway.
//   - A union of several types is a struct with a member for each of them, named by its type.
//   - A record within itself is JSON from the second level on.
//   - A value that is no record is one column, named "value".
//   - An enum is text, a fixed is bytes, a duration is a struct of months, days and milliseconds.
//   - Decimals of more than 38 digits and big-decimals are text, times in nanoseconds are numbers
//     unless Format.NanoTimestamps is set.
//   - The logical types of Kafka Connect and Debezium ("connect.name") count like Avro's own.
//
// If a column has another type than its field, it gets each value that it can hold without loss.
package avro

import (
	"errors"
	"fmt"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Format is codec.Format for Avro.
type Format struct {
	// Reader is the schema that values are read with, if its text is not empty. Its fields become
	// the columns, whatever a value was written with, by Avro's rules of schema resolution: with
	// its aliases, defaults and wider types. Only columns of JSON show values as they were written.
	// A schema that cannot be read with it is an error of Fields and Compile. Without a reader's
	// schema each value is read with the one that it was written with.
	Reader codec.Schema

	// NanoTimestamps makes new columns of timestamp-nanos and local-timestamp-nanos timestamps instead of
	// numbers. A value with digits beyond microseconds is then a misfit, unless TruncateNanos drops them.
	NanoTimestamps, TruncateNanos bool

	// EncodedDebezium gives new columns of Debezium's logical types the Avro types that carry them, such
	// as a long for a MicroTimestamp. A column that has the logical type keeps receiving it.
	EncodedDebezium bool

	// Connector gives new columns the types that a sink connector would, and sets Origin and Default in column.Type.
	Connector Connector

	// NullDefaults replaces a null with the default of its field in the writer's schema, as Kafka Connect does. It
	// applies to fields of one scalar type other than fixed.
	NullDefaults bool

	declared    []column.Field // see Declare
	conversions map[string]column.Conversion
}

var _ codec.Format = Format{}

// Fields implements codec.Format.
func (f Format) Fields(s codec.Schema) ([]column.Field, error) {
	_, reader, err := f.resolve(s)
	if err != nil {
		return nil, err
	}
	t := f.typer()
	return f.declareFields(t.fields(reader)), nil
}

// Compile implements codec.Format.
func (f Format) Compile(s codec.Schema, shape *column.Shape) (codec.Program, error) {
	writer, reader, err := f.resolve(s)
	if err != nil {
		return nil, err
	}
	ops := compileRecord(writer, reader, shape.Fields, "")
	f.declareOps(ops, shape.Fields)
	if writer.name != "" && reader.field(column.RecordType) == nil {
		fillRecordType(ops, shape, writer.name)
	}
	return &program{shape: shape, extra: shape.Index(column.Extra), fields: ops, writer: writer, nulls: f.nullFiller(writer)}, nil
}

// fillRecordType makes the column for the record type, if there is one, receive name instead of null.
func fillRecordType(ops []op, shape *column.Shape, name string) {
	for k, o := range ops {
		if o.code == opNull && o.path == column.RecordType && shape.Fields[o.at].Type.Kind == column.Text {
			ops[k].code, ops[k].symbols = opConstant, [][]byte{[]byte(name)}
		}
	}
}

// resolve returns the schemas to read values from and to read them as, which are the same one if
// the format has no reader's. Both are records.
func (f Format) resolve(s codec.Schema) (writer, reader *schema, err error) {
	writer, written, err := parse(s, true)
	if err != nil {
		return nil, nil, err
	}
	f.markSemantics(writer, map[*schema]bool{})
	if f.Reader.Text == "" {
		if writer.kind != "record" {
			writer = wrap(writer)
		}
		return writer, writer, nil
	}
	reader, wanted, err := parse(f.Reader, false)
	if err != nil {
		return nil, nil, fmt.Errorf("the reader's schema: %w", err)
	}
	f.markSemantics(reader, map[*schema]bool{})
	if err := avro.CheckCompatibility(written, wanted); err != nil {
		return nil, nil, err
	}
	switch {
	case reader.kind != "record":
		return wrap(writer), wrap(reader), nil
	case writer.kind != "record":
		return nil, nil, errors.New("the reader's schema is a record, and the writer's is a union")
	}
	return writer, reader, nil
}

// wrap puts a value into a record, which takes no byte.
func wrap(s *schema) *schema {
	return &schema{kind: "record", fields: []field{{name: "value", schema: s}}, name: s.name}
}

// program is a compiled schema.
type program struct {
	shape  *column.Shape
	extra  int // the column of what does not fit; -1 if there is none
	fields []op
	writer *schema
	nulls  *nullFiller // nil unless nulls are replaced
	decoder
}

// Append implements codec.Program.
func (p *program) Append(to *column.Batch, value []byte) error {
	if to.Shape() != p.shape {
		return codec.ErrShape
	}
	if p.nulls != nil {
		value = p.nulls.fill(value)
	}
	p.begin(value, column.Pad(&p.padded, value))
	rows := to.Rows()
	if err := p.row(to); err != nil {
		to.Truncate(rows)
		return p.explain(value, err)
	}
	return to.EndRow()
}

func (p *program) row(to *column.Batch) error {
	i := 0
	p.out = p.out[:0]
	if p.extra < 0 {
		i = p.run(p.fields, to.Root(), 0)
	} else {
		i = p.rowWithExtra(to)
	}
	switch {
	case i < 0:
		return p.err()
	case i != len(p.b):
		return &codec.Error{Reason: codec.Malformed, Detail: "unexpected bytes after the value"}
	}
	return nil
}

// rowWithExtra decodes a row for columns one of which keeps the fields that do not fit.
func (p *program) rowWithExtra(to *column.Batch) int {
	i := 0
	for k := range p.fields {
		from, budget := i, p.budget
		p.misfit = false
		if i = p.run(p.fields[k:k+1], to.Root(), i); i >= 0 && p.misfit {
			p.budget = budget
			i = p.keep(&p.fields[k], from)
		}
		if i < 0 {
			return -1
		}
	}
	if len(p.out) == 0 {
		to.Column(p.extra).AppendNull()
	} else {
		p.out = append(p.out, '}')
		to.Column(p.extra).AppendBytes(p.out)
	}
	return i
}

// keep adds a field to the object of what does not fit.
func (p *program) keep(o *op, i int) int {
	if len(p.out) == 0 {
		p.out = append(p.out, '{')
	} else {
		p.out = append(p.out, ',')
	}
	p.out = append(column.AppendQuoted(p.out, []byte(o.path)), ':')
	return p.document(o, o.writer, i)
}
