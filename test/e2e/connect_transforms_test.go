//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// transformCases has settings, separated by semicolons, after the kind of input. "a=Cast$Value" adds a transform, and
// "a.spec=…" one of its options. "?p=…" and "?p.name=…" are for predicates, and "!" marks a setting of the connector.
var transformCases = map[string]string{
	"exclude":   "schema; a=ReplaceField$Value; a.exclude=name,address; a.renames=amount:total,n:flag,flag:n",
	"include":   `schema; a=ReplaceField$Value; a.include=id,name,n; a.exclude=n; a.renames=name:it's "x"`,
	"mask":      "schema; a=MaskField$Value; a.fields=name,n,ratio,flag,amount,at; a.predicate=p; a.negate=true; ?p=RecordIsTombstone",
	"masktext":  "schema; a=MaskField$Value; a.fields=name,day; a.replacement=o'n\\e -- ${x}; a.predicate=p; a.negate=true; ?p=RecordIsTombstone",
	"masknum":   "schema; f=Filter; f.predicate=p; ?p=RecordIsTombstone; a=MaskField$Value; a.fields=n,ratio,digits; a.replacement=7",
	"maskif":    "schema; a=MaskField$Value; a.fields=name; a.predicate=p; ?p=HasHeaderKey; ?p.name=secret",
	"insert":    `schema; r=RegexRouter; r.regex=.*\.(\w+)\.orders; r.replacement=in_$1; a=InsertField$Value; a.topic.field=t!; a.partition.field=p?; a.offset.field=o; a.timestamp.field=ts; a.static.field=s; a.static.value=007`,
	"castints":  "schema; a=Cast$Value; a.spec=ratio:int32,digits:int64,flag:int16,amount:int64,n:float64",
	"castother": "schema; a=Cast$Value; a.spec=n:boolean,name:boolean,ratio:boolean,millis:string,flag:string,amount:string,digits:float32",
	"flatten":   "schema; a=Flatten$Value",
	"extract":   "schema; a=ExtractField$Value; a.field=address; b=Flatten$Value; b.delimiter=_",
	"totime":    "schema; a=TimestampConverter$Value; a.field=millis; a.target.type=Timestamp; b=TimestampConverter$Value; b.field=day; b.format=dd/MM/yyyy HH:mm; b.target.type=Date; c=TimestampConverter$Value; c.field=at; c.target.type=Time",
	"fromtime":  "schema; a=TimestampConverter$Value; a.field=at; a.format=EEE, yyyyMMdd'T'HHmmss.SSS XXX 'o''clock'; a.target.type=string; b=TimestampConverter$Value; b.field=day; b.format=dd/MM/yyyy HH:mm; b.target.type=unix; b.unix.precision=seconds; c=TimestampConverter$Value; c.field=millis; c.unix.precision=microseconds; c.target.type=Timestamp",
	"header":    "schema; a=Filter; a.predicate=p; ?p=HasHeaderKey; ?p.name=secret",
	"topic":     `schema; a=Filter; a.predicate=p; a.negate=true; ?p=TopicNameMatches; ?p.pattern=.*\.eu\.orders`,
	"shared":    `schema; a=RegexRouter; a.regex=(?<all>.*)\.(eu|us)\.(?<table>.*); a.replacement=${table}_x; b=RegexRouter; b.regex=(.*)_x; b.replacement=$10; !topics=; !topics.regex=PREFIX.*`,
	"merged":    `events; a=ExtractNewRecordState; a.delete.tombstone.handling.mode=tombstone; r=RegexRouter; r.regex=.*\.(\w+); r.replacement=$1; !topics=; !topics.regex=PREFIX.*; !insert.mode=upsert; !pk.mode=record_key; !delete.enabled=true`,
	"rekey":     "schema; f=Filter; f.predicate=p; ?p=RecordIsTombstone; a=ValueToKey; a.fields=id,n; b=ExtractField$Key; b.field=id; c=ReplaceField$Value; c.exclude=name; !insert.mode=upsert; !pk.mode=record_key; !pk.fields=id",
	"plain":     "plain; f=Filter; f.predicate=p; ?p=RecordIsTombstone; a=MaskField$Value; a.fields=n,flag,address; b=InsertField$Value; b.timestamp.field=ts; b.static.field=name; b.static.value=x; c=Cast$Value; c.spec=ratio:int32,id:string; d=TimestampConverter$Value; d.field=millis; d.target.type=Timestamp; e=TimestampConverter$Value; e.field=iso; e.format=yyyy-MM-dd'T'HH:mm:ssXXX; e.target.type=unix",
	"unwrap":    "events; a=ExtractNewRecordState; a.delete.tombstone.handling.mode=drop; a.add.fields=op,table,source.lsn:position,ts_ms; b=ReplaceField$Value; b.renames=name:label",
	"replica":   `events; a=ExtractNewRecordState; a.delete.tombstone.handling.mode=tombstone; b=MaskField$Value; b.fields=name; b.replacement=*; b.predicate=p; b.negate=true; ?p=RecordIsTombstone; r=RegexRouter; r.regex=[^.]+\.([^.]+)\.([^.]+); r.replacement=$2_$1; !insert.mode=upsert; !pk.mode=record_key; !delete.enabled=true`,
}

