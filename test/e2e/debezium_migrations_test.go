//go:build e2e

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// The Connect schemas that Debezium's connector gives to some of MySQL's types.
const (
	mysqlBoolean   = `"type":"boolean"`
	mysqlTinyint   = `"type":"int16"`
	mysqlInt       = `"type":"int32"`
	mysqlVarchar   = `"type":"string"`
	mysqlBlob      = `"type":"bytes"`
	mysqlDouble    = `"type":"double"`
	mysqlDate      = `"type":"int32","name":"io.debezium.time.Date"`
	mysqlTime      = `"type":"int64","name":"io.debezium.time.MicroTime"`
	mysqlDatetime  = `"type":"int64","name":"io.debezium.time.Timestamp"`
	mysqlTimestamp = `"type":"string","name":"io.debezium.time.ZonedTimestamp"`
)

func mysqlDecimal(precision, scale int) string {
	return fmt.Sprintf(`"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"%d","connect.decimal.precision":"%d"}`, scale, precision)
}

// migrating is a stream that keeps a replica of each of its topics in Postgres, Iceberg and Delta.
type migrating struct {
	replicaSet
	*bed
	t *testing.T
}

func layMigrating(t *testing.T, decode map[string]any, options map[string]any) migrating {
	b := lay(t, 1, func(s *harness.Stream) { s.Decode = decode })
	r := newReplicaSet(t, b.node)
	r.set("", "items", options)
	return migrating{r, b, t}
}

// mysqlField is a column of a row, with its Connect schema and its value as JSON.
type mysqlField struct{ name, schema, value string }

// mysqlRow returns an event of the MySQL connector. The first field is the key.
func mysqlRow(fields ...mysqlField) harness.Record {
	var schemas, values []string
	for _, f := range fields {
		schemas = append(schemas, fmt.Sprintf(`{%s,"optional":true,"field":%q}`, f.schema, f.name))
		values = append(values, fmt.Sprintf("%q:%s", f.name, f.value))
	}
	const source = `{"type":"struct","name":"io.debezium.connector.mysql.Source","fields":[{"type":"string","field":"db"}],"field":"source"}`
	return keyedRecord(fmt.Sprintf(`{"schema":{"type":"struct","fields":[%s]},"payload":{%s}}`, schemas[0], values[0]),
		fmt.Sprintf(`{"schema":{"type":"struct","fields":[{"type":"struct","optional":true,"fields":[%s],"field":"after"},%s,{"type":"string","field":"op"}]},`+
			`"payload":{"after":{%s},"source":{"db":"shop"},"op":"u"}}`, strings.Join(schemas, ","), source, strings.Join(values, ",")))
}

func mysqlID(id int) mysqlField { return mysqlField{"id", mysqlInt, fmt.Sprint(id)} }

// inPostgres compares an expression over the rows of the Postgres replica, in the order of their ids.
func (m migrating) inPostgres(expression, want string) {
	m.t.Helper()
	got := harness.Query[string](m.t, m.dsn, "SELECT coalesce(("+expression+")::text, 'null') FROM items ORDER BY id")
	if strings.Join(got, "|") != want {
		m.t.Errorf("PostgreSQL has %s = %q, want %s", expression, got, want)
	}
}

// inLakes compares the columns of the Iceberg and Delta replicas, as Python prints their values, in the order of the ids.
func (m migrating) inLakes(want map[string]string) {
	m.t.Helper()
	const report = `
ordered = sorted(rows.to_pylist(), key=lambda row: row["id"])
print(json.dumps({name: "|".join(str(row[name]) for row in ordered) for name in rows.column_names}))`
	var iceberg, delta map[string]string
	harness.Must(m.t, m.house.catalog.Python(m.t.Context(), `import json
rows = catalog().load_table(("sales", "items")).scan().to_arrow()`+report, nil, &iceberg))
	harness.Must(m.t, servers.DeltaPython(m.t.Context(), `import deltalake, json, pyarrow
rows = pyarrow.table(deltalake.QueryBuilder().register("t", deltalake.DeltaTable(sys.argv[1])).execute("select * from t").read_all())`+report, nil, &delta, m.delta+"/items"))
	for reader, got := range map[string]map[string]string{"pyiceberg": iceberg, "deltalake": delta} {
		for name, values := range want {
			if got[name] != values {
				m.t.Errorf("%s reads %s = %q, want %q", reader, name, got[name], values)
			}
		}
	}
}

