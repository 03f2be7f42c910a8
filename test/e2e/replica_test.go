//go:build e2e

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const placeholder = `"__debezium_unavailable_value"`

// replica is a stream with one table of latest rows, named orders.
type replica struct {
	*bed
	dsn string
}

func layReplica(t *testing.T, decode map[string]any, ddl string, options harness.Postgres) replica {
	t.Helper()
	options.DSN, options.Table, options.Rows, options.Keep = suite.Database(t), "orders", "typed", "latest"
	if ddl != "" {
		harness.Exec(t, options.DSN, ddl)
	}
	return replica{lay(t, 1, func(s *harness.Stream) {
		s.Decode, s.Sinks = decode, []harness.Sink{{Name: "db", Deadline: "1h", Postgres: &options}}
	}), options.DSN}
}

func (r replica) sink() *harness.Postgres { return r.node.Streams[0].Sinks[0].Postgres }

// load sends records, and runs the stream until it has written them.
func (r replica) load(records ...harness.Record) {
	r.Helper()
	r.Send(records...)
	r.expect(0, "", "run", "--once")
}

// has compares some columns of all rows.
func (r replica) has(columns string, want ...string) {
	r.Helper()
	r.compare("PostgreSQL", harness.Query[string](r.T, r.dsn, "SELECT concat_ws(' ', "+columns+") FROM orders ORDER BY 1"), want)
}

func (r replica) passesAudit() {
	r.Helper()
	r.expect(0, " 0 differences", "audit", "--values")
}

func keyedRecord(key, value string) harness.Record {
	r := harness.Record{Value: []byte(value)}
	if key != "" {
		r.Key = []byte(key)
	}
	return r
}

func withHeader(r harness.Record, name, value string) harness.Record {
	r.Headers = []harness.Header{{Key: name, Value: []byte(value)}}
	return r
}

func decodingOf(key bool, value map[string]any) map[string]any {
	value["format"] = "json"
	if !key {
		return map[string]any{"value": value}
	}
	return map[string]any{"key": map[string]any{"format": "json"}, "value": value}
}

func TestReplicaKeepsUnchangedValuesOfFlattenedEvents_Long(t *testing.T) {
	t.Parallel()
	r := layReplica(t, decodingOf(true, map[string]any{"unwrap": "connect"}), "", harness.Postgres{})
	const schema = `{"schema":{"type":"struct","fields":[{"type":"int32","field":"id"},{"type":"int32","field":"n"},{"type":"string","field":"bio"},
		{"type":"bytes","field":"image"},{"type":"array","items":{"type":"string"},"field":"tags"}]},"payload":`
	const unchanged = `"bio":` + placeholder + `,"image":"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==","tags":[` + placeholder + `]}}`
	r.load(keyedRecord(`{"id":1}`, schema+`{"id":1,"n":1,"bio":"long text","image":"AP8=","tags":["a"]}}`), keyedRecord(`{"id":1}`, schema+`{"id":1,"n":2,`+unchanged))
	r.has("id, n, bio, image, tags", `1 2 long text \x00ff ["a"]`)
	r.passesAudit()

	r.load(keyedRecord(`{"id":2}`, schema+`{"id":2,"n":3,`+unchanged))
	r.expect(3, "offset 2, column bio: the value is lost", "audit", "--values")
	harness.Exec(t, r.dsn, "UPDATE orders SET bio = '__debezium_unavailable_value', _twg_unchanged = NULL WHERE id = 2") // as release 0.2.0 wrote it
	r.expect(3, "offset 2, column bio: the value is lost", "audit", "--values")
}

