//go:build e2e

package takeover

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/test/harness"
)

// field is a field of a struct in the schemas of JsonConverter.
type field struct {
	name     string
	schema   string // its members, without braces
	required bool
}

func optional(name, schema string) field { return field{name: name, schema: schema} }
func required(name, schema string) field { return field{name: name, schema: schema, required: true} }

const (
	boolean = `"type":"boolean"`
	int16s  = `"type":"int16"`
	int32s  = `"type":"int32"`
	int64s  = `"type":"int64"`
	float   = `"type":"float"`
	double  = `"type":"double"`
	text    = `"type":"string"`
	binary  = `"type":"bytes"`
	money   = binary + `,"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2","connect.decimal.precision":"12"}`
)

// debezium and connect return a logical type that is encoded as carrier.
func debezium(name, carrier string) string { return carrier + `,"name":"io.debezium.` + name + `"` }
func connect(name, carrier string) string {
	return carrier + `,"name":"org.apache.kafka.connect.data.` + name + `"`
}

func arrayOf(element string) string {
	return `"type":"array","items":{"optional":true,` + element + `}`
}

// row is the schema of a struct.
type row []field

// with returns the schema with further fields.
func (r row) with(fields ...field) row { return slices.Concat(r, fields) }

func (r row) schema() string {
	var members []string
	for _, f := range r {
		members = append(members, fmt.Sprintf(`{"field":%q,"optional":%t,%s}`, f.name, !f.required, f.schema))
	}
	return `"type":"struct","fields":[` + strings.Join(members, ",") + `]`
}

func withSchema(name string, r row, payload string) []byte {
	return fmt.Appendf(nil, `{"schema":{"name":%q,%s},"payload":%s}`, name, r.schema(), payload)
}

// key returns the key of the row with an id.
func key(id int) []byte {
	return withSchema("shop.Key", row{required("id", int32s)}, fmt.Sprintf(`{"id":%d}`, id))
}

// object returns a JSON object with an id and further members.
func object(id int, members string) string {
	return "{" + strings.TrimSuffix(fmt.Sprintf(`"id":%d,%s`, id, members), ",") + "}"
}

func tombstone(id int) harness.Record { return harness.Record{Key: key(id)} }

// schemaless returns a record with plain JSON.
func schemaless(id int, members string) harness.Record {
	return harness.Record{Key: key(id), Value: []byte(object(id, members))}
}

// flat returns a record whose value is the row itself.
func (r row) flat(id int, members string) harness.Record {
	return harness.Record{Key: key(id), Value: withSchema("shop.Value", r, object(id, members))}
}

// created, updated, deleted and truncated return Debezium's change events.
func (r row) created(id int, members string) harness.Record {
	return harness.Record{Key: key(id), Value: r.event("c", "null", object(id, members))}
}

func (r row) updated(id int, members string) harness.Record {
	return harness.Record{Key: key(id), Value: r.event("u", "null", object(id, members))}
}

func (r row) deleted(id int, members string) harness.Record {
	return harness.Record{Key: key(id), Value: r.event("d", object(id, members), "null")}
}

func (r row) truncated() harness.Record { return harness.Record{Value: r.event("t", "null", "null")} }

func (r row) event(op, before, after string) []byte {
	source := row{required("connector", text), required("name", text), required("ts_ms", int64s),
		required("db", text), required("schema", text), required("table", text), optional("lsn", int64s)}
	value := r.schema() + `,"name":"shop.Value"`
	envelope := row{optional("before", value), optional("after", value),
		required("source", source.schema()+`,"name":"io.debezium.connector.postgresql.Source"`), required("op", text), optional("ts_ms", int64s)}
	return withSchema("shop.Envelope", envelope, fmt.Sprintf(`{"before":%s,"after":%s,"op":%q,"ts_ms":1767225600999,"source":`+
		`{"connector":"postgresql","name":"shop","ts_ms":1767225600123,"db":"shop","schema":"public","table":"orders","lsn":9007199254740993}}`, before, after, op))
}

