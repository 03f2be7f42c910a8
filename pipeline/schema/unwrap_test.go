package schema

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// loadDecode reads the section decode of a stream.
func loadDecode(text string) (*Config, error) {
	var file struct {
		Decode Config `yaml:"decode" doc:"."`
	}
	format := config.Format{File: &file}
	_, err := format.Load([]config.Text{{Name: "t.yaml", Data: []byte("decode: " + text)}}, nil, &file, func(d *config.File) {
		file.Decode.Complete(d, "decode", []RegistryConfig{{Name: "main"}})
	})
	return &file.Decode, err
}

func configured(t *testing.T, text string) *Config {
	t.Helper()
	c, err := loadDecode(text)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func valuesOf(t *testing.T, text string) *Values {
	t.Helper()
	return configured(t, text).Values(storetest.NewFaultBucket(), "orders")
}

// keyed makes a batch of alternating keys and values, in which "" is null.
func keyed(pairs ...string) *sinks.Batch {
	b, all := &sinks.Batch{Partition: visits}, batchOf(pairs...).Records
	for pair := range slices.Chunk(all, 2) {
		b.Records = append(b.Records, record.Record{Key: pair[0].Value, Value: pair[1].Value})
	}
	return b
}

func prepared(t *testing.T, d *BatchDecoder, b *sinks.Batch, bounds Bounds) (*column.Batch, []Refused) {
	t.Helper()
	for range 10 {
		if values, refused, ok := d.DecodeSlice(b, bounds); ok {
			return values, refused
		}
		if err := d.Prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	t.Fatal("still not prepared")
	return nil, nil
}

// cells returns the non-null cells of each row, as a sink sees them.
func cells(t *testing.T, d *BatchDecoder, b *sinks.Batch) (out []string) {
	t.Helper()
	values, refused := prepared(t, d, b, Bounds{})
	for i, r := range d.AsTombstones(b.Records) {
		var row []string
		isRefused := slices.ContainsFunc(refused, func(r Refused) bool { return r.Index == i })
		if !isRefused && values.Row(i).Null() != (r.Value == nil) {
			t.Errorf("row %d and its record disagree about being a tombstone", i)
		} else if r.Value == nil {
			row = append(row, "tombstone")
		}
		for k, f := range values.Shape().Fields {
			if v := values.Column(k).Value(i); !v.Null() {
				row = append(row, f.Name+"="+string(v.AppendJSON(nil)))
			}
		}
		out = append(out, strings.Join(row, " "))
	}
	for _, r := range refused {
		out[r.Index] = r.Reason + ": " + r.Detail
	}
	return out
}

const (
	unavailable    = `"__debezium_unavailable_value"`
	unavailableInt = `[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,97,108,117,101]`
	debeziumJSON   = `{key: {format: json}, value: {format: json, unwrap: debezium}}`
)

func event(op, after string) string {
	return `{"before":null,"after":` + after + `,"source":{"db":"shop"},"op":"` + op + `"}`
}

func enveloped(schema, payload string) string {
	return `{"schema":` + schema + `,"payload":` + payload + `}`
}

func eventSchema(fields string) string {
	row := `{"type":"struct","optional":true,"name":"shop.Value","fields":[` + fields + `],"field":`
	return `{"type":"struct","fields":[` + row + `"before"},` + row + `"after"},
		{"type":"struct","fields":[{"type":"string","field":"db"}],"field":"source"},{"type":"string","field":"op"}]}`
}

func TestDebeziumWithoutSchemas(t *testing.T) {
	b := keyed(
		`{"id":1}`, event("r", `{"id":1,"note":"long","_op":"mine"}`),
		`{"id":1}`, event("u", `{"id":1,"note":`+unavailable+`,"nums":`+unavailableInt+`,"tags":[`+unavailable+`],"blob":"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="}`),
		`{"id":1}`, event("u", `{"id":1,"note":null,"tags":[`+unavailable+`,"x"],"nums":[95,95]}`),
		`{"id":1}`, event("d", "null"),
		`{"id":1}`, "",
		"", event("t", "null"),
		enveloped("null", `{"id":2}`), enveloped("null", event("c", `{"id":2,"note":`+unavailable+`}`)),
		`{"id":2}`, enveloped("null", "null"),
		`{"id":3}`, `{"id":3}`,
		`{"id":3}`, event("m", "null"),
		`{"id":3}`, event("c", "null"),
		`{"id":`, event("c", `{"id":3}`))
	same(t, cells(t, valuesOf(t, debeziumJSON).Decoder(false), b),
		`_extra={"_op":"mine"} id=1 note="long" _key={"id":1} _op="r"`,
		`id=1 _key={"id":1} _op="u" _unchanged=["note","nums","tags","blob"]`,
		`id=1 tags=[`+unavailable+`,"x"] nums=[95,95] _key={"id":1} _op="u"`,
		`tombstone _key={"id":1} _op="d"`,
		`tombstone _key={"id":1}`,
		`_op="t"`,
		`id=2 _key={"id":2} _op="c" _unchanged=["note"]`,
		`tombstone _key={"id":2}`,
		`decode: not a Debezium change event: the field op is missing; for flattened events, set unwrap to connect or remove it`,
		`contract: field op: the event does not change a table; expected c, u, r, d or t`,
		`decode: field after: the change event has no row`,
		`decode: key: invalid JSON at byte 6 of 6`)
	if b.Records[3].Value == nil {
		t.Error("the shared records were modified")
	}
}

func TestDebeziumWithSchemas(t *testing.T) {
	const fields = `{"type":"int64","field":"id"},
		{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"12"},"field":"price"},
		{"type":"struct","fields":[{"type":"int32","field":"scale"},{"type":"bytes","field":"value"}],"name":"io.debezium.data.VariableScaleDecimal","field":"any"},
		{"type":"int32","name":"io.debezium.time.Date","field":"day"},
		{"type":"int64","name":"io.debezium.time.MicroTimestamp","field":"at"},
		{"type":"string","name":"io.debezium.data.Json","field":"doc"},
		{"type":"array","items":{"type":"int32","name":"io.debezium.time.Date"},"field":"days"},
		{"type":"array","items":{"type":"string","name":"io.debezium.data.Uuid"},"field":"ids"},
		{"type":"map","keys":{"type":"string"},"values":{"type":"string"},"field":"hstore"},
		{"type":"bytes","field":"blob"}`
	key, first, second := enveloped(`{"type":"struct","fields":[{"type":"int64","field":"id"}]}`, `{"id":1}`), eventSchema(fields), eventSchema(fields+`,{"type":"float","field":"New col"}`)
	d := valuesOf(t, debeziumJSON).Decoder(false)
	b := keyed(
		key, enveloped(first, event("c", `{"id":1,"price":"BOI=","any":{"scale":4,"value":"MDk="},"day":19724,"at":1704164645123456,"doc":"{\"a\": [1]}","days":[1,null],"hstore":{"a":"b"},"blob":"AQI="}`)),
		key, enveloped(first, event("u", `{"id":1,"price":-12.5,"at":9223372036825200000,"doc":`+unavailable+`,"days":`+unavailableInt+`,"ids":["b68a35a7-17ad-35b3-af2a-ae46edb4545a"],
			"hstore":{`+unavailable+`:`+unavailable+`},"blob":"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="}`)),
		key, enveloped(second, event("u", `{"id":1,"New col":"NaN"}`)),
		key, enveloped(second, event("d", "null")),
		key, enveloped(second, event("c", `{"id":"1"}`)),
		key, enveloped(second, event("c", `{"other":1}`)),
		key, enveloped(`{"type":"object"}`, `{}`))
	same(t, cells(t, d, b),
		`id=1 price=12.50 any="1.2345" day="2024-01-02" at="2024-01-02T03:04:05.123456" doc={"a":[1]} days=["1970-01-02",null] hstore={"a":"b"} blob="AQI=" _key={"id":1} _op="c"`,
		`id=1 price=-12.50 _extra={"at":"infinity"} _key={"id":1} _op="u" _unchanged=["doc","days","ids","hstore","blob"]`,
		`id=1 New col="NaN" _key={"id":1} _op="u"`,
		`tombstone _key={"id":1} _op="d"`,
		`decode: field after.id: the payload does not match the type in its Connect schema`,
		`decode: field after: the payload has a field that is not in its Connect schema`,
		`decode: invalid Connect schema: the type is missing or not one of Kafka Connect's`)

	values, _ := prepared(t, d, b, Bounds{})
	if other, _ := prepared(t, d.Fork(), b, Bounds{}); other.Shape() != values.Shape() {
		t.Error("a fork has another shape, so its rows would start a new file")
	}
}

// subjects is a registry in which each subject has one schema.
type subjects map[string]string

func (subjects) Check(config.Report)                         {}
func (s subjects) New() (Source, error)                      { return s, nil }
func (subjects) Schema(context.Context, Ref) (Schema, error) { return Schema{}, ErrUnknown }
func (subjects) HasSubject(context.Context, string) bool     { return false }
func (s subjects) SchemaIn(_ context.Context, subject string, ref Ref) (Schema, error) {
	if ref.ID != 1 {
		return Schema{}, ErrUnknown
	}
	return Schema{Encoding: Avro, Schema: codec.Schema{Text: s[subject]}}, nil
}

func TestDebeziumInAvro(t *testing.T) {
	const envelope = `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[{"name":"id","type":"int"},{"name":"body","type":"string"},
			{"name":"at","type":["null",{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}]}]}]},
		{"name":"after","type":["null","Value"]},{"name":"op","type":"string"}]}`
	encode := func(op string, before, after any) string {
		b, err := avro.MustParse(envelope).Encode(map[string]any{"before": before, "after": after, "op": op})
		if err != nil {
			t.Fatal(err)
		}
		return "\x00\x00\x00\x00\x01" + string(b)
	}
	row := func(body string) any { return map[string]any{"id": 7, "body": body, "at": int64(1)} }
	v := valuesOf(t, `{key: {registry: main}, value: {registry: main, unwrap: debezium, unavailable_value: gone, columns: {body: uuid}}}`)
	v.Source = subjects{"visits-value": envelope, "visits-key": `{"type":"record","name":"Key","fields":[{"name":"id","type":"int"}]}`}
	v.Key.Source = v.Source
	const key, id = "\x00\x00\x00\x00\x01\x0e", "7dc2128d-2fd2-42d0-a0ce-a4be5f118923"
	b := keyed(key, encode("u", row("old"), row("gone")), key, encode("c", nil, row(id)), "\x0e", encode("d", row(id), nil),
		key, encode("c", nil, row(id))+"x", "\x00\x00\x00\x00\x02", "")
	b.Records[2].Headers = []record.Header{{Key: "__key_schema_id", Value: []byte{0, 0, 0, 0, 1}}}
	same(t, cells(t, v.Decoder(false), b),
		`id=7 at="1970-01-01T00:00:00.000001" _key={"id":7} _op="u" _unchanged=["body"]`,
		`id=7 body="`+id+`" at="1970-01-01T00:00:00.000001" _key={"id":7} _op="c"`,
		`tombstone _key={"id":7} _op="d"`,
		`decode: schema 1: unexpected bytes after the value`,
		`decode: key: schema 2: schema not found in the registry`)
}

func TestConnect(t *testing.T) {
	const schema = `{"type":"struct","fields":[{"type":"int8","field":"n"},{"type":"string","field":"email"},
		{"type":"int64","name":"org.apache.kafka.connect.data.Timestamp","field":"at"},
		{"type":"map","keys":{"type":"int32"},"values":{"type":"boolean"},"field":"flags"}]}`
	b := batchOf(enveloped(schema, `{"n":1,"email":"a@b","at":1000,"flags":[[1,true]]}`), `{"payload":{"n":2},"schema":`+schema+`}`,
		`{"n":3,"schema":"mine"}`, enveloped(schema, "null"), enveloped(schema, `{"n":128}`))
	rest := []string{`n=2`, `n=3 schema="mine"`, `tombstone`, `decode: field n: the payload does not match the type in its Connect schema`}
	same(t, cells(t, valuesOf(t, `{value: {format: json, unwrap: connect}}`).Decoder(false), b),
		append([]string{`n=1 email="a@b" at="1970-01-01T00:00:01Z" flags=[{"key":1,"value":true}]`}, rest...)...)
	rest[1] = `n=3`
	same(t, cells(t, valuesOf(t, `{value: {format: json, unwrap: connect, others: ignore, columns: {n: bigint}}}`).Decoder(false), b),
		append([]string{`n=1`}, rest...)...)
}

func TestInlineSchemasAreBounded(t *testing.T) {
	d := valuesOf(t, `{value: {format: json, unwrap: connect}}`).Decoder(false)
	for i := range maxInlinePrograms + 10 {
		same(t, cells(t, d, batchOf(enveloped(fmt.Sprintf(`{"type":"int32","name":"v%d"}`, i), "1"))), "value=1")
	}
	if n := len(d.topicOf(visits).programs); n > maxInlinePrograms {
		t.Errorf("%d programs", n)
	}
}

func TestKeys(t *testing.T) {
	f := func(key string, pairs []string, want ...string) {
		t.Helper()
		same(t, cells(t, valuesOf(t, `{value: {format: json}, key: `+key+`}`).Decoder(false), keyed(pairs...)), want...)
	}
	f(`{format: json}`, []string{"", "{}"}, "")
	f(`{format: json}`, []string{"42", "{}", `"a"`, "", "null", "{}"}, `_key={"value":42}`, `tombstone _key={"_extra":{"value":"a"}}`, "")
	f(`{format: text}`, []string{"null", "{}", "\xff", "{}"}, `_key={"value":"null"}`, "decode: key: the text is not UTF-8")
	f(`{format: text, columns: {value: bigint}}`, []string{"7", "{}", "x", "{}"}, `_key={"value":7}`, "contract: key: field value: cannot convert to bigint: not a number such as -1234.5")
}

func TestKeySchemasAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, bucket := configured(t, `{key: {registry: main}, value: {registry: main}}`), storetest.NewFaultBucket()
		c.Key.options = subjects{"visits-key": `"long"`, "visits-value": `"string"`}
		c.Value.options = c.Key.options
		k, err := c.Keeper(bucket, "orders", slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		go k.Run(t.Context())
		k.Note(&record.Batch{Partition: visits, Records: keyed("\x00\x00\x00\x00\x01\x02", "\x00\x00\x00\x00\x01\x00").Records})
		time.Sleep(time.Second)
		for subject, want := range map[string]string{"visits-key": "long", "visits-value": "string"} {
			if got := bucket.Get("orders/_schemas/main/subjects/" + subject + "/1.json"); !strings.Contains(string(got), want) {
				t.Errorf("%s: raw has %q", subject, got)
			}
		}
	})
}

