package protobuf_test

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/protobuf"
)

// proto3 returns the schema of a message M with these fields.
func proto3(fields string) codec.Schema {
	return codec.Schema{Message: "M", Text: `syntax = "proto3"; package t; enum E { ZERO = 0; ONE = 1; TEN = 10; }
		message P { int32 a = 1; string b = 2; } message M { ` + fields + ` }`}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// encode converts Protobuf's JSON with Google's library.
func encode(t testing.TB, s codec.Schema, json string) []byte {
	t.Helper()
	file, err := protobuf.Parse(s)
	must(t, err)
	descriptor, err := file.Message(s.Message)
	must(t, err)
	m := dynamicpb.NewMessage(descriptor)
	must(t, protojson.Unmarshal([]byte(json), m))
	value, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	must(t, err)
	return value
}

// compile compiles the last schema for the columns of all.
func compile(t testing.TB, f protobuf.Format, schemas ...codec.Schema) (codec.Program, *column.Batch) {
	t.Helper()
	shape := &column.Shape{}
	for _, s := range schemas {
		fields, err := f.Fields(s)
		must(t, err)
		shape, _ = shape.Grow(fields, column.Rules{Extra: true})
	}
	p, err := f.Compile(schemas[len(schemas)-1], shape)
	must(t, err)
	return p, column.NewBatch(shape)
}

// row returns the row of a value as JSON, or the reason and text of its error.
func row(t testing.TB, f protobuf.Format, value []byte, schemas ...codec.Schema) string {
	t.Helper()
	p, batch := compile(t, f, schemas...)
	if fault, ok := errors.AsType[*codec.Error](p.Append(batch, value)); ok {
		return map[codec.Reason]string{codec.Malformed: "malformed: ", codec.Unfit: "unfit: "}[fault.Reason] + fault.Error()
	}
	return string(batch.Row(0).AppendJSON(nil))
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestTypes(t *testing.T) {
	for _, c := range []struct{ field, types, json, want string }{
		{"sint32 v", "int32", `-2147483648`, `-2147483648`},
		{"fixed32 v", "int64", `4294967295`, `4294967295`},
		{"sfixed64 v", "int64", `"-9223372036854775808"`, `-9223372036854775808`},
		{"uint64 v", "decimal(20,0)", `"18446744073709551615"`, `18446744073709551615`},
		{"float v", "float32", `"-Infinity"`, `"-Infinity"`},
		{"bytes v", "bytes", `"/wA="`, `"/wA="`},
		{"E v", "text", `"TEN"`, `"TEN"`},
		{"E v", "text", `-7`, `"-7"`},
		{"repeated E v", "list text", `["ONE",0]`, `["ONE","ZERO"]`},
		{"map<sint64, P> v", "map text struct int32 text", `{"-1":{}}`, `{"-1":{"a":0,"b":""}}`},
		{"map<bool, bool> v", "map text bool", `{"false":true}`, `{"false":true}`},
		{"M v", "json", `{"v":{}}`, `{"v":{}}`},
		{"google.protobuf.Timestamp v", "timestamp", `"1969-12-31T23:59:59.000001Z"`, `"1969-12-31T23:59:59.000001Z"`},
		{"google.protobuf.Duration v", "struct int64 int32", `"1.000000001s"`, `{"seconds":1,"nanos":1}`},
		{"google.protobuf.Int32Value v", "int32", `0`, `0`},
		{"google.protobuf.Empty v", "json", `{}`, `{}`},
		{"google.protobuf.Struct v", "json", `{"a":[1.5,null,"x",{"b":true}]}`, `{"a":[1.5,null,"x",{"b":true}]}`},
		{"google.protobuf.Any v", "json", `{"@type":"x/google.protobuf.Duration","value":"2s"}`, `{"@type":"x/google.protobuf.Duration","value":{"seconds":2,"nanos":0}}`},
		{"google.type.Date v", "struct int32 int32 int32", `{"year":2026}`, `{"year":2026,"month":0,"day":0}`},
		{"confluent.type.Decimal v", "numeric", `{"value":"+y4=","scale":2}`, `"-12.34"`},
		{"confluent.type.Decimal v", "numeric", `{"value":"/w==","scale":-3}`, `"-1000"`},
	} {
		s := proto3(c.field + " = 1;")
		expect(t, row(t, protobuf.Format{}, encode(t, s, `{"v":`+c.json+`}`), s), `{"v":`+c.want+`}`)
		fields, err := protobuf.Format{}.Fields(s)
		must(t, err)
		expect(t, describe(fields[0].Type), c.types)
	}
}

func describe(t column.Type) string {
	text := t.String()
	for _, f := range t.Fields {
		text += " " + describe(f.Type)
	}
	return text
}

func TestAbsentFields(t *testing.T) {
	expect(t, row(t, protobuf.Format{}, nil, proto3(`int32 n = 1; string s = 2; E e = 3; optional int32 o = 4; P p = 5; repeated P l = 6;
		map<string, P> m = 7; oneof u { int32 x = 8; } google.protobuf.BoolValue w = 9;`)), `{"n":0,"s":"","e":"ZERO","l":[],"m":{}}`)
	expect(t, row(t, protobuf.Format{}, nil, codec.Schema{Text: `syntax = "proto2"; message M { optional int32 a = 1 [default = 5]; required int32 b = 2; }`}), `{}`)
	edition := codec.Schema{Text: `edition = "2023"; message M { int32 a = 1; int32 b = 2 [features.field_presence = IMPLICIT];
		G g = 3 [features.message_encoding = DELIMITED]; message G { int32 c = 1; } }`}
	expect(t, row(t, protobuf.Format{}, []byte("\x1b\x08\x07\x1c"), edition), `{"b":0,"g":{"c":7}}`)
}

func TestWireRules(t *testing.T) {
	for _, c := range []struct{ fields, value, want string }{
		{"int32 a = 1; int32 b = 2;", "\x10\x02\x08\x01\x10\x03", `{"a":1,"b":3}`},
		{"P p = 1;", "\x0a\x02\x08\x01\x0a\x03\x12\x01x", `{"p":{"a":1,"b":"x"}}`},
		{"oneof u { P p = 1; int32 n = 2; }", "\x0a\x02\x08\x01\x10\x05\x0a\x03\x12\x01x", `{"p":{"a":0,"b":"x"}}`},
		{"repeated int32 l = 1; int32 n = 2;", "\x0a\x02\x01\x02\x10\x09\x08\x03", `{"l":[1,2,3],"n":9}`},
		{"map<string, int32> m = 1;", "\x0a\x05\x0a\x01k\x10\x01\x0a\x05\x10\x02\x0a\x01k\x0a\x00", `{"m":{"k":2,"":0}}`},
		{"P p = 1;", "\x0a\x02\x48\x01\x38\x01\x38\x01\x08\x01", `{"p":{"a":0,"b":""},"_extra":{"@unknown":["t.M:1","t.M:7","t.P:9"]}}`},
		{"google.protobuf.Any v = 1;", "\x0a\x0b\x0a\x05x/t.Q\x12\x02\x08\x01", `{"v":{"@type":"x/t.Q","bytes":"CAE="}}`},
		{"google.protobuf.Timestamp v = 1;", "\x0a\x02\x10\x01", `{"_extra":{"v":"1970-01-01T00:00:00.000000001Z"}}`},
		{"google.protobuf.Timestamp v = 1;", "\x0a\x06\x10\xff\xff\xff\xff\x0f", `{"_extra":{"v":{"seconds":0,"nanos":-1}}}`},
		{"P p = 1;", "\x0a\x03\x12\x01\xff", "malformed: field p.b: the text is not UTF-8"},
		{"P p = 1;", "\x0a\x03\x12", "malformed: field p: the value is truncated or does not match its schema"},
		{"P p = 1;", "\x00\x00\x00\x00\x07\x00", "malformed: the value is truncated or does not match its schema; the value may start with a schema registry header, which requires decode.value.registry"},
	} {
		expect(t, row(t, protobuf.Format{}, []byte(c.value), proto3(c.fields)), c.want)
	}
}

func TestTruncateNanos(t *testing.T) {
	s := proto3("repeated google.protobuf.Timestamp v = 1;")
	value := encode(t, s, `{"v":["1969-01-01T00:00:00.123456789Z"]}`)
	expect(t, row(t, protobuf.Format{TruncateNanos: true}, value, s), `{"v":["1969-01-01T00:00:00.123456Z"]}`)
	expect(t, row(t, protobuf.Format{}, value, s), `{"v":[null],"_extra":{"v":["1969-01-01T00:00:00.123456789Z"]}}`)
}

func TestChangedTypes(t *testing.T) {
	for _, c := range []struct{ was, is, json, want string }{
		{"int64", "int32", `7`, `{"v":7}`},
		{"double", "sint32", `-7`, `{"v":-7}`},
		{"double", "int64", `"9007199254740992"`, `{"v":9.007199254740992e+15}`},
		{"double", "int64", `"9007199254740993"`, `{"_extra":{"v":9007199254740993}}`},
		{"int64", "uint64", `"9223372036854775808"`, `{"_extra":{"v":9223372036854775808}}`},
		{"int32", "string", `"2"`, `{"v":2}`},
		{"int32", "string", `"007"`, `{"_extra":{"v":"007"}}`},
		{"bool", "string", `"yes"`, `{"_extra":{"v":"yes"}}`},
		{"string", "int32", `0`, `{"v":"0"}`},
		{"string", "bytes", `"YQ=="`, `{"v":"a"}`},
		{"string", "bytes", `"/w=="`, `{"_extra":{"v":"/w=="}}`},
		{"bytes", "string", `"a"`, `{"v":"YQ=="}`},
		{"google.protobuf.Timestamp", "int64", `5`, `{"_extra":{"v":5}}`},
		{"string", "P", `{"a":1}`, `{"_extra":{"v":{"a":1,"b":""}}}`},
		{"string", "repeated string", `["a"]`, `{"_extra":{"v":["a"]}}`},
		{"repeated int32", "repeated string", `["1","a"]`, `{"v":[1,null],"_extra":{"v":["1","a"]}}`},
	} {
		s := proto3(c.is + " v = 1;")
		expect(t, row(t, protobuf.Format{}, encode(t, s, `{"v":`+c.json+`}`), proto3(c.was+" v = 1;"), s), c.want)
	}
}

func TestDeclaredColumns(t *testing.T) {
	for _, c := range []struct {
		field, json string
		kind        column.Kind
		how         column.Conversion
		want        string
	}{
		{"int64", `1500`, column.Timestamp, column.Conversion{Epoch: 1e6}, `{"v":"1970-01-01T00:00:01.5Z"}`},
		{"google.protobuf.Timestamp", `"2026-01-01T00:00:00.0000009Z"`, column.Timestamp, column.Conversion{Round: column.RoundNearest}, `{"v":"2026-01-01T00:00:00.000001Z"}`},
		{"string", `""`, column.UUID, column.Conversion{EmptyIsNull: true}, `{}`},
		{"bytes", `"AAAAAAAAAAAAAAAAAAAAAQ=="`, column.UUID, column.Conversion{}, `{"v":"00000000-0000-0000-0000-000000000001"}`},
		{"repeated P", `[{"a":1}]`, column.JSON, column.Conversion{}, `{"v":[{"a":1,"b":""}]}`},
		{"uint64", `"5"`, column.Int64, column.Conversion{}, `{"v":5}`},
		{"uint64", `"9223372036854775808"`, column.Int64, column.Conversion{}, "unfit: field v: cannot convert to bigint"},
	} {
		s := proto3(c.field + " v = 1;")
		f := protobuf.Format{Columns: []column.Field{{Name: "v", Type: column.Type{Kind: c.kind}}}, Conversions: map[string]column.Conversion{"v": c.how}}
		if got := row(t, f, encode(t, s, `{"v":`+c.json+`}`), s); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s as %v: got %s, want %s", c.field, c.kind, got, c.want)
		}
	}
}

func TestLimits(t *testing.T) {
	var deep []byte
	for range protobuf.MaxDepth {
		deep = protowire.AppendBytes([]byte{0x0a}, deep)
	}
	expect(t, row(t, protobuf.Format{}, deep, proto3("M v = 1;")), "unfit: field v: messages are nested more than 100 deep")
	wide := proto3("repeated M v = 1; int32 " + strings.Repeat("n", 2000) + " = 2;")
	if got := row(t, protobuf.Format{}, []byte(strings.Repeat("\x0a\x00", 10_000)), wide); !strings.Contains(got, "its JSON exceeds 16 MiB") {
		t.Errorf("a value that expands: %.100s", got)
	}
}

func TestNestedAnyLimit(t *testing.T) {
	s := proto3("google.protobuf.Any v = 1;")
	var value []byte
	for depth := 1; depth <= 9; depth++ {
		value = protowire.AppendBytes([]byte{0x0a}, protowire.AppendBytes([]byte("\x0a\x05x/t.M\x12"), value))
		want := strings.Repeat(`{"v":{"@type":"x/t.M","value":`, depth) + "{}" + strings.Repeat("}}", depth)
		if depth == 9 {
			want = "unfit: google.protobuf.Any is nested more than 8 deep"
		}
		expect(t, row(t, protobuf.Format{}, value, s), want)
	}
}

func TestDecimalLimits(t *testing.T) {
	s := proto3("confluent.type.Decimal v = 1;")
	f := func(json string) string { return row(t, protobuf.Format{}, encode(t, s, `{"v":`+json+`}`), s) }
	expect(t, f(`{"value":"AQ==","scale":1000}`), `{"v":"0.`+strings.Repeat("0", 999)+`1"}`)
	for _, json := range []string{`{"value":"AQ==","scale":1001}`, `{"value":"AQ==","scale":-1001}`, `{"value":"` + strings.Repeat("AQEB", 334) + `"}`} {
		expect(t, f(json), "unfit: a decimal exceeds 1000 bytes or a scale of 1000")
	}
}

func TestSchemaLimits(t *testing.T) {
	for _, references := range [][]string{make([]string, protobuf.MaxReferences+1), {strings.Repeat(" ", protobuf.MaxSchemaBytes)}} {
		s := proto3("")
		s.References = references
		if _, err := protobuf.Parse(s); err == nil || !strings.Contains(err.Error(), "exceeds 16 MiB or 1000 imported files") {
			t.Errorf("%d references: %v", len(references), err)
		}
	}
}