func TestReplicaKeepsUnchangedValuesInAvro_Long(t *testing.T) {
	t.Parallel()
	const row = `{"type":"record","name":"Value","fields":[{"name":"id","type":"int"},{"name":"n","type":"int"},{"name":"bio","type":["null","string"]}]}`
	const envelope = `{"type":"record","name":"Envelope","fields":[{"name":"before","type":["null",` + row + `]},
		{"name":"after","type":["null","Value"]},{"name":"op","type":"string"}]}`
	person := func(id, n int, bio string) map[string]any { return map[string]any{"id": id, "n": n, "bio": bio} }
	change := func(op string, before, after any) map[string]any {
		return map[string]any{"op": op, "before": before, "after": after}
	}
	unchanged := strings.Trim(placeholder, `"`)
	for name, c := range map[string]struct {
		schema  string
		value   map[string]any
		deletes string
		events  []map[string]any
	}{
		"flattened": {row, map[string]any{}, "ignore", []map[string]any{person(1, 1, "long"), person(1, 2, unchanged)}},
		"whole": {envelope, map[string]any{"unwrap": "debezium"}, "apply", []map[string]any{change("c", nil, person(2, 1, "long")), change("c", nil, person(3, 1, "x")),
			change("u", person(2, 1, "long"), person(1, 2, unchanged)), change("d", person(3, 1, "x"), nil)}},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(harness.Dir(t), "value.avsc")
			harness.Must(t, os.WriteFile(file, []byte(c.schema), 0o600))
			c.value["format"], c.value["schema"] = "avro", "file://"+file
			r := layReplica(t, map[string]any{"value": c.value}, "", harness.Postgres{Key: []string{"id"}, KeyFrom: "value", Deletes: c.deletes})
			schema, err := avro.Parse(c.schema)
			harness.Must(t, err)
			for _, e := range c.events {
				value, err := schema.Encode(e)
				harness.Must(t, err)
				r.Send(harness.Record{Value: value})
			}
			r.expect(0, "", "validate", "--connect")
			r.expect(0, "", "run", "--once")
			r.has("id, n, bio", "1 2 long")
			r.expect(0, "1 row compared with raw, 0 differences", "audit", "--values")
		})
	}
}

func TestReplicaFailsAuditWhileLatestRecordIsRejected_Long(t *testing.T) {
	t.Parallel()
	r := layReplica(t, decodingOf(true, map[string]any{"unwrap": "debezium", "columns": map[string]string{"n": "bigint"}}), "", harness.Postgres{})
	r.load(changeEvent(1, `"n":1,"bio":"old"`), changeEvent(2, `"n":1,"bio":"old"`), changeEvent(3, `"n":1`), changeEvent(4, `"n":1`),
		changeEvent(1, `"n":2,"bio":"new 1","v":"a\u0000b"`), changeEvent(2, `"n":"two","bio":"new 2"`), keyedRecord(`{"id":3}`, "{"),
		changeEvent(4, `"n":2,"v":"a\u0000b","doc":{"k\u0000":["\u0000"]}`))
	r.has("id, n, bio", "1 1 old", "2 1 old", "3 1", "4 1")
	r.expect(3, "offset 4: the latest record of its key was rejected, so the table lacks that change (4 in total, at offsets 4, 5, 6, 7)", "audit", "--values")

	r.load(changeEvent(1, `"n":3,"bio":`+placeholder), changeEvent(2, `"n":3,"bio":`+placeholder), changeEvent(3, ""))
	r.has("id, n, bio", "1 3 new 1", "2 3 new 2", "4 1")
	r.expect(3, "offset 7: the latest record of its key was rejected, so the table lacks that change\n", "audit", "--values")

	r.sink().NUL = "replace"
	r.expect(0, "", "sink", "rebuild", "s/db")
	r.has("id, n, bio, v, doc", "1 3 new 1", "2 3 new 2", "4 2 a\ufffdb {\"k\ufffd\": [\"\ufffd\"]}")
	r.passesAudit()
	r.sink().NUL = "reject"
	r.expect(3, "offset 7, column v", "audit", "--values")
}

func TestReplicaMovesValuesToNewKey_Long(t *testing.T) {
	t.Parallel()
	r := layReplica(t, debeziumDecoding, "", harness.Postgres{})
	deleted := withHeader(changeEvent(1, ""), "__debezium.newkey", `{"id":2}`)
	tombstone := deleted
	tombstone.Value = nil
	r.load(changeEvent(1, `"n":1,"bio":"secret"`), keyedRecord(`{"id":3}`, `{"op":"u","before":{"id":3,"bio":"from before"},"after":{"id":3,"n":3,"bio":`+placeholder+`}}`))
	r.load(deleted, tombstone)
	r.load(withHeader(keyedRecord(`{"id":2}`, `{"op":"c","after":{"id":2,"n":2,"bio":`+placeholder+`}}`), "__debezium.oldkey", `{"id":1}`))
	r.has("id, n, bio", "2 2 secret", "3 3 from before")
	r.passesAudit()

	harness.Exec(t, r.dsn, "UPDATE orders SET bio = 'wrong'")
	r.expect(3, `column bio: raw has "from before", the sink has "wrong" (2 in total`, "audit", "--values")
	r.expect(0, "", "sink", "rebuild", "s/db")
	r.has("id, n, bio", "2 2 secret", "3 3 from before")

	r.node.Start()
	r.expect(0, "", "forget", "--where", "bio=secret", "--reason", "test", "--yes")
	r.has("id, n, bio", "2 2", "3 3 from before")
	r.passesAudit()
}

