package parquetfile

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Leaf columns in the order of the schema. Typed files have a column of tombstones instead of the
// last one, may omit some, and have the columns of the decoded values before or after them.
const (
	ColID = iota
	ColTopic
	ColPartition
	ColOffset
	ColTimestamp
	ColTimestampType
	ColLeaderEpoch
	ColProducerID
	ColProducerEpoch
	ColHeaderKey
	ColHeaderValue
	ColKey
	ColValue
)

var required, optional, repeated = parquet.Repetitions.Required, parquet.Repetitions.Optional, parquet.Repetitions.Repeated

// Tombstone is the column at ColValue in typed files.
const Tombstone = "__kafka_tombstone"

// Presence is the only column of a struct without fields, since Parquet has no empty group. It is
// true wherever the struct is not null. The struct remains a group because it may gain fields.
const Presence = "_twg_present"

// noID is the id of a column that has none.
const noID = -1

// builder creates schema nodes and keeps the first error.
type builder struct {
	types   Types
	ids     column.Kind
	target  func(path []string) Target
	renamed []Collision
	err     error
}

// resolve returns the name and id of a column, given those that it has without a table.
func (b *builder) resolve(path []string, name string, id int) Target {
	if b.target == nil {
		return Target{ID: id, Name: name}
	}
	t := b.target(slices.Clone(path))
	t.Name = cmp.Or(t.Name, name)
	return t
}

// fixed resolves a column that is not part of a shape.
func (b *builder) fixed(path ...string) Target { return b.resolve(path, path[len(path)-1], noID) }

const headers = "__kafka_headers"

// Columns returns all metadata columns of typed rows or of bytes. They have no ids.
// _twg_record_id has 16 bytes; Required says which columns are never null.
func Columns(typed bool) []column.Field {
	of := func(name string, k column.Kind) column.Field {
		return column.Field{Name: name, Type: column.Type{Kind: k}}
	}
	header := column.Type{Kind: column.Struct, Fields: []column.Field{of("key", column.Text), of("value", column.Bytes)}}
	out := []column.Field{
		of("_twg_record_id", column.Bytes), of("__kafka_topic", column.Text), of("__kafka_partition", column.Int32), of("__kafka_offset", column.Int64),
		of("__kafka_timestamp", column.Timestamp), of("__kafka_timestamp_type", column.Int32), of("__kafka_leader_epoch", column.Int32),
		of("__kafka_producer_id", column.Int64), of("__kafka_producer_epoch", column.Int32),
		{Name: headers, Type: column.ListOf(header)}, of("__kafka_key", column.Bytes),
	}
	if typed {
		return append(out, of(Tombstone, column.Bool))
	}
	return append(out, of("__kafka_value", column.Bytes))
}

// Required reports whether a metadata column is never null.
func Required(name string) bool {
	return name != "__kafka_timestamp" && name != "__kafka_key" && name != "__kafka_value"
}

// metadata returns the node of a metadata column.
func (b *builder) metadata(f column.Field, t Target) schema.Node {
	rep := optional
	if Required(f.Name) {
		rep = required
	}
	switch {
	case f.Name == "_twg_record_id" && b.ids != 0:
		return b.scalar(t, rep, column.Type{Kind: b.ids})
	case f.Name == "_twg_record_id" && b.types == Native:
		return b.scalar(t, rep, column.Type{Kind: column.UUID})
	case f.Name == "_twg_record_id":
		return b.leaf(t, rep, nil, parquet.Types.FixedLenByteArray, 16)
	case f.Name == "__kafka_timestamp" && b.types != Iceberg:
		return b.leaf(t, rep, schema.NewTimestampLogicalType(true, schema.TimeUnitMillis), parquet.Types.Int64, -1)
	case f.Name == headers:
		element := b.group("element", required, nil, int32(b.fixed(headers, "element").ID),
			b.scalar(b.fixed(headers, "element", "key"), required, column.Type{Kind: column.Text}),
			b.scalar(b.fixed(headers, "element", "value"), optional, column.Type{Kind: column.Bytes}))
		return b.group(t.Name, rep, schema.NewListLogicalType(), int32(t.ID), b.group("list", repeated, nil, noID, element))
	}
	return b.scalar(t, rep, f.Type)
}

