package protobuf

import (
	"bytes"
	"math"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// decoder appends messages to columns in one pass. Its methods return false if the value must be
// normalized first; for a normalized value, they return false only after setting fault.
type decoder struct {
	normal   bool
	places   int // that the elements of lists and maps may still take in columns
	fault    *codec.Error
	truncate bool

	types     *model
	out       []byte // JSON that is being written
	maxOut    int    // how much more JSON the value may become
	shortened bool   // instant has dropped digits of the current value
	depth     int    // the Any messages around the one that is being written
	converter json.Converter
	scratch   []byte
}

// JSON can be much longer than its value, because it spells out names and default values.
const (
	spareJSON   = 16 << 20
	jsonPerByte = 16
)

func (d *decoder) begin(size int, normal bool) {
	d.normal, d.places, d.out, d.maxOut, d.depth = normal, codec.MaxPlaces, d.out[:0], spareJSON+jsonPerByte*size, 0
}

func (d *decoder) unfit(path, detail string) bool {
	d.fault = &codec.Error{Reason: codec.Unfit, Path: path, Detail: detail}
	return false
}

// message appends the message b[:n] to the children of a column. The most common cases need no call.
func (d *decoder) message(p *plan, to *column.Column, b []byte, n int) bool {
	p.stamp++
	stamp, seen := p.stamp, 0
	for i := 0; i < n; seen++ {
		start, tag := i, uint64(b[i])
		if i++; tag >= 0x80 {
			if tag, i = varint(b, start, n); i < 0 {
				return false
			}
		}
		var o *op
		if tag < uint64(len(p.byTag)) {
			o = p.byTag[tag]
		}
		if o == nil {
			if o = d.rareOp(p, tag); o == nil {
				return false
			}
		}
		if o.stamp == stamp {
			return false
		}
		if o.stamp = stamp; o.oneof >= 0 {
			if p.oneofs[o.oneof] == stamp {
				return false
			}
			p.oneofs[o.oneof] = stamp
		}
		var c *column.Column
		if o.at >= 0 {
			c = to.Child(o.at)
		}
		if o.code >= opList {
			if i = d.repeated(o, c, b, start, n); i < 0 {
				return false
			}
			continue
		}
		var it item
		switch wire := protowire.Type(tag & 7); {
		case wire == protowire.BytesType && i < n && b[i] < 0x80 && int(b[i]) < n-i:
			it = item{uint64(b[i]), b[i+1:]}
			if i += 1 + int(it.v); o.code == opText && c.AppendASCII(it.data, int(it.v)) {
				continue
			}
		case wire == protowire.VarintType && i < n && b[i] < 0x80:
			it.v, i = uint64(b[i]), i+1
		default:
			if it, i = readItem(wire, b, i, n); i < 0 {
				return false
			}
		}
		if !d.value(o, c, it) {
			return false
		}
	}
	for _, at := range p.unfed {
		to.Child(at).AppendNull()
	}
	return seen == len(p.ops) || d.absent(p, to)
}

// rareOp returns the op of a group or of a large field number.
func (d *decoder) rareOp(p *plan, tag uint64) *op {
	number, wire := protowire.DecodeTag(tag)
	f := p.message.byNumber[number]
	if f == nil || f.group && !d.normal || wire != f.wire && !(f.repeated && wire == protowire.BytesType) {
		return nil
	}
	return &p.ops[f.index]
}

// absent appends the fields that the current message lacks.
func (d *decoder) absent(p *plan, to *column.Column) bool {
	for k := range p.ops {
		o := &p.ops[k]
		if o.stamp == p.stamp {
			continue
		}
		var c *column.Column
		if o.at >= 0 {
			c = to.Child(o.at)
		}
		switch {
		case o.code == opWhole:
			if !d.convertWhole(o, c, nil) {
				return false
			}
		case o.code >= opList:
			c.End()
		case !o.field.nullable:
			if !d.value(o, c, item{}) {
				return false
			}
		case c != nil:
			c.AppendNull()
		}
	}
	return true
}

// value appends one value.
func (d *decoder) value(o *op, c *column.Column, it item) bool {
	switch o.code {
	case opText:
		if c.AppendASCII(it.data, int(it.v)) {
			return true
		}
		c.AppendBytes(it.bytes())
		return utf8.Valid(it.bytes())
	case opBytes:
		c.AppendBytes(it.bytes())
	case opBool:
		c.AppendBool(it.v != 0)
	case opInt32:
		c.AppendInt32(int32(integer(o.kind, it.v)))
	case opInt64:
		c.AppendInt64(integer(o.kind, it.v))
	case opFloat32:
		c.AppendFloat32(math.Float32frombits(uint32(it.v)))
	case opFloat64:
		c.AppendFloat64(math.Float64frombits(it.v))
	case opWiden:
		if o.kind == protoreflect.FloatKind {
			c.AppendFloat64(float64(math.Float32frombits(uint32(it.v))))
		} else {
			c.AppendFloat64(float64(integer(o.kind, it.v)))
		}
	case opUint64:
		c.AppendDecimal(column.Int128{Low: it.v})
	case opEnum:
		if it.v < uint64(len(o.symbols)) {
			c.AppendBytes(o.symbols[it.v])
		} else {
			c.AppendBytes(d.symbol(o.field, it.v))
		}
	case opMessage:
		if !d.message(o.plan, c, it.data, int(it.v)) {
			return false
		}
		c.End()
	case opTimestamp:
		return d.timestamp(o, c, it)
	case opWrapper:
		parts, ok := readParts(o.field.message, it)
		return ok && d.value(o.inner, c, parts[0])
	default:
		return d.convertValue(o, c, it)
	}
	return true
}

// symbol returns the name of an enum value, or its digits if it has none.
func (d *decoder) symbol(f *field, v uint64) []byte {
	if name := f.symbols[int32(v)]; name != nil {
		return name
	}
	d.scratch = strconv.AppendInt(d.scratch[:0], int64(int32(v)), 10)
	return d.scratch
}

// The range of google.protobuf.Timestamp: the years 1 to 9999.
const minSeconds, maxSeconds = -62135596800, 253402300799

// instant returns the fields of a Timestamp, and whether they are valid.
func (d *decoder) instant(parts *[3]item) (seconds, nanos int64, valid bool) {
	seconds, nanos = int64(parts[0].v), int64(int32(parts[1].v))
	if valid = seconds >= minSeconds && seconds <= maxSeconds && nanos >= 0 && nanos < 1e9; valid && d.truncate {
		d.shortened = d.shortened || nanos%1000 != 0
		nanos -= nanos % 1000
	}
	return seconds, nanos, valid
}

func (d *decoder) timestamp(o *op, c *column.Column, it item) bool {
	parts, ok := readParts(o.field.message, it)
	d.shortened = false
	seconds, nanos, valid := d.instant(&parts)
	if !ok || !valid || nanos%1000 != 0 {
		return d.misfit(o, c)
	}
	c.AppendInt64(seconds*1e6 + nanos/1000)
	if d.shortened {
		c.MarkShortened()
	}
	return true
}

// misfit appends a null, and marks the top-level field for column.Extra.
func (d *decoder) misfit(o *op, c *column.Column) bool {
	if o.top.misfit = true; c != nil {
		c.AppendNull()
	}
	return d.normal
}

// repeated appends the consecutive entries of a field from b[i], and returns where they end, or -1.
func (d *decoder) repeated(o *op, c *column.Column, b []byte, i, n int) int {
	if o.code == opWhole {
		if !d.normal {
			return -1
		}
		entries, _ := cutField(o.field, b[i:n])
		if !d.convertWhole(o, c, entries) {
			return -1
		}
		return i + len(entries)
	}
	first, own := c.Child(0).Rows(), protowire.EncodeTag(o.field.number, o.field.wire)
	for i < n {
		tag, next := uint64(b[i]), i+1
		if tag >= 0x80 {
			tag, next = varint(b, i, n)
		}
		if tag != own && tag != own&^7|uint64(protowire.BytesType) {
			break
		}
		var it item
		if tag&7 == uint64(protowire.BytesType) && next < n && b[next] < 0x80 && int(b[next]) < n-next {
			it, i = item{uint64(b[next]), b[next+1:]}, next+1+int(b[next])
		} else if it, i = readItem(protowire.Type(tag&7), b, next, n); i < 0 {
			return -1
		}
		if tag == own && !d.element(o, c, it) || tag != own && !d.packed(o, c, it) {
			return -1
		}
	}
	if o.code == opMap && !d.normal && !distinct(c.Child(0), first) {
		return -1
	}
	c.End()
	return i
}

func (d *decoder) element(o *op, c *column.Column, it item) bool {
	switch d.places -= o.width; {
	case d.places < 0:
		return d.unfit(o.path, "too many elements for the number of nested columns")
	case o.code == opMap:
		return d.message(o.plan, c, it.data, int(it.v))
	}
	return d.value(o.inner, c.Child(0), it)
}

func (d *decoder) packed(o *op, c *column.Column, all item) bool {
	for i, n := 0, int(all.v); i < n; {
		var it item
		if it.v, i = read(o.field.wire, all.data, i, n); i < 0 || !d.element(o, c, it) {
			return false
		}
	}
	return true
}

// fewKeys is the size of the largest map whose keys are compared pairwise.
const fewKeys = 32

// distinct reports whether the keys from row first on are few and all different.
func distinct(keys *column.Column, first int) bool {
	data, offsets := keys.Data(), keys.Offsets()[first:]
	if len(offsets) > fewKeys+1 {
		return false
	}
	for i := 2; i < len(offsets); i++ {
		for k := 1; k < i; k++ {
			if bytes.Equal(data[offsets[i-1]:offsets[i]], data[offsets[k-1]:offsets[k]]) {
				return false
			}
		}
	}
	return true
}
