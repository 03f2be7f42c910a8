package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestValidateTypeChecksTables(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const declared = "{format: json, columns: {id: bigint, city: text}}"
	inferred := strings.Replace(declared, "json,", "json, others: infer,", 1)
	schema := filepath.Join(l.dir, "visit.avsc")
	l.must(os.WriteFile(schema, []byte(visitSchema), 0o644))
	for _, c := range []struct {
		value, tables string
		code          int
		want          string
	}{
		{declared, `{name: a, sql: "select id + 1 as n, city from orders"}`, exit.Done, "orders: table a: ok: n bigint, city text\n"},
		{inferred, `{name: a, sql: select id from orders}`, exit.Done, "is a valid configuration"},
		{declared, "name: a\n        sql: |\n          select id\n          form orders", exit.Usage, "one.yaml:13:"},
		{declared, "name: a\n        sql: >\n          select id,\n          ctiy from orders", exit.Usage,
			`one.yaml:13:11: streams[0].tables[0].sql: table orders has no column "ctiy"; did you mean "city"? (if only some`},
		{declared, `{name: a, sql: select id from orders, expect: {big: city > 0}}`, exit.Usage, `one.yaml:10:61: streams[0].tables[0].expect.big: `},
		{"{format: avro, schema: file://" + schema + "}", `{name: a, sql: select ctiy from orders}`, exit.Usage, "did you mean \"city\"?\n"},
		{inferred, `{name: a, sql: select upper(id) as u from orders}`, exit.Usage, "one.yaml:10:31: "},
		{inferred, `{name: a, sql: select zip from orders}`, exit.Incomplete, "orders: table a: not type-checked: the columns depend on the records, and none is stored yet"},
		{inferred, "{name: a, sql: select * from orders}\n      - {name: b, sql: select zip from a}", exit.Incomplete, "  so far: " + l.dir + "/one.yaml:11:31: "},
		{inferred, "{name: a, sql: select id from orders}\n      - {name: b, sql: select zip from a}", exit.Usage, `one.yaml:11:31: streams[0].tables[1].sql: table a has no column "zip"`},
	} {
		file := l.deriving(c.value, "    tables:\n      - "+c.tables+"\n", "a")
		if out := l.wants(c.code, []string{c.want}, "validate", "-c", file); c.code != exit.Done && strings.Contains(out, "is a valid configuration") {
			t.Errorf("%s passes:\n%s", c.tables, out)
		}
		if got := decode[validation](l, c.code, "validate", "-c", file); (len(got.Problems) == 1) != (c.code == exit.Usage) || (len(got.unchecked()) == 1) != (c.code == exit.Incomplete) {
			t.Errorf("%s: %+v", c.tables, got)
		}
	}
	if _, err := os.Stat(filepath.Join(l.dir, "raw")); err == nil {
		t.Error("validate has created raw")
	}
}

func TestValidateLearnsColumnsFromTheRegistry(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	var requests atomic.Int64
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		w.Header().Set("Connection", "close")
		_ = json.NewEncoder(w).Encode(map[string]any{"id": 1, "version": 1, "schema": visitSchema})
	}))
	defer registry.Close()
	file := l.deriving("{registry: main}", "    tables: [{name: towns, sql: select upper(city) as town from orders}]\n", "towns")
	l.edited(file, "streams:", fmt.Sprintf("registries: [{name: main, confluent: {urls: [%q]}}]\nstreams:", registry.URL))
	l.wants(exit.Incomplete, []string{"the columns come from a registry; use --connect", "not all queries of orders were type-checked"}, "validate", "-c", file)
	if n := requests.Load(); n > 0 {
		t.Errorf("%d requests without --connect", n)
	}
	l.wants(exit.Done, []string{"orders: sink lake: ok\n  orders  town text  → town\norders: table towns: ok: town text\n"}, "validate", "-c", file, "--connect")
	l.edited(file, "(city)", "(ctiy)")
	l.wants(exit.Usage, []string{`did you mean "city"?`}, "validate", "-c", file, "--connect")
}

