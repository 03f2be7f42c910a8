//go:build e2e

package e2e

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// initAndLoad runs the configuration that init prints for a topic, and audits the result.
func initAndLoad(t *testing.T, topic harness.Topic, to string) {
	t.Helper()
	dir := harness.Dir(t)
	twgd := func(args ...string) []byte {
		t.Helper()
		var said bytes.Buffer
		cmd := exec.CommandContext(t.Context(), suite.Program, args...)
		cmd.Dir, cmd.Stderr = dir, &said
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("twgd %v: %v\n%s%s", args, err, out, &said)
		}
		return out
	}
	config := twgd("init", "--from", "kafka://"+suite.Kafka.Brokers()[0]+"/"+topic.Name, "--to", to)
	config = bytes.Replace(config, []byte("node: {"), []byte(`node: {http: "127.0.0.1:0", `), 1)
	harness.Must(t, os.WriteFile(filepath.Join(dir, "twgd.yaml"), config, 0o644))
	twgd("run", "--once", "--strict", "-c", "twgd.yaml")
	twgd("audit", "--end-to-end", "-c", "twgd.yaml")
}

const sumOrders = `
import duckdb, json, sys
print(json.dumps([str(v) for v in duckdb.execute("""
	select any_value(typeof(id)), max(id), sum(qty * price), count(*) filter (day > date '2026-01-05'), sum(items[1].n)
	from read_parquet(?)""", [sys.argv[1] + "/**/*.parquet"]).fetchone()]))
`

func TestInitLeadsFromATopicToATypedLake_Long(t *testing.T) {
	t.Parallel()
	topic, lake := suite.Topic(t, 1, nil), harness.Dir(t)+"/lake"
	suite.Producer(t, topic).Send(
		keyedRecord("", `{"id":9007199254740993,"qty":3,"price":20,"day":"2026-01-05","items":[{"n":1}]}`),
		keyedRecord("", `{"id":2,"qty":200,"price":19.99,"day":"2026-01-06","items":[{"n":2}]}`))
	initAndLoad(t, topic, lake)
	var got []string
	harness.Must(t, servers.PythonJSON(t.Context(), sumOrders, nil, &got, lake))
	if want := []string{"BIGINT", "9007199254740993", "4058.00", "1", "3"}; !slices.Equal(got, want) {
		t.Errorf("DuckDB finds %q, want %q", got, want)
	}
}

func TestInitLeadsFromChangeEventsToAReplica_Long(t *testing.T) {
	t.Parallel()
	topic, dsn := suite.TopicNamed(t, "init.public.People", 1, nil), suite.Database(t)
	event := func(id, op, before, after string) harness.Record {
		return keyedRecord(`{"id":`+id+`}`, `{"before":`+before+`,"after":`+after+`,"source":{"table":"people"},"op":"`+op+`"}`)
	}
	suite.Producer(t, topic).Send(event("1", "c", "null", `{"id":1,"name":"Ada"}`), event("2", "c", "null", `{"id":2,"name":"Bo"}`),
		event("1", "u", "null", `{"id":1,"name":"Ann"}`), event("2", "d", `{"id":2}`, "null"))
	initAndLoad(t, topic, dsn)
	got := harness.Query[string](t, dsn, "select concat_ws(' ', pg_typeof(id), id, name) from init_public_people")
	if want := []string{"bigint 1 Ann"}; !slices.Equal(got, want) {
		t.Errorf("the table has %q, want %q", got, want)
	}
}
