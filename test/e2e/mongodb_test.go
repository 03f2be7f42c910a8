//go:build e2e

package e2e

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// mongoDocuments prints two documents in each form of Extended JSON. The strict form is that of Debezium's connector.
const mongoDocuments = `import datetime, json
from bson import Binary, Decimal128, Int64, ObjectId, json_util
documents = [
    {"_id": ObjectId("6553f100a1b2c3d4e5f60001"), "bytes": 100, "serial": Int64(2**53 + 1), "price": Decimal128("19.99"), "ratio": 0.5,
     "at": datetime.datetime(2023, 11, 14, 22, 13, 20, 123000), "items": [{"n": Int64(7), "at": datetime.datetime(1970, 1, 1)}]},
    {"_id": ObjectId("6553f100a1b2c3d4e5f60002"), "bytes": Int64(2147483747), "serial": 5, "price": Decimal128("12345678901234567890.5"),
     "ratio": float("-inf"), "at": datetime.datetime(1950, 1, 1), "blob": Binary(b"a")},
]
forms = {"canonical": json_util.CANONICAL_JSON_OPTIONS, "relaxed": json_util.RELAXED_JSON_OPTIONS,
         "strict": json_util.JSONOptions(json_mode=json_util.JSONMode.LEGACY, strict_number_long=True)}
print(json.dumps({form: [json_util.dumps(d, json_options=options) for d in documents] for form, options in forms.items()}))`

// mongoEvent emulates the event of Debezium's connector for a document.
func mongoEvent(id int, document string) harness.Record {
	const text = `{"type":"string","optional":true,"name":"io.debezium.data.Json","field":`
	return keyedRecord(fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"type":"string","field":"id"}]},"payload":{"id":"{\"$oid\": \"6553f100a1b2c3d4e5f6000%d\"}"}}`, id),
		fmt.Sprintf(`{"schema":{"type":"struct","fields":[%s"before"},%[1]s"after"},{"type":"string","field":"op"}]},"payload":{"before":null,"after":%s,"op":"c"}}`,
			text, strconv.Quote(document)))
}

func documentsOfPyMongo(t *testing.T) (byForm map[string][]string) {
	harness.Must(t, servers.PyMongoJSON(t.Context(), mongoDocuments, nil, &byForm))
	return byForm
}

func mongoDecoding(extended bool) map[string]any {
	return decodingOf(true, map[string]any{"unwrap": "debezium", "infer_numbers": "double", "extended_json": extended})
}

func TestExtendedJSONBecomesNumbersAndTimes_Long(t *testing.T) {
	t.Parallel()
	documents := documentsOfPyMongo(t)
	for _, form := range []string{"canonical", "relaxed", "strict"} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			m := layMigrating(t, mongoDecoding(true), nil)
			for i, document := range documents[form] {
				m.Send(mongoEvent(i+1, document))
				m.loadCleanly()
			}
			m.inPostgres("concat_ws(' ', _id, bytes, serial, price, ratio, at AT TIME ZONE 'UTC', items, blob ? '$binary', _extra)",
				`6553f100a1b2c3d4e5f60001 100 9007199254740993 19.99 0.5 2023-11-14 22:13:20.123 [{"n": 7, "at": "1970-01-01T00:00:00.000Z"}]|`+
					`6553f100a1b2c3d4e5f60002 2147483747 5 12345678901234567890.5 -Infinity 1950-01-01 00:00:00 t`)
			m.inLakes(map[string]string{"bytes": "100.0|2147483747.0", "serial": "9007199254740993|5", "ratio": "0.5|-inf",
				"price": "19.990000000000000000|12345678901234567890.500000000000000000", "at": "2023-11-14 22:13:20.123000+00:00|1950-01-01 00:00:00+00:00"})
		})
	}
}

func TestExtendedJSONCanBeEnabledForExistingRows_Long(t *testing.T) {
	t.Parallel()
	documents := documentsOfPyMongo(t)["strict"]
	m := layMigrating(t, mongoDecoding(false), nil)
	m.Send(mongoEvent(1, documents[0]))
	m.loadCleanly()
	m.Send(mongoEvent(2, documents[1]))
	m.twgd(0, "run --once")
	m.inPostgres("bytes", "100|null")

	m.bed.node.Streams[0].Decode = mongoDecoding(true)
	m.twgd(0, "apply --yes")
	m.twgd(0, "columns retype --column at --type timestamp")
	m.twgd(0, "audit --values --strict")
	m.inPostgres("concat_ws(' ', bytes, price, at AT TIME ZONE 'UTC')", "100 19.99 2023-11-14 22:13:20.123|2147483747 12345678901234567890.5 1950-01-01 00:00:00")
	m.inLakes(map[string]string{"bytes": "100.0|2147483747.0", "at": "2023-11-14 22:13:20.123000+00:00|1950-01-01 00:00:00+00:00"})
}
