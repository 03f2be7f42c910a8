package avro

import (
	"bytes"
	"errors"
	"slices"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/internal/cdc"
)

// Debezium returns a format for Debezium's change events, whose columns are the fields of the record
// after. Its programs are codec.ChangeProgram. A schema that is not an envelope has no fields, and
// all its values are refused. placeholder is the connector's unavailable.value.placeholder.
func (f Format) Debezium(placeholder string) codec.Format {
	return f.Changes(codec.ChangeOptions{Placeholder: placeholder})
}

// Changes is like Debezium, with options. Its programs are codec.ReplicaProgram.
func (f Format) Changes(o codec.ChangeOptions) codec.Format {
	return changeFormat{f, o, cdc.NewPlaceholder(o.Placeholder)}
}

type changeFormat struct {
	format      Format
	options     codec.ChangeOptions
	placeholder *cdc.Placeholder
}

// resolve returns the schemas of the envelope and of its row, which is nil if there is none.
func (f changeFormat) resolve(s codec.Schema) (envelope, row *schema, err error) {
	if f.format.Reader.Text != "" {
		return nil, nil, errors.New("change events cannot be read with a reader's schema")
	}
	if envelope, _, err = f.format.resolve(s); err != nil {
		return nil, nil, err
	}
	if f.options.Flattened {
		return envelope, envelope, nil
	}
	return envelope, rowIn(envelope, "after"), nil
}

// rowIn returns the record in the field before or after of an envelope, or nil.
func rowIn(envelope *schema, name string) *schema {
	if f := envelope.field(name); f != nil && envelope.field("op") != nil && f.schema.only().kind == "record" {
		return f.schema.only()
	}
	return nil
}

// Fields implements codec.Format.
func (f changeFormat) Fields(s codec.Schema) ([]column.Field, error) {
	envelope, row, err := f.resolve(s)
	if row == nil {
		return nil, err
	}
	t := f.format.typer()
	return f.format.declareFields(f.format.markIntervals(envelope, t.fields(row))), nil
}

// Compile implements codec.Format.
func (f changeFormat) Compile(s codec.Schema, shape *column.Shape) (codec.Program, error) {
	envelope, row, err := f.resolve(s)
	if err != nil {
		return nil, err
	}
	p := &changeProgram{outer: program{writer: envelope}, row: f.compileRow(row, shape), options: f.options, placeholder: f.placeholder}
	if row != nil && envelope.name != "" && row.field(column.RecordType) == nil {
		fillRecordType(p.row.ops, shape, envelope.name)
	}
	if !f.options.Flattened {
		p.old = f.compileRow(rowIn(envelope, "before"), shape)
	}
	return p, nil
}

func (f changeFormat) compileRow(row *schema, shape *column.Shape) rowProgram {
	p := rowProgram{program: program{shape: shape, extra: shape.Index(column.Extra), writer: row, nulls: f.format.nullFiller(row)}}
	if row != nil {
		p.ops = compileRecord(row, row, shape.Fields, "")
		f.format.declareOps(p.ops, shape.Fields)
	}
	return p
}

// rowProgram decodes the record before or after, and can skip some of its fields.
type rowProgram struct {
	program      // its writer is nil if the envelope has no such record
	ops     []op // the first ones belong to the record's fields, in their order
	patched []op // a copy of ops while fields are skipped, and otherwise empty
}

// reset makes the program decode all fields.
func (p *rowProgram) reset() { p.fields, p.patched = p.ops, p.patched[:0] }

// omit makes the program skip field k until the next reset.
func (p *rowProgram) omit(k int) {
	if len(p.patched) == 0 {
		p.patched = append(p.patched, p.ops...)
		p.fields = p.patched
	}
	f := &p.writer.fields[k]
	p.patched[k] = op{code: opIgnore, at: p.ops[k].at, path: f.name, writer: f.schema}
}

type changeProgram struct {
	outer       program // only skips the envelope
	row, old    rowProgram
	at          op // names the field in errors
	options     codec.ChangeOptions
	placeholder *cdc.Placeholder
	change      codec.Change
	before      []byte // of the last event; nil if it has none
	listed      []byte // its field unchanged; nil if the envelope has none, and marks such values with the placeholder
	unfit       cdc.Unfit
	filled      []byte // scratch space
}

// Change implements codec.ChangeProgram.
func (p *changeProgram) Change() codec.Change { return p.change }

