//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const functionExamples = "../../docs/examples/functions/"

// functionBed is a stream whose table "derived" goes to the sink "db", and whose records go to the sink "all".
type functionBed struct {
	*bed
	dsn, quarantine string
}

func layFunctions(t *testing.T, value map[string]any, query string, functions ...map[string]any) *functionBed {
	b := &functionBed{dsn: suite.Database(t), quarantine: harness.Dir(t)}
	b.bed = lay(t, 2, func(s *harness.Stream) {
		s.Source.Kafka = harness.Kafka{Brokers: s.Source.Kafka.Brokers, Partitions: map[string][]int32{s.Source.Kafka.Topics[0]: {0, 1}}, Fetch: s.Source.Kafka.Fetch}
		s.Decode, s.Functions, s.Quarantine = map[string]any{"value": value}, functions, map[string]any{"to": "file://" + b.quarantine}
		s.Tables = []harness.Table{{Name: "derived", SQL: query}}
		s.Sinks = []harness.Sink{harness.ToPostgres("db", b.dsn), {Name: "all", Postgres: &harness.Postgres{DSN: b.dsn, Table: "records", Rows: "typed"}}}
		s.Sinks[0].From = "derived"
	})
	return b
}

var idAndText = map[string]any{"format": "json", "columns": map[string]string{"id": "bigint", "text": "text"}}

// produce sends values. The record with number n is at offset n/2 of partition n%2.
func (b *functionBed) produce(values ...string) {
	var records []harness.Record
	for i, v := range values {
		records = append(records, harness.Record{Partition: int32(b.Count()+int64(i)) % 2, Value: []byte(v)})
	}
	b.Send(records...)
}

// produceTexts sends a record for each text, with its number as id.
func (b *functionBed) produceTexts(texts ...string) {
	var values []string
	for i, text := range texts {
		value, err := json.Marshal(map[string]any{"id": b.Count() + int64(i), "text": text})
		harness.Must(b, err)
		values = append(values, string(value))
	}
	b.produce(values...)
}

func (b *functionBed) await(what string, ok func(harness.StreamStatus) bool) {
	b.Helper()
	b.node.WaitUntil(what, 3*time.Minute, ok)
}

// expect waits for all records, and compares an expression over each one's row, or else the end of its reject's detail.
func (b *functionBed) expect(expression string, want ...string) {
	b.Helper()
	b.await("all records in live sinks", func(s harness.StreamStatus) bool { return s.Complete(b.Count()) && s.Sink("db").State == "live" })
	b.stop() // flushes the quarantine
	got := harness.Query[string](b, b.dsn, fmt.Sprintf(`select coalesce((select coalesce(%s, 'null') from orders where __kafka_offset * 2 + __kafka_partition = n), '')
		from generate_series(0, %d) as n order by n`, expression, b.Count()-1))
	for _, r := range harness.Quarantine(b, b.quarantine, "s") {
		_, cause, _ := strings.Cut(*r.Detail, ": function ")
		if n := 2*r.Offset + int64(r.Partition); !strings.HasSuffix(got[n], cause) || r.Reason != "dq" || r.Sink != "db" {
			got[n] += r.Reason + " " + cause
		}
	}
	if !slices.Equal(got, want) {
		b.Errorf("got  %q\nwant %q", got, want)
	}
}

// buildExample runs the build command that an example's own comment gives.
func buildExample(t *testing.T, name, compiler string, run func(args ...string) error) (module string) {
	source, err := os.ReadFile(functionExamples + name)
	harness.Must(t, err)
	_, command, _ := strings.Cut(string(source), "  "+compiler+" ")
	command, _, _ = strings.Cut(command, "\n")
	module = filepath.Join(harness.Dir(t), "module.wasm")
	harness.Must(t, run(append(strings.Fields(strings.Replace(strings.TrimSuffix(command, name), "-o mask.wasm", "", 1)), "-o", module, functionExamples+name)...))
	return module
}

