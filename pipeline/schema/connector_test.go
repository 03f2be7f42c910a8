package schema

import (
	"fmt"
	"testing"
)

func structOf(fields string) string { return `{"type":"struct","fields":[` + fields + `]}` }

func TestNullsGetTheDefaultsOfAConnectSchema(t *testing.T) {
	value := enveloped(structOf(`{"field":"state","type":"string","default":"new"},{"field":"n","type":"int32","default":3},{"field":"note","type":"string"}`),
		`{"state":null,"n":0}`)
	for option, want := range map[string]string{"keep": `n=0`, "default": `state="new" n=0`} {
		v := valuesOf(t, "{value: {format: json, unwrap: connect, nulls: "+option+"}}")
		same(t, cells(t, v.Decoder(false), keyed("", value)), want)
	}
}

func TestValuesAreThoseOfDebeziumsSink(t *testing.T) {
	for _, c := range []struct{ carrier, name, value, want string }{
		{"int64", "time.NanoTimestamp", "1500", `"1970-01-01T00:00:00.000002"`},
		{"int64", "time.NanoTimestamp", "1499", `"1970-01-01T00:00:00.000001"`},
		{"int64", "time.NanoTimestamp", "-400", `"1970-01-01T00:00:00"`},
		{"int64", "time.NanoTime", "86399999999900", `"23:59:59.999999"`},
		{"string", "time.ZonedTimestamp", `"2026-01-01T01:59:59.9999996+02:00"`, `"2026-01-01T00:00:00Z"`},
		{"string", "time.ZonedTimestamp", `"9999-12-31T23:59:59.9999999Z"`, `"9999-12-31T23:59:59.999999Z"`},
		{"string", "time.IsoDate", `"2026-01-01Z"`, `"2026-01-01Z"`},
		{"string", "data.Json", `"{\"a\": 1}"`, `{"a": 1}`},
	} {
		v := valuesOf(t, "{value: {format: json, unwrap: connect, connector: debezium_jdbc}}")
		schema := structOf(fmt.Sprintf(`{"field":"f","type":%q,"name":"io.debezium.%s"}`, c.carrier, c.name))
		same(t, cells(t, v.Decoder(false), keyed("", enveloped(schema, `{"f":`+c.value+`}`))), "f="+c.want)
	}
}

func TestStoredColumnsRememberWhatAConnectorNeeds(t *testing.T) {
	value := enveloped(structOf(`{"field":"level","type":"int16","default":3},
		{"field":"fee","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"12"},"default":"BNI="}`), `{}`)
	const decimal = "org.apache.kafka.connect.data.Decimal"
	for connector, want := range map[string][]string{
		`""`:            {"int32 [] []", "decimal(12,2) [] []"},
		"iceberg":       {"int32 [] []", "decimal(38,2) [" + decimal + "] []"},
		"jdbc":          {"int32 [int16] [3]", "decimal(12,2) [] [12.34]"},
		"debezium_jdbc": {"int32 [int16] [3]", "decimal(12,2) [" + decimal + "] [12.34]"},
	} {
		v := valuesOf(t, "{value: {format: json, unwrap: connect, connector: "+connector+"}}")
		cells(t, v.Decoder(false), keyed("", value))
		stored, _, err := TopicColumns(t.Context(), v.Bucket, v.Stream, visits)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, f := range stored.Fields[:2] {
			got = append(got, fmt.Sprintf("%v [%s] [%s]", f.Type, f.Type.Origin, f.Type.Default))
		}
		same(t, got, want...)
	}
}

func TestInferredTypesAreThoseOfTheIcebergConnector(t *testing.T) {
	v := valuesOf(t, "{value: {format: json, others: infer, infer_numbers: double, connector: iceberg}}")
	values, _ := prepared(t, v.Decoder(false), keyed("", `{"n":7,"ratio":0.5,"tags":[],"none":[],"items":[{"a":1}],"size":{"w":1}}`, "", `{"tags":["a"]}`), Bounds{})
	var got []string
	for _, f := range values.Shape().Fields {
		got = append(got, f.Name+" "+TypeName(f.Type))
	}
	same(t, got, "_extra json", "n bigint", "ratio double", "tags list<text>", "items json", "size json")
}

func TestAbsentFieldsAreUnchangedInTheReplicaOfAJDBCSink(t *testing.T) {
	const id, note = `{"field":"id","type":"int32"}`, `{"field":"note","type":"string"}`
	b := keyed("", enveloped(structOf(id+","+note), `{"id":1}`), "", enveloped(structOf(id), `{"id":1}`))
	v := valuesOf(t, "{value: {format: json, unwrap: connect, connector: jdbc}}")
	same(t, cells(t, v.Decoder(false), b), `id=1`, `id=1`)
	same(t, cells(t, v.ForReplica(nil).Decoder(false), b), `id=1`, `id=1 _unchanged=["note"]`)
	kept, err := v.ForReplica(nil).KeptIfAbsent(t.Context(), visits.Topic)
	if err != nil {
		t.Fatal(err)
	}
	same(t, kept, "id", "note")
}