func TestReplicaWithKeyFromValueAppliesDeletes_Long(t *testing.T) {
	t.Parallel()
	r := layReplica(t, decodingOf(false, map[string]any{"unwrap": "debezium"}), "", harness.Postgres{})
	change := func(op, before, after string) harness.Record {
		return keyedRecord("", `{"op":"`+op+`","before":`+before+`,"after":`+after+`}`)
	}
	r.Send(change("c", "null", `{"id":1,"n":1}`), change("c", "null", `{"id":2,"n":2}`), change("c", "null", `{"id":3,"n":3}`),
		change("d", `{"id":1,"n":1}`, "null"), harness.Record{}, change("u", `{"id":2,"n":2}`, `{"id":4,"n":2}`), change("u", `{"id":3,"n":3}`, `{"id":3,"n":5}`))
	r.expect(1, "the records have no key; give the source table a primary key", "run", "--once")
	r.sink().Key, r.sink().KeyFrom = []string{"id"}, "value"
	r.expect(0, "", "run", "--once")
	r.has("id, n", "3 5", "4 2")
	r.passesAudit()

	r.load(change("u", `{"id":4,"n":2}`, `{"id":6,"n":"\u0000"}`), change("u", `{"id":6}`, `{"id":6,"n":6}`), change("d", "null", "null"))
	r.has("id, n", "3 5", "6 6")
	r.expect(3, "offset 9: the latest record of its key was rejected", "audit", "--values")
	r.node.Streams[0].Decode = decodingOf(false, map[string]any{"unwrap": "connect"})
	r.expect(2, "value needs deletes: ignore", "validate")
}

func TestReplicaBlocksIfNoKeyFits_Long(t *testing.T) {
	t.Parallel()
	decoded, undecoded := decodingOf(true, map[string]any{"unwrap": "debezium"}), decodingOf(false, map[string]any{"unwrap": "debezium"})
	for name, c := range map[string]struct {
		decode      map[string]any
		key         []string
		ddl, repair string
		want        string
	}{
		"mistyped key":           {decode: decoded, key: []string{"idd"}, want: "no record key has the fields (idd)"},
		"undecoded key":          {decode: undecoded, key: []string{"id"}, want: "set decode.key to {format: json}"},
		"mistyped undecoded key": {decode: undecoded, key: []string{"idd"}, want: "column idd would get whole"},
		"undecoded key for text": {decode: undecoded, ddl: "CREATE TABLE orders (code text PRIMARY KEY)", repair: "ALTER TABLE orders RENAME code TO id",
			want: "column code would get whole"},
		"other primary key": {decode: decoded, ddl: "CREATE TABLE orders (order_id int PRIMARY KEY)", repair: "ALTER TABLE orders RENAME order_id TO id",
			want: `the table's key is (order_id), but the record keys have the fields ("id")`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := layReplica(t, c.decode, c.ddl, harness.Postgres{Key: c.key})
			r.Send(changeEvent(1, `"n":1`))
			r.expect(1, c.want, "validate", "--connect")
			r.expect(1, c.want, "run", "--once")

			if r.node.Streams[0].Decode, r.sink().Key = decoded, nil; c.repair != "" {
				harness.Exec(t, r.dsn, c.repair)
			}
			r.expect(0, "", "validate", "--connect")
			r.expect(0, "", "run", "--once")
			r.has("id, n", "1 1")
			r.passesAudit()
		})
	}
}

