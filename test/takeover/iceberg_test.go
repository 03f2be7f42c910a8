//go:build e2e

package takeover

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

// icebergCase is a configuration of Apache's Iceberg sink. In its settings, NAMESPACE stands for that of the tables.
type icebergCase struct {
	settings string
	topicHalves
	rows    map[string]rowCounts // by table
	columns string               // if the user creates the table orders, its schema in pyarrow
	tasks   int                  // if there is more than one
}

// rowCounts are the rows that the connector has in a table before the takeover, and at the end.
type rowCounts struct{ before, end int }

func inOrders(before, end int) map[string]rowCounts {
	return map[string]rowCounts{"orders": {before, end}}
}

const (
	oneTable = "iceberg.tables=NAMESPACE.orders\n"
	creates  = `
		iceberg.tables.auto-create-enabled=true
		iceberg.tables.evolve-schema-enabled=true
		`
	noSchemas = `
		value.converter=org.apache.kafka.connect.json.JsonConverter
		value.converter.schemas.enable=false
		`
)

func inPartition(partition int32, r harness.Record) harness.Record {
	r.Partition = partition
	return r
}

var (
	address   = row{optional("City", text), optional("zip", int32s)}
	addressed = orders.with(optional("address", address.schema()))

	flatOrders = topicHalves{
		before: []harness.Record{orders.flat(1, `"customerName":"Ann","qty":1`), tombstone(1), orders.flat(2, `"customerName":"Bob"`)},
		after: []harness.Record{orders.flat(1, `"customerName":"Ann","qty":3`), tombstone(2),
			grownOrders.flat(3, `"customerName":"Bob","giftNote":"hi","views":9007199254740993,"paid":true`)}}
)