// spin is a later version of mask. It loops forever on a text that starts with an exclamation mark, and counts its calls.
const spin = `static char calls = '0';
__attribute__((export_name("mask"))) int mask(volatile char *text, int size, int *result) {
    while (text[0] == '!') {}
    text[0] = ++calls, result[0] = (int)text, result[1] = size;
    return 0;
}
__attribute__((export_name("luhn"))) int luhn(char *text, int size) { return 0; }`

func TestFunctionsInC_Long(t *testing.T) {
	t.Parallel()
	clang := func(args ...string) error { return servers.Clang(t.Context(), args...) }
	module := buildExample(t, "mask.c", "clang-22", clang)
	b := layFunctions(t, idAndText, "select case when luhn(text) then 'card' else mask(text) end as masked from s",
		map[string]any{"name": "mask", "wasm": module, "takes": []string{"text"}, "returns": "text"},
		map[string]any{"name": "luhn", "wasm": module, "takes": []string{"text"}, "returns": "boolean"})
	b.produceTexts("maria@example.com", "ürsülä@exämple.com", "4111 1111 1111 1111", "4111 1111 1111 1112", "", "!a@b")
	want := []string{"m****@example.com", "ü*****@exämple.com", "card", "dq mask: not an email address", "null", "!*@b"}
	b.node.Start()
	b.expect("masked", want...)

	// The earlier records are written again, with the module that the file no longer has.
	source := filepath.Join(harness.Dir(t), "spin.c")
	harness.Must(t, os.WriteFile(source, []byte(spin), 0o600))
	harness.Must(t, clang("--target=wasm32", "-O2", "-nostdlib", "-Wl,--no-entry", "-o", module, source))
	harness.Exec(t, b.dsn, "drop schema public cascade; create schema public")
	b.produceTexts("aa", "!b", "cc", "dd")
	b.node.Start()
	b.expect("masked", append(want, "1a", "dq mask: it ran out of fuel (50000000 units)", "1c", "1d")...)
	if code, printed := b.node.Ask("audit", "--values"); code != 0 {
		t.Errorf("audit exits with code %d: %s", code, printed)
	}
}

// inV8 calls the unchanged module in Node.js, in a new instance for each text.
const inV8 = `
const fs = require("fs"), module_ = new WebAssembly.Module(fs.readFileSync(process.argv[1]));
console.log(JSON.stringify(JSON.parse(fs.readFileSync(0)).map(text => {
  const {memory, iban} = new WebAssembly.Instance(module_).exports, result = memory.grow(1) * 65536;
  const status = iban(result + 8, Buffer.from(memory.buffer).write(text, result + 8), result);
  const [at, size] = new Uint32Array(memory.buffer, result, 2);
  return (status ? "dq iban: " : "") + Buffer.from(memory.buffer, at, size);
})))`

func TestFunctionInRust_Long(t *testing.T) {
	t.Parallel()
	module := buildExample(t, "iban.rs", "rustc", func(args ...string) error { return servers.Rustc(t.Context(), args...) })
	texts, dice := []string{"de89370400440532013000", "DE88 3704 0044 0532 0130 00", "DE89", "DE89-3704-0044-0532", strings.Repeat("ä", 30_000)}, rand.New(rand.NewPCG(1, 2))
	for range 12 { // one of the check digits is right for each account
		account := fmt.Sprintf("%c%c %0*d", 'a'+dice.IntN(26), 'A'+dice.IntN(26), 10+dice.IntN(20), dice.Int64N(1e10))
		for check := range 97 {
			texts = append(texts, fmt.Sprintf("NL%02d%s", check, account))
		}
	}
	input, err := json.Marshal(texts)
	harness.Must(t, err)
	node := exec.CommandContext(t.Context(), "node", "-e", inV8, module)
	node.Stdin, node.Stderr = strings.NewReader(string(input)), os.Stderr
	output, err := node.Output()
	harness.Must(t, err)
	var want []string
	if harness.Must(t, json.Unmarshal(output, &want)); want[0] != "DE89 3704 0044 0532 0130 00" || want[1] != "dq iban: wrong check digits" {
		t.Fatalf("the example gives %q", want[:2])
	}
	b := layFunctions(t, idAndText, "select iban(text) as iban from s", map[string]any{"name": "iban", "wasm": module, "takes": []string{"text"}, "returns": "text"})
	b.produceTexts(texts...)
	b.node.Start()
	b.expect("iban", want...)
}

