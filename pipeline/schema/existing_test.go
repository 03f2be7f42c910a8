package schema

import (
	"context"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// lakeOf is a table whose Int64 columns can also store times of day.
type lakeOf tableOf

func (m lakeOf) ColumnTypes(ctx context.Context, topic string, fields []string) ([]column.Type, error) {
	types, err := tableOf(m).ColumnTypes(ctx, topic, fields)
	for i := range types {
		if types[i].Kind == column.Int64 {
			types[i].Fallback = &column.Type{Kind: column.Time}
		}
	}
	return types, err
}

func TestDebeziumTimesFollowTheOptionAndTheTable(t *testing.T) {
	const schema = `{"type":"struct","fields":[{"field":"day","type":"int32","name":"io.debezium.time.Date"},
		{"field":"clock","type":"int32","name":"io.debezium.time.Time"},
		{"field":"at","type":"string","name":"io.debezium.time.ZonedTimestamp"},
		{"field":"own","type":"int32","name":"org.apache.kafka.connect.data.Date"}]}`
	value := enveloped(schema, `{"day":20454,"clock":1500,"at":"2026-01-01T10:00:00+02:00","own":1}`)
	const (
		logical = `day="2026-01-01" clock="00:00:01.5" at="2026-01-01T08:00:00Z" own="1970-01-02"`
		encoded = `day=20454 clock=1500 at="2026-01-01T10:00:00+02:00" own="1970-01-02"`
	)
	integers := tableOf{"day": column.Int32, "clock": column.Int64, "at": column.Text}
	for name, c := range map[string]struct {
		options string
		table   sinks.Typer
		want    string
	}{
		"default":            {"", integers, logical},
		"encoded":            {"debezium_types: encoded", tableOf{}, encoded},
		"unreachable table":  {"infer_from_tables: true", tableOf(nil), logical},
		"integer columns":    {"infer_from_tables: true", integers, `day=20454 clock=1500 at="2026-01-01T08:00:00Z" own="1970-01-02"`},
		"microsecond column": {"infer_from_tables: true", lakeOf(integers), `day=20454 clock="00:00:01.5" at="2026-01-01T08:00:00Z" own="1970-01-02"`},
		"declared":           {"infer_from_tables: true, columns: {day: date, clock: time}", integers, logical},
		"time columns": {"infer_from_tables: true, debezium_types: encoded",
			tableOf{"day": column.Date, "clock": column.Time, "at": column.Timestamp}, logical},
	} {
		t.Run(name, func(t *testing.T) {
			v := valuesOf(t, "{value: {format: json, unwrap: connect, "+c.options+"}}")
			v.DerivedTables = func() []sinks.Typer { return []sinks.Typer{c.table} }
			same(t, cells(t, v.Decoder(false), keyed("", value)), c.want)
		})
	}
}

func TestChangeEventsKeepEncodedTypes(t *testing.T) {
	schema := eventSchema(`{"field":"clock","type":"int64","name":"io.debezium.time.NanoTime"}`)
	v := valuesOf(t, "{value: {format: json, unwrap: debezium, debezium_types: encoded}}")
	same(t, cells(t, v.Decoder(false), keyed("", enveloped(schema, event("c", `{"clock":1001}`)))), `clock=1001 _op="c"`)
}

func TestKeysInheritDebeziumTypes(t *testing.T) {
	day := enveloped(`{"type":"struct","fields":[{"field":"day","type":"int32","name":"io.debezium.time.Date"}]}`, `{"day":20454}`)
	v := valuesOf(t, "{key: {format: json}, value: {format: json, unwrap: connect, debezium_types: encoded}}")
	same(t, cells(t, v.Decoder(false), keyed(day, day)), `day=20454 _key={"day":20454}`)
}

func TestExistingColumnsOutliveAChangeOfDebeziumTypes(t *testing.T) {
	day := enveloped(`{"type":"struct","fields":[{"field":"day","type":"int32","name":"io.debezium.time.Date"}]}`, `{"day":20454}`)
	for encodedFirst, want := range map[bool]string{false: `day="2026-01-01"`, true: `day=20454`} {
		v := valuesOf(t, "{value: {format: json, unwrap: connect}}")
		for _, encoded := range []bool{encodedFirst, !encodedFirst} {
			v.EncodedDebezium = encoded
			same(t, cells(t, v.Decoder(false), keyed("", day)), want)
		}
	}
}

func TestInferredColumnFollowsTheTableOfAQuery(t *testing.T) {
	v := valuesOf(t, "{value: {format: json, others: infer, infer_numbers: double, infer_from_tables: true}}")
	v.DerivedTables = func() []sinks.Typer { return []sinks.Typer{tableOf{"n": column.Int64}} }
	decoder := v.Decoder(false)
	same(t, cells(t, decoder, keyed("", `{"n":3}`)), `n=3`)
	same(t, cells(t, decoder, keyed("", `{"n":9007199254740993}`)), `n=9007199254740993`)
}
