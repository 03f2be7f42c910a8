package avro

import (
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func TestNullsGetTheWritersDefaults(t *testing.T) {
	const null = "\x02"
	for _, c := range []struct{ field, value, want string }{
		{`"type":["string","null"],"default":"new"`, null, `"new"`},
		{`"type":["string","null"],"default":"new"`, "\x00\x02a", `"a"`},
		{`"type":["long","null"],"default":9007199254740993`, null, `9007199254740993`},
		{`"type":["boolean","null"],"default":true`, null, `true`},
		{`"type":["double","null"],"default":0.5`, null, `0.5`},
		{`"type":[{"type":"enum","name":"E","symbols":["a","b"]},"null"],"default":"b"`, null, `"b"`},
		{`"type":[{"type":"bytes","logicalType":"decimal","precision":4,"scale":2},"null"],"default":"\u0004\u00d2"`, null, `12.34`},
		{`"type":["int","null"],"default":"invalid"`, null, `null`},
		{`"type":["null","int"],"default":null`, "\x00", `null`},
		{`"type":{"type":"array","items":{"type":"record","name":"I","fields":[{"name":"n","type":["int","null"],"default":7}]}}`,
			"\x04" + null + "\x00\x02\x00", `[{"n":7},{"n":1}]`},
	} {
		format := Format{NullDefaults: true}
		writer := codec.Schema{Text: `{"type":"record","name":"R","fields":[{"name":"f",` + c.field + `},{"name":"last","type":"int"}]}`}
		fields, err := format.Fields(writer)
		if err != nil {
			t.Fatal(err)
		}
		shape, _ := new(column.Shape).Grow(fields, column.Rules{})
		program, err := format.Compile(writer, shape)
		if err != nil {
			t.Fatal(err)
		}
		b := column.NewBatch(shape)
		if err := program.Append(b, []byte(c.value+"\x02")); err != nil {
			t.Fatalf("%s: %v", c.field, err)
		}
		if got := string(b.Row(0).At(0).AppendJSON(nil)); got != c.want || b.Row(0).At(1).Int() != 1 {
			t.Errorf("%s: got %s, want f to be %s and last 1", c.field, b.Row(0).AppendJSON(nil), c.want)
		}
		if program.Append(b, []byte(c.value)) == nil {
			t.Errorf("%s: a truncated value was decoded", c.field)
		}
	}
}