func connectorOf(name, settings, prefix string) map[string]string {
	const converter, kafkas = "org.apache.kafka.connect.json.JsonConverter", "org.apache.kafka.connect.transforms."
	parts := strings.Split(settings, "; ")
	c := map[string]string{"name": name, "topics": prefix + ".eu.orders," + prefix + ".us.orders", "key.converter": converter, "key.converter.schemas.enable": "false",
		"value.converter": converter, "value.converter.schemas.enable": fmt.Sprint(parts[0] != "plain")}
	for _, part := range parts[1:] {
		key, value, _ := strings.Cut(part, "=")
		list, class := "transforms", kafkas
		if strings.HasPrefix(key, "?") {
			key, list, class = key[1:], "predicates", kafkas+"predicates."
		} else if value == "ExtractNewRecordState" {
			class = "io.debezium.transforms."
		}
		switch {
		case strings.HasPrefix(key, "!"):
			c[key[1:]] = strings.ReplaceAll(value, "PREFIX", prefix)
		case strings.Contains(key, "."):
			c[list+"."+key] = value
		default:
			c[list], c[list+"."+key+".type"] = strings.TrimPrefix(c[list]+","+key, ","), class+value
		}
	}
	return c
}

// connectStruct returns the schema of a struct. Each field is a name, and a type or the rest of a schema.
func connectStruct(name string, fields ...string) string {
	var members []string
	for pair := range slices.Chunk(fields, 2) {
		if !strings.Contains(pair[1], ":") {
			pair[1] = `"type":"` + pair[1] + `"`
		}
		members = append(members, fmt.Sprintf(`{"field":%q,"optional":true,%s}`, pair[0], pair[1]))
	}
	return fmt.Sprintf(`"type":"struct","name":%q,"fields":[%s]`, name, strings.Join(members, ","))
}

