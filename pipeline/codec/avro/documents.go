package avro

import (
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// HasDocuments reports whether a schema is that of change events whose rows are JSON in a string, as
// Debezium's connector for MongoDB writes them.
func HasDocuments(s codec.Schema) bool {
	envelope, _, err := parse(s, true)
	if err != nil {
		return false
	}
	after := envelope.field("after")
	return after != nil && envelope.field("op") != nil && after.schema.only().kind == "string"
}

// Documents returns a format for schemas that have documents. It hands each event to changes, which is a
// format for change events in JSON, and whose programs are codec.ReplicaProgram.
func Documents(changes codec.Format) codec.Format { return documentFormat{changes} }

type documentFormat struct{ changes codec.Format }

// Fields implements codec.Format.
func (f documentFormat) Fields(codec.Schema) ([]column.Field, error) {
	return f.changes.Fields(codec.Schema{})
}

// Compile implements codec.Format.
func (f documentFormat) Compile(s codec.Schema, shape *column.Shape) (codec.Program, error) {
	envelope, _, err := Format{}.resolve(s)
	if err != nil {
		return nil, err
	}
	p, err := f.changes.Compile(codec.Schema{}, shape)
	if err != nil {
		return nil, err
	}
	return &documentProgram{ReplicaProgram: p.(codec.ReplicaProgram), outer: program{writer: envelope}}, nil
}

type documentProgram struct {
	codec.ReplicaProgram
	outer program // only skips the envelope
	at    op      // names the field in errors
	event []byte  // the last one, as JSON
}

// Append implements codec.Program.
func (p *documentProgram) Append(to *column.Batch, value []byte) error {
	if err := p.translate(value); err != nil {
		return p.outer.explain(value, err)
	}
	return p.ReplicaProgram.Append(to, p.event)
}

// AppendPartial implements codec.ReplicaProgram.
func (p *documentProgram) AppendPartial(to *column.Batch, value []byte) error {
	if err := p.translate(value); err != nil {
		return err
	}
	return p.ReplicaProgram.AppendPartial(to, p.event)
}

// translate sets p.event to an object with the fields op, before and after.
func (p *documentProgram) translate(value []byte) error {
	d, i := &p.outer.decoder, 0
	d.begin(value, value)
	p.event = append(p.event[:0], '{')
	for _, f := range p.outer.writer.fields {
		p.at.path = f.name
		end := d.skip(&p.at, f.schema, i)
		if end < 0 {
			return d.err()
		}
		if s, from := d.chosen(f.schema, i); s.kind == "string" && (f.name == "op" || f.name == "before" || f.name == "after") {
			text, _ := d.prefixed(from)
			if !utf8.Valid(text) {
				return &codec.Error{Reason: codec.Malformed, Path: f.name, Detail: "the text is not UTF-8"}
			}
			if len(p.event) > 1 {
				p.event = append(p.event, ',')
			}
			p.event = column.AppendQuoted(append(column.AppendQuoted(p.event, []byte(f.name)), ':'), text)
		}
		i = end
	}
	if p.event = append(p.event, '}'); i != len(value) {
		return &codec.Error{Reason: codec.Malformed, Detail: "unexpected bytes after the value"}
	}
	return nil
}