// probe reports what a Go function can reach, and exercises the runtime.
const probe = `package main

import ("os"; "runtime"; "time")

var kept [][]byte

//go:wasmexport probe
func probe(what string) int64 {
	switch what {
	case "clock":
		return time.Now().UnixNano()
	case "environment":
		return int64(len(os.Environ()))
	case "file":
		if _, err := os.ReadDir("/"); err != nil {
			return -1
		}
	case "garbage":
		for range 100 {
			kept = append(kept[:0], make([]byte, 1<<18))
		}
		runtime.GC()
	case "leak":
		for {
			kept = append(kept, make([]byte, 1<<20))
		}
	case "panic":
		panic(what)
	}
	kept = append(kept, nil)
	return int64(len(kept))
}

func main() {}`

func TestFunctionsInGo_Long(t *testing.T) {
	t.Parallel()
	dir := harness.Dir(t)
	build := func(source string) string {
		module := filepath.Join(dir, filepath.Base(source)+".wasm")
		compiler := exec.CommandContext(t.Context(), "go", "build", "-buildmode=c-shared", "-ldflags=-s", "-o", module, source)
		compiler.Env, compiler.Stderr = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm"), os.Stderr
		harness.Must(t, compiler.Run())
		return module
	}
	harness.Must(t, os.WriteFile(filepath.Join(dir, "probe.go"), []byte(probe), 0o600))
	example := build(functionExamples + "contact.go")
	b := layFunctions(t, idAndText,
		"select case when id < 4 then contact(text) ->> 'name' when id = 4 then words(text)::text else probe(text)::text end as result from s",
		map[string]any{"name": "contact", "wasm": example, "takes": []string{"text"}, "returns": "json"},
		map[string]any{"name": "words", "wasm": example, "takes": []string{"text"}, "returns": "integer"},
		map[string]any{"name": "probe", "wasm": build(filepath.Join(dir, "probe.go")), "takes": []string{"text"}, "returns": "bigint"})
	b.produceTexts("Maria <maria@example.com>", "=?utf-8?q?J=C3=B6rg?= <j@example.com>", "maria", "", strings.Repeat("wörd, ", 1000),
		"clock", "environment", "file", "garbage", "leak", "panic", "state", "state")
	b.node.Start()
	b.expect("result", "Maria", "Jörg", "dq contact: not an email address", "null", "1000",
		"1", "0", "-1", "2", "dq probe: it ran out of memory (16384 KiB)", "dq probe: it trapped: unreachable", "1", "1")
	if code, printed := b.node.Ask("audit", "--values"); code != 0 {
		t.Errorf("audit exits with code %d: %s", code, printed)
	}
}

func startSidecar(t *testing.T, env []string, script string, args ...string) *servers.Sidecar {
	s, err := servers.StartSidecar(t.Context(), env, script, args...)
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, s.Close()) })
	return s
}

// customers has all ids but those that end in 7.
const customers = `
import sqlite3, sys
with sqlite3.connect(sys.argv[1]) as db:
    db.execute("create table customers (id integer primary key, name text, tier text)")
    db.executemany("insert into customers values (?, ?, ?)", [(n, f"Søren {n}", ["gold", None][n % 2]) for n in range(1000) if n % 10 != 7])
print("null")`

