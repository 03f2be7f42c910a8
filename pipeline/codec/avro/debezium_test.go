package avro_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func FuzzDebezium(f *testing.F) {
	s := codec.Schema{Text: `{"type":"record","name":"E","fields":[{"name":"after","type":["null",{"type":"record","name":"V","fields":[
		{"name":"s","type":["null","string"]},{"name":"a","type":{"type":"array","items":["null","bytes"]}},
		{"name":"m","type":{"type":"map","values":"string"}},{"name":"n","type":{"type":"array","items":["null","int",
		{"type":"bytes","logicalType":"decimal","precision":3,"scale":0}]}}]}]},{"name":"op","type":"string"}]}`}
	const unchanged = "\x02" + "\x02\x04no" + "\x02\x02\x04no\x00" + "\x02\x04no\x04no\x00" + "\x04\x02\xdc\x01\x04\x02o\x00" + "\x02u"
	f.Add([]byte(unchanged))
	f.Add([]byte("\x00\x02t"))
	format := avro.Format{}.Debezium("no")
	fields, _ := format.Fields(s)
	shape, _ := (&column.Shape{}).Grow(fields, column.Rules{})
	p, err := format.Compile(s, shape)
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		b := column.NewBatch(shape)
		err := p.Append(b, value)
		names := p.(codec.ChangeProgram).Change().Unchanged
		if (err == nil) != (b.Rows() == 1) || string(value) == unchanged && strings.Join(names, "") != "samn" {
			t.Fatalf("%q: %d rows, unchanged %q, %v", value, b.Rows(), names, err)
		}
		for i, field := range shape.Fields {
			if c := b.Column(i); c.Rows() != b.Rows() || err == nil && slices.Contains(names, field.Name) && !c.Value(0).Null() {
				t.Fatalf("%q: column %s is wrong", value, field.Name)
			}
		}
	})
}

func FuzzReplica(f *testing.F) {
	const row = `{"type":"record","name":"V","fields":[{"name":"id","type":"int"},{"name":"s","type":["null","string"]},{"name":"a","type":{"type":"array","items":"string"}}]}`
	const envelope = `{"type":"record","name":"E","fields":[{"name":"before","type":["null",` + row + `]},{"name":"after","type":["null","V"]},{"name":"op","type":"string"}]}`
	const unchanged = "\x04" + "\x02\x04no" + "\x02\x04no\x00"
	const update = "\x02" + "\x02" + "\x02\x08long" + "\x00" + "\x02" + unchanged + "\x02u"
	f.Add([]byte(unchanged), true)
	f.Add([]byte(update), false)
	want := map[bool]struct{ value, rows string }{true: {unchanged, `{"id":2} null [s a]`}, false: {update, `{"id":2,"s":"long"} {"id":1} [a]`}}
	f.Fuzz(func(t *testing.T, value []byte, flattened bool) {
		s := codec.Schema{Text: map[bool]string{true: row, false: envelope}[flattened]}
		format := avro.Format{}.Changes(codec.ChangeOptions{Placeholder: "no", Flattened: flattened, FillFromBefore: true})
		fields, _ := format.Fields(s)
		shape, _ := (&column.Shape{}).Grow(fields, column.Rules{})
		compiled, err := format.Compile(s, shape)
		if err != nil {
			t.Fatal(err)
		}
		p, b, got := compiled.(codec.ReplicaProgram), column.NewBatch(shape), ""
		if err = p.AppendPartial(b, value); (err == nil) != (b.Rows() == 1) {
			t.Fatalf("%q: %d rows, %v", value, b.Rows(), err)
		}
		if err == nil && p.AppendBefore(b, []string{"ID"}) == nil {
			got = fmt.Sprintf("%s %s %s", b.Row(0).AppendJSON(nil), b.Row(1).AppendJSON(nil), p.Change().Unchanged)
		}
		if string(value) == want[flattened].value && got != want[flattened].rows {
			t.Fatalf("%q gives %s, want %s", value, got, want[flattened].rows)
		}
	})
}
