package schema

import (
	"bytes"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// mysqlTypes has the Connect schema and an extreme value for some of MySQL's types.
var mysqlTypes = map[string][2]string{
	"BOOLEAN":        {`"type":"boolean"`, `true`},
	"INT":            {`"type":"int32"`, `-2147483648`},
	"BIGINT":         {`"type":"int64"`, `9007199254740993`},
	"FLOAT":          {`"type":"float"`, `0.5`},
	"DOUBLE":         {`"type":"double"`, `0.30000000000000004`},
	"DECIMAL(10,2)":  {connectDecimal("10", "2"), `"AlQL4/8="`},
	"DECIMAL(12,4)":  {connectDecimal("12", "4"), `"MDk="`},
	"DECIMAL(38,30)": {connectDecimal("38", "30"), `"MDk="`},
	"DECIMAL(65,30)": {connectDecimal("65", "30"), `"MDk="`},
	"VARCHAR":        {`"type":"string"`, `"SW1A"`},
	"BLOB":           {`"type":"bytes"`, `"/wA="`},
	"JSON":           {`"type":"string","name":"io.debezium.data.Json"`, `"{\"a\":1}"`},
	"DATE":           {`"type":"int32","name":"io.debezium.time.Date"`, `19782`},
	"TIME":           {`"type":"int64","name":"io.debezium.time.MicroTime"`, `1000001`},
	"DATETIME":       {`"type":"int64","name":"io.debezium.time.Timestamp"`, `1709208000001`},
	"TIMESTAMP":      {`"type":"string","name":"io.debezium.time.ZonedTimestamp"`, `"2024-02-29T12:00:00Z"`},
}

func connectDecimal(precision, scale string) string {
	return `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"` + scale + `","connect.decimal.precision":"` + precision + `"}`
}

// eventWith returns an event whose only field is v.
func eventWith(schema, value string) string {
	return enveloped(eventSchema(`{`+schema+`,"field":"v"}`), event("c", `{"v":`+value+`}`))
}

func logged(v *Values) *bytes.Buffer {
	log := new(bytes.Buffer)
	v.Log = slog.New(slog.NewTextHandler(log, nil))
	return log
}

var advisedType = regexp.MustCompile(`columns retype -c FILE --stream orders --topic \S+ --column v --type '?([\w(),]+)`)

func TestAdvisedTypeHoldsTheValuesOfBothSchemas(t *testing.T) {
	for from, older := range mysqlTypes {
		for to, newer := range mysqlTypes {
			v := valuesOf(t, debeziumJSON)
			log, d := logged(v), v.Decoder(false)
			both := keyed("", eventWith(older[0], older[1]), "", eventWith(newer[0], newer[1]))
			cells(t, d, keyed("", eventWith(older[0], older[1])))
			misfit := strings.Contains(cells(t, d, both)[1], column.Extra)
			advice := advisedType.FindStringSubmatch(log.String())
			binary := from == "BLOB" || to == "BLOB" && from != "VARCHAR" // no type holds bytes beside values other than text
			encoded := slices.Contains([]string{"INT", "BIGINT"}, from) && slices.Contains([]string{"DATE", "TIME", "DATETIME"}, to) || from == "DOUBLE" && to == "DATE"
			if misfit != strings.Contains(log.String(), "field changed type") || (misfit && !binary || encoded) != (advice != nil) {
				t.Errorf("%s to %s: misfit is %v, and the log has %s", from, to, misfit, log)
			}
			if advice == nil {
				continue
			}
			typ, err := ParseType(advice[1])
			if err != nil {
				t.Fatal(err)
			}
			trial, err := v.TryRetype(t.Context(), visits, column.Field{Name: "v", Type: typ})
			if err != nil || trial.Add(t.Context(), both) != nil || trial.Lost > 0 {
				t.Errorf("%s to %s: the trial of %s gives %+v, %v", from, to, advice[1], trial, err)
			}
			if err := RetypeColumn(t.Context(), v.Bucket, v.Stream, visits, "v", typ); err != nil {
				t.Fatal(err)
			}
			for _, row := range cells(t, v.Decoder(false), both) {
				if !strings.HasPrefix(row, "v=") || strings.Contains(row, column.Extra) {
					t.Errorf("%s to %s: a row has %s in a column of %s", from, to, row, advice[1])
				}
			}
		}
	}
}

func TestChangedTypeIsReportedWithTheLogicalTypes(t *testing.T) {
	for _, c := range []struct{ from, to, value, row, log string }{
		{"DATE", "DATETIME", `1709164800000`, `v="2024-02-29"`, ""},
		{"DATE", "DATETIME", `1709208000000`, `_extra={"v":"2024-02-29T12:00:00"}`, "v is timestamp_ntz, column is date"},
		{"DATETIME", "DATE", `19782`, `v="2024-02-29T00:00:00"`, ""},
		{"DATETIME", "TIMESTAMP", `"2024-02-29T12:00:00Z"`, `v="2024-02-29T12:00:00"`, "stored in UTC"},
		{"DATETIME", "TIMESTAMP", `"2024-02-29T12:00:00+01:00"`, `_extra={"v":"2024-02-29T11:00:00Z"}`, "misfits"},
		{"INT", "DATE", `19782`, `v=19782`, "v is date, column is int32"},
		{"INT", "DATETIME", `1709208000000`, `v=1709208000000`, "v is timestamp_ntz, column is bigint"},
		{"BOOLEAN", "INT", `1`, `v=true`, ""},
		{"BOOLEAN", "INT", `2`, `_extra={"v":2}`, "--type bigint"},
	} {
		v := valuesOf(t, debeziumJSON)
		log, d := logged(v), v.Decoder(false)
		cells(t, d, keyed("", eventWith(mysqlTypes[c.from][0], "null")))
		same(t, cells(t, d, keyed("", eventWith(mysqlTypes[c.to][0], c.value))), c.row+` _op="c"`)
		if warned := strings.Contains(log.String(), "WARN"); warned != (c.log != "") || !strings.Contains(log.String(), c.log) {
			t.Errorf("%s to %s, value %s: want %q in the log, which has %s", c.from, c.to, c.value, c.log, log)
		}
	}
}

func TestNoRetypeIsAdvisedForTheKeyOfAReplica(t *testing.T) {
	v := valuesOf(t, debeziumJSON)
	log := logged(v)
	d := v.ForReplica(nil).Decoder(false)
	cells(t, d, keyed(`{"v":1}`, eventWith(`"type":"int32"`, `1`)))
	cells(t, d, keyed(`{"v":"x"}`, eventWith(`"type":"string"`, `"x"`)))
	if got := log.String(); !strings.Contains(got, "v is text, column is int32") || advisedType.MatchString(got) {
		t.Errorf("want a warning without a command, got %s", got)
	}
}

func TestAKeyThatChangesFromTextToAnIntegerIsReported(t *testing.T) {
	v := valuesOf(t, `{key: {format: json, unwrap: connect}, value: {format: json, unwrap: debezium}}`)
	log := logged(v)
	send := func(typ, id string) string {
		key := enveloped(`{"type":"struct","fields":[{"type":"`+typ+`","field":"v"}]}`, `{"v":`+id+`}`)
		cells(t, v.ForReplica(nil).Decoder(false), keyed(key, eventWith(`"type":"`+typ+`"`, id)))
		return log.String()
	}
	if got := send("string", `"002"`); strings.Contains(got, "may exist twice") {
		t.Errorf("before the change, the log has %s", got)
	}
	if got := send("int32", "2"); !strings.Contains(got, "may exist twice") {
		t.Errorf("after the change, the log has %s", got)
	}
}
