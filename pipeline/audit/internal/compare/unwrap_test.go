package compare

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/parquet"
)

// forgery is a record, and a change to its key and value that the audit must find in some columns.
type forgery struct{ key, value, old, new, columns string }

func auditChanges(t *testing.T, s schema.Schema, forgeries []forgery) {
	t.Helper()
	auditChangesWith(t, s, func(*schema.Values) {}, forgeries)
}

// auditChangesWith lets configure change how the values are decoded.
func auditChangesWith(t *testing.T, s schema.Schema, configure func(*schema.Values), forgeries []forgery) {
	t.Helper()
	raw, p := memory(t), record.Partition{Topic: "orders"}
	defer raw.Close()
	config := &schema.Values{Bucket: raw, Stream: "s", Source: registry{s}, Others: json.Infer,
		Unwrap: schema.Unwrapping{Connect: s.Encoding == schema.JSON, Debezium: true, Placeholder: schema.DefaultPlaceholder},
		Key: &schema.Values{Bucket: raw, Stream: "s/_keys", Source: registry{{Encoding: schema.JSON}}, Others: json.Infer,
			Unwrap: schema.Unwrapping{Connect: true, Scalars: true}}}
	configure(config)
	sink, err := parquet.New(parquet.Options{Bucket: memory(t), Stream: "s", Typed: true, Compression: "none"})
	check(t, err)
	defer sink.Close()
	check(t, sink.Open(t.Context()))
	var records []Record
	for i, f := range forgeries {
		r := &record.Record{Offset: int64(i), Key: []byte(f.key), Value: []byte(f.value)}
		records = append(records, Record{r, p, record.NewHasher(p).ID(r)})
		write(t, config.Decoder(false), sink, records[i])
	}
	c, rows := New(config, false), 0
	for row, err := range sink.ReadRows(t.Context(), p, record.NewSpanSet(record.Span{To: int64(len(records))})) {
		check(t, err)
		rows++
		compare := func(r Record) map[string]string {
			return differences(t, c, r, sinks.StoredRow{Layout: row.Layout, Values: slices.Clone(row.Values)})
		}
		r, f := records[row.Offset], forgeries[row.Offset]
		if found := compare(r); len(found) > 0 {
			t.Errorf("offset %d: false findings %v", row.Offset, found)
		}
		r.Key, r.Value = []byte(strings.Replace(f.key, f.old, f.new, 1)), []byte(strings.Replace(f.value, f.old, f.new, 1))
		if found := compare(r); strings.Join(slices.Sorted(maps.Keys(found)), " ") != f.columns {
			t.Errorf("offset %d: found %v, want findings in %s", row.Offset, found, f.columns)
		}
	}
	if rows != len(records) {
		t.Errorf("%d rows", rows)
	}
}

const unavailable = `"` + schema.DefaultPlaceholder + `"`

func TestPlainChangeEvents(t *testing.T) {
	auditChanges(t, schema.Schema{Encoding: schema.JSON}, []forgery{
		{`{"id":1}`, `{"op":"c","after":{"n":0.5,"s":"a"}}`, `"a"`, `"b"`, "s"},
		{`{"id":1}`, `{"op":"r","after":{}}`, `"r"`, `"c"`, "_op"},
		{`{"id":"x"}`, `{"op":"u","after":{}}`, `"x"`, `"y"`, "__kafka_key _key"},
		{`7`, `{"op":"d"}`, `7`, `8`, "__kafka_key _key"},
		{`{"id":1}`, `{"op":"d"}`, `"d"`, `"t"`, "__kafka_tombstone _op"},
		{`{"id":1}`, `{"op":"u","after":{"s":` + unavailable + `,"a":[` + unavailable + `]}}`, unavailable, "null", "_unchanged"},
	})
}

