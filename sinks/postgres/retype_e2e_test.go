//go:build e2e

package postgres

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// No rebuild follows, so these are the values that readers see during an apply, and that rows older than raw keep.
func TestRetypeConvertsEachValueThatFits(t *testing.T) {
	d := newDatabase(t, server)
	shape := grown(t, &column.Shape{}, field("a", column.Int64))
	null := func(b *column.Batch) { b.Column(0).AppendNull() }
	commits(t, typedLoad(t, d.opened(typedSink), typedBatch(t, 0, shape, null, null, null, null)))
	for _, c := range []struct {
		from, values string
		to           column.Type
		how          column.Conversion
		want         []string
	}{
		{from: "numeric", values: "12.50, 12.50, 0.10", to: column.Type{Kind: column.Float64}, want: []string{"12.5", "12.5", "0.1"}},
		{from: "numeric", values: "3.00, 2.5, 1e19", to: column.Type{Kind: column.Int64}, want: []string{"3", `{"a": 2.5}`, `{"a": 10000000000000000000}`}},
		{from: "bigint", values: "1, 1e15, 9007199254740993", to: column.Type{Kind: column.Float64}, want: []string{"1", "1e+15", `{"a": 9007199254740993}`}},
		{from: "text", values: "'1.5', '1.234', 'n/a'", to: column.Type{Kind: column.Decimal, Precision: 9, Scale: 2}, want: []string{"1.50", `{"a": "1.234"}`, `{"a": "n/a"}`}},
		{from: "text", values: "'2026-01-05T10:00:00+02:00', 'now', '2026-01-05 10:00'", to: column.Type{Kind: column.Timestamp},
			want: []string{"2026-01-05 08:00:00+00", `{"a": "now"}`, `{"a": "2026-01-05 10:00"}`}},
		{from: "text", values: "'01/02/2026', '', '31/02/2026'", to: column.Type{Kind: column.Date}, how: column.Conversion{DateOrder: column.DayFirst, EmptyIsNull: true},
			want: []string{"2026-02-01", "", `{"a": "31/02/2026"}`}},
		{from: "bigint", values: "0, 1500, NULL", to: column.Type{Kind: column.Timestamp}, how: column.Conversion{Epoch: time.Millisecond},
			want: []string{"1970-01-01 00:00:00+00", "1970-01-01 00:00:01.5+00", ""}},
		{from: "text", values: "'yes', '0', 'maybe'", to: column.Type{Kind: column.Bool}, want: []string{"t", "f", `{"a": "maybe"}`}},
		{from: "text", values: `'x', 'a"b', ''`, to: column.Type{Kind: column.JSON}, want: []string{`"x"`, `"a\"b"`, `""`}},
		{from: "jsonb", values: `'"x"', '1', '[1]'`, to: column.Type{Kind: column.Text}, want: []string{"x", "1", `{"a": [1]}`}},
		{from: "bytea", values: "'abc', '', NULL", to: column.Type{Kind: column.Text}, want: []string{"YWJj", "", ""}},
	} {
		t.Log(c.from, "to", c.to)
		d.exec("SET TimeZone = 'UTC'; DROP VIEW IF EXISTS report; UPDATE orders SET _extra = NULL; " +
			"ALTER TABLE orders ALTER a TYPE " + c.from + " USING (ARRAY[" + c.values + "]::" + c.from + "[])[__kafka_offset + 1]; CREATE VIEW report AS TABLE orders")
		ctx := ability.WithConverter(t.Context(), func(value []byte) (column.Value, bool) {
			to := column.NewBatch(&column.Shape{Fields: []column.Field{{Name: "a", Type: c.to}}}).Column(0)
			cause := new(json.Converter).Append(to, value, c.how)
			return to.Value(0), cause == ""
		})
		s := d.opened(typedSink)
		if _, err := s.Retype(ctx, column.Field{Name: "a", Type: c.to}); err != nil {
			t.Fatal(err)
		}
		d.ask("SELECT concat_ws(' ', a, _extra) FROM report ORDER BY __kafka_offset", append(c.want, "")...)
		d.ask("SELECT DISTINCT pg_typeof(a)::text FROM report", sqlTypeFor(c.to))
	}
}

func TestRetypeWithoutAConverterCastsTheValuesThatStayEqual(t *testing.T) {
	d := newDatabase(t, server)
	null := func(b *column.Batch) { b.Column(0).AppendNull() }
	commits(t, typedLoad(t, d.opened(typedSink), typedBatch(t, 0, grown(t, &column.Shape{}, field("a", column.Int64)), null, null, null)))
	d.exec("ALTER TABLE orders ALTER a TYPE numeric USING (ARRAY[12.50, 9007199254740993, 1e400])[__kafka_offset + 1]")
	if _, err := d.opened(typedSink).Retype(t.Context(), field("a", column.Float64)); err != nil {
		t.Fatal(err)
	}
	d.ask("SELECT left(concat_ws(' ', a, _extra), 10) FROM orders ORDER BY __kafka_offset", "12.5", `{"a": 9007`, `{"a": 1000`)
}
