package arrow

import (
	"encoding/binary"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// View returns rows as a record batch. It shares most buffers with rows, and is valid until rows changes.
//
// schema is usually Schema(rows.Shape()). It may also have other names and metadata, large strings and
// binaries, and any of int64, time64 and timestamp for one another; values are not converted. View returns
// an error for any other difference.
func View(schema *arrow.Schema, rows *column.Batch) (arrow.RecordBatch, error) {
	fields := rows.Shape().Fields
	if schema.NumFields() != len(fields) {
		return nil, fmt.Errorf("the Arrow schema has %d fields, and the batch has %d", schema.NumFields(), len(fields))
	}
	columns := make([]arrow.Array, len(fields))
	for i, f := range fields {
		t := schema.Field(i).Type
		if !holds(t, f.Type) {
			return nil, fmt.Errorf("field %s: the Arrow type %v cannot hold %v", f.Name, t, f.Type)
		}
		columns[i] = array.MakeFromData(arrayOf(t, rows.Column(i)))
	}
	return array.NewRecordBatch(schema, columns, int64(rows.Rows())), nil
}

// sameValues maps Arrow types to a representative of those whose values are stored alike.
var sameValues = map[arrow.Type]arrow.Type{
	arrow.INT64: arrow.INT64, arrow.TIME64: arrow.INT64, arrow.TIMESTAMP: arrow.INT64,
	arrow.STRING: arrow.STRING, arrow.LARGE_STRING: arrow.STRING,
	arrow.BINARY: arrow.BINARY, arrow.LARGE_BINARY: arrow.BINARY,
}

// holds reports whether the buffers of a column of type c are valid for t.
func holds(t arrow.DataType, c column.Type) bool {
	var children []arrow.Field
	switch {
	case c.Kind == column.Struct && t.ID() == arrow.STRUCT, c.Kind == column.List && t.ID() == arrow.LIST:
		children = t.(arrow.NestedType).Fields()
	case c.Kind == column.Map && t.ID() == arrow.MAP:
		children = t.(*arrow.MapType).Elem().(*arrow.StructType).Fields()
	default:
		usual := Field(column.Field{Type: c}).Type
		if class, ok := sameValues[t.ID()]; ok {
			return class == sameValues[usual.ID()]
		}
		return arrow.TypeEqual(t, usual)
	}
	ok := len(children) == len(c.Fields)
	for i := 0; ok && i < len(children); i++ {
		ok = holds(children[i].Type, c.Fields[i].Type)
	}
	return ok
}

// arrayOf returns a view of c. All buffers are garbage collected, so nothing needs to be released.
func arrayOf(t arrow.DataType, c *column.Column) arrow.ArrayData {
	buffers := []*memory.Buffer{nil}
	if c.Nulls() > 0 {
		buffers[0] = memory.NewBufferBytes(bitmap(c.Valid()))
	}
	for _, b := range buffersOf(t, c) {
		buffers = append(buffers, memory.NewBufferBytes(b))
	}
	return array.NewData(t, c.Rows(), buffers, childrenOf(t, c), c.Nulls(), 0)
}

func childrenOf(t arrow.DataType, c *column.Column) (children []arrow.ArrayData) {
	switch t := t.(type) {
	case *arrow.MapType:
		pair := childrenOf(t.Elem(), c)
		return []arrow.ArrayData{array.NewData(t.Elem(), c.Child(0).Rows(), []*memory.Buffer{nil}, pair, 0, 0)}
	case arrow.NestedType:
		for i, f := range t.Fields() {
			children = append(children, arrayOf(f.Type, c.Child(i)))
		}
	}
	return children
}

// buffersOf returns the buffers that follow the validity bitmap.
func buffersOf(t arrow.DataType, c *column.Column) [][]byte {
	switch t.ID() {
	case arrow.BOOL:
		return [][]byte{bitmap(c.Data())}
	case arrow.INT32, arrow.DATE32:
		return [][]byte{arrow.GetBytes(c.Int32s())}
	case arrow.INT64, arrow.TIME64, arrow.TIMESTAMP:
		return [][]byte{arrow.GetBytes(c.Int64s())}
	case arrow.FLOAT32:
		return [][]byte{arrow.GetBytes(c.Float32s())}
	case arrow.FLOAT64:
		return [][]byte{arrow.GetBytes(c.Float64s())}
	case arrow.DECIMAL128:
		data := make([]byte, 0, 16*c.Rows())
		for _, d := range c.Decimals() {
			data = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(data, d.Low), uint64(d.High))
		}
		return [][]byte{data}
	case arrow.FIXED_SIZE_BINARY:
		return [][]byte{c.Data()}
	case arrow.STRING, arrow.BINARY:
		return [][]byte{arrow.GetBytes(c.Offsets()), c.Data()}
	case arrow.LARGE_STRING, arrow.LARGE_BINARY:
		offsets := make([]int64, c.Rows()+1)
		for i, o := range c.Offsets() {
			offsets[i] = int64(o)
		}
		return [][]byte{arrow.GetBytes(offsets), c.Data()}
	case arrow.LIST, arrow.MAP:
		return [][]byte{arrow.GetBytes(c.Offsets())}
	}
	return nil
}

// bitmap packs bytes that are 0 or 1 into bits.
func bitmap(flags []byte) []byte {
	bits := make([]byte, (len(flags)+7)/8)
	for i, f := range flags {
		bits[i/8] |= f << (i % 8)
	}
	return bits
}