func TestConnectChangeEvents(t *testing.T) {
	event := func(typ, value string) string {
		return `{"schema":{"type":"struct","fields":[{"type":"string","field":"op"},{"type":"struct","field":"after","fields":[{` + typ +
			`}]}]},"payload":{"op":"u","after":` + value + `}}`
	}
	const key = `{"schema":{"type":"int32","name":"io.debezium.time.Date"},"payload":19724}`
	const decimal = `"field":"d","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`
	const bytes = "[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,97,108,117,101]"
	auditChanges(t, schema.Schema{Encoding: schema.JSON}, []forgery{
		{key, event(decimal, `{"d":"BOI="}`), "BOI=", "BOM=", "d"},
		{key, event(decimal, `{"d":-12.5}`), "19724", "19725", "__kafka_key _key"},
		{key, event(`"field":"f","type":"float"`, `{"f":0.1}`), "0.1", "0.2", "f"},
		{key, event(`"field":"t","type":"int64","name":"io.debezium.time.MicroTimestamp"`, `{"t":5}`), ":5", ":6", "t"},
		{key, event(`"field":"t","type":"int64","name":"io.debezium.time.MicroTimestamp"`, `{"t":9223372036825200000}`), "252", "251", "t"},
		{key, event(`"field":"t","type":"int32","name":"io.debezium.time.Date"`, `{"t":-735160}`), "160", "161", "t"},
		{key, event(`"field":"j","type":"string","name":"io.debezium.data.Json"`, `{"j":"null"}`), `"null"`, `"1"`, "j"},
		{key, event(`"field":"m","type":"map","keys":{"type":"int8"},"values":{"type":"bytes"}`, `{"m":[[1,"AQ=="]]}`), "[1,", "[2,", "m"},
		{key, event(`"field":"j","type":"string","name":"io.debezium.data.Json"`, `{"j":`+unavailable+`}`), unavailable, "null", "_unchanged"},
		{key, event(`"field":"days","type":"array","items":{"type":"int32","name":"io.debezium.time.Date"}`, `{"days":`+bytes+`}`), "[95", "[96", "_unchanged days"},
		{key, event(`"field":"fs","type":"array","items":{"type":"double"}`, `{"fs":`+bytes+`}`), "[95", "[96", "_unchanged fs"},
	})
}

func TestAvroChangeEvents(t *testing.T) {
	const envelope = `{"type":"record","name":"Envelope","fields":[{"name":"after","type":["null",
		{"type":"record","name":"Value","fields":[{"name":"s","type":"string"},{"name":"day","type":{"type":"int","connect.name":"io.debezium.time.Date"}}]}]},{"name":"op","type":"string"}]}`
	auditChanges(t, schema.Schema{Encoding: schema.Avro, Schema: codec.Schema{Text: envelope}}, []forgery{
		{"1", "\x02" + sized("a") + "\x04" + sized("c"), "\x04", "\x06", "day"},
		{"1", "\x02" + sized(schema.DefaultPlaceholder) + "\x04" + sized("u"), "value", "VALUE", "_unchanged s"},
		{"1", "\x00" + sized("d"), "d", "t", "__kafka_tombstone _op"},
	})
}

func TestMongoDBChangeEvents(t *testing.T) {
	const document = `{"_id":{"$oid":"ab"},"n":1.5}`
	const envelope = `{"type":"record","name":"Envelope","fields":[{"name":"after","type":["null",{"type":"string","connect.name":"io.debezium.data.Json"}]},{"name":"op","type":"string"}]}`
	auditChanges(t, schema.Schema{Encoding: schema.Avro, Schema: codec.Schema{Text: envelope}}, []forgery{{"1", "\x02" + sized(document) + sized("c"), "1.5", "2.5", "n"}})
	event := `{"op":"u","after":` + strconv.Quote(document) + `}`
	auditChanges(t, schema.Schema{Encoding: schema.JSON}, []forgery{{"1", event, "ab", "ac", "_id"},
		{"1", `{"schema":{"type":"struct","fields":[{"type":"string","field":"op"},{"type":"string","name":"io.debezium.data.Json","field":"after"}]},"payload":` + event + `}`, "1.5", "2.5", "n"}})
}

func TestValuesInTheColumnOfAnEarlierType(t *testing.T) {
	event := func(typ, value string) string {
		return `{"schema":{"type":"struct","fields":[{"type":"string","field":"op"},{"type":"struct","field":"after","fields":[{"field":"v",` + typ +
			`}]}]},"payload":{"op":"u","after":{"v":` + value + `}}}`
	}
	const (
		boolean, integer = `"type":"boolean"`, `"type":"int16"`
		date             = `"type":"int32","name":"io.debezium.time.Date"`
		local            = `"type":"int64","name":"io.debezium.time.Timestamp"`
		zoned            = `"type":"string","name":"io.debezium.time.ZonedTimestamp"`
	)
	for _, c := range []struct{ column, field, value, old, new string }{
		{boolean, integer, `1`, `"v":1`, `"v":2`},
		{integer, boolean, `true`, `true`, `false`},
		{date, local, `86400000`, `86400000`, `86400001`},
		{local, date, `19782`, `19782`, `19783`},
		{local, zoned, `"2024-02-29T12:00:00Z"`, `00Z`, `00+01:00`},
	} {
		auditChanges(t, schema.Schema{Encoding: schema.JSON}, []forgery{
			{key: `1`, value: event(c.column, "null")},
			{`1`, event(c.field, c.value), c.old, c.new, "v"},
		})
	}
}