// The schemas and values that both connectors get.
var (
	orders = row{required("id", int32s), optional("customerName", text), optional("qty", int32s)}

	// grownOrders has new fields.
	grownOrders = orders.with(optional("giftNote", text), optional("views", int64s), optional("paid", boolean))

	// withDefaults has fields whose schemas have a default.
	withDefaults = orders.with(optional("state", text+`,"default":"it's new"`), optional("level", int16s+`,"default":3`),
		optional("fee", money+`,"default":"BNI="`), optional("since", debezium("time.Date", int32s)+`,"default":20454`),
		optional("open", boolean+`,"default":true`))

	debeziumTimes = row{required("id", int32s),
		optional("day", debezium("time.Date", int32s)),
		optional("time_ms", debezium("time.Time", int32s)),
		optional("time_us", debezium("time.MicroTime", int64s)),
		optional("time_ns", debezium("time.NanoTime", int64s)),
		optional("at_ms", debezium("time.Timestamp", int64s)),
		optional("at_us", debezium("time.MicroTimestamp", int64s)),
		optional("at_ns", debezium("time.NanoTimestamp", int64s)),
		optional("zoned_at", debezium("time.ZonedTimestamp", text)),
		optional("zoned_time", debezium("time.ZonedTime", text)),
		optional("iso_day", debezium("time.IsoDate", text)),
		optional("iso_time", debezium("time.IsoTime", text)),
		optional("iso_at", debezium("time.IsoTimestamp", text)),
		optional("year", debezium("time.Year", int32s)),
		optional("span_us", debezium("time.MicroDuration", int64s)),
		optional("span", debezium("time.Interval", text))}

	connectTimes = row{required("id", int32s),
		optional("day", connect("Date", int32s)), optional("time_ms", connect("Time", int32s)), optional("at_ms", connect("Timestamp", int64s))}

	otherTypes = row{required("id", int32s), optional("small", int16s), optional("big", int64s), optional("ratio", float), optional("exact", double),
		optional("flag", boolean), optional("blob", binary), optional("price", money), optional("tags", arrayOf(text)),
		optional("uid", debezium("data.Uuid", text)), optional("doc", debezium("data.Json", text)),
		optional("mood", debezium("data.Enum", text)+`,"parameters":{"allowed":"good,bad"}`),
		optional("amount", debezium("data.VariableScaleDecimal", row{required("scale", int32s), required("value", binary)}.schema()))}
)

const (
	recentTimes = `"day":20454,"time_ms":45296789,"time_us":45296789012,"time_ns":45296789012000,` +
		`"at_ms":1767225600123,"at_us":1767225600123456,"at_ns":1767225600123456000,` +
		`"zoned_at":"2026-01-01T10:00:00.120000+02:00","zoned_time":"10:15:30.5Z",` +
		`"iso_day":"2026-01-01Z","iso_time":"12:34:56.789Z","iso_at":"2026-01-01T00:00:00.123456Z",` +
		`"year":2026,"span_us":90000000,"span":"P1Y2M3DT4H5M6.78S"`
	earlyTimes = `"day":-1,"time_ms":0,"time_us":1,"time_ns":1000,"at_ms":-1,"at_us":-1,"at_ns":-1000,"zoned_at":"1969-12-31T23:59:59Z"`
	// fineTimes have seven digits, as SQL Server's do.
	fineTimes = `"time_ns":45296789012700,"at_ns":1767225600123456700,"zoned_at":"2026-01-01T10:00:00.1234567+02:00"`
	// durations are values of MySQL's TIME, 30:00:00 and -01:30:00.
	durations = `"time_us":108000000000,"time_ms":-5400000`

	someConnectTimes = `"day":20454,"time_ms":45296789,"at_ms":1767225600123`

	otherValues = `"small":-7,"big":9007199254740993,"ratio":0.1,"exact":0.1,"flag":true,"blob":"AP8=","price":"BNI=","tags":["a",null,"ü"],` +
		`"uid":"123e4567-e89b-12d3-a456-426614174000","doc":"{\"b\": 1.50, \"a\": [true]}","mood":"good","amount":{"scale":3,"value":"MDk="}`
)

// orderChanges has every kind of event on both sides of the takeover, and new fields after it.
var orderChanges = topicHalves{
	before: []harness.Record{
		orders.created(9, `"customerName":"first"`), orders.truncated(),
		orders.created(4, ""), orders.deleted(4, ""), tombstone(4),
		orders.created(1, `"customerName":"Ann","qty":1`), orders.created(2, `"customerName":"Bob","qty":2`), orders.created(3, `"customerName":"Cy"`)},
	after: []harness.Record{
		orders.created(5, `"customerName":"Eve","qty":5`), orders.truncated(),
		orders.updated(1, `"customerName":"Änn","qty":null`), orders.deleted(2, `"customerName":"Bob"`), tombstone(2),
		grownOrders.created(6, `"customerName":"Fay","giftNote":"hi","views":9007199254740993,"paid":true`)},
}

// sameValues has a row with each of the values on both sides of the takeover, and one with nulls.
func sameValues(r row, values ...string) (h topicHalves) {
	for i, members := range append(values, "") {
		h.before = append(h.before, r.created(10+i, members))
		h.after = append(h.after, r.created(20+i, members))
	}
	return h
}

// newFields has all fields other than the id only after the takeover.
func newFields(r row, members string) topicHalves {
	return topicHalves{before: []harness.Record{r[:1].created(1, "")}, after: []harness.Record{r.created(2, members)}}
}

// lostFields has records whose schemas lack fields of earlier records, on both sides of the takeover.
var lostFields = func() topicHalves {
	wide := grownOrders.with(required("rank", int32s+`,"default":5`), optional("state", text+`,"default":"new"`))
	const values = `"customerName":"Ann","giftNote":"hi","views":3,"rank":1,"state":"paid"`
	return topicHalves{
		before: []harness.Record{wide.created(1, values), wide.created(2, values), wide.created(3, values), orders.updated(3, `"qty":3`)},
		after: []harness.Record{wide.created(4, values), orders.updated(4, `"qty":4`), orders.updated(1, `"qty":1`), orders.created(5, `"qty":5`),
			orders.deleted(2, ""), tombstone(2), orders.created(2, `"qty":2`), wide.created(6, values), wide.updated(6, `"rank":2`)}}
}()