func TestLargeKeysShortenSlices(t *testing.T) {
	var pairs []string
	for i := range 100 {
		pairs = append(pairs, fmt.Sprint(i, strings.Repeat("k", 1000)), event("c", fmt.Sprintf(`{"id":%d}`, i)))
	}
	d, b := valuesOf(t, `{key: {format: text}, value: {format: json, unwrap: debezium}}`).Decoder(false), keyed(pairs...)
	for done := 0; len(b.Records) > 0; {
		values, _ := prepared(t, d, b, Bounds{Slice: 10_000})
		if values.Rows() == 100 {
			t.Fatal("the keys were not limited")
		}
		for i := range values.Rows() {
			want := fmt.Sprintf(`{"id":%d,"_key":{"value":"%s"},"_op":"c"}`, done, pairs[2*done])
			same(t, []string{string(values.Row(i).AppendJSON(nil))}, want)
			done++
		}
		b.Records = b.Records[values.Rows():]
	}
}

func TestChangeColumnExists(t *testing.T) {
	bucket := storetest.NewFaultBucket()
	decode(t, configured(t, `{value: {format: json, others: infer}}`).Values(bucket, "orders").Decoder(false), `{"_op":"x"}`)
	got := decode(t, configured(t, debeziumJSON).Values(bucket, "orders").Decoder(false), event("c", "{}"))
	if !strings.Contains(got[0], "already has a column _op") {
		t.Error(got)
	}
}

