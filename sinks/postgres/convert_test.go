package postgres

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	codecjson "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks"
)

// decodedBatch decodes JSON objects into the given fields and column.Extra. "" is a tombstone.
func decodedBatch(t *testing.T, offset int, fields []column.Field, docs ...string) *sinks.Batch {
	t.Helper()
	shape := &column.Shape{Fields: append(slices.Clone(fields), column.Field{Name: column.Extra, Type: column.Type{Kind: column.JSON}})}
	p, err := codecjson.Format{}.Compile(codec.Schema{}, shape)
	if err != nil {
		t.Fatal(err)
	}
	values, rs := column.NewBatch(shape), make([]record.Record, len(docs))
	for i, doc := range docs {
		if rs[i].Offset = int64(offset + i); doc == "" {
			values.AppendNull()
			continue
		}
		rs[i].Value = []byte(doc)
		if err := p.Append(values, rs[i].Value); err != nil {
			t.Fatal(err)
		}
	}
	b := rowsOf(record.Partition{Topic: "orders"}, rs...)
	b.Values, b.Span = values, record.Span{From: int64(offset), To: int64(offset + len(docs))}
	return b
}

// FuzzConvert checks that no value panics in any type, and that exact number types keep the number.
func FuzzConvert(f *testing.F) {
	for _, seed := range []string{`-12.50e3`, `0.00012`, `9223372036854775807`, `[[1,"2"],[null,3]]`, `{"a":"\u00e9"}`, `"{\"1\",2}"`, `"(1)"`,
		`"2026-03-01T09:30:00.5+01:00"`, `"P1DT1.5S"`, `"\\x00"`, `"-0043-03-15"`, `"infinity"`, `{"x":1,"y":null}`} {
		f.Add([]byte(seed))
	}
	names := []string{"interval_recv", "timetz_recv", "cash_recv", "inet_recv", "bit_recv", "point_recv", "hstore_recv"}
	for name := range receivers {
		names = append(names, name)
	}
	var types []valueType
	for _, name := range names {
		t := newValueType(name, -1)
		t.changes = true
		types = append(types, t, valueType{format: formatArray, element: &t}, valueType{format: formatRange, element: &t},
			valueType{format: formatComposite, attributes: []attribute{{"a", t}}})
	}
	f.Fuzz(func(t *testing.T, v []byte) {
		if v = bytes.TrimSpace(v); !json.Valid(v) || v[0] == 'n' {
			v = column.AppendQuoted(nil, v)
		}
		var c converter
		for _, typ := range types {
			cell, m := c.fromJSON(nil, &typ, v)
			if m != exact {
				continue
			}
			if decodeInt(cell[:4]) != int64(len(cell)-4) {
				t.Fatalf("%s in format %d: malformed cell %x", v, typ.format, cell)
			}
			text := appendCellText(nil, typ.format, cell[4:])
			if !slices.Contains([]format{formatInt2, formatInt4, formatInt8, formatNumeric, formatMoney}, typ.format) {
				continue
			}
			if want, ok := new(big.Rat).SetString(string(v)); ok {
				if got, ok := new(big.Rat).SetString(string(text)); !ok || got.Cmp(want) != 0 {
					t.Errorf("%s in format %d becomes %s", v, typ.format, text)
				}
			}
		}
	})
}

func TestConvertedRowsDoNotAllocate(t *testing.T) {
	tab := &table{others: map[string]found{}}
	for name, receive := range map[string]string{"a": "numeric_recv", "b": "int4recv", "c": "float8recv", "d": "textrecv",
		"at": "timestamptz_recv", "id": "uuid_recv", "f": "float8recv", column.Extra: "jsonb_recv"} {
		tab.others[name] = found{name: name, typ: newValueType(receive, -1), insert: true}
	}
	var fields []column.Field
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		fields = append(fields, column.Field{Name: name, Type: column.Number()})
	}
	b := decodedBatch(t, 0, fields, `{"a":1.5,"b":2,"c":19.99,"d":4,"e":5,"f":0.1,"At":"2026-03-01T09:30:00Z","id":"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11","x":[]}`)
	l := testLoad(Typed)
	if err := l.Add(b); err != nil {
		t.Fatal(err)
	}
	s := l.surveyRows(l.live(), &tab.planFor([]*column.Shape{b.Values.Shape()}, false).plan)
	e := rowEncoder{placer: s.placer, columns: s.groups[0].columns}
	if row := e.encode(0); !bytes.HasSuffix(row, []byte(`{"x":[],"e":5}`)) {
		t.Errorf("the row is %q", row)
	}
	if n := testing.AllocsPerRun(10, func() { s.check(0); e.encode(0) }); n > 0 {
		t.Errorf("%v allocations per row", n)
	}
}

func TestMisfitFieldsAreBounded(t *testing.T) {
	counts := tally{index: map[string]int{}}
	for i := range 2 * (maxNamedFields + 50) {
		counts.add("t", fmt.Append(nil, i/2))
	}
	want := []sinks.Misfit{{Topic: "t", Field: "99", Values: 2}, {Topic: "t", Field: otherFields, Values: 100}}
	if got := counts.misfits[maxNamedFields-1:]; !slices.Equal(got, want) {
		t.Errorf("the last misfits are %v, want %v", got, want)
	}
}