// transformInput returns the records of a kind for one topic, whose ids begin with a digit.
func transformInput(kind, digit string) (records []harness.Record) {
	schema := connectStruct("order", "id", "int64", "name", "string", "n", "int32", "ratio", "double", "flag", "boolean", "digits", "string", "millis", "int64", "day", "string",
		"amount", `"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`, "at", `"type":"int64","name":"org.apache.kafka.connect.data.Timestamp"`,
		"address", connectStruct("address", "city", "string", "geo", connectStruct("geo", "lat", "double")))
	values := []string{
		`{"id":#1,"name":"TRUE","n":3,"ratio":2.75,"flag":true,"digits":"-12","millis":1700000000123,"day":"05/11/2023 23:59","amount":12.99,"at":1709251199987,"address":{"city":"Köln","geo":{"lat":50.5}}}`,
		`{"id":#2,"name":"yes","n":0,"ratio":-0.5,"flag":false,"digits":"0","millis":0,"day":"01/01/1969 00:00","amount":-1.50,"at":-1,"address":{"city":null,"geo":null}}`,
		`{"id":#3}`, "",
		`{"id":#1,"name":"","n":-7,"ratio":0.9999999999999999,"flag":true,"digits":"+5","millis":-86400000,"day":"29/02/2024 12:00","amount":0.00,"at":0,"address":{"city":"x","geo":{"lat":0.25}}}`}
	switch kind {
	case "plain":
		values = []string{`{"id":#1,"name":"a","n":3,"ratio":2.75,"flag":true,"millis":1700000000123,"iso":"2024-02-29T01:02:03+02:00","address":{"city":"x"}}`, "",
			`{"id":#2,"n":0.5,"ratio":-3,"flag":null,"iso":"1999-12-31T23:59:59Z","address":[1]}`}
	case "events":
		row := connectStruct("row", "id", "int64", "name", "string")
		schema = connectStruct("shop.Envelope", "before", row, "after", row, "source", connectStruct("source", "table", "string", "lsn", "int64"), "op", "string", "ts_ms", "int64")
		const rest = `,"source":{"table":"orders","lsn":9007199254740993},"ts_ms":17}`
		values = []string{`{"op":"r","after":{"id":#1,"name":"a"}` + rest, `{"op":"c","after":{"id":#2,"name":"b"}` + rest, `{"op":"u","after":{"id":#1,"name":null}` + rest,
			`{"op":"c","after":{"id":#3,"name":"c"}` + rest, `{"op":"d","before":{"id":#2}` + rest, ""}
	}
	for i, value := range values {
		r := harness.Record{Key: []byte(`{"id":` + digit + `2}`), Timestamp: time.Now().UnixMilli()}
		if value = strings.ReplaceAll(value, "#", digit); value != "" {
			r.Key = []byte(`{` + regexp.MustCompile(`"id":\d+`).FindString(value) + `}`)
			if r.Value = []byte(value); kind != "plain" {
				r.Value = fmt.Appendf(nil, `{"schema":{%s},"payload":%s}`, schema, value)
			}
		}
		if i == 0 {
			r.Headers = []harness.Header{{Key: "secret", Value: []byte("1")}}
		}
		records = append(records, r)
	}
	return records
}

// comparableRow returns JSON without null members, with numbers in one notation, and with times in UTC without their offset.
func comparableRow(t *testing.T, row []byte) string {
	var clean func(any) any
	clean = func(v any) any {
		switch v := v.(type) {
		case json.Number:
			exact, _ := new(big.Rat).SetString(v.String())
			return json.Number(strings.TrimSuffix(strings.TrimRight(exact.FloatString(20), "0"), "."))
		case string:
			return strings.TrimSuffix(v, "+00:00")
		case map[string]any:
			maps.DeleteFunc(v, func(_ string, member any) bool { return member == nil })
			for name, member := range v {
				v[name] = clean(member)
			}
		}
		return v
	}
	var value any
	d := json.NewDecoder(strings.NewReader(string(row)))
	d.UseNumber()
	harness.Must(t, d.Decode(&value))
	text, err := json.Marshal(clean(value))
	harness.Must(t, err)
	return string(text)
}

// postgresTypeOf has the columns that the Postgres sink creates with columns: jdbc_quoted. An int16 comes only from Cast here.
var postgresTypeOf = map[string]string{"int16": "integer", "int32": "integer", "int64": "bigint", "float32": "real", "float64": "double precision", "boolean": "boolean", "string": "text",
	"Decimal": "numeric", "Timestamp": "timestamp without time zone", "Date": "date", "Time": "time without time zone", "struct": "jsonb"}