func TestShownChanges(t *testing.T) {
	c := configured(t, `{key: {format: json}, value: {format: json, unwrap: debezium, mask: [email]}}`)
	schema := eventSchema(`{"type":"string","field":"email"},{"type":"int32","name":"io.debezium.time.Date","field":"day"}`)
	r := &keyed(enveloped("null", `{"email":"a@b","id":1}`), enveloped(schema, `{"before":{"email":"a@b"},"after":{"email":"c@d","day":1},"op":"u"}`)).Records[0]
	values, _ := c.Value.Decoder(nil, "orders", 0)
	keys, _ := c.KeyDecoder(nil, "orders", 0)
	value, err := values.JSON(t.Context(), r)
	key, keyErr := keys.JSON(t.Context(), "visits", r)
	if err != nil || keyErr != nil {
		t.Fatal(err, keyErr)
	}
	const before, after = `{"email":"***"}`, `{"day":"1970-01-02","email":"***"}`
	same(t, []string{string(key), string(values.Searchable(value))}, `{"email":"***","id":1}`,
		`[{"after":`+after+`,"before":`+before+`,"op":"u"},`+after+`,`+before+`]`)
}

func TestUnwrapMistakes(t *testing.T) {
	for text, want := range map[string]string{
		`{value: {unwrap: debezium}}`:                                              "requires format: json",
		`{value: {registry: main, unwrap: connect}}`:                               "no Connect envelope",
		`{value: {format: xml, unavailable_value: x}}`:                             "applies only to values in JSON or Avro",
		`{value: {format: json, unwrap: debezium, columns: {_op: text}}}`:          "reserved column name",
		`{value: {format: json, unwrap: debezium, unavailable_value: "hex:00ff"}}`: "the hex: form is not supported",
		`{value: {format: text}}`:                                                  "for keys only",
		`{key: {format: json}}`:                                                    "requires decode.value",
		`{key: {columns: {id: text}}, value: {format: json}}`:                      "requires format or registry",
		`{key: {registry: other}, value: {format: json}}`:                          "unknown registry",
		`{key: {format: json, unwrap: debezium}, value: {format: json}}`:           "keys are not change events",
	} {
		if _, err := loadDecode(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestUnwrappingDoesNotAllocatePerRecord(t *testing.T) {
	const records, id = 1000, `{"type":"int64","field":"id"}`
	for _, c := range []struct{ config, key, value string }{
		{`{key: {format: text}, value: {format: json, others: infer}}`, "customer-12345678", `{"id":1}`},
		{debeziumJSON, `{"id":1}`, event("u", `{"id":1}`)},
		{debeziumJSON, enveloped(`{"type":"struct","fields":[`+id+`]}`, `{"id":1}`), enveloped(eventSchema(id), event("u", `{"id":1}`))},
	} {
		d, b := valuesOf(t, c.config).Decoder(false), keyed(slices.Repeat([]string{c.key, c.value}, records)...)
		if _, refused := prepared(t, d, b, Bounds{}); len(refused) > 0 {
			t.Fatal(refused[0])
		}
		if n := testing.AllocsPerRun(3, func() { d.DecodeSlice(b, Bounds{}) }); n > records/10 {
			t.Errorf("%s: %v allocations for %d records", c.value, n, records)
		}
	}
}

func TestRejectedKeyNamesItsOwnHeaders(t *testing.T) {
	v, b := valuesOf(t, `{key: {registry: main}, value: {format: json}}`), keyed("k", "{}")
	v.Key.Frame.Kind = ApicurioFrame
	b.Records[0].Headers = []record.Header{{Key: "apicurio.key.contentId", Value: []byte{0, 0, 0, 1}}}
	same(t, cells(t, v.Decoder(false), b),
		"decode: key: the record has the header apicurio.key.contentId instead of apicurio.key.globalId; change the registry's apicurio.ids")
}
