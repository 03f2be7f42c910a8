package json

import (
	"bytes"
	"strconv"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/internal/cdc"
)

// Debezium returns a format for Debezium's change events, whose columns are the members of the object
// after, which may be in a string. Its programs are codec.ChangeProgram. placeholder is the connector's
// unavailable.value.placeholder.
func (f Format) Debezium(placeholder string) codec.Format {
	return f.Changes(codec.ChangeOptions{Placeholder: placeholder})
}

// Changes is like Debezium, with options. Its programs are codec.ReplicaProgram.
func (f Format) Changes(o codec.ChangeOptions) codec.Format {
	return changeFormat{f, o, cdc.NewPlaceholder(o.Placeholder)}
}

type changeFormat struct {
	Format
	options     codec.ChangeOptions
	placeholder *cdc.Placeholder
}

// Compile implements codec.Format.
func (f changeFormat) Compile(s codec.Schema, shape *column.Shape) (codec.Program, error) {
	row, err := f.Format.Compile(s, shape)
	return &changeProgram{row: row, shape: shape, options: f.options, placeholder: f.placeholder}, err
}

type changeProgram struct {
	row         codec.Program
	shape       *column.Shape
	options     codec.ChangeOptions
	placeholder *cdc.Placeholder
	change      codec.Change
	before      []byte // of the last event; nil unless it is an object
	unfit       cdc.Unfit
	text, kept  []byte    // scratch space
	documents   [2][]byte // likewise
}

// Document returns the row in the member before or after of a change event, or nil. That of MongoDB is
// a string, which is unquoted into buffer.
func Document(buffer *[]byte, member []byte) []byte {
	if member[0] == '"' {
		*buffer, _ = AppendUnquoted((*buffer)[:0], member)
		member, _ = Check(*buffer)
	}
	if len(member) == 0 || member[0] != '{' {
		return nil
	}
	return member
}

// Change implements codec.ChangeProgram.
func (p *changeProgram) Change() codec.Change { return p.change }

// Append implements codec.Program.
func (p *changeProgram) Append(to *column.Batch, value []byte) error {
	if to.Shape() != p.shape {
		return codec.ErrShape
	}
	p.change.Unchanged, p.before = p.change.Unchanged[:0], nil
	p.change.Snapshot = codec.NoBound
	if p.options.Flattened && p.isWhole(value) {
		return p.row.Append(to, value)
	}
	checked, err := Check(value)
	switch {
	case p.options.Flattened && (err != nil || checked[0] != '{'):
		return p.row.Append(to, value) // which describes the fault
	case p.options.Flattened:
		return p.row.Append(to, p.omitUnchanged(checked))
	case err != nil:
		return err
	}
	var operation, row, source []byte
	for name, member := range Members(checked) {
		switch {
		case string(name) == "op":
			operation = member
		case string(name) == "after":
			row = Document(&p.documents[0], member)
		case string(name) == "source" && member[0] == '{':
			source = member
		case string(name) == "before":
			p.before = Document(&p.documents[1], member)
		}
	}
	operation, isText := p.unquote(operation)
	if !isText {
		return cdc.NotEvent()
	}
	if p.change.Operation, err = cdc.Operation(operation, row != nil); err != nil {
		return err
	}
	switch p.change.Operation {
	case 'd', 't':
		return cdc.AppendEmpty(to, p.change.Operation)
	case 'r':
		p.change.Snapshot = p.boundIn(source)
	case 'u', 'c': // an update of the key becomes a delete and a create
		if !p.isWhole(row) {
			row = p.omitUnchanged(row)
		}
	}
	return p.row.Append(to, row)
}

// boundIn reads the object source of a snapshot's event, which may be nil.
func (p *changeProgram) boundIn(source []byte) codec.SnapshotBound {
	if source == nil {
		return codec.NoBound
	}
	for name, member := range Members(source) {
		if string(name) == "snapshot" {
			text, _ := p.unquote(member)
			return cdc.Bound(text)
		}
	}
	return codec.NoBound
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
	p.kept = append(p.kept[:0], '{')
	for name, value := range Members(p.before) {
		if cdc.IsNamed(string(name), fields) {
			p.keep(name, value)
		}
	}
	return p.row.Append(to, append(p.kept, '}'))
}

// unquote returns the content of a string. It is valid until the next call.
func (p *changeProgram) unquote(value []byte) (text []byte, ok bool) {
	p.text, ok = AppendUnquoted(p.text[:0], value)
	return p.text, ok
}

// isWhole reports whether omitUnchanged is certain to omit nothing.
func (p *changeProgram) isWhole(row []byte) bool {
	return len(p.unfit) == 0 && !p.placeholder.MayBeIn(row)
}

// omitUnchanged returns the row without the members that hold the placeholder or are unfit.
func (p *changeProgram) omitUnchanged(row []byte) []byte {
	p.kept = append(p.kept[:0], '{')
	for name, value := range Members(row) {
		if len(p.unfit) > 0 && p.unfit.Has(string(name)) {
			continue
		}
		if p.isPlaceholder(value) {
			if value = p.valueBefore(string(name)); value == nil {
				p.change.Unchanged = append(p.change.Unchanged, string(name))
				continue
			}
		}
		p.keep(name, value)
	}
	p.kept = append(p.kept, '}')
	return p.kept
}

// keep adds a member to the open object in p.kept.
func (p *changeProgram) keep(name, value []byte) {
	if len(p.kept) > 1 {
		p.kept = append(p.kept, ',')
	}
	p.kept = append(append(column.AppendQuoted(p.kept, name), ':'), value...)
}

// valueBefore returns what the field before has for an unchanged value, or nil.
func (p *changeProgram) valueBefore(field string) []byte {
	if p.before == nil || !p.options.FillFromBefore {
		return nil
	}
	for name, value := range Members(p.before) {
		if string(name) == field && !p.isBlank(value) && !p.isPlaceholder(value) {
			return value
		}
	}
	return nil
}

func (p *changeProgram) isBlank(value []byte) bool {
	if value[0] == '{' || value[0] == '[' {
		return len(bytes.TrimSpace(value[1:])) == 1
	}
	text, isText := p.unquote(value)
	return value[0] == 'n' || isText && cdc.IsBlank(text)
}

func (p *changeProgram) isPlaceholder(value []byte) bool {
	n := 0
	switch value[0] {
	case '{':
		for name, member := range Members(value) {
			text, _ := p.unquote(member)
			if n++; n > 1 || !p.placeholder.IsText(name) || !p.placeholder.IsText(text) {
				return false
			}
		}
		return n == 1
	case '[':
		want := p.placeholder.Bytes
		for element := range Elements(value) {
			if text, _ := p.unquote(element); n == 0 && p.placeholder.IsElement(text) {
				want = want[:1]
			} else if n == len(want) || !isNumber(element, int8(want[n])) {
				return false
			}
			n++
		}
		return n == len(want)
	}
	text, _ := p.unquote(value)
	return p.placeholder.IsText(text)
}

func isNumber(value []byte, n int8) bool {
	if end, _ := (scanner{value}).number(0); end < 0 {
		return false
	}
	f, _ := strconv.ParseFloat(string(value), 64)
	return f == float64(n)
}