var icebergCases = map[string]icebergCase{
	"appends":  {settings: oneTable + creates, topicHalves: flatOrders, rows: inOrders(2, 4)},
	"noevolve": {settings: oneTable + "iceberg.tables.auto-create-enabled=true", topicHalves: flatOrders, rows: inOrders(2, 4)},
	"nestednoevolve": {settings: oneTable + "iceberg.tables.auto-create-enabled=true",
		topicHalves: topicHalves{
			before: []harness.Record{addressed.flat(1, `"address":{"City":"Köln"}`)},
			after: []harness.Record{orders.with(optional("ssn", text), optional("address", row{optional("doorCode", text)}.with(address...).schema())).
				flat(2, `"ssn":"078-05-1120","address":{"doorCode":"007","zip":1067}`)}},
		rows: inOrders(1, 2)},
	"jsonnoevolve": {settings: oneTable + noSchemas + `
		iceberg.tables.auto-create-enabled=true
		transforms=rename
		transforms.rename.type=org.apache.kafka.connect.transforms.ReplaceField$Value
		transforms.rename.renames=userId:user_id`,
		topicHalves: topicHalves{
			before: []harness.Record{schemaless(1, `"userId":7,"geo":{"lat":1.5}`)},
			after:  []harness.Record{schemaless(2, `"userId":8,"ssn":"078-05-1120","geo":{"lat":2.5,"street":"Elm"},"tags":[]`)}},
		rows: inOrders(1, 2)},
	"jsonroutes": {settings: creates + noSchemas + `
		iceberg.tables=NAMESPACE.views,NAMESPACE.sales
		iceberg.tables.route-field=type
		iceberg.table.NAMESPACE.views.route-regex=view
		iceberg.table.NAMESPACE.sales.route-regex=sale`,
		topicHalves: topicHalves{
			before: []harness.Record{schemaless(1, `"type":"view","page":"/"`), schemaless(2, `"type":"sale","total":1.5`)},
			after:  []harness.Record{schemaless(3, `"type":"view","page":"/a","seconds":4`), schemaless(4, `"type":"sale","total":2.5,"card":"4111"`)}},
		rows: map[string]rowCounts{"views": {1, 2}, "sales": {1, 2}}},
	"fielddefault": {settings: oneTable + creates + unwrap, topicHalves: sameValues(withDefaults, `"state":"paid"`), rows: inOrders(2, 4)},
	"routes": {settings: creates + `
		iceberg.tables=NAMESPACE.ann,NAMESPACE.bob
		iceberg.tables.route-field=customerName
		iceberg.table.NAMESPACE.ann.route-regex=A.*
		iceberg.table.NAMESPACE.bob.route-regex=Bob`,
		topicHalves: flatOrders, rows: map[string]rowCounts{"ann": {1, 2}, "bob": {1, 2}}},
	"partitions": {settings: oneTable + creates + "iceberg.tables.default-partition-by=customerName,bucket(id, 4)", tasks: 2,
		topicHalves: topicHalves{
			before: []harness.Record{addressed.flat(1, `"customerName":"Ann","address":{"City":"Köln"}`), inPartition(1, addressed.flat(2, ""))},
			after: []harness.Record{inPartition(1, addressed.flat(3, `"customerName":"Ann"`)),
				orders.with(optional("address", address.with(optional("doorCode", text)).schema())).flat(4, `"address":{"zip":1067,"doorCode":"007"}`)}},
		rows: inOrders(2, 4)},
	"fixedjson": {settings: oneTable + noSchemas,
		topicHalves: topicHalves{
			before: []harness.Record{schemaless(1, `"userName":"Ann","n":3,"day":"2026-01-01","other":1`), tombstone(1)},
			after:  []harness.Record{schemaless(2, `"userName":"Bob","n":9007199254740993,"day":"2026-01-02","other":2`), tombstone(2)}},
		rows: inOrders(1, 2), columns: `[("id", pa.int32()), ("userName", pa.string()), ("n", pa.int64()), ("day", pa.date32())]`},
	"schemaless": {settings: oneTable + creates + noSchemas,
		topicHalves: topicHalves{
			before: []harness.Record{schemaless(1, `"userName":"Ann","n":3,"ratio":0.5,"at":"2026-01-01T10:00:00+02:00","tags":["a"],"geo":{"lat":1.5}`), tombstone(1)},
			after: []harness.Record{schemaless(2, `"userName":"Bob","n":9007199254740993,"ratio":2,"at":"2026-01-01T10:00:00.123456789+02:00","tags":[],"geo":{"lat":2}`),
				tombstone(2), schemaless(3, `"giftNote":"hi","paid":true,"score":0.25,"seenAt":"2026-01-01T10:00:00+02:00"`)}},
		rows: inOrders(1, 3)},
	"wholefirst": {settings: oneTable + creates + noSchemas, // the first values that twgd sees do not show the types of the columns
		topicHalves: topicHalves{
			before: []harness.Record{schemaless(1, `"n":3,"ratio":0.5,"code":"a"`)},
			after:  []harness.Record{schemaless(2, `"n":4,"ratio":2,"code":"2026-01-01"`), schemaless(3, `"note":"","day":"2026-01-01","zip":"01067"`)}},
		rows: inOrders(1, 3)},
	"newjson": {settings: oneTable + creates + noSchemas,
		topicHalves: topicHalves{
			before: []harness.Record{schemaless(1, `"geo":{"lat":1.5}`)},
			after:  []harness.Record{schemaless(2, `"views":7,"tags":["a"],"size":{"w":1},"geo":{"lat":2.5,"lon":3.5}`)}},
		rows: inOrders(1, 2)},
	"flattened": {settings: oneTable + creates + unwrap, topicHalves: orderChanges, rows: inOrders(5, 8)},
	"metadata": {settings: oneTable + creates + "transforms=meta\ntransforms.meta.type=org.apache.iceberg.connect.transforms.KafkaMetadataTransform",
		topicHalves: flatOrders, rows: inOrders(2, 4)},
	"times":        {settings: oneTable + creates + unwrap, topicHalves: sameValues(debeziumTimes, recentTimes, earlyTimes, fineTimes, durations), rows: inOrders(5, 10)},
	"envelopes":    {settings: oneTable + creates, topicHalves: sameValues(debeziumTimes, recentTimes, fineTimes, durations), rows: inOrders(4, 8)},
	"connecttimes": {settings: oneTable + creates + unwrap, topicHalves: sameValues(connectTimes, someConnectTimes), rows: inOrders(2, 4)},
	"types":        {settings: oneTable + creates + unwrap, topicHalves: sameValues(otherTypes, otherValues), rows: inOrders(2, 4)},
	"newtimes":     {settings: oneTable + creates + unwrap, topicHalves: newFields(debeziumTimes, recentTimes), rows: inOrders(1, 2)},
	"newtypes":     {settings: oneTable + creates + unwrap, topicHalves: newFields(otherTypes, otherValues), rows: inOrders(1, 2)},
	"owntable": {settings: oneTable + creates + unwrap, topicHalves: sameValues(debeziumTimes, recentTimes, earlyTimes), rows: inOrders(3, 6),
		columns: `[("id", pa.int64()), ("day", pa.date32()), ("time_ms", pa.time64("us")), ("at_ms", pa.timestamp("us")), ("at_us", pa.int64()),
			("zoned_at", pa.timestamp("us", "UTC")), ("iso_at", pa.string()), ("unused", pa.string())]`},
}

