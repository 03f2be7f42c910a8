package arrow_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/extensions"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/stream-arrow/twgd/pipeline/codec"
	codecarrow "github.com/stream-arrow/twgd/pipeline/codec/arrow"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/codec/protobuf"
	"github.com/stream-arrow/twgd/pipeline/codec/xml"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var (
	int32s, int64s = arrow.PrimitiveTypes.Int32, arrow.PrimitiveTypes.Int64
	text           = arrow.BinaryTypes.String
	instant        = &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}
	price          = &arrow.Decimal128Type{Precision: 12, Scale: 2}
)

// want is an expected column. Arrow's own JSON reader builds the array.
type want struct {
	name   string
	typ    arrow.DataType
	values string
}

func decode(t *testing.T, format codec.Format, schema codec.Schema, values ...[]byte) arrow.RecordBatch {
	t.Helper()
	d := must(codecarrow.NewDecoder(format, schema))
	for _, v := range values {
		if err := d.Append(v); err != nil {
			t.Fatal(err)
		}
	}
	return must(d.Flush())
}

func expect(t *testing.T, got arrow.RecordBatch, columns ...want) {
	t.Helper()
	if int(got.NumCols()) != len(columns) {
		t.Fatalf("got %v, want %d fields", got.Schema(), len(columns))
	}
	for i, c := range columns {
		values, _, err := array.FromJSON(memory.DefaultAllocator, c.typ, strings.NewReader(c.values))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if f := got.Schema().Field(i); f.Name != c.name || !f.Nullable || !arrow.TypeEqual(f.Type, c.typ) {
			t.Errorf("field %d is %v, want %s of type %v", i, f, c.name, c.typ)
		} else if !array.Equal(got.Column(i), values) {
			t.Errorf("%s is %v, want %v", c.name, got.Column(i), values)
		}
	}
}

func TestAvro(t *testing.T) {
	schema := codec.Schema{Text: `{"type": "record", "name": "Order", "fields": [
		{"name": "id", "type": "long"},
		{"name": "paid", "type": "boolean"},
		{"name": "weight", "type": "float"},
		{"name": "note", "type": ["null", "string"]},
		{"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 12, "scale": 2}},
		{"name": "day", "type": {"type": "int", "logicalType": "date"}},
		{"name": "time", "type": {"type": "int", "logicalType": "time-millis"}},
		{"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
		{"name": "local", "type": {"type": "long", "logicalType": "local-timestamp-micros"}},
		{"name": "stock", "type": {"type": "map", "values": "int"}},
		{"name": "items", "type": {"type": "array", "items": {"type": "record", "name": "Item", "fields": [{"name": "sku", "type": "string"}]}}}]}`}
	long := func(n int64) []byte { return binary.AppendVarint(nil, n) }
	str := func(s string) []byte { return append(long(int64(len(s))), s...) }
	float := func(f float32) []byte { return binary.LittleEndian.AppendUint32(nil, math.Float32bits(f)) }
	expect(t, decode(t, avro.Format{}, schema,
		slices.Concat(long(1<<53+1), []byte{1}, float(1.5), long(1), str("été"), str("\x04\xe2"), long(19724), long(3_600_001), long(1_704_164_645_678), long(1),
			long(1), str("a"), long(7), long(0), long(2), str("x"), str("y"), long(0)),
		slices.Concat(long(-1), []byte{0}, float(-2), long(0), str("\xff"), long(-1), long(0), long(-1), long(0), long(0), long(0))),
		want{"id", int64s, `[9007199254740993, -1]`},
		want{"paid", arrow.FixedWidthTypes.Boolean, `[true, false]`},
		want{"weight", arrow.PrimitiveTypes.Float32, `[1.5, -2]`},
		want{"note", text, `["été", null]`},
		want{"price", price, `["12.50", "-0.01"]`},
		want{"day", arrow.FixedWidthTypes.Date32, `["2024-01-02", "1969-12-31"]`},
		want{"time", arrow.FixedWidthTypes.Time64us, `["01:00:00.001", "00:00:00"]`},
		want{"at", instant, `["2024-01-02T03:04:05.678Z", "1969-12-31T23:59:59.999Z"]`},
		want{"local", &arrow.TimestampType{Unit: arrow.Microsecond}, `["1970-01-01T00:00:00.000001", "1970-01-01T00:00:00"]`},
		want{"stock", arrow.MapOf(text, int32s), `[[{"key": "a", "value": 7}], []]`},
		want{"items", arrow.ListOf(arrow.StructOf(arrow.Field{Name: "sku", Type: text, Nullable: true})), `[[{"sku": "x"}, {"sku": "y"}], []]`},
		want{column.Extra, text, `[null, null]`})
}

