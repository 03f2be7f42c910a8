package convert

import (
	stdjson "encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// tableOf returns a table with columns such as `id long` and `!id long`, which is required and an identifier.
func tableOf(t testing.TB, columns ...string) *mapping.Table {
	t.Helper()
	var fields []string
	identifiers := "[]"
	for i, c := range columns {
		c, required := strings.CutPrefix(c, "!")
		name, typ, _ := strings.Cut(c, " ")
		if typ[0] != '{' {
			typ = `"` + typ + `"`
		}
		if required && i == 0 {
			identifiers = "[1]"
		}
		fields = append(fields, fmt.Sprintf(`{"id":%d,"name":%q,"required":%t,"type":%s}`, i+1, name, required, typ))
	}
	schema := new(iceberg.Schema)
	text := `{"type":"struct","schema-id":0,"identifier-field-ids":` + identifiers + `,"fields":[` + strings.Join(fields, ",") + `]}`
	if err := stdjson.Unmarshal([]byte(text), schema); err != nil {
		t.Fatal(err)
	}
	return mapping.Of(&catalog.Metadata{Schemas: []*iceberg.Schema{schema}})
}

const (
	address = `{"type":"struct","fields":[{"id":11,"name":"zip","required":true,"type":"int"},{"id":12,"name":"city","required":false,"type":"string"}]}`
	longs   = `{"type":"list","element-id":21,"element-required":false,"element":"long"}`
	places  = `{"type":"list","element-id":22,"element-required":true,"element":` + address + `}`
	prices  = `{"type":"map","key-id":31,"key":"int","value-id":32,"value-required":false,"value":"decimal(5,2)"}`
)

func field(name string, kind column.Kind, below ...column.Field) column.Field {
	return column.Field{Name: name, Type: column.Type{Kind: kind, Fields: below}}
}

var extra = field(column.Extra, column.JSON)

// decode returns a batch with a row for each JSON object. Fields without a column need extra among fields.
func decode(t testing.TB, fields []column.Field, values ...string) *sinks.Batch {
	t.Helper()
	shape := &column.Shape{Fields: fields}
	program, err := json.Format{ByValue: true, Others: json.Extra}.Compile(codec.Schema{}, shape)
	b := &sinks.Batch{Values: column.NewBatch(shape)}
	for i := 0; i < len(values) && err == nil; i++ {
		b.Records, err = append(b.Records, record.Record{Offset: int64(i)}), program.Append(b.Values, []byte(values[i]))
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// show returns the columns of a row that are not null, even if the row is.
func show(b *column.Batch, row int) string {
	var out []string
	for i, f := range b.Shape().Fields {
		if v := b.Column(i).Value(row); !v.Null() {
			out = append(out, f.Name+"="+string(v.AppendJSON(nil)))
		}
	}
	return strings.Join(out, " ")
}

func TestJSONTakesTheTypeOfItsColumn(t *testing.T) {
	for _, c := range []struct {
		typ, value, want string
		misfit           bool
	}{
		{"boolean", `true`, `true`, false},
		{"boolean", `1`, `true`, false},
		{"boolean", `0`, `false`, false},
		{"boolean", `2`, ``, true},
		{"boolean", `"1"`, ``, true},
		{"int", `-2147483648`, `-2147483648`, false},
		{"int", `2147483648`, ``, true},
		{"int", `1.5`, ``, true},
		{"long", `9007199254740993`, `9007199254740993`, false},
		{"long", `"42"`, `42`, false},
		{"long", `"007"`, ``, true},
		{"float", `0.1`, `0.1`, false},
		{"float", `0.123456789012`, ``, true},
		{"float", `1e39`, ``, true},
		{"double", `9007199254740993`, ``, true},
		{"decimal(20,2)", `123456789012345678.9`, `123456789012345678.90`, false},
		{"decimal(5,2)", `1.005`, ``, true},
		{"string", `1.50`, `"1.50"`, false},
		{"string", `{"a": [1]}`, `"{\"a\": [1]}"`, false},
		{"date", `"2024-02-29"`, `"2024-02-29"`, false},
		{"date", `"2024-02-29T01:00:00"`, ``, true},
		{"time", `"23:59:59.000001"`, `"23:59:59.000001"`, false},
		{"timestamptz", `"2024-01-01T02:00:00+02:00"`, `"2024-01-01T00:00:00Z"`, false},
		{"timestamptz", `"2024-01-01T02:00:00"`, ``, true},
		{"timestamptz", `1700000000`, ``, true},
		{"timestamptz", `"2024-01-01T00:00:00.0000001Z"`, ``, true},
		{"timestamp", `"2024-01-01T02:00:00"`, `"2024-01-01T02:00:00"`, false},
		{"timestamp", `"2024-01-01T02:00:00+02:00"`, `"2024-01-01T00:00:00"`, false},
		{"uuid", `"70000000-0000-0000-0000-000000000001"`, `"70000000-0000-0000-0000-000000000001"`, false},
		{"binary", `"AAH/"`, `"AAH/"`, false},
		{"binary", `"?"`, ``, true},
		{"fixed[3]", `"AAH/"`, `"AAH/"`, false},
		{"fixed[4]", `"AAH/"`, ``, true},
		{address, `{"ZIP": 1, "city": "x", "other": null}`, `{"zip":1,"city":"x"}`, false},
		{address, `{"zip": 1, "zip": 2}`, `{"zip":2}`, false},
		{address, `{"ZIP": 1, "zip": 2}`, `{"zip":2}`, true},
		{address, `{"zip": 1, "street": "y"}`, `{"zip":1}`, true},
		{address, `{"city": "x"}`, ``, true},
		{address, `[]`, ``, true},
		{longs, `[ ]`, `[]`, false},
		{longs, `[1, null, 3]`, `[1,null,3]`, false},
		{longs, `[1, "x", 3]`, `[1,null,3]`, true},
		{places, `[{"zip": 1}, {"zip": 2}]`, `[{"zip":1},{"zip":2}]`, false},
		{places, `[{"zip": 1}, {}]`, ``, true},
		{prices, `{"1.0": 1}`, ``, true},
	} {
		b := decode(t, []column.Field{extra}, `{"x":`+c.value+`}`, `{}`)
		b.ExtraExpected = true
		r := New(b.Values.Shape(), tableOf(t, "x "+c.typ), true).Convert(b)
		var want []string
		if c.misfit {
			want = append(want, `_extra={"x":`+c.value+`}`)
		}
		if c.want != "" {
			want = append(want, "x="+c.want)
		}
		if got := show(r.Values, 0); got != strings.Join(want, " ") || show(r.Values, 1) != "" || (r.Misfits["x"] == 1) != c.misfit {
			t.Errorf("%s as %s: got %s with misfits %v, want %s", c.value, c.typ, got, r.Misfits, want)
		}
	}
}

func TestDecodedFieldsAreConverted(t *testing.T) {
	f := func(from column.Type, typ, value, want string) {
		t.Helper()
		b := decode(t, []column.Field{{Name: "x", Type: from}}, `{"x":`+value+`}`)
		r := New(b.Values.Shape(), tableOf(t, "x "+typ), true).Convert(b)
		if got := fmt.Sprint(r.Values.Shape().Fields[0].Type, " ", show(r.Values, 0)); got != want {
			t.Errorf("%v %s as %s: got %s, want %s", from, value, typ, got, want)
		}
	}
	of := func(k column.Kind) column.Type { return column.Type{Kind: k} }
	f(of(column.Timestamp), "timestamp", `"2024-01-01T02:00:00+02:00"`, `local timestamp x="2024-01-01T00:00:00"`)
	f(of(column.Text), "timestamptz", `"2024-01-01T02:00:00+02:00"`, `timestamp x="2024-01-01T00:00:00Z"`)
	f(of(column.Text), "timestamptz", `"soon"`, `timestamp _extra={"x":"soon"}`)
	f(of(column.Date), "timestamp", `"2024-01-01"`, `local timestamp x="2024-01-01T00:00:00"`)
	f(column.Number(), "int", `7`, `int32 x=7`)
	f(of(column.Float64), "decimal(9,2)", `19.99`, `decimal(9,2) x=19.99`)
	f(of(column.Float64), "decimal(38,2)", `12345678901234567.89`, `decimal(38,2) _extra={"x":1.2345678901234568e+16}`)
	f(column.Type{Kind: column.Decimal, Precision: 30, Scale: 2}, "double", `12345678901234567.89`, `float64 _extra={"x":12345678901234567.89}`)
	f(of(column.Bytes), "string", `"/w=="`, `text _extra={"x":"/w=="}`)
	f(of(column.Bytes), "fixed[1]", `"/w=="`, `bytes x="/w=="`)
	f(field("", column.Struct, field("zip", column.Float64), field("new", column.Bool)).Type, address, `{"zip":1,"new":true}`, `struct x={"zip":1,"new":true}`)
	f(field("", column.Struct, field("zip", column.Int32), field("city", column.Text)).Type, address, `{"city":"x"}`, `struct _extra={"x":{"city":"x"}}`)
	f(column.ListOf(of(column.Float64)), longs, `[1,2.5]`, `list x=[1,null] _extra={"x":[1,2.5]}`)

	// These keep their type, so that the column is widened or the mismatch is reported.
	f(of(column.Int64), "int", `1`, `int64 x=1`)
	f(of(column.Text), "long", `"1"`, `text x="1"`)
	f(of(column.Int64), "timestamptz", `1`, `int64 x=1`)
	f(of(column.LocalTimestamp), "timestamptz", `"2024-01-01T00:00:00"`, `local timestamp x="2024-01-01T00:00:00"`)
}

func TestRowsThatFitAreNotCopied(t *testing.T) {
	b := decode(t, []column.Field{field("id", column.Int32), extra}, `{"id":1,"new":2,"__kafka_offset":3}`)
	r := New(b.Values.Shape(), tableOf(t, "!id long", "note string", "__kafka_offset long"), true).Convert(b)
	if r.Values != b.Values || fmt.Sprint(r.Misfits) != "map[__kafka_offset:1 new:1]" {
		t.Errorf("got %s with misfits %v", show(r.Values, 0), r.Misfits)
	}
}

func TestWiderColumnTakesTheMisfitsOfItsField(t *testing.T) {
	b := decode(t, []column.Field{field("n", column.Int32), extra}, `{"n":1}`, `{"n":5000000000}`)
	r := New(b.Values.Shape(), tableOf(t, "n long"), true).Convert(b)
	if got := show(r.Values, 0) + " " + show(r.Values, 1); got != "n=1 n=5000000000" || len(r.Misfits) > 0 {
		t.Errorf("got %s with misfits %v", got, r.Misfits)
	}
}

func TestScalarFirstValueDoesNotKeepArraysFromTheirColumn(t *testing.T) {
	b := decode(t, []column.Field{field("x", column.Text), extra}, `{"x":"none"}`, `{"x":[1]}`)
	r := New(b.Values.Shape(), tableOf(t, "x "+longs), true).Convert(b)
	if got := show(r.Values, 0) + " " + show(r.Values, 1); got != `_extra={"x":"none"} x=[1]` || r.Misfits["x"] != 1 {
		t.Errorf("got %s with misfits %v", got, r.Misfits)
	}
}

func TestLossInADeclaredListIsAMisfit(t *testing.T) {
	b := decode(t, []column.Field{{Name: "x", Type: column.ListOf(column.Type{Kind: column.Float64})}, extra}, `{"x":[1,2.5],"other":1}`)
	b.ExtraExpected = true
	if r := New(b.Values.Shape(), tableOf(t, "x "+longs), true).Convert(b); fmt.Sprint(r.Misfits) != "map[x:1]" {
		t.Errorf("the misfits are %v", r.Misfits)
	}
}

func TestRecordsWithoutAPlaceAreRejected(t *testing.T) {
	b := decode(t, []column.Field{extra}, `{"orderId":1}`, `{"orderId":"x"}`, `{}`)
	r := New(b.Values.Shape(), tableOf(t, "!orderid long"), true).Convert(b)
	want := "map[1:column orderid is required, and cannot hold the value 2:column orderid is required, and the record has no value for it]"
	if fmt.Sprint(r.Rejects) != want || show(r.Values, 0) != "orderId=1" || len(r.Misfits) > 0 || r.RejectsAll(b) != "" {
		t.Errorf("got %s, rejects %v and misfits %v", show(r.Values, 0), r.Rejects, r.Misfits)
	}
	b = decode(t, []column.Field{field("at", column.Text)}, `{"at":"soon"}`)
	r = New(b.Values.Shape(), tableOf(t, "at date"), false).Convert(b)
	if got := r.RejectsAll(b); got != "column at cannot hold the value, and the table has no column _extra" {
		t.Errorf("without _extra: %q", got)
	}
}

func TestDeleteTakesItsKey(t *testing.T) {
	f := func(change bool, keyField string, table *mapping.Table, want, noValue string) {
		t.Helper()
		key := field(column.Key, column.Struct, field(keyField, column.Float64))
		key.ID = column.FirstAddedID + 100
		fields := []column.Field{key}
		if change {
			fields = append(fields, column.Field{ID: column.FirstAddedID, Name: column.Operation, Type: column.Type{Kind: column.Text}})
		}
		b := &sinks.Batch{Values: column.NewBatch(&column.Shape{Fields: fields}), Records: make([]record.Record, 1)}
		b.Values.Column(0).Child(0).AppendFloat64(7)
		if b.Values.Column(0).End(); change {
			b.Values.Column(1).AppendNull()
		}
		if err := b.Values.EndNullRow(); err != nil {
			t.Fatal(err)
		}
		r := New(b.Values.Shape(), table, true).Convert(b)
		if got := show(r.Values, 0); got != want || r.NoValue != noValue || !r.Values.Row(0).Null() || len(r.Rejects) > 0 {
			t.Errorf("got %s, no value for %q and rejects %v, want %s", got, r.NoValue, r.Rejects, want)
		}
	}
	f(true, "id", tableOf(t, "!id long"), `_key={"id":7} id=7`, "")
	f(true, "id", tableOf(t, "id long"), `_key={"id":7} id=7`, "")
	f(false, "id", tableOf(t, "!id long"), `_key={"id":7} id=7`, "")
	f(false, "id", tableOf(t, "id long"), `_key={"id":7}`, "")
	f(true, "value", tableOf(t, "!id long", "value long"), `_key={"value":7} id=7`, "")
	f(true, "id", tableOf(t, "!id date"), `_key={"id":7}`, "id")
}

// Whatever a record has, the columns stay aligned, and each field is in its column or in _extra.
func FuzzConvert(f *testing.F) {
	f.Add(`{"a":{"zip":1},"b":[1,null],"c":[{"zip":"2"}],"d":{"1":2.5},"e":"AAH/","f":"2024-01-01T00:00:00Z"}`)
	f.Add(`{"a":[],"b":{"":1},"c":[null],"d":{"x":{}},"e":"","f":0,"A":1}`)
	nested := strings.NewReplacer(`"id":1`, `"id":4`).Replace(places)
	table := tableOf(f, "a "+address, "b "+longs, "c "+nested, "d "+prices, "e fixed[3]", "f timestamp")
	f.Fuzz(func(t *testing.T, value string) {
		if _, err := json.Check([]byte(value)); err != nil || value[0] != '{' {
			return
		}
		b := decode(t, []column.Field{extra}, value, value)
		r := New(b.Values.Shape(), table, true).Convert(b)
		kept := map[string]bool{}
		for name := range json.Members(r.Values.Column(0).Value(1).Bytes()) {
			kept[string(name)] = true
		}
		for name := range json.Members(b.Values.Column(0).Value(1).Bytes()) {
			if i := r.Values.Shape().Index(string(name)); !kept[string(name)] && (i < 0 || r.Values.Column(i).Value(1).Null()) {
				t.Errorf("field %q is lost", name)
			}
		}
		for i := range r.Values.Shape().Fields {
			if n := r.Values.Column(i).Rows(); n != 2 {
				t.Errorf("column %d has %d rows", i, n)
			}
		}
	})
}

func TestJSONElementsKeepTheirQuotesInADeltaListThatTwgdHasAdded(t *testing.T) {
	for doc, want := range map[string]string{mapping.Mark("x"): `"123" 123`, "": "123 123"} {
		list := &iceberg.ListType{ElementID: 2, Element: iceberg.PrimitiveTypes.String}
		table := mapping.OfDelta(iceberg.NewSchema(0, iceberg.NestedField{ID: 1, Name: "x", Type: list, Doc: doc}), 2, mapping.Delta{})
		b := decode(t, []column.Field{field("x", column.List, field("element", column.JSON)), extra}, `{"x":["123",123]}`)
		elements := New(b.Values.Shape(), table, true).Convert(b).Values.Column(0).Child(0)
		if got := fmt.Sprintf("%s %s", elements.Value(0).Bytes(), elements.Value(1).Bytes()); got != want {
			t.Errorf("with the mark %q, the elements are %s, want %s", doc, got, want)
		}
	}
}

func TestMicrosecondColumnsTakeTimesOutsideADay(t *testing.T) {
	inMicros := []string{"x=1500000", "x=108000000000", "x=-1800500000", `_extra={"x":7}`}
	for existing, want := range map[string][]string{
		"x long":     inMicros,
		"other long": inMicros,
		"x time":     {`x="00:00:01.5"`, `_extra={"x":"30:00:00"}`, `_extra={"x":"-00:30:00.5"}`, `_extra={"x":7}`},
	} {
		b := decode(t, []column.Field{field("x", column.Time), extra}, `{"x":"00:00:01.5"}`, `{"x":"30:00:00"}`, `{"x":"-00:30:00.5"}`, `{"x":7}`)
		r := New(b.Values.Shape(), tableOf(t, existing), true).Convert(b)
		for row := range want {
			if got := show(r.Values, row); got != want[row] {
				t.Errorf("with the column %s, row %d is %s, want %s", existing, row, got, want[row])
			}
		}
	}
}