// build sets the schema of l, and what its writers need to follow it.
func (b *builder) build(l *Layout) error {
	var nodes []schema.Node
	columns := Columns(l.shape != nil)
	value := len(columns) - 1
	for i, f := range columns {
		t := Target{Omit: true}
		if l.own.HasColumn(f.Name) {
			t = b.fixed(f.Name)
		}
		switch {
		case t.Omit:
		case i == value:
			l.parts = append(l.parts, part{index: ColValue})
		case i == ColHeaderKey:
			l.parts = append(l.parts, part{index: ColHeaderKey}, part{index: ColHeaderValue})
		case i > ColHeaderKey:
			l.parts = append(l.parts, part{index: ColKey})
		default:
			l.parts = append(l.parts, part{index: i})
		}
		if !t.Omit {
			nodes = append(nodes, b.metadata(f, t))
		}
	}
	if l.shape != nil {
		var fields []schema.Node
		var parts []part
		l.fields = make([]plan, len(l.shape.Fields))
		for _, i := range l.own.Order(l.shape.Fields) {
			node, plans := b.fields(nil, l.shape.Fields[i:i+1])
			fields, l.fields[i] = append(fields, node...), plans[0]
			if !plans[0].omit {
				parts = append(parts, part{decoded: true, index: i})
			}
		}
		if l.own.Last {
			nodes, fields, l.parts, parts = fields, nodes, parts, l.parts
		}
		nodes, l.parts = append(nodes, fields...), append(l.parts, parts...)
	}
	l.numberLeaves()
	root := b.group("schema", required, nil, noID, nodes...)
	if b.err != nil {
		return fmt.Errorf("build the schema: %w", b.err)
	}
	l.schema = schema.NewSchema(root)
	return nil
}

// numberLeaves sets where each part begins.
func (l *Layout) numberLeaves() {
	leaf := 0
	for i, p := range l.parts {
		if l.parts[i].leaf = leaf; p.decoded {
			leaf += l.fields[p.index].leaves()
		} else {
			leaf++
		}
	}
}

// leaves returns how many leaves a field has in the file.
func (p *plan) leaves() (n int) {
	if p.omit {
		return 0
	}
	for i := range p.children {
		n += p.children[i].leaves()
	}
	return max(n, 1)
}

// fields returns the nodes of decoded fields. All but column.RowIndex may be null.
func (b *builder) fields(parent []string, fields []column.Field) (nodes []schema.Node, plans []plan) {
	for _, f := range fields {
		path := append(slices.Clip(parent), f.Name)
		t := b.resolve(path, b.name(f), f.ID)
		if t.Omit {
			plans = append(plans, plan{omit: true})
			continue
		}
		if parent == nil && f.Name == column.RowIndex && f.Type.Kind == column.Int32 {
			nodes, plans = append(nodes, b.scalar(t, required, f.Type)), append(plans, plan{required: true, stored: f.Type})
			continue
		}
		n, p := b.field(path, t, f.Type, optional)
		nodes, plans = append(nodes, n), append(plans, p)
	}
	return nodes, plans
}

// part returns the node of the element of a list, or of the key or value of a map.
func (b *builder) part(parent []string, name string, f column.Field, rep parquet.Repetition) (schema.Node, plan) {
	path := append(slices.Clip(parent), name)
	t := b.resolve(path, name, f.ID)
	t.Name = name
	return b.field(path, t, f.Type, rep)
}

func (b *builder) field(path []string, to Target, t column.Type, rep parquet.Repetition) (schema.Node, plan) {
	id := int32(to.ID)
	switch t.Kind {
	case column.Struct:
		nodes, plans := b.fields(path, t.Fields)
		if len(nodes) == 0 {
			nodes = append(nodes, b.scalar(b.fixed(append(slices.Clip(path), Presence)...), optional, column.Type{Kind: column.Bool}))
			plans = nil
		}
		return b.group(to.Name, rep, nil, id, nodes...), plan{children: plans}
	case column.List:
		element, p := b.part(path, "element", t.Fields[0], optional)
		return b.group(to.Name, rep, schema.NewListLogicalType(), id, b.group("list", repeated, nil, noID, element)), plan{children: []plan{p}}
	case column.Map:
		key, k := b.part(path, "key", t.Fields[0], required)
		k.required = true
		value, v := b.part(path, "value", t.Fields[1], optional)
		return b.group(to.Name, rep, schema.MapLogicalType{}, id, b.group("key_value", repeated, nil, noID, key, value)), plan{children: []plan{k, v}}
	}
	stored := b.types.Stored(t)
	if to.Type.Kind != 0 && Widens(t, to.Type) {
		stored = to.Type
	} else if to.Type.Kind != 0 {
		b.note(strings.Join(path, "."), fmt.Errorf("cannot store %v as %v", t, to.Type))
	}
	return b.scalar(to, rep, stored), plan{stored: stored}
}