func declare(name string, kind column.Kind) column.Field {
	f := column.Field{Name: name, Type: column.Type{Kind: kind}}
	if kind == column.Decimal {
		f.Type.Precision, f.Type.Scale = 12, 2
	}
	return f
}

func TestJSON(t *testing.T) {
	format := json.Format{Columns: []column.Field{declare("id", column.Int64), declare("price", column.Decimal), declare("at", column.Timestamp),
		declare("doc", column.JSON), {Name: "tags", Type: column.ListOf(column.Type{Kind: column.Text})}}}
	expect(t, decode(t, format, codec.Schema{},
		[]byte(`{"id":9007199254740993,"price":12.5,"at":"2024-01-02T04:04:05+01:00","doc":{"a":[1]},"tags":["a",null]}`),
		[]byte(`{"id":"4","new":true}`)),
		want{"id", int64s, `[9007199254740993, 4]`},
		want{"price", price, `["12.50", null]`},
		want{"at", instant, `["2024-01-02T03:04:05Z", null]`},
		want{"doc", text, `["{\"a\":[1]}", null]`},
		want{"tags", arrow.ListOf(text), `[["a", null], null]`},
		want{column.Extra, text, `[null, "{\"new\":true}"]`})
}

func TestProtobuf(t *testing.T) {
	schema := codec.Schema{Text: `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message Order { sint64 id = 1; optional string note = 2; double total = 3; bytes hash = 4; repeated int32 sizes = 5; google.protobuf.Timestamp at = 6; }`}
	varint := func(n protowire.Number, v uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(nil, n, protowire.VarintType), v)
	}
	sized := func(n protowire.Number, v []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, n, protowire.BytesType), v)
	}
	total := protowire.AppendFixed64(protowire.AppendTag(nil, 3, protowire.Fixed64Type), math.Float64bits(0.1))
	expect(t, decode(t, protobuf.Format{}, schema,
		slices.Concat(varint(1, protowire.EncodeZigZag(-5)), sized(2, []byte("rush")), total, sized(4, []byte{0, 0xff}), sized(5, []byte{3, 4}),
			sized(6, slices.Concat(varint(1, 1_704_164_645), varint(2, 678_000)))),
		varint(1, protowire.EncodeZigZag(6))),
		want{"id", int64s, `[-5, 6]`},
		want{"note", text, `["rush", null]`},
		want{"total", arrow.PrimitiveTypes.Float64, `[0.1, 0]`},
		want{"hash", arrow.BinaryTypes.Binary, `["AP8=", ""]`},
		want{"sizes", arrow.ListOf(int32s), `[[3, 4], []]`},
		want{"at", instant, `["2024-01-02T03:04:05.000678Z", null]`},
		want{column.Extra, text, `[null, null]`})
}

func TestXML(t *testing.T) {
	columns := []column.Field{declare("id", column.Int32), declare("price", column.Decimal), declare("day", column.Date), declare("note", column.Text)}
	expect(t, decode(t, xml.Format{Mapping: xml.Mapping{Columns: columns}, JSON: json.Format{Columns: columns}}, codec.Schema{},
		[]byte(`<order id="7"><price>12.50</price><day>2024-01-02</day><note>a &amp; b</note></order>`),
		[]byte(`<order id="8"><city>Oslo</city></order>`)),
		want{"id", int32s, `[7, 8]`},
		want{"price", price, `["12.50", null]`},
		want{"day", arrow.FixedWidthTypes.Date32, `["2024-01-02", null]`},
		want{"note", text, `["a & b", null]`},
		want{column.Extra, text, `[null, "{\"city\":\"Oslo\"}"]`})
}

