package avro

import (
	"encoding/binary"
	"math"
	"math/bits"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// spareItems is how many items a value may have beyond one for each of its bytes. Nulls take no
// bytes, so that without a bound an array of them keeps a decoder busy for ever with ten bytes.
const spareItems = 1000

const tooMany = "there are more items than the value has bytes"

// decoder decodes one value at a time. Positions are places in the value; -1 says that it was
// refused, and fault has why.
type decoder struct {
	b      []byte
	ahead  []byte // b, mostly with zeros behind it
	padded []byte // the buffer for that
	budget int    // how many items arrays and maps may still have
	places int    // how many their elements may still take in columns
	depth  int    // of records within themselves
	misfit bool   // a value was met that no column takes
	out    []byte // JSON that is being written
	fault  codec.Error

	shortened bool // spell has dropped digits of a time
	converter json.Converter
	digits    []byte // scratch space for a number
}

// begin begins a value. ahead begins with the value as well.
func (d *decoder) begin(value, ahead []byte) {
	d.b, d.ahead, d.budget, d.places = value, ahead, len(value)+spareItems, codec.MaxPlaces
	d.depth, d.fault = 0, codec.Error{}
}

func (d *decoder) err() error {
	fault := d.fault
	return &fault
}

func (d *decoder) refuse(o *op, r codec.Reason, detail string) int {
	d.fault = codec.Error{Reason: r, Path: o.path, Detail: detail}
	return -1
}

func (d *decoder) malformed(o *op) int {
	return d.refuse(o, codec.Malformed, "the value is truncated or does not match its schema")
}

// long reads an int or a long.
func (d *decoder) long(i int) (int64, int) {
	if i < len(d.b) && d.b[i] < 0x80 {
		return int64(d.b[i]>>1) ^ -int64(d.b[i]&1), i + 1
	}
	if i+8 <= len(d.b) {
		w := binary.LittleEndian.Uint64(d.b[i:])
		if last := ^w & 0x8080808080808080; last != 0 { // the last byte has its first bit clear
			n := bits.TrailingZeros64(last)/8 + 1
			u := groups(w << (64 - 8*n) >> (64 - 8*n))
			return int64(u>>1) ^ -int64(u&1), i + n
		}
	}
	u, n := binary.Uvarint(d.b[i:])
	if n <= 0 {
		return 0, -1
	}
	return int64(u>>1) ^ -int64(u&1), i + n
}

// groups puts the lower seven bits of each byte together, without a branch for each length.
func groups(w uint64) uint64 {
	w = w&0x007f007f007f007f | w&0x7f007f007f007f00>>1
	w = w&0x00003fff00003fff | w&0x3fff00003fff0000>>2
	return w&0x000000000fffffff | w&0x0fffffff00000000>>4
}

// bytes reads a fixed, or a string or bytes with their length.
func (d *decoder) bytes(s *schema, i int) ([]byte, int) {
	if s.kind != "fixed" {
		return d.prefixed(i)
	}
	if s.size > len(d.b)-i {
		return nil, -1
	}
	return d.b[i : i+s.size], i + s.size
}

// prefixed reads a string or bytes with their length.
func (d *decoder) prefixed(i int) ([]byte, int) {
	n, i := d.long(i)
	if i < 0 || uint64(n) > uint64(len(d.b)-i) {
		return nil, -1
	}
	end := i + int(n)
	return d.b[i:end], end
}

// text decodes a string.
func (d *decoder) text(o *op, c *column.Column, i int) int {
	s, i := d.prefixed(i)
	if i < 0 {
		return d.malformed(o)
	}
	if !utf8.Valid(s) {
		return d.refuse(o, codec.Malformed, "the text is not UTF-8")
	}
	c.AppendBytes(s)
	return i
}

// items reads how many items the next block of an array or a map has.
func (d *decoder) items(o *op, i int) (int, int) {
	n, i := d.long(i)
	if n < 0 && i >= 0 { // the size of the block in bytes follows
		n = -n
		_, i = d.long(i)
	}
	if i < 0 || n < 0 {
		return 0, d.malformed(o)
	}
	if n > int64(d.budget) {
		return 0, d.refuse(o, codec.Malformed, tooMany)
	}
	d.budget -= int(n)
	return int(n), i
}

// run decodes the values from i on, one for each op, into the children of a column, and returns where
// the next one begins. What most values are made of has no call of its own here.
func (d *decoder) run(ops []op, to *column.Column, i int) int {
	for k := range ops {
		o := &ops[k]
		var c *column.Column
		if o.at >= 0 {
			c = to.Child(o.at)
		}
		if o.code == opUnion {
			v, next := d.long(i)
			if next < 0 || uint64(v) >= uint64(len(o.subs)) {
				return d.malformed(o)
			}
			o, i = &o.subs[v], next
		}
		switch o.code {
		case opNull:
			c.AppendNull()
		case opText:
			if i < len(d.b) {
				// Twice the length, in one byte if that is below 64.
				if n := int(d.b[i]); n&1 == 0 && i+n/2 < len(d.b) && c.AppendASCII(d.ahead[i+1:], n/2) {
					i += 1 + n/2
					continue
				}
			}
			i = d.text(o, c, i)
		case opInt32:
			v, next := d.long(i)
			if next < 0 || v != int64(int32(v)) {
				return d.malformed(o)
			}
			c.AppendInt32(int32(v))
			i = next
		case opInt64:
			v, next := d.long(i)
			if next < 0 {
				return d.malformed(o)
			}
			c.AppendInt64(v)
			i = next
		case opBool:
			if i >= len(d.b) || d.b[i] > 1 {
				return d.malformed(o)
			}
			c.AppendBool(d.b[i] == 1)
			i++
		case opFloat32:
			if i+4 > len(d.b) {
				return d.malformed(o)
			}
			c.AppendFloat32(math.Float32frombits(binary.LittleEndian.Uint32(d.b[i:])))
			i += 4
		case opFloat64:
			if i+8 > len(d.b) {
				return d.malformed(o)
			}
			c.AppendFloat64(math.Float64frombits(binary.LittleEndian.Uint64(d.b[i:])))
			i += 8
		case opBytes:
			s, next := d.bytes(o.writer, i)
			if next < 0 {
				return d.malformed(o)
			}
			c.AppendBytes(s)
			i = next
		case opEnum:
			i = d.enum(o, c, i)
		case opRecord:
			if i = d.run(o.subs, c, i); i >= 0 {
				c.End()
			}
		case opList, opMap:
			i = d.elements(o, c, i)
		case opTime, opNumber, opUUID, opUUIDText, opDecimal, opDigits, opUint32:
			i = d.converted(o, c, i)
		default:
			i = d.other(o, to, c, i)
		}
		if i < 0 {
			return -1
		}
	}
	return i
}

func (d *decoder) enum(o *op, c *column.Column, i int) int {
	v, i := d.long(i)
	if i < 0 || uint64(v) >= uint64(len(o.symbols)) {
		return d.malformed(o)
	}
	c.AppendBytes(o.symbols[v])
	return i
}

func (d *decoder) elements(o *op, c *column.Column, i int) int {
	for {
		n := 0
		if n, i = d.items(o, i); i < 0 {
			return -1
		}
		if n == 0 {
			c.End()
			return i
		}
		if d.places -= n * o.width; d.places < 0 {
			return d.refuse(o, codec.Unfit, "too many elements for the number of nested columns")
		}
		for range n {
			if i = d.run(o.subs, c, i); i < 0 {
				return -1
			}
		}
	}
}

// member decodes a branch of a union of several types: one field of a struct, while the others are
// null.
func (d *decoder) member(o *op, c *column.Column, i int) int {
	for k := range c.Type().Fields {
		if k != o.subs[0].at {
			c.Child(k).AppendNull()
		}
	}
	if i = d.run(o.subs, c, i); i >= 0 {
		c.End()
	}
	return i
}

// other decodes what the columns and the writer's schema do not have in common.
func (d *decoder) other(o *op, to, c *column.Column, i int) int {
	switch o.code {
	case opMember:
		return d.member(o, c, i)
	case opConstant:
		c.AppendBytes(o.symbols[0])
		return i
	case opTicks:
		return d.ticks(o, c, i)
	case opCoerce:
		return d.coerce(o, c, i)
	case opDefault:
		return d.fallback(o, to, i)
	case opJSON:
		from, start := len(d.out), i
		if i = d.document(o, o.writer, i); i < 0 {
			return -1
		}
		if v := d.out[from:]; string(v) == "null" && d.isNull(o.writer, start) { // a JSON document may be null too
			c.AppendNull()
		} else {
			c.AppendBytes(v)
		}
		d.out = d.out[:from]
		return i
	case opMisfit:
		d.misfit = d.misfit || !d.isNull(o.writer, i)
	}
	if c != nil {
		c.AppendNull()
	}
	return d.skip(o, o.writer, i)
}

// isNull tells whether the value at i is null.
func (d *decoder) isNull(s *schema, i int) bool {
	if s.kind == "union" {
		v, i := d.long(i)
		return i >= 0 && uint64(v) < uint64(len(s.branches)) && s.branches[v].kind == "null"
	}
	return s.kind == "null"
}

func (d *decoder) fallback(o *op, to *column.Column, i int) int {
	before := *d
	d.begin(o.fallback, o.fallback)
	end := d.run(o.subs, to, 0)
	d.b, d.ahead, d.budget, d.places, d.misfit = before.b, before.ahead, before.budget, before.places, before.misfit
	if end < 0 {
		return -1
	}
	return i
}
