package compare

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

func likeDebeziumsSink(v *schema.Values) {
	v.Connector = avro.DebeziumJDBCSink
	v.Unwrap.NullDefaults = true
}

func TestDefaultsAndRoundedTimesAreCompared(t *testing.T) {
	event := func(field, value string) string {
		return `{"schema":{"type":"struct","fields":[{"type":"string","field":"op"},{"type":"struct","field":"after","fields":[{` + field +
			`}]}]},"payload":{"op":"u","after":` + value + `}}`
	}
	auditChangesWith(t, schema.Schema{Encoding: schema.JSON}, likeDebeziumsSink, []forgery{
		{"1", event(`"field":"s","type":"string","default":"new"`, `{"s":null}`), "new", "old", "s"},
		{"1", event(`"field":"at","type":"int64","name":"io.debezium.time.NanoTimestamp"`, `{"at":2500}`), "2500", "3499000", "at"},
		{"1", event(`"field":"at","type":"int64","name":"io.debezium.time.NanoTimestamp"`, `{"at":2400}`), "2400", "2500", "at"},
		{"1", event(`"field":"t","type":"int64","name":"io.debezium.time.NanoTime"`, `{"t":2500}`), "2500", "2499", "t"},
		{"1", event(`"field":"t","type":"int64","name":"io.debezium.time.NanoTime"`, `{"t":86399999999900}`), "999900", "998400", "t"},
		{"1", event(`"field":"z","type":"string","name":"io.debezium.time.ZonedTimestamp"`, `{"z":"2026-01-01T10:00:00.1234567+02:00"}`), "567+", "564+", "z"},
	})
	const envelope = `{"type":"record","name":"Envelope","fields":[{"name":"after","type":["null",{"type":"record","name":"Value","fields":[
		{"name":"s","type":["string","null"],"default":"new"},
		{"name":"day","type":[{"type":"int","connect.name":"io.debezium.time.Date"},"null"],"default":3}]}]},{"name":"op","type":"string"}]}`
	auditChangesWith(t, schema.Schema{Encoding: schema.Avro, Schema: codec.Schema{Text: envelope}}, likeDebeziumsSink, []forgery{
		{"1", "\x02\x02\x02" + sized("c"), "\x02\x02\x02", "\x02\x02\x00\x04", "day"},
	})
}

func TestOnlyMembersWithoutAColumnMayBeOmitted(t *testing.T) {
	want, err := datum.ParseJSON(`{"zip":1,"street":"Elm"}`)
	if err != nil {
		t.Fatal(err)
	}
	zip := datum.OfInt(1).Named("zip")
	for _, c := range []struct {
		stored []datum.Value
		same   bool
	}{
		{[]datum.Value{zip}, true},
		{[]datum.Value{zip, {Name: "street"}}, false},
		{[]datum.Value{datum.OfInt(2).Named("zip")}, false},
	} {
		got := datum.Value{Kind: datum.Object, Items: c.stored}
		if same := (matcher{omits: true}).diff(want, got) == nil; same != c.same || (matcher{}).diff(want, got) == nil {
			t.Errorf("%v: got %v, want %v and a difference in other sinks", got, same, c.same)
		}
	}
}
