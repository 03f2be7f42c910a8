package schema

import (
	"strconv"
	"testing"
)

const (
	flatFields = `{"type":"int32","field":"id"},{"type":"string","field":"bio"},{"type":"bytes","field":"image"},
		{"type":"array","items":{"type":"int32","name":"io.debezium.time.Date"},"field":"days"},
		{"type":"map","keys":{"type":"string"},"values":{"type":"string"},"field":"pairs"}`
	flatUnchanged = `{"id":1,"bio":` + unavailable + `,"image":"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==","days":` + unavailableInt +
		`,"pairs":{` + unavailable + `:` + unavailable + `}}`
)

func TestReplicaFindsPlaceholdersInFlattenedEvents(t *testing.T) {
	const want = `id=1 _unchanged=["bio","image","days","pairs"]`
	withSchema := enveloped(`{"type":"struct","fields":[`+flatFields+`]}`, flatUnchanged)
	for decode, value := range map[string]string{
		`{value: {format: json, unwrap: connect}}`:                withSchema,
		`{value: {format: json, unwrap: connect, others: infer}}`: flatUnchanged,
		`{value: {format: json, others: infer}}`:                  flatUnchanged,
	} {
		same(t, cells(t, valuesOf(t, decode).ForReplica(nil).Decoder(false), keyed("", value)), want)
	}
}

func TestOtherSinksFindPlaceholdersInFlattenedEventsOnRequest(t *testing.T) {
	b := keyed("", `{"id":1,"a":`+unavailable+`,"b":"n/a"}`)
	same(t, cells(t, valuesOf(t, `{value: {format: json, unwrap: connect}}`).Decoder(false), b), `id=1 a=`+unavailable+` b="n/a"`)
	same(t, cells(t, valuesOf(t, `{value: {format: json, unwrap: connect, unavailable_value: n/a}}`).Decoder(false), b), `id=1 a=`+unavailable+` _unchanged=["b"]`)
}

func TestReplicaReadsTheRowBeforeAChange(t *testing.T) {
	const fields = `{"type":"int32","field":"id"},{"type":"string","field":"bio"},{"type":"array","items":{"type":"string"},"field":"tags"}`
	const after = `{"id":2,"bio":` + unavailable + `,"tags":[` + unavailable + `]}`
	for _, schema := range []string{"null", eventSchema(fields)} {
		change := func(op, before, after string) string {
			return enveloped(schema, `{"before":`+before+`,"after":`+after+`,"op":"`+op+`"}`)
		}
		b := keyed("", change("u", `{"id":1,"bio":"long","tags":["a"]}`, after), "", change("u", `{"id":2,"bio":"","tags":[]}`, after), "", "",
			"", change("u", after, after), "", change("u", "null", after), "", change("d", `{"id":2,"bio":"long"}`, "null"))
		same(t, cells(t, valuesOf(t, `{value: {format: json, unwrap: debezium}}`).ForReplica([]string{"ID"}).Decoder(false), b),
			`id=2 bio="long" tags=["a"] _op="u" _before={"id":1}`,
			`id=2 _op="u" _unchanged=["bio","tags"] _before={"id":2}`,
			`tombstone`,
			`id=2 _op="u" _unchanged=["bio","tags"] _before={"id":2}`,
			`id=2 _op="u" _unchanged=["bio","tags"]`,
			`tombstone _op="d" _before={"id":2}`)
	}
}

func TestReplicaKeepsTheOtherFieldsOfARefusedRecord(t *testing.T) {
	const row = `{"n":"many","bio":"long","note":` + unavailable + `,"day":"never"}`
	const fields = `{"type":"string","field":"n"},{"type":"string","field":"bio"},{"type":"string","field":"note"},{"type":"string","field":"day"}`
	for _, schema := range []string{"null", eventSchema(fields)} {
		v, b := valuesOf(t, `{value: {format: json, unwrap: debezium, columns: {n: bigint, day: date}}}`), keyed("", enveloped(schema, event("u", row)), "", "{")
		refused := cells(t, v.Decoder(false), b)
		same(t, cells(t, v.ForReplica(nil).Decoder(false), b), `bio="long" _op="u" _unchanged=["note"] _refusal=`+strconv.Quote(refused[0]), refused[1])
	}
}

func TestReplicaRefusesTruncatesUnlessTheyAreApplied(t *testing.T) {
	b := keyed("", `{"op":"t"}`)
	same(t, cells(t, valuesOf(t, `{value: {format: json, unwrap: debezium}}`).ForReplica(nil).Decoder(false), b), `_op="t" _refusal=`+strconv.Quote(truncateRefusal))
	same(t, cells(t, valuesOf(t, `{value: {format: json, unwrap: debezium, truncates: apply}}`).ForReplica(nil).Decoder(false), b), `_op="t"`)
	same(t, cells(t, valuesOf(t, `{value: {format: json, unwrap: debezium, truncates: ignore}}`).ForReplica(nil).Decoder(false), b), `_op="t" _refusal="filtered out"`)
}
