package avrovalue

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/stream-arrow/twgd/internal/datum"
)

var errMalformed = errors.New("the value does not match its Avro schema")

// Decode returns the fields of a value as an Object. A value that is not a record becomes the
// field "value".
func (s *Schema) Decode(payload []byte) (datum.Value, error) { return s.DecodeIn(nil, payload) }

// DecodeIn is Decode with the memory of an arena, which may be nil.
func (s *Schema) DecodeIn(arena *datum.Arena, payload []byte) (datum.Value, error) {
	d := decoder{rest: payload, arena: arena, nullDefaults: s.NullDefaults}
	v := d.value(s.root, 0)
	switch {
	case d.err != nil:
		return datum.Value{}, d.err
	case len(d.rest) > 0:
		return datum.Value{}, errMalformed
	case s.root.kind != "record" && (s.root.logical != "duration" || v.Kind != datum.Object):
		return datum.Value{Kind: datum.Object, Items: []datum.Value{v.Named("value")}}, nil
	case v.Kind != datum.Object && v.Or != nil: // a logical type that is carried in a record
		return *v.Or, nil
	}
	return v, nil
}

// decoder keeps the first error, and returns zero values after it.
type decoder struct {
	rest   []byte
	arena  *datum.Arena
	values int
	err    error

	nullDefaults bool
}

func (d *decoder) fail(err error) {
	if d.rest = nil; d.err == nil {
		d.err = err
	}
}

func (d *decoder) long() int64 {
	v, n := binary.Varint(d.rest)
	if n <= 0 {
		d.fail(errMalformed)
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// take returns n bytes, or eight zeros after an error.
func (d *decoder) take(n int64) []byte {
	if n < 0 || n > int64(len(d.rest)) {
		d.fail(errMalformed)
		return make([]byte, 8)
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) index(n int) (i int64, ok bool) {
	if i = d.long(); i < 0 || i >= int64(n) {
		d.fail(errMalformed)
	}
	return i, d.err == nil
}

func (d *decoder) value(n *node, depth int) (v datum.Value) {
	if d.values++; d.values > datum.MaxValues || depth > datum.MaxDepth {
		d.fail(datum.ErrTooLarge)
	}
	if d.err != nil {
		return v
	}
	switch n.kind {
	case "union":
		if i, ok := d.index(len(n.children)); ok {
			v = d.value(n.children[i], depth+1)
		}
		return v
	case "record":
		v.Kind, v.Items = datum.Object, d.arena.Values(len(n.children))
		for i := 0; i < len(n.children) && d.err == nil; i++ {
			item := d.value(n.children[i], depth+1)
			if d.nullDefaults && item.Kind == datum.Null {
				item = n.children[i].fromDefault(n.defaults[i])
			}
			v.Items = append(v.Items, item.Named(n.names[i]))
		}
	case "array":
		v = datum.Value{Kind: datum.List, Items: d.blocks(n, depth)}
	case "map":
		v = datum.OfMembers(d.blocks(n, depth))
	default:
		v = d.scalar(n)
	}
	v = n.interpret(v)
	v.Type = n.labels
	return v
}

func (d *decoder) blocks(n *node, depth int) (items []datum.Value) {
	for count := d.blockCount(); count != 0; count = d.blockCount() {
		for ; count > 0 && d.err == nil; count-- {
			key := ""
			if n.kind == "map" {
				key = string(d.take(d.long()))
			}
			items = append(items, d.value(n.children[0], depth+1).Named(key))
		}
	}
	return items
}

// blockCount returns the number of items in the next block of an array or map, which is 0 at its end.
func (d *decoder) blockCount() int64 {
	count := d.long()
	if count < 0 {
		d.long() // the size of the block
		return -count
	}
	return count
}

// bytes reads a string, bytes or a fixed.
func (d *decoder) bytes(n *node) []byte {
	if n.kind == "fixed" {
		return d.take(int64(n.size))
	}
	return d.take(d.long())
}

func (d *decoder) scalar(n *node) datum.Value {
	switch n.kind {
	case "boolean":
		return datum.OfBool(d.take(1)[0] != 0)
	case "int", "long":
		return datum.OfInt(d.long())
	case "float":
		return datum.OfFloat(datum.Float32, float64(math.Float32frombits(binary.LittleEndian.Uint32(d.take(4)))))
	case "double":
		return datum.OfFloat(datum.Float64, math.Float64frombits(binary.LittleEndian.Uint64(d.take(8))))
	case "string":
		return datum.OfText(string(d.bytes(n)))
	case "bytes", "fixed":
		return datum.Value{Kind: datum.Bytes, Text: string(d.bytes(n))}
	case "enum":
		if i, ok := d.index(len(n.names)); ok {
			return datum.OfText(n.names[i])
		}
	}
	return datum.Value{}
}