func TestBooleansAndIntegersShareAColumn_Long(t *testing.T) {
	t.Parallel()
	m := layMigrating(t, debeziumDecoding, nil)
	m.Send(mysqlRow(mysqlID(1), mysqlField{"active", mysqlBoolean, "true"}, mysqlField{"flag", mysqlTinyint, "0"}))
	m.loadCleanly()
	m.Send(mysqlRow(mysqlID(2), mysqlField{"active", mysqlTinyint, "1"}, mysqlField{"flag", mysqlBoolean, "true"}),
		mysqlRow(mysqlID(3), mysqlField{"active", mysqlTinyint, "0"}, mysqlField{"flag", mysqlBoolean, "false"}))
	m.loadCleanly()
	m.inPostgres("active || ' ' || flag", "true 0|true 1|false 0")
	m.inLakes(map[string]string{"active": "True|True|False", "flag": "0|1|0"})
}

var printedRetype = regexp.MustCompile(`twgd columns retype -c \S+ (--stream \S+ --topic \S+ --column (\w+) --type '?([\w(),]+)'?)`)

// followAdvice runs the distinct retype commands in a log, and returns their columns with the new types.
func (m migrating) followAdvice(log string) string {
	m.t.Helper()
	var retyped []string
	for _, command := range printedRetype.FindAllStringSubmatch(log, -1) {
		if change := command[2] + " " + command[3]; !slices.Contains(retyped, change) {
			retyped = append(retyped, change)
			m.twgd(0, "columns retype "+strings.ReplaceAll(command[1], "'", ""))
		}
	}
	slices.Sort(retyped)
	return strings.Join(retyped, ", ")
}

func TestPrintedRetypesEndTheMisfitsOfMigrations_Long(t *testing.T) {
	t.Parallel()
	m := layMigrating(t, debeziumDecoding, nil)
	const midnight, noon = "1709164800000", "1709208000000" // of 29 February 2024
	m.Send(mysqlRow(mysqlID(1), mysqlField{"price", mysqlInt, "5"}, mysqlField{"rate", mysqlDecimal(10, 2), `"AJY="`},
		mysqlField{"day", mysqlDate, "19782"}, mysqlField{"seen", mysqlDatetime, noon}, mysqlField{"made", mysqlTimestamp, `"2024-02-29T12:00:00Z"`},
		mysqlField{"zip", mysqlInt, "53111"}, mysqlField{"state", mysqlBoolean, "true"}, mysqlField{"weight", mysqlInt, "3"}))
	m.loadCleanly()
	migrated := func(id int, price, rate, day, made, zip, state, weight string) harness.Record {
		return mysqlRow(mysqlID(id), mysqlField{"price", mysqlDecimal(10, 2), price}, mysqlField{"rate", mysqlDecimal(12, 4), rate},
			mysqlField{"day", mysqlDatetime, day}, mysqlField{"seen", mysqlTimestamp, `"2024-03-01T08:00:00Z"`}, mysqlField{"made", mysqlDatetime, made},
			mysqlField{"zip", mysqlVarchar, zip}, mysqlField{"state", mysqlTinyint, state}, mysqlField{"weight", mysqlDouble, weight})
	}
	m.Send(migrated(2, `"Arw="`, `"Yag="`, midnight, "null", `"10115"`, "0", "4.0"))
	if advice := m.followAdvice(m.twgd(0, "run --once --strict")); advice != "" {
		t.Errorf("values that fit their columns led to %s", advice)
	}
	m.twgd(0, "audit --values --strict")

	m.Send(migrated(3, `"B88="`, `"MDk="`, noon, noon, `"SW1A"`, "2", "0.5"))
	log := m.twgd(3, "run --once --strict", "day is timestamp_ntz, column is date", `price is decimal\(10,2\), column is int32`)
	const want = "day timestamp_ntz, made timestamp_ntz, price decimal(12,2), rate decimal(12,4), state bigint, weight double, zip text"
	if advice := m.followAdvice(log); advice != want {
		t.Errorf("the log advises %s, want %s", advice, want)
	}
	m.loadCleanly()
	m.inPostgres("concat_ws(' ', price, rate, zip, state, weight, _extra)", "5.00 1.5000 53111 1 3|7.00 2.5000 10115 0 4|19.99 1.2345 SW1A 2 0.5")
	m.inPostgres("concat_ws(', ', day, seen, made)",
		"2024-02-29 00:00:00, 2024-02-29 12:00:00, 2024-02-29 12:00:00|2024-02-29 00:00:00, 2024-03-01 08:00:00|2024-02-29 12:00:00, 2024-03-01 08:00:00, 2024-02-29 12:00:00")
	m.inLakes(map[string]string{"price": "5.00|7.00|19.99", "rate": "1.5000|2.5000|1.2345", "zip": "53111|10115|SW1A", "state": "1|0|2", "weight": "3.0|4.0|0.5",
		"day": "2024-02-29 00:00:00|2024-02-29 00:00:00|2024-02-29 12:00:00", "seen": "2024-02-29 12:00:00|2024-03-01 08:00:00|2024-03-01 08:00:00",
		"made": "2024-02-29 12:00:00|None|2024-02-29 12:00:00", "_extra": "None|None|None"})
}