func TestReplicaBlocksIfKeysGainAField_Long(t *testing.T) {
	t.Parallel()
	r := layReplica(t, debeziumDecoding, "", harness.Postgres{})
	r.Send(changeEvent(1, `"n":1`), keyedRecord(`{"id":2,"junk":1}`, string(changeEvent(2, `"n":2`).Value)))
	r.expect(0, "", "validate", "--connect")
	r.expect(0, "1 record rejected", "run", "--once")

	r.Send(keyedRecord(`{"id":1,"shop":"a"}`, string(changeEvent(1, `"n":3,"shop":"a"`).Value)))
	const advice = `the record keys have the field "shop", which the primary key (id) lacks`
	r.expect(1, advice, "validate", "--connect")
	r.expect(1, advice, "run", "--once")
	r.has("id, n", "1 1")

	r.expect(0, "", "sink", "accept-rejects", "s/db", "--topic", r.topic.Name)
	r.Send(keyedRecord(`{"id":3,"shop":"a"}`, string(changeEvent(3, `"n":4`).Value)), changeEvent(4, `"n":5`),
		keyedRecord(`{"id":5,"shop":"a"}`, string(changeEvent(5, `"n":6`).Value)))
	r.expect(0, "3 records rejected", "run", "--once")
	r.has("id, n", "1 1", "4 5")
}

func TestReplicaOfEarlierReleaseIsRepairedByRebuild_Long(t *testing.T) {
	t.Parallel()
	release, err := servers.Release(t.Context(), "0.2.0")
	harness.Must(t, err)
	r := layReplica(t, decodingOf(true, map[string]any{"unwrap": "connect"}), "", harness.Postgres{})
	row := func(id int, fields string) harness.Record {
		return keyedRecord(fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(`{"id":%d,%s}`, id, fields))
	}
	r.Send(row(1, `"n":1,"bio":"one"`), row(2, `"n":1,"bio":"two"`), row(5, `"n":1,"bio":"five"`))
	r.Send(slices.Repeat([]harness.Record{row(4, `"n":0`)}, 25_000)...) // a rebuild writes what follows in a later transaction
	r.Send(row(1, `"n":2,"bio":`+placeholder), row(5, `"n":2,"bio":`+placeholder),
		withHeader(harness.Record{Key: []byte(`{"id":2}`)}, "__debezium.newkey", `{"id":3}`), withHeader(row(3, `"n":3,"bio":`+placeholder), "__debezium.oldkey", `{"id":2}`))
	if out, err := exec.CommandContext(t.Context(), release, "run", "--once", "-c", r.node.Config()).CombinedOutput(); err != nil {
		t.Fatalf("release 0.2.0: %v\n%s", err, out)
	}
	r.load(row(4, `"n":4,"bio":"four"`), row(5, `"n":5,"bio":`+placeholder))
	r.has("id, n, bio", "1 2 __debezium_unavailable_value", "3 3 __debezium_unavailable_value", "4 4 four", "5 5 __debezium_unavailable_value")
	r.expect(3, `column bio: raw has "one", the sink has `+placeholder+" (3 in total", "audit", "--values")
	r.expect(0, "", "sink", "rebuild", "s/db")
	r.has("id, n, bio", "1 2 one", "3 3 two", "4 4 four", "5 5 five")
	r.passesAudit()
}

// Every column that can be stored out of line is, so Debezium has no value for it unless a statement sets it.
const toastedTables = `CREATE EXTENSION hstore;
CREATE TABLE wide (id int PRIMARY KEY, n int, body text, doc jsonb, page xml, image bytea, pairs hstore,
	tags text[], ints int[], longs bigint[], days date[], refs uuid[]);
DO $$ DECLARE c text; BEGIN FOR c IN SELECT attname FROM pg_attribute WHERE attrelid = 'wide'::regclass AND attstorage = 'x' LOOP
	EXECUTE format('ALTER TABLE wide ALTER %I SET STORAGE external', c); END LOOP; END $$;
CREATE TABLE log (id int NOT NULL, n int, body text);
ALTER TABLE log REPLICA IDENTITY FULL`