func TestValidateWarnsOfFoldedComments(t *testing.T) {
	l := newLab(t)
	for style, want := range map[string]int{">": 1, "": 1, "|": 0} {
		file := l.deriving(inferredOrders, "    tables:\n      - name: a\n        sql: "+style+"\n          select '--' as dashes,\n          total from orders -- all\n          where total > 0\n", "a")
		out := l.wants(exit.Done, nil, "validate", "-c", file)
		if strings.Count(out, "this comment") != want || strings.Count(out, "one.yaml:13:29: ") != want {
			t.Errorf("style %q: want %d warnings:\n%s", style, want, out)
		}
	}
}

func TestValidateLoadsFunctions(t *testing.T) {
	l := newLab(t)
	module := filepath.Join(l.dir, "f.wasm")
	file := l.deriving(inferredOrders, "    functions: [{name: f, wasm: "+module+", takes: [text], returns: text}]\n    tables: [{name: a, sql: select f(total::text) from orders}]\n", "a")
	l.wants(exit.Failed, []string{"no such file", "table a needs a function that cannot be loaded"}, "validate", "-c", file)
	l.must(os.WriteFile(module, []byte("not a module"), 0o644))
	l.wants(exit.Failed, []string{"cannot be loaded"}, "validate", "-c", file)
}

func TestValidateChecksQueriesWithTheLastRecordsOfTheSource(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.inferring(`select * from orders where \"kind\"::text ~ 'view'`)
	if out := l.wants(exit.Incomplete, []string{"not type-checked"}, "validate", "--connect", "-c", file); strings.Contains(out, "single quotes") {
		t.Errorf("without any column, the name is taken for a string:\n%s", out)
	}
	l.produce(`{"kind": "view"}`)
	l.wants(exit.Done, []string{"table t: ok: ", "kind text"}, "validate", "--connect", "-c", file)
	l.wants(exit.Incomplete, []string{"it does not fit the source's last records", `did you mean "kind"?`},
		"validate", "--connect", "-c", l.inferring("select knid from orders"))
}

func TestValidateComparesTheRowsOfAQueryThatChangesTheTypeOfAField_Slow(t *testing.T) {
	t.Parallel()
	l := newLabOf(t, existingIcebergSink("ts", "timestamptz"))
	l.columns = "id: bigint"
	l.others = "infer"
	l.query = `select * replace (as_timestamptz("ts", 'milliseconds') as "ts") from orders`
	l.offer(`"ts":1700000000123`)
	out := l.says(exit.Done, "validate --connect")
	if strings.Contains(out, "no records were compared") {
		t.Errorf("the record was not used:\n%s", out)
	}
}

func TestValidateChecksOptionalFieldsWithTheLastRecordsOfTheSource(t *testing.T) {
	t.Parallel()
	const unchecked = "optional fields that have not arrived"
	l := newLab(t)
	file := l.inferring(`select * replace (as_timestamptz(\"ts\", 'milliseconds') as \"ts\") from orders`)
	l.wants(exit.Done, []string{unchecked}, "validate", "--connect", "-c", file)
	l.produce(`{"ts": 1700000000123, "kind": "view"}`)
	if out := l.wants(exit.Done, []string{"kind text"}, "validate", "--connect", "-c", file); strings.Contains(out, unchecked) {
		t.Errorf("the record was not used:\n%s", out)
	}
}

func TestValidateReportsThatNoSampledRecordCanBeDecoded_Slow(t *testing.T) {
	t.Parallel()
	l := newLabOf(t, icebergSink)
	l.options = "unwrap: debezium, "
	l.offer("", "")
	l.says(exit.Failed, "validate --connect", "all sampled records of topic orders would be rejected", "set unwrap to connect or remove it")
	l.options = ""
	l.says(exit.Done, "validate --connect")
}