// Each connector runs in a real worker, and as twgd converts it. The tables must have what a JDBC sink would get.
func TestConvertedTransformsMatchConnect_Long(t *testing.T) {
	t.Parallel()
	prefixes, counts, dsn, dir := map[string]string{}, map[string]int{}, suite.Database(t), harness.Dir(t)
	for _, kind := range []string{"schema", "plain", "events"} {
		prefixes[kind] = fmt.Sprint(kind, time.Now().UnixNano())
		for i, region := range []string{"eu", "us"} {
			counts[kind] += len(suite.Producer(t, suite.TopicNamed(t, prefixes[kind]+"."+region+".orders", 1, nil)).Send(transformInput(kind, fmt.Sprint(i+1))...))
		}
	}
	db, err := pgx.ParseConfig(dsn)
	harness.Must(t, err)
	var forConnect, forTwgd []map[string]string
	for name, settings := range transformCases {
		kind, _, _ := strings.Cut(settings, ";")
		c := connectorOf(name, settings, prefixes[kind])
		c["consumer.override.group.id"], c["records"] = prefixes[kind]+name, fmt.Sprint(counts[kind])
		forConnect, c = append(forConnect, c), maps.Clone(c)
		if c["table.name.format"] = name; strings.Contains(settings, "RegexRouter") {
			c["table.name.format"] = name + "_${topic}"
		}
		maps.Copy(c, map[string]string{"connector.class": "JdbcSink", "auto.create": "true", "auto.evolve": "true", "consumer.override.group.id": prefixes[kind] + name + "-twgd",
			"connection.url": fmt.Sprintf("jdbc:postgresql://%s:%d/%s", db.Host, db.Port, db.Database), "connection.user": db.User})
		forTwgd = append(forTwgd, c)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	twgd := func(input []byte, args ...string) string {
		var errors strings.Builder
		cmd := exec.CommandContext(ctx, suite.Program, args...)
		cmd.Dir, cmd.Stdin, cmd.Stderr, cmd.Env = dir, strings.NewReader(string(input)), &errors, append(os.Environ(), "PGPASSWORD="+db.Password)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%q: %v\n%s\n%s", args, err, out, errors.String())
		}
		return string(out)
	}
	input, err := json.Marshal(forTwgd)
	harness.Must(t, err)
	config := twgd(input, "config", "from-connect", "-", "--brokers", strings.Join(suite.Kafka.Brokers(), ","), "--raw", "file://"+dir+"/raw")
	if strings.Contains(config, "the whole connector") {
		t.Fatal(config)
	}
	config = strings.ReplaceAll(config, "start: committed", "start: earliest") + fmt.Sprintf("node: {data_dir: %q, http: '127.0.0.1:0'}\n", dir+"/node")
	harness.Must(t, os.WriteFile(filepath.Join(dir, "twgd.yaml"), []byte(config), 0o600))
	twgd(nil, "run", "--once", "--strict", "-c", "twgd.yaml")
	twgd(nil, "audit", "--values", "-c", "twgd.yaml")

	results, err := servers.RunConnect(ctx, suite.Kafka.Brokers(), forConnect)
	harness.Must(t, err)
	conn, compared := harness.Connect(t, dsn), 0
	_, err = conn.Exec(ctx, "SET timezone = 'UTC'")
	harness.Must(t, err)
	for _, c := range forTwgd {
		rows, types := map[string]map[string]string{}, map[string]string{} // rows are by table and identity
		for i, r := range results[c["name"]] {
			table, id := strings.ReplaceAll(c["table.name.format"], "${topic}", r.Topic), fmt.Sprint(i)
			if rows[table] == nil {
				rows[table] = map[string]string{}
			}
			if maps.Copy(types, r.Types); c["insert.mode"] == "upsert" {
				id = string(r.Key)
			}
			if rows[table][id] = comparableRow(t, r.Value); rows[table][id] == "null" {
				delete(rows[table], id)
			}
		}
		if len(rows) == 0 {
			t.Errorf("%s: the connector got no record", c["name"])
		}
		for table, want := range rows {
			var got []string
			var columns map[string]string
			harness.Must(t, conn.QueryRow(ctx, `SELECT ARRAY(SELECT (SELECT jsonb_object_agg(key, value) FROM jsonb_each(to_jsonb(r)) WHERE key !~ '^(_twg_|__kafka_|_op$)')::text
				FROM `+table+` r WHERE to_jsonb(r)->>'__kafka_tombstone' IS DISTINCT FROM 'true'),
				(SELECT jsonb_object_agg(column_name, data_type) FROM information_schema.columns WHERE table_name = $1)`, table).Scan(&got, &columns))
			for i := range got {
				got[i] = comparableRow(t, []byte(got[i]))
			}
			if slices.Sort(got); !slices.Equal(got, slices.Sorted(maps.Values(want))) {
				t.Errorf("%s:\ntwgd    %s\nConnect %s", table, got, slices.Sorted(maps.Values(want)))
			}
			for field, kind := range types {
				if columns[field] != postgresTypeOf[kind] {
					t.Errorf("%s: %s is %q, and %s in Connect", table, field, columns[field], kind)
				}
			}
			compared += len(got)
		}
	}
	t.Logf("%d connectors, %d rows", len(forTwgd), compared)
}
