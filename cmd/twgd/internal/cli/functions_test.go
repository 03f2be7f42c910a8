package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestSinksBelowASidecar(t *testing.T) {
	const stream = `functions: [{name: words, flight: {to: "grpc://localhost:8815"}, takes: [text], returns: "text[]"}]
tables:
  - {name: lists, sql: "select words(note) as words from orders"}
  - {name: words, sql: "select w from lists, unnest(words) as w"}
sinks: [{name: sink, from: %s, %s}]
`
	const mixed, partitioned = "both unnest and a sidecar", "partition_by cannot be used"
	for sink, refusals := range map[string][2]string{
		`iceberg: {catalog: {uri: "http://localhost:8181"}, table: a.b}`: {},
		`parquet: {to: "s3://bucket/lake"}`:                              {},
		`parquet: {to: "s3://bucket/lake", partition_by: day}`:           {partitioned, partitioned},
		`postgres: {dsn: "${PG_DSN}", table: orders}`:                    {"", mixed},
		`kafka: {brokers: [localhost:9092], topic: words}`:               {"", mixed},
		`flight: {to: "grpc://localhost:8816"}`:                          {"", mixed},
	} {
		for i, table := range []string{"lists", "words"} {
			err := validateExample("sidecar", completeExample(fmt.Sprintf(stream, table, sink)))
			if want := refusals[i]; (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s from %s: got %v, want %q", sink, table, err, want)
			}
		}
	}
}

func TestValidateChecksFunctions(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	module := filepath.Join(l.dir, "f.wasm")
	config := func(where string) string {
		return l.deriving("{format: json, columns: {id: bigint}}", "    functions: [{name: f, "+where+", takes: [bigint], returns: text}]\n"+
			"    tables: [{name: a, sql: select f(id) as name from orders}, {name: b, sql: select name from a}]\n", "b")
	}
	l.wants(exit.Done, []string{"table b: ok: name text"}, "validate", "-c", config(`flight: {to: "grpc://127.0.0.1:0"}`))
	l.must(os.WriteFile(module, []byte("\x00asm\x01\x00\x00\x00"), 0o600))
	l.wants(exit.Failed, []string{`f.wasm: the module exports no function "f"`}, "validate", "-c", config("wasm: "+module))
}

func TestUnusedFilesThatCannotBeLoadedOnlyGetAWarning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.deriving("{format: json, columns: {id: bigint}}", "    functions: [{name: f, wasm: "+l.dir+"/f.wasm, takes: [bigint], returns: text}]\n"+
		"    lookups: [{name: names, file: "+l.dir+"/names.csv, key: [id]}]\n    tables: [{name: a, sql: select id from orders}]\n", "a")
	l.wants(exit.Done, []string{"no table calls function f yet, and it cannot be loaded", "no such file", "cannot be loaded: lookup names: "}, "validate", "-c", file)
	l.must(os.WriteFile(filepath.Join(l.dir, "f.wasm"), []byte("\x00asm\x01\x00\x00\x00"), 0o600))
	l.wants(exit.Done, []string{`the module exports no function "f"`}, "validate", "-c", file)
	l.start(file)
	l.wants(exit.Done, nil, "reload", "-c", file)
}
