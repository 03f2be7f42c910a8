package json

import (
	"hash/maphash"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// program decodes objects into batches of one shape.
type program struct {
	decoder
	shape  *column.Shape
	object *object
}

// rest is what goes into the column for it: members with their names, as they stand in the value.
// Of those with one name the last counts.
type rest struct {
	spans []span
	kept  map[uint64]int // by the hash of a name, of 64 random bits: its place in spans
	seed  maphash.Seed
	out   []byte
}

type span struct{ from, to int }

// Append implements codec.Program.
func (p *program) Append(to *column.Batch, value []byte) error {
	if to.Shape() != p.shape {
		return codec.ErrShape
	}
	ok := p.decode(to, value)
	if !ok && p.fault.Reason == 0 { // only malformed values pay for the second attempt
		value = Normalize(value)
		ok = p.decode(to, value)
	}
	if ok {
		return to.EndRow()
	}
	fault := p.fault
	if fault.Reason == 0 {
		fault = codec.Error{Reason: codec.Malformed, Detail: diagnose(value)}
	}
	return &fault
}

// AppendSparse is like Append, but does not visit the columns of absent members. A field of a struct may
// therefore have fewer rows than the struct. The missing rows are nulls, which the caller must append
// before it reads the batch or adds a value in any other way.
func (p *program) AppendSparse(to *column.Batch, value []byte) error {
	p.sparse = true
	err := p.Append(to, value)
	p.sparse = false
	return err
}

// decode appends a value to each column, or leaves the batch as it was and returns false.
func (p *program) decode(to *column.Batch, value []byte) bool {
	p.ahead = column.Pad(&p.padded, value)
	p.b, p.fault, p.places, p.misfit, p.spans = value, codec.Error{}, codec.MaxPlaces, false, p.spans[:0]
	clear(p.kept)
	rows := to.Rows()
	if i := p.row(to.Root()); i < 0 || p.space(i) != len(value) {
		to.Truncate(rows)
		return false
	}
	return true
}

func (p *program) row(root *column.Column) int {
	i := p.space(0)
	// All strings are checked at once: that is faster than one by one.
	if p.at(i) != '{' || !utf8.Valid(p.b) {
		return -1
	}
	return p.fields(p.object, root, i)
}

// keep notes a member for the column of the rest if it is a misfit, and forgets an earlier one of
// its name.
func (d *decoder) keep(s span) {
	name, _ := d.string(s.from)
	hash := maphash.Bytes(d.seed, name)
	if at, ok := d.kept[hash]; ok {
		d.spans[at] = span{}
	}
	if d.misfit {
		d.kept[hash] = len(d.spans)
		d.spans = append(d.spans, s)
		d.misfit = false
	}
}

func (d *decoder) appendRest(c *column.Column) {
	d.out = d.out[:0]
	for _, s := range d.spans {
		if s.to == 0 {
			continue
		}
		separator := byte(',')
		if len(d.out) == 0 {
			separator = '{'
		}
		d.out = append(append(d.out, separator), d.b[s.from:s.to]...)
	}
	if len(d.out) == 0 {
		c.AppendNull()
	} else {
		c.AppendBytes(append(d.out, '}'))
	}
}