func TestSidecarOutageDelaysOnlyItsOwnSinks_Long(t *testing.T) {
	t.Parallel()
	dir := harness.Dir(t)
	certificates, err := servers.MakeCertificates(dir)
	harness.Must(t, err)
	database := filepath.Join(dir, "customers.db")
	harness.Must(t, servers.PythonJSON(t.Context(), customers, nil, new(any), database))
	sidecar := startSidecar(t, []string{"SIDECAR_TOKEN=s3cret"}, functionExamples+"enrich.py", "--tls", certificates.Server, certificates.Server, database)
	flight := map[string]any{"to": "grpc+tls://" + sidecar.Address(), "token": "wr0ng", "tls": map[string]any{"ca_file": certificates.CA}, "timeout": "3s", "max_rows": 16}
	b := layFunctions(t, idAndText, "select id, (customer(id)).* from s",
		map[string]any{"name": "customer", "flight": flight, "takes": []string{"bigint"}, "returns": "struct(name text, tier text)"})
	outage := func(state, cause string) {
		t.Helper()
		before := b.Count()
		b.produceTexts(make([]string, 50)...)
		b.await("the other sink to continue, and the cause "+cause, func(s harness.StreamStatus) bool {
			db := s.Sink("db")
			return s.Sink("all").Covers(b.Count()) && s.Sink("all").State == "live" && db.State == state && strings.Contains(db.LastError, cause) && db.Covers(before)
		})
	}
	caughtUp := func() {
		t.Helper()
		b.await("the sink to catch up", func(s harness.StreamStatus) bool { return s.Complete(b.Count()) && s.Sink("db").State == "live" })
	}

	b.node.Start()
	outage("blocked", "check flight.token")
	if b.stop(); strings.Contains(b.node.Log(), "wr0ng") {
		t.Error("the log has the token")
	}
	flight["token"] = "s3cret"
	b.node.Start()
	caughtUp()

	harness.Must(t, sidecar.Kill())
	outage("waiting", "Unavailable")
	harness.Must(t, sidecar.Start(t.Context()))
	caughtUp()

	harness.Must(t, sidecar.Pause())
	outage("waiting", "did not answer within 3s")
	b.stop()
	harness.Must(t, sidecar.Continue())
	b.node.Start()

	var want []string
	for n := range b.Count() {
		if want = append(want, fmt.Sprintf("%d Søren %d%s", n, n, []string{" gold", ""}[n%2])); n%10 == 7 {
			want[n] = "dq customer: unknown customer"
		}
	}
	b.expect("concat_ws(' ', id, name, tier)", want...)
	if code, printed := b.node.Ask("audit", "--values"); code != 6 || !strings.Contains(printed, "sidecar") {
		t.Errorf("audit exits with code %d: %s", code, printed)
	}
}

func TestSidecarForXSLT_Long(t *testing.T) {
	t.Parallel()
	sidecar := startSidecar(t, nil, functionExamples+"xslt.py", functionExamples+"invoice.xsl")
	b := layFunctions(t, map[string]any{"format": "xml", "columns": map[string]string{"id": "bigint"}}, "select id, xslt(__kafka_value) as invoice from s",
		map[string]any{"name": "xslt", "flight": map[string]any{"to": "grpc://" + sidecar.Address()}, "takes": []string{"bytea"}, "returns": "text"})
	b.produce(`<order><id>1</id><customer>A &amp; B</customer><item sku="nut" price="9.5"/><item sku="bolt" price="10"/></order>`,
		`<order><id>2</id><customer>C</customer></order>`,
		`<?xml version="1.0" encoding="ISO-8859-1"?><order><id>3</id><customer>J`+"\xf6"+`rg</customer><item sku="cog" price="1"/></order>`)
	b.node.Start()
	b.expect(`id || ' ' || rtrim(invoice, e'\n')`,
		`1 <invoice order="1" to="A &amp; B" total="19.50"><line n="1">bolt</line><line n="2">nut</line></invoice>`,
		"dq xslt: the stylesheet refused the document",
		`3 <invoice order="3" to="Jörg" total="1.00"><line n="1">cog</line></invoice>`)
}

// fickleSidecar never gives the same answer twice: it rejects some rows, and gives the others a list of n
// copies of a random number that ends in n.
const fickleSidecar = `
import random, pyarrow as pa, sidecar
def draw(_):
    n = random.randint(0, 5)
    if n == 0:
        raise sidecar.Reject("unlucky")
    return [random.randrange(10**12) * 10 + n] * n
sidecar.serve(sidecar.options("").parse_args(), "draw", pa.list_(pa.int64()), draw)`

