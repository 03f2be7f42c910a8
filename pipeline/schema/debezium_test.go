package schema

import (
	"strconv"
	"strings"
	"testing"
)

func TestMongoDBDocumentsAreRows(t *testing.T) {
	const document = `{"type":"string","optional":true,"name":"io.debezium.data.Json","field":`
	const fields = `{"type":"struct","fields":[` + document + `"before"},` + document + `"after"},{"type":"string","field":"op"},
		{"type":"struct","field":"source","fields":[{"type":"string","field":"db"}]}]}`
	for _, schema := range []string{"null", fields} {
		change := func(op, after string) string { return enveloped(schema, event(op, after)) }
		created := change("c", strconv.Quote(`{"_id": {"$oid": "ab"}, "n": "7", "email": "a@b"}`))
		b := keyed("", created, "", change("d", "null"), "", change("u", "null"), "", change("u", `"[1]"`), "", change("u", `"{"`))
		got := cells(t, valuesOf(t, `{value: {format: json, unwrap: debezium, columns: {n: bigint}}}`).Decoder(false), b)
		same(t, got[:2], `n=7 _id={"$oid": "ab"} email="a@b" _op="c"`, `tombstone _op="d"`)
		for _, refusal := range got[2:] {
			if !strings.Contains(refusal, "the change event has no row") {
				t.Errorf("an event without a document gives %s", refusal)
			}
		}

		d, err := configured(t, `{value: {format: json, unwrap: debezium, mask: [email]}}`).Value.Decoder(nil, "s", 0)
		if err != nil {
			t.Fatal(err)
		}
		shown, err := d.JSON(t.Context(), &keyed("", created).Records[0])
		if err != nil || !strings.Contains(string(shown), `"email":"***"`) {
			t.Errorf("shown as %s (%v), want a masked email", shown, err)
		}
	}
}

func TestDebeziumTimesAreTruncatedOnRequest(t *testing.T) {
	const local = `{"type":"int64","name":"io.debezium.time.NanoTimestamp","field":"local"}`
	const fields = local + `,{"type":"int64","name":"io.debezium.time.NanoTime","field":"clock"},{"type":"string","name":"io.debezium.time.ZonedTimestamp","field":"at"}`
	b := keyed(enveloped(`{"type":"struct","fields":[`+local+`]}`, `{"local":1700000000123456700}`),
		enveloped(eventSchema(fields), event("c", `{"local":1700000000123456700,"clock":1999,"at":"2023-11-14T23:13:20.1234567+01:00"}`)))
	same(t, cells(t, valuesOf(t, `{key: {format: json}, value: {format: json, unwrap: debezium, nanoseconds: truncate}}`).Decoder(false), b),
		`local="2023-11-14T22:13:20.123456" clock="00:00:00.000001" at="2023-11-14T22:13:20.123456Z" _key={"local":"2023-11-14T22:13:20.123456"} _op="c"`)
}