var physicalTypes = map[column.Kind]parquet.Type{
	column.Bool: parquet.Types.Boolean, column.Int32: parquet.Types.Int32, column.Int64: parquet.Types.Int64,
	column.Float32: parquet.Types.Float, column.Float64: parquet.Types.Double, column.Bytes: parquet.Types.ByteArray,
}

func (b *builder) scalar(to Target, rep parquet.Repetition, t column.Type) schema.Node {
	leaf := func(l schema.LogicalType, physical parquet.Type) schema.Node { return b.leaf(to, rep, l, physical, -1) }
	switch t.Kind {
	case column.Decimal:
		return b.decimal(to, rep, t)
	case column.Text, column.JSON:
		return leaf(schema.StringLogicalType{}, parquet.Types.ByteArray)
	case column.Bytes:
		if t.Length > 0 {
			return b.leaf(to, rep, nil, parquet.Types.FixedLenByteArray, t.Length)
		}
	case column.UUID:
		return b.leaf(to, rep, schema.UUIDLogicalType{}, parquet.Types.FixedLenByteArray, 16)
	case column.Date:
		return leaf(schema.DateLogicalType{}, parquet.Types.Int32)
	case column.Time:
		return leaf(schema.NewTimeLogicalType(false, schema.TimeUnitMicros), parquet.Types.Int64)
	case column.Timestamp, column.LocalTimestamp:
		return leaf(schema.NewTimestampLogicalType(t.Kind == column.Timestamp, schema.TimeUnitMicros), parquet.Types.Int64)
	}
	return leaf(nil, physicalTypes[t.Kind])
}

// decimal returns a decimal column. Iceberg prescribes the smallest type that holds its digits.
func (b *builder) decimal(to Target, rep parquet.Repetition, t column.Type) schema.Node {
	l := schema.NewDecimalLogicalType(int32(t.Precision), int32(t.Scale))
	switch {
	case b.types == Iceberg && t.Precision <= 9:
		return b.leaf(to, rep, l, parquet.Types.Int32, -1)
	case t.Precision <= narrowDecimal:
		return b.leaf(to, rep, l, parquet.Types.Int64, -1)
	case b.types == Iceberg:
		return b.leaf(to, rep, l, parquet.Types.FixedLenByteArray, int(math.Ceil((float64(t.Precision)*math.Log2(10)+1)/8)))
	}
	return b.leaf(to, rep, l, parquet.Types.FixedLenByteArray, 16)
}

// leaf returns a column of a physical type. length is -1 unless the type has a fixed length.
func (b *builder) leaf(to Target, rep parquet.Repetition, l schema.LogicalType, t parquet.Type, length int) schema.Node {
	n, err := schema.NewPrimitiveNodeLogical(to.Name, rep, l, t, length, int32(to.ID))
	b.note(to.Name, err)
	return n
}

func (b *builder) group(name string, rep parquet.Repetition, l schema.LogicalType, id int32, fields ...schema.Node) *schema.GroupNode {
	n, err := schema.NewGroupNodeLogical(name, rep, fields, l, id)
	b.note(name, err)
	return n
}

func (b *builder) note(name string, err error) {
	if b.err == nil && err != nil {
		b.err = fmt.Errorf("column %s: %w", name, err)
	}
}

// pageSize is the size of a page before compression.
const pageSize = 1 << 20

// codecs maps the values of `compression` in the configuration.
var codecs = map[string]compress.Compression{
	"zstd":   compress.Codecs.Zstd,
	"snappy": compress.Codecs.Snappy,
	"none":   compress.Codecs.Uncompressed,
}

// zstdFastest is arrow-go's number for klauspost's SpeedFastest.
const zstdFastest = 1

// properties returns the codec of each column. Record ids begin with a timestamp, so tables compress them.
// The formats of the Parquet sink specify uncompressed ids.
func properties(codec compress.Compression, types Types) *parquet.WriterProperties {
	options := []parquet.WriterProperty{parquet.WithCreatedBy(CreatedBy()), parquet.WithCompression(codec), parquet.WithCompressionLevel(zstdFastest)}
	if types != Iceberg {
		options = append(options, parquet.WithCompressionFor(metacol.RecordID, compress.Codecs.Uncompressed))
	}
	return parquet.NewWriterProperties(options...)
}