const drawnRows = `
import collections, glob, json, sys, pyarrow.parquet as pq
rows = collections.defaultdict(list)
for f in glob.glob(sys.argv[1] + "/**/*.parquet", recursive=True):
    for r in pq.ParquetFile(f).read().to_pylist():
        rows[r["id"]].append(r["drawn"])
print(json.dumps(rows))`

const rejectedNumbers = `
import fastavro, glob, json, sys
entries = [e for f in glob.glob(sys.argv[1] + "/s/_trail/*/*.avro") for e in fastavro.reader(open(f, "rb")) if e["sink"] == sys.argv[2]]
print(json.dumps({2 * offset + e["partition"]: True for e in entries for offset in range(e["from"], e["to"])}))`

func TestSidecarAnswersAreNotMixedByKills_Long(t *testing.T) {
	t.Parallel()
	dir, lake := harness.Dir(t), harness.Dir(t)
	helper, err := os.ReadFile(functionExamples + "sidecar.py")
	harness.Must(t, err)
	harness.Must(t, os.WriteFile(filepath.Join(dir, "sidecar.py"), helper, 0o600))
	harness.Must(t, os.WriteFile(filepath.Join(dir, "fickle.py"), []byte(fickleSidecar), 0o600))
	sidecar := startSidecar(t, nil, filepath.Join(dir, "fickle.py"))
	b := layFunctions(t, idAndText, "select id, draw(id) as list from s",
		map[string]any{"name": "draw", "flight": map[string]any{"to": "grpc://" + sidecar.Address()}, "takes": []string{"bigint"}, "returns": "bigint[]"})
	b.stream.Tables = append(b.stream.Tables, harness.Table{Name: "elements", SQL: "select id, drawn from derived, unnest(list) as drawn"})
	b.stream.Sinks[1] = harness.Sink{Name: "lake", From: "elements", Parquet: &harness.Parquet{To: "file://" + lake, Roll: harness.Roll{Rows: 500, Age: "1s"}}}
	b.node = suite.Node(t, "b", b.stream).Start()
	dice := rand.New(rand.NewPCG(3, 4))
	for range 8 {
		b.produceTexts(make([]string, 1500)...)
		time.Sleep(time.Duration(dice.IntN(1200)) * time.Millisecond)
		b.node.Kill()
		b.node.Start()
	}
	b.await("all records", func(s harness.StreamStatus) bool { return s.Complete(b.Count()) })
	b.stop()
	b.expectWholeAnswers(lake)
	for _, sink := range []string{"s/db", "s/lake"} {
		if code, printed := b.node.Ask("sink", "rebuild", sink, "--allow-rejects"); code != 0 {
			t.Errorf("rebuilding %s exits with code %d: %s", sink, code, printed)
		}
	}
	b.expectWholeAnswers(lake)
}

// expectWholeAnswers requires each record to have the rows of one answer of fickleSidecar, or a reject.
func (b *functionBed) expectWholeAnswers(lake string) {
	t := b.T
	t.Helper()
	lists := map[string]map[int64][]int64{"db": {}}
	var files map[int64][]int64
	harness.Must(t, servers.PythonJSON(t.Context(), drawnRows, nil, &files, lake))
	lists["lake"] = files
	for _, row := range harness.Query[[]int64](t, b.dsn, "select id || array(select jsonb_array_elements_text(to_jsonb(list))::bigint) from orders") {
		lists["db"][row[0]] = append(lists["db"][row[0]], row[1:]...)
	}
	for sink, rows := range lists {
		var rejected map[int64]bool
		harness.Must(t, servers.PythonJSON(t.Context(), rejectedNumbers, nil, &rejected, strings.TrimPrefix(b.raw, "file://"), sink))
		for id := range b.Count() {
			if list := rows[id]; len(list) == 0 && !rejected[id] || len(list) > 0 && !slices.Equal(list, slices.Repeat(list[:1], int(list[0]%10))) {
				t.Fatalf("sink %s has %v for record %d, which is rejected: %v", sink, list, id, rejected[id])
			}
		}
	}
}