func TestUUIDIsReadAsTheExtensionType(t *testing.T) {
	const id = "01234567-89ab-cdef-0123-456789abcdef"
	batch := decode(t, json.Format{Columns: []column.Field{declare("id", column.UUID)}}, codec.Schema{}, []byte(`{"id":"`+id+`"}`))
	var stream bytes.Buffer
	w := ipc.NewWriter(&stream, ipc.WithSchema(batch.Schema()))
	if err := errors.Join(w.Write(batch), w.Close()); err != nil {
		t.Fatal(err)
	}
	got := must(must(ipc.NewReader(&stream)).Read()).Column(0)
	if uuids, ok := got.(*extensions.UUIDArray); !ok || uuids.Value(0).String() != id {
		t.Errorf("read %v of type %v", got, got.DataType())
	}
}

func TestFlushedBatchesAreIndependent(t *testing.T) {
	d := must(codecarrow.NewDecoder(json.Format{Columns: []column.Field{declare("id", column.Int64)}}, codec.Schema{}))
	var batches []arrow.RecordBatch
	for _, value := range []string{`{"id":1}`, `{"id":1.5}`, `{"id":2}`} {
		if err := d.Append([]byte(value)); errors.As(err, new(*codec.Error)) != (d.Rows() == 0) {
			t.Fatalf("%s: %d rows after the error %v", value, d.Rows(), err)
		}
		batches = append(batches, must(d.Flush()))
	}
	expect(t, batches[0], want{"id", int64s, `[1]`}, want{column.Extra, text, `[null]`})
	expect(t, batches[1], want{"id", int64s, `[]`}, want{column.Extra, text, `[]`})
	expect(t, batches[2], want{"id", int64s, `[2]`}, want{column.Extra, text, `[null]`})
}

func TestViewRefusesAnotherSchema(t *testing.T) {
	rows := column.NewBatch(&column.Shape{Fields: []column.Field{{Name: "prices", Type: column.ListOf(declare("", column.Decimal).Type)}}})
	for _, fields := range [][]arrow.Field{
		nil, {{Type: price}}, {{Type: arrow.ListOf(int64s)}}, {{Type: arrow.ListOf(&arrow.Decimal128Type{Precision: 12, Scale: 3})}}, {{Type: arrow.MapOf(text, price)}},
	} {
		if _, err := codecarrow.View(arrow.NewSchema(fields, nil), rows); err == nil {
			t.Errorf("accepted %v", fields)
		}
	}
}

func TestOtherCodecsDoNotDependOnArrow(t *testing.T) {
	out := must(exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "../...").Output())
	var dependent []string
	for line := range strings.Lines(string(out)) {
		if name, deps, _ := strings.Cut(line, " "); strings.Contains(deps, "github.com/apache/arrow") {
			dependent = append(dependent, name)
		}
	}
	if !slices.Equal(dependent, []string{"github.com/stream-arrow/twgd/pipeline/codec/arrow"}) {
		t.Errorf("these packages depend on Arrow: %v", dependent)
	}
}

func TestIncompleteTypesAreRefused(t *testing.T) {
	for want, incomplete := range map[string]column.Type{
		`field "a": its type has no valid Kind`:            {},
		`field "a": a decimal needs a Precision`:           {Kind: column.Decimal},
		`field "a": a list needs one field`:                {Kind: column.List},
		`field "a": a map needs two fields`:                {Kind: column.Map},
		`field "a": field "b": its type has no valid Kind`: {Kind: column.Struct, Fields: []column.Field{{Name: "b"}}},
	} {
		_, err := codecarrow.NewDecoder(json.Format{Columns: []column.Field{{Name: "a", Type: incomplete}}}, codec.Schema{})
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