func TestIcebergSinkIsContinued(t *testing.T) {
	t.Parallel()
	needConnect(t)
	for name, c := range icebergCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic, aloneIn, continuedIn := name+".public.Orders", name+"_alone", name
			control := suite.Topic(t, 1, nil).Name
			producer := c.createTopic(t, topic)
			// Two tasks that both create the namespace make the catalog answer with an error, which ends one of them.
			if c.columns != "" || c.tasks > 1 {
				harness.Must(t, catalog.Python(t.Context(), createIceberg, nil, new(bool), c.columns, aloneIn, continuedIn))
			}
			start := func(namespace string) connector {
				settings := properties(strings.ReplaceAll(c.settings, "NAMESPACE", namespace))
				settings["topics"] = topic
				settings["tasks.max"] = strconv.Itoa(max(c.tasks, 1))
				return startConnector(t, "iceberg-"+namespace, icebergSettings(control, settings))
			}
			alone, replaced := start(aloneIn), start(continuedIn)
			if c.tasks > 1 { // a task that joins restarts the coordinator, which then misses the files that were announced
				alone.awaitTasks(c.tasks)
				replaced.awaitTasks(c.tasks)
			}
			producer.Send(c.before...)
			replaced.awaitOffsets(producer.Count())
			for table, rows := range c.rows {
				replaced.awaitRows(continuedIn+"."+table, rows.before)
			}
			replaced.stop()

			producer.Send(c.after...)
			alone.awaitOffsets(producer.Count())
			for table, rows := range c.rows {
				alone.awaitRows(aloneIn+"."+table, rows.end)
			}
			alone.stop()
			replaced.convert().takeOver()

			var read map[string]map[string]table
			harness.Must(t, catalog.Python(t.Context(), readIceberg, nil, &read, aloneIn, continuedIn))
			compare(t, read[continuedIn], read[aloneIn], structDifferences[name])
		})
	}
}

// createIceberg creates namespaces, each with the table orders if that has columns. Its arguments are the columns and the namespaces.
const createIceberg = `
import pyarrow as pa
lake = catalog()
for namespace in sys.argv[2:]:
    lake.create_namespace(namespace)
    if sys.argv[1]:
        lake.create_table((namespace, "orders"), pa.schema(eval(sys.argv[1])))
print("true")
`

// readIceberg prints the tables of the namespaces in its arguments.
const readIceberg = `
import re
def read(table):
    without_ids = lambda type: re.sub(r"\b\d+: ", "", str(type))
    types = {c.name: ("required " if c.required else "") + without_ids(c.field_type) for c in table.schema().fields}
    rows = [{name: "null" if v is None else repr(v) for name, v in row.items()} for row in table.scan().to_arrow().to_pylist()]
    return {"Types": types, "Rows": rows}
lake = catalog()
print(json.dumps({n: {t[-1]: read(lake.load_table(t)) for t in lake.list_tables(n)} for n in sys.argv[1:]}))
`