// Append implements codec.Program.
func (p *changeProgram) Append(to *column.Batch, value []byte) error {
	if to.Shape() != p.row.shape {
		return codec.ErrShape
	}
	p.change.Unchanged, p.before, p.listed = p.change.Unchanged[:0], nil, nil
	p.change.Snapshot = codec.NoBound
	if p.row.reset(); p.options.Flattened {
		return p.row.Append(to, p.omitUnchanged(value))
	}
	operation, row, err := p.split(value)
	if err != nil {
		return p.outer.explain(value, err)
	}
	switch {
	case operation == nil:
		return cdc.NotEvent()
	case string(operation) == "e" && p.listed != nil: // the end of a copy, in twgd's own events
		p.change.Operation = 'e'
		return cdc.AppendEmpty(to, 'e')
	case p.row.writer == nil:
		row = nil
	}
	if p.change.Operation, err = cdc.Operation(operation, row != nil); err != nil {
		return err
	}
	switch p.change.Operation {
	case 'd', 't':
		return cdc.AppendEmpty(to, p.change.Operation)
	case 'u', 'c': // an update of the key becomes a delete and a create
		row = p.omitUnchanged(row)
	}
	return p.row.Append(to, row)
}

// AppendPartial implements codec.ReplicaProgram.
func (p *changeProgram) AppendPartial(to *column.Batch, value []byte) error {
	return p.unfit.Retry(func() error { return p.Append(to, value) })
}

// AppendBefore implements codec.ReplicaProgram.
func (p *changeProgram) AppendBefore(to *column.Batch, fields []string) error {
	if p.before == nil {
		to.AppendNull()
		return nil
	}
	p.old.reset()
	for k := range p.old.writer.fields {
		if !cdc.IsNamed(p.old.writer.fields[k].name, fields) {
			p.old.omit(k)
		}
	}
	return p.old.Append(to, p.before)
}

// split returns the field op and the encoded field after, and sets p.before and p.listed. Each is nil if it is
// missing or null. It also notes the bound of a snapshot.
func (p *changeProgram) split(value []byte) (operation, row []byte, err error) {
	d, i := &p.outer.decoder, 0
	d.begin(value, value)
	var source *schema
	sourceAt := 0
	for k := range p.outer.writer.fields {
		f := &p.outer.writer.fields[k]
		p.at.path = f.name
		end := d.skip(&p.at, f.schema, i)
		if end < 0 {
			return nil, nil, d.err()
		}
		switch s, from := d.chosen(f.schema, i); {
		case f.name == "op" && s.kind == "string":
			operation, _ = d.prefixed(from)
		case f.name == "after" && s.kind == "record":
			row = value[from:end]
		case f.name == "source" && s.kind == "record":
			source, sourceAt = s, from
		case f.name == "before" && s == p.old.writer:
			p.before = value[from:end]
		case f.name == "unchanged" && s.kind == "array" && s.branches[0].kind == "string":
			p.listed = value[from:end]
		}
		i = end
	}
	if i != len(value) {
		return nil, nil, &codec.Error{Reason: codec.Malformed, Detail: "unexpected bytes after the value"}
	}
	if source != nil && string(operation) == "r" {
		p.change.Snapshot = p.boundIn(source, sourceAt)
	}
	return operation, row, nil
}

// boundIn reads the well-formed record source of a snapshot's event, which starts at i.
func (p *changeProgram) boundIn(source *schema, i int) codec.SnapshotBound {
	d := &p.outer.decoder
	for k := 0; k < len(source.fields) && i >= 0; k++ {
		f := &source.fields[k]
		if f.name == "snapshot" {
			text, _ := d.textAt(f.schema, i)
			return cdc.Bound(text)
		}
		i = d.skip(&p.at, f.schema, i)
	}
	return codec.NoBound
}

// chosen returns the schema of the well-formed value at i, which is a branch if s is a union, and
// where its encoding starts.
func (d *decoder) chosen(s *schema, i int) (*schema, int) {
	if s.kind != "union" {
		return s, i
	}
	branch, i := d.long(i)
	return s.branches[branch], i
}

// omitUnchanged makes the program skip the fields that hold the placeholder or are unfit. It returns
// the row to decode, which differs from the given one if the field before has such a value.
func (p *changeProgram) omitUnchanged(row []byte) []byte {
	d, i, copied := &p.outer.decoder, 0, 0
	if p.filled = p.filled[:0]; len(p.listed) == 1 && len(p.unfit) == 0 { // an empty list
		return row
	}
	for k := range p.row.writer.fields {
		f := &p.row.writer.fields[k]
		d.begin(row, row)
		end := d.skip(&p.at, f.schema, i)
		if end < 0 {
			return row // decoding reports it
		}
		switch d.begin(row, row); {
		case p.unfit.Has(f.name):
			p.row.omit(k)
		case p.listed != nil:
			if p.lists(f.name) {
				p.row.omit(k)
				p.change.Unchanged = append(p.change.Unchanged, f.name)
			}
		case !d.isPlaceholder(p.placeholder, &p.at, f.schema, i):
		default:
			if value := p.valueBefore(f); value != nil {
				p.filled, copied = append(append(p.filled, row[copied:i]...), value...), end
			} else {
				p.row.omit(k)
				p.change.Unchanged = append(p.change.Unchanged, f.name)
			}
		}
		i = end
	}
	if copied == 0 {
		return row
	}
	p.filled = append(p.filled, row[copied:]...)
	return p.filled
}