const toastedChanges = `INSERT INTO wide SELECT i, 0, i || repeat('b', 3000), to_jsonb(i || repeat('d', 3000)), xmlelement(name p, i || repeat('x', 3000)),
	decode(repeat(md5(i::text), 200), 'hex'), hstore('k', i || repeat('h', 3000)), ARRAY[i || repeat('t', 3000)], array_fill(i, ARRAY[900]),
	array_fill(i::bigint, ARRAY[900]), array_fill(date '2020-01-01' + i, ARRAY[900]), array_fill(md5(i::text)::uuid, ARRAY[200]) FROM generate_series(1, 6) i;
UPDATE wide SET n = 1;
UPDATE wide SET n = -1, body = 'rejected ' || body WHERE id IN (2, 3);
UPDATE wide SET n = 2 WHERE id = 2;
UPDATE wide SET n = 3, id = id + 10 WHERE id IN (3, 4, 5);
UPDATE wide SET id = id + 10 WHERE id IN (13, 14);
DELETE FROM wide WHERE id = 6;
INSERT INTO log SELECT i, 0, 'line ' || i FROM generate_series(1, 4) i;
UPDATE log SET n = 1 WHERE id = 1;
UPDATE log SET id = 5 WHERE id = 2;
DELETE FROM log WHERE id = 3`

func TestDebeziumLosesNoUnchangedValue_Long(t *testing.T) {
	t.Parallel()
	server, err := servers.Postgres(t.Context(), servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical", "fsync": "off"}})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	for unwrap, settings := range map[string][]string{
		"debezium": nil,
		"connect":  {"transforms=flatten", "transforms.flatten.type=io.debezium.transforms.ExtractNewRecordState"},
	} {
		t.Run(unwrap, func(t *testing.T) {
			source, err := server.NewDatabase(t.Context())
			harness.Must(t, err)
			harness.Exec(t, source, toastedTables)
			prefix := fmt.Sprintf("shop%x", rand.Uint64())
			start := func(table string, partitions int32, options harness.Postgres, ddl string) replica {
				options.DSN, options.Table, options.Rows, options.Keep = suite.Database(t), "orders", "typed", "latest"
				harness.Exec(t, options.DSN, ddl)
				r := replica{layOn(t, suite.TopicNamed(t, prefix+".public."+table, partitions, nil), func(s *harness.Stream) {
					s.Decode, s.Sinks = decodingOf(true, map[string]any{"unwrap": unwrap}), []harness.Sink{{Name: "db", Postgres: &options}}
				}), options.DSN}
				r.node.Start()
				return r
			}
			matches := func(r replica, table, columns string) {
				query := "SELECT md5(ROW(" + columns + ")::text) || ' ' || id FROM %s ORDER BY id"
				want := harness.Query[string](t, source, fmt.Sprintf(query, table))
				awaitRows(t, r.dsn, fmt.Sprintf(query, "orders"), want...)
				r.expect(0, fmt.Sprintf("%d rows compared with raw, 0 differences\n", len(want)), "audit", "--values")
			}
			wide := start("wide", 3, harness.Postgres{}, "CREATE TABLE orders (id int PRIMARY KEY, n int CHECK (n >= 0), ints int[], days date[])")
			var log replica
			if unwrap == "debezium" {
				log = start("log", 1, harness.Postgres{Key: []string{"id"}, KeyFrom: "value"}, "CREATE TABLE orders (id int PRIMARY KEY)")
			} else {
				settings = append(slices.Clone(settings), "table.include.list=public.wide")
			}
			connector, err := servers.Debezium(t.Context(), source, suite.Kafka.Brokers(), prefix, settings...)
			harness.Must(t, err)
			t.Cleanup(func() { harness.Must(t, connector.Close()) })
			harness.Exec(t, source, toastedChanges)
			matches(wide, "wide", "id, n, body, doc, page::text, image, pairs::jsonb, to_jsonb(tags), ints, to_jsonb(longs), days, to_jsonb(refs)")
			if n := harness.Query[int](t, wide.dsn, "SELECT count(*) FROM orders WHERE _twg_unchanged ?& '{body,doc,page,image,pairs,tags,ints,longs,days,refs}'")[0]; n != 5 {
				t.Errorf("%d rows have all long values unchanged, want 5", n)
			}
			if log.bed != nil {
				matches(log, "log", "id, n, body")
			}
		})
	}
}