func TestPrintedRetypeShowsTheDatesOfAFormerIntegerColumn_Long(t *testing.T) {
	t.Parallel()
	m := layMigrating(t, debeziumDecoding, nil)
	m.Send(mysqlRow(mysqlID(1), mysqlField{"day", mysqlInt, "20240228"}, mysqlField{"seen", mysqlInt, "7"}))
	m.loadCleanly()
	m.Send(mysqlRow(mysqlID(2), mysqlField{"day", mysqlDate, "19782"}, mysqlField{"seen", mysqlDatetime, "1709208000000"}))
	if advice := m.followAdvice(m.twgd(0, "run --once", "day is date, column is int32")); advice != "day text, seen text" {
		t.Errorf("the log advises %q", advice)
	}
	m.loadCleanly()
	m.inPostgres("day || ' ' || seen", "20240228 7|2024-02-29 2024-02-29T12:00:00")
	m.inLakes(map[string]string{"day": "20240228|2024-02-29", "seen": "7|2024-02-29T12:00:00"})
}

func TestBinaryValuesOfAFormerTextColumnAreMisfits_Long(t *testing.T) {
	t.Parallel()
	m := layMigrating(t, debeziumDecoding, nil)
	m.Send(mysqlRow(mysqlID(1), mysqlField{"body", mysqlVarchar, `"abcd"`}))
	m.loadCleanly()
	m.Send(mysqlRow(mysqlID(2), mysqlField{"body", mysqlBlob, `"/wA="`}), mysqlRow(mysqlID(3), mysqlField{"body", mysqlBlob, `"aGk="`}))
	log := m.twgd(3, "run --once --strict", "body is bytes, column is text")
	m.inPostgres("concat_ws(' ', body, _extra)", `abcd|{"body": "/wA="}|hi`)
	m.twgd(3, "audit --values --strict", `sink SINK, .*column "?body"?: the value is .*_extra`)
	if advice := m.followAdvice(log); advice != "body bytes" {
		t.Errorf("the log advises %q", advice)
	}
	m.loadCleanly()
	m.inPostgres("concat_ws(' ', body, _extra)", `\x61626364|\xff00|\x6869`)
}

// timesOfMySQL returns rows with a time of day, and with the longest time and a negative one.
func timesOfMySQL() []harness.Record {
	return []harness.Record{mysqlRow(mysqlID(1), mysqlField{"took", mysqlTime, "32400500000"}),
		mysqlRow(mysqlID(2), mysqlField{"took", mysqlTime, "3020399000000"}), mysqlRow(mysqlID(3), mysqlField{"took", mysqlTime, "-5400000000"})}
}

func (m migrating) hasTimesOfMySQL() {
	m.t.Helper()
	m.loadCleanly()
	m.inPostgres("concat_ws(' ', pg_typeof(took), took, _extra)", "interval 09:00:00.5|interval 838:59:59|interval -01:30:00")
	m.inLakes(map[string]string{"took": "32400500000|3020399000000|-5400000000"})
}

func TestTimeOfMySQLGetsAnIntervalColumn_Long(t *testing.T) {
	t.Parallel()
	m := layMigrating(t, debeziumDecoding, nil)
	m.Send(timesOfMySQL()...)
	m.hasTimesOfMySQL()

	m.Send(mysqlRow(mysqlID(4), mysqlField{"took", mysqlVarchar, `"about 5"`}))
	log := m.twgd(3, "run --once --strict")
	m.inPostgres("coalesce(_extra ->> 'took', '')", "|||about 5")
	if advice := m.followAdvice(log); advice != "took text" {
		t.Errorf("the log advises %q", advice)
	}
	m.loadCleanly()
	m.inPostgres("took", "09:00:00.5|838:59:59|-01:30:00|about 5")
	m.inLakes(map[string]string{"took": "09:00:00.5|838:59:59|-01:30:00|about 5"})
}

func TestTimeOfMySQLInAKeyGetsATimeColumn_Long(t *testing.T) {
	t.Parallel()
	for _, options := range []map[string]any{nil, {"key": []string{"Took"}, "key_from": "value"}, {"key": []string{"took"}, "key_from": "value"}} {
		m := layMigrating(t, debeziumDecoding, options)
		m.Send(mysqlRow(mysqlField{"Took", mysqlTime, "32400500000"}, mysqlID(1)))
		m.loadCleanly()
		m.inPostgres("concat_ws(' ', pg_typeof(took), took)", "time without time zone 09:00:00.5")
	}
}