// lists reports whether p.listed, which is well-formed, has a name.
func (p *changeProgram) lists(name string) bool {
	d := &p.outer.decoder
	d.begin(p.listed, p.listed)
	for n, i := d.items(&p.at, 0); n > 0; n, i = d.items(&p.at, i) {
		for range n {
			var item []byte
			if item, i = d.prefixed(i); string(item) == name {
				return true
			}
		}
	}
	return false
}

// valueBefore returns the encoded value that the field before has for an unchanged field, or nil.
func (p *changeProgram) valueBefore(want *field) []byte {
	if p.before == nil || !p.options.FillFromBefore {
		return nil
	}
	d, i := &p.outer.decoder, 0
	for _, f := range p.old.writer.fields {
		d.begin(p.before, p.before)
		end := d.skip(&p.at, f.schema, i)
		switch d.begin(p.before, p.before); {
		case end < 0:
			return nil
		case f.name == want.name && sameType(f.schema, want.schema, 0) && !d.isBlank(f.schema, i) && !d.isPlaceholder(p.placeholder, &p.at, f.schema, i):
			return p.before[i:end]
		}
		i = end
	}
	return nil
}

// sameType reports whether a value of one schema means the same in another. Deep or recursive types
// are the same only if they are identical.
func sameType(a, b *schema, depth int) bool {
	const deepest = 8
	below := func(a, b *schema) bool { return sameType(a, b, depth+1) }
	return a == b || depth < deepest && a.kind == b.kind && a.logical == b.logical && a.size == b.size && a.scale == b.scale &&
		slices.Equal(a.symbols, b.symbols) && slices.EqualFunc(a.branches, b.branches, below) &&
		slices.EqualFunc(a.fields, b.fields, func(f, g field) bool { return f.name == g.name && below(f.schema, g.schema) })
}

// isBlank reports whether the well-formed value at i is null or empty.
func (d *decoder) isBlank(s *schema, i int) bool {
	if s, i = d.chosen(s, i); s.kind == "array" || s.kind == "map" {
		return d.b[i] == 0
	}
	text, _ := d.textAt(s, i)
	return cdc.IsBlank(text)
}

// isPlaceholder examines the well-formed value at i.
func (d *decoder) isPlaceholder(p *cdc.Placeholder, o *op, s *schema, i int) bool {
	s, i = d.chosen(s, i)
	if s.kind != "array" && s.kind != "map" {
		text, _ := d.textAt(s, i)
		return p.IsText(text)
	}
	n, i := d.items(o, i)
	ok := false
	switch item := s.branches[0]; {
	case n == 1 && s.kind == "map":
		key, next := d.prefixed(i)
		var text []byte
		text, i = d.textAt(item, next)
		ok = p.IsText(key) && p.IsText(text)
	case n == 1:
		var text []byte
		text, i = d.textAt(item, i)
		ok = p.IsElement(text)
	case n == len(p.Bytes) && s.kind == "array":
		ok = !slices.ContainsFunc(p.Bytes, func(b byte) bool {
			var same bool
			same, i = d.isNumber(o, item, i, int8(b))
			return !same
		})
	}
	return ok && d.b[i] == 0 // no further block follows
}

// textAt reads a string or bytes. It returns nil for other types.
func (d *decoder) textAt(s *schema, i int) ([]byte, int) {
	if s, i = d.chosen(s, i); s.kind != "string" && s.kind != "bytes" {
		return nil, i
	}
	return d.prefixed(i)
}

// isNumber reports whether the value at i is the number n. Times count as the number that carries them.
func (d *decoder) isNumber(o *op, s *schema, i int, n int8) (same bool, end int) {
	if s, i = d.chosen(s, i); s.kind == "int" || s.kind == "long" {
		v, end := d.long(i)
		return v == int64(n), end
	}
	d.out = d.out[:0]
	end = d.document(o, s, i)
	f, err := strconv.ParseFloat(string(bytes.Trim(d.out, `"`)), 64)
	return end >= 0 && s.kind != "string" && err == nil && f == float64(n), end
}