func TestPrintedRetypeTurnsATimeColumnIntoAnInterval_Long(t *testing.T) {
	t.Parallel()
	m := layMigrating(t, debeziumDecoding, nil)
	rows := timesOfMySQL()
	rows[0].Value = bytes.Replace(rows[0].Value, []byte("connector.mysql"), []byte("connector.postgresql"), 1)
	m.Send(rows[0])
	m.loadCleanly()
	m.inPostgres("pg_typeof(took)", "time without time zone")
	m.Send(rows[1:]...)
	if advice := m.followAdvice(m.twgd(3, "run --once --strict")); advice != "took interval" {
		t.Errorf("the log advises %q", advice)
	}
	m.hasTimesOfMySQL()
}

func TestSpellingsOfAColumnShareItInReplicas_Long(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]map[string]any{
		"key of the record": nil,
		"key of the value":  {"key": []string{"id"}, "key_from": "value"},
		"appended rows":     {"keep": "all"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := layMigrating(t, debeziumDecoding, options)
			m.Send(mysqlRow(mysqlID(1), mysqlField{"email", mysqlVarchar, `"a"`}, mysqlField{"City", mysqlVarchar, `"Bonn"`}))
			m.loadCleanly()
			renamed := func(id, email string) harness.Record {
				return mysqlRow(mysqlField{"ID", mysqlInt, id}, mysqlField{"Email", mysqlVarchar, email}, mysqlField{"city", mysqlVarchar, `"Ulm"`})
			}
			m.Send(renamed("2", `"b"`))
			emails, cities := "a|b", "Bonn|Ulm"
			if options["keep"] == nil {
				m.Send(renamed("1", `"c"`))
				emails, cities = "c|b", "Ulm|Ulm"
			}
			m.loadCleanly()
			m.inPostgres("email", emails)
			m.inPostgres("city", cities)
			m.inLakes(map[string]string{"email": emails, "City": cities, "Email__2": "", "ID__2": ""})
		})
	}
}

func TestPrintedRetypesConvertRowsThatAreOlderThanRaw_Long(t *testing.T) {
	t.Parallel()
	m := layMigrating(t, debeziumDecoding, nil)
	row := func(id int, fields ...mysqlField) harness.Record {
		r := mysqlRow(append([]mysqlField{mysqlID(id)}, fields...)...)
		r.Value = bytes.Replace(r.Value, []byte("connector.mysql"), []byte("connector.postgresql"), 1) // so that took gets a time column
		return r
	}
	m.Send(row(1, mysqlField{"took", mysqlTime, "3020399000000"}, mysqlField{"state", mysqlBoolean, "true"},
		mysqlField{"made", mysqlTimestamp, `"2024-02-29T12:00:00Z"`}, mysqlField{"day", mysqlDate, "19782"}))
	node := m.bed.node
	node.Streams[0].Raw.Retain = "2s"
	node.Start()
	harness.Await(t, "the record to expire", 2*time.Minute, func() (string, bool) {
		m.Send(row(2))
		time.Sleep(time.Second)
		var chains []struct{ Genesis int64 }
		harness.Must(t, json.Unmarshal([]byte(m.twgd(0, "raw ls -o json")), &chains))
		return fmt.Sprint(chains), len(chains) > 0 && chains[0].Genesis > 0
	})
	node.Stop()
	node.Streams[0].Raw.Retain = ""

	const noon = "1709208000000"
	m.Send(row(2, mysqlField{"took", mysqlTime, "-5400000000"}, mysqlField{"state", mysqlTinyint, "2"},
		mysqlField{"made", mysqlDatetime, noon}, mysqlField{"day", mysqlDatetime, noon}))
	if advice := m.followAdvice(m.twgd(3, "run --once --strict")); advice != "day timestamp_ntz, made timestamp_ntz, state bigint, took interval" {
		t.Errorf("the log advises %q", advice)
	}
	m.inPostgres("concat_ws(', ', took, state, made, day, _extra)",
		"838:59:59, 1, 2024-02-29 12:00:00, 2024-02-29 00:00:00|-01:30:00, 2, 2024-02-29 12:00:00, 2024-02-29 12:00:00")
	m.inLakes(map[string]string{"took": "3020399000000|-5400000000", "state": "1|2", "made": "2024-02-29 12:00:00|2024-02-29 12:00:00",
		"day": "2024-02-29 00:00:00|2024-02-29 12:00:00", "_extra": "None|None"})
}
