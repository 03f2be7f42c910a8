package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/tables"
)

// derivedLake writes a configuration whose Parquet sink takes the table t.
func (l *lab) derivedLake(table string) string {
	l.Helper()
	file := l.decoding("one", "{format: json, columns: {n: bigint, list: json}}", "")
	l.edited(file, "    sinks: [{name: lake,", "    tables: [{name: elements, sql: 'select n, j::text::bigint as e from orders, unnest(json_elements(list)) as j'}, {name: t, "+table+"}]\n    sinks: [{name: lake, from: t,")
	return file
}

// auditsAs checks that counting rows and comparing values both pass with these counts for the table.
func (l *lab) auditsAs(file string, want tables.Counts) {
	l.Helper()
	for _, flag := range []string{"--rows", "--values"} {
		r := decode[[]audit.Report](l, exit.Done, "audit", "-c", file, flag)[0]
		if len(r.Tables) == 0 || !reflect.DeepEqual(r.Tables[len(r.Tables)-1].Counts, want) || r.Values != nil && r.Values.Rows != want.Written {
			l.Errorf("audit %s: got %+v and %+v, want %+v", flag, r.Tables, r.Values, want)
		}
	}
}

func (l *lab) produceNumbers(numbers ...int) {
	l.Helper()
	var values []string
	for _, n := range numbers {
		values = append(values, fmt.Sprintf(`{"n": %d, "list": [%[1]d, 10, 20]}`, n))
	}
	l.produce(values...)
}

func TestEditedQueryAppliesFromAnOffsetUntilRebuilt_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select e from elements where n > 5", expect: {small: e < 100}`)
	l.produceNumbers(1, 2)
	stop := l.start(file)
	l.covered(2)
	if files := l.parquet(); len(files) != 0 {
		t.Fatalf("got %q for records that are filtered out", files)
	}
	l.produceNumbers(6, 100)
	l.covered(4)
	l.wants(exit.Done, []string{"use --rows"}, "audit", "-c", file)
	l.auditsAs(file, tables.Counts{Written: 3, Filtered: 6, Rejected: 1, Rules: map[string]int64{"small": 1}})

	l.edited(file, "n > 5", "n < 5 and e <> 10")
	l.wants(exit.Refused, []string{"applies other queries", "twgd reload"}, "sink", "rebuild", "-c", file, "orders/lake")
	l.auditsAs(file, tables.Counts{Written: 3, Filtered: 6, Rejected: 1, Rules: map[string]int64{"small": 1}})
	l.wants(exit.Done, nil, "reload", "-c", file)
	l.wants(exit.Done, []string{"4 rows rebuilt (1 previously rejected)"}, "sink", "rebuild", "-c", file, "orders/lake")
	l.produceNumbers(3, 7)
	l.covered(6)
	l.auditsAs(file, tables.Counts{Written: 6, Filtered: 12})
	l.wants(exit.Done, nil, "audit", "-c", file, "--strict")

	l.edited(file, "select e from", "select e, n * 2 as twice from")
	l.edited(file, "n < 5 and e <> 10", "n <> 100")
	l.wants(exit.Done, nil, "reload", "-c", file)
	l.produceNumbers(8)
	l.covered(7)
	l.auditsAs(file, tables.Counts{Written: 9, Filtered: 12})
	if r := decode[pipeline.RebuildResult](l, exit.Done, "sink", "rebuild", "-c", file, "orders/lake"); r.Sinks[0].Rows != 18 || r.Sinks[0].Filtered != 1 {
		t.Errorf("got %+v, want 18 rows and one filtered record", r.Sinks)
	}
	l.auditsAs(file, tables.Counts{Written: 18, Filtered: 3})
	stop()

	l.hidden(l.parquet()[0], func() { l.wants(exit.Audit, []string{"has lost [0, "}, "audit", "-c", file) })
	l.edited(file, "from: t,", "")
	l.wants(exit.Refused, []string{"has rows of a derived table"}, "run", "-c", file, "--once")
}

func TestAuditNoticesRowsOfAnotherPlan_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select e + 1 as v from elements where e <> 10"`)
	l.produceNumbers(1)
	l.wants(exit.Done, nil, "run", "-c", file, "--once")
	old, err := os.ReadFile(l.parquet()[0])
	l.must(err)
	l.edited(file, "e + 1 as v from elements where e <> 10", "e + 2 as v from elements where e <> 20")
	l.wants(exit.Done, nil, "sink", "rebuild", "-c", file, "orders/lake")
	l.must(os.WriteFile(l.parquet()[0], old, 0o644))
	l.wants(exit.Audit, []string{"column v: raw has 3, the sink has 2", "the query of its range does not yield it", "the record has no row"}, "audit", "-c", file, "--values")

	plans, err := filepath.Glob(l.dir + "/raw/orders/_plans/*.json")
	l.must(err)
	l.edited(file, "e + 2", "e + 3")
	for _, plan := range plans {
		l.must(os.Remove(plan))
	}
	l.wants(exit.Audit, []string{"INCOMPLETE", "were not counted", "is missing", "unrepaired: "}, "audit", "-c", file, "--rows")
	l.wants(exit.Done, []string{"2 rows rebuilt"}, "sink", "rebuild", "-c", file, "orders/lake")
	l.auditsAs(file, tables.Counts{Written: 2, Filtered: 1})
}

func TestCorrectedQueryTakesOverBlockedRecords_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select n, amuont from orders"`)
	l.edited(file, "list: json}", "list: json}, others: infer")
	l.produce(`{"n": 1, "amount": 2}`)
	stop := l.start(file)
	l.until("the sink is blocked", func() bool { return l.status().Sinks[0].State == "blocked" })
	l.wants(exit.Done, []string{`did you mean "amount"?`}, "status", "-c", file)
	stop()
	l.edited(file, "amuont", "amount")
	l.start(file)
	l.covered(1)
	l.auditsAs(file, tables.Counts{Written: 1})
}

func TestForgetRemovesDerivedRows_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select e from elements where n > 5"`)
	l.produceNumbers(1)
	l.start(file)
	l.covered(1) // without a file, which is not a missing one
	l.produceNumbers(6, 7)
	l.covered(3)
	l.wants(exit.Done, []string{"2 records were removed from raw, and their rows from the sinks: lake 3"}, "forget", "-c", file, "--key", "k0", "--yes")
	l.auditsAs(file, tables.Counts{Written: 3})
}

func TestDuplicatesOfARecordThatFailsARuleAreNoFinding_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select e from elements", expect: {small: e < 100}`)
	file = l.clustered(l.deduped(file, "    contract: {unique: true}\n    dedup: {mode: drop, on: value}\n"))
	l.start(file)
	l.leads()
	l.produceNumbers(1, 100, 1, 100)
	l.covered(4)
	l.wants(exit.Done, []string{"dq 1, duplicate 2"}, "audit", "-c", file)
	l.auditsAs(file, tables.Counts{Written: 3, Rejected: 1, Rules: map[string]int64{"small": 1}})
}

func TestDerivedTableWithoutRaw_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.soleConfig("state", "", "1s")
	l.edited(file, "    sinks: [{name: lake,", `    decode: {value: {format: json, columns: {n: bigint}}}
    tables: [{name: t, sql: "select n from orders where n > 5"}]
    sinks: [{name: lake, from: t,`)
	l.produceNumbers(1, 2)
	l.wants(exit.Done, nil, "run", "-c", file, "--once")
	l.produceNumbers(3, 6)
	l.wants(exit.Done, nil, "run", "-c", file, "--once")
	l.edited(file, "n > 5", "n < 5")
	l.produceNumbers(4, 7, 8)
	l.wants(exit.Done, nil, "run", "-c", file, "--once")
	l.auditsAs(file, tables.Counts{Written: 2, Filtered: 5})
}

func TestQueryReadsAFieldAsNullUntilItArrives_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select n, coupon, coalesce(discount, 1) / 2 as half from orders", warn: {has_coupon: coupon is not null}`)
	l.edited(file, "list: json}", "list: json}, others: infer")
	l.produce(`{"n": 1}`)
	stop := l.start(file)
	l.until("the sink has the row", func() bool { all := l.status().Tables; return len(all) > 1 && all[1].Written == 1 })
	l.wants(exit.Incomplete, []string{"has not arrived yet", `has no column "coupon"`}, "validate", "-c", file, "--connect")
	l.produce(`{"n": 2, "coupon": "SPRING", "discount": 3}`)
	l.until("the sink has both rows", func() bool { return l.status().Tables[1].Written == 2 })
	const warned = "table t kept 1 record that broke rule has_coupon"
	l.wants(exit.Done, []string{warned, "table t read field coupon as null in 1 record"}, "status", "-c", file)
	l.wants(exit.Done, []string{"0 differences", warned}, "audit", "-c", file, "--values", "--strict")
	if _, metrics := l.get("/metrics"); !strings.Contains(metrics, `twg_table_warned_records_total{rule="has_coupon",sink="lake",stream="orders",table="t"} 1`+"\n") {
		t.Errorf("the metrics do not count the record:\n%s", metrics)
	}
	stop()
	for _, line := range []string{`msg="a record breaks a rule, and is kept" stream=orders sink=lake table=t rule=has_coupon`,
		`check its spelling" stream=orders sink=lake table=t field=coupon`, `check its spelling" stream=orders sink=lake table=t field=discount`} {
		if n := strings.Count(l.lines.String(), line); n != 1 {
			t.Errorf("the log has %d lines with %s", n, line)
		}
	}
}

func TestReloadWarnsOfAQueryThatDoesNotFit(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select e from elements"`)
	l.start(file)
	l.edited(file, "select e from", "select e + 1 as v from")
	if out := l.wants(exit.Done, []string{"in effect"}, "reload", "-c", file); strings.Contains(out, "will block") {
		t.Errorf("got %q for a valid query", out)
	}
	l.edited(file, "e + 1", "ee + 1")
	l.wants(exit.Done, []string{"warning: ", `has no column "ee"`, "will block"}, "reload", "-c", file)
}

func TestRebuildFollowsARemovedOrAddedFrom_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select n from orders where n > 5"`)
	l.edited(file, "from: t, parquet: {", "from: t, parquet: {rows: typed, ")
	l.produceNumbers(1, 6)
	l.wants(exit.Done, nil, "run", "-c", file, "--once")
	l.edited(file, "{name: lake, from: t,", "{name: lake,")
	l.wants(exit.Done, []string{"2 rows rebuilt"}, "sink", "rebuild", "-c", file, "orders/lake")
	l.wants(exit.Done, []string{"2 rows compared"}, "audit", "-c", file, "--values")
	l.edited(file, "{name: lake,", "{name: lake, from: t,")
	l.wants(exit.Done, []string{"1 row rebuilt"}, "sink", "rebuild", "-c", file, "orders/lake")
	l.auditsAs(file, tables.Counts{Written: 1, Filtered: 1})
}

func TestRebuildIsRefusedWhileANodeHasOtherFunctions_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select e from elements"`)
	l.edited(file, "    tables:", `    functions: [{name: f, takes: [bigint], returns: bigint, flight: {to: "grpc://127.0.0.1:1"}}]`+"\n    tables:") // never called
	l.produceNumbers(1)
	l.start(file)
	l.covered(1)
	l.wants(exit.Done, []string{"3 rows rebuilt"}, "sink", "rebuild", "-c", file, "orders/lake")
	l.edited(file, "returns: bigint", "returns: text")
	l.wants(exit.Refused, []string{"applies other queries"}, "sink", "rebuild", "-c", file, "orders/lake")
}

func TestRetypeRebuildsADerivedTable(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.derivedLake(`sql: "select v from orders"`)
	l.edited(file, "list: json}", "list: json}, others: infer")
	l.produce(`{"v": 1}`, `{"v": "x"}`)
	l.wants(exit.Done, nil, "run", "-c", file, "--once")
	l.wants(exit.Done, []string{"2 rows rebuilt"}, "columns", "retype", "-c", file, "--column", "v", "--type", "text")
	l.auditsAs(file, tables.Counts{Written: 2})
}

func TestAuditComparesNestedDerivedValues(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	schema := filepath.Join(l.dir, "order.avsc")
	l.must(os.WriteFile(schema, []byte(`{"type": "record", "name": "O", "fields": [{"name": "m", "type": {"type": "map", "values": "long"}},
		{"name": "l", "type": {"type": "array", "items": {"type": "record", "name": "I", "fields": [{"name": "f", "type": "float"}, {"name": "s", "type": "string"}]}}}]}`), 0o644))
	file := l.decoding("one", `{format: avro, schema: "file://`+schema+`"}`, "")
	l.edited(file, "    sinks: [{name: lake,", "    tables: [{name: t, sql: 'select m, l, l[1] as v from orders'}]\n    sinks: [{name: lake, from: t,")
	l.produce("\x02\x02k\x0e\x00" + "\x04\xcd\xcc\xcc\x3d\x02a\xcd\xcc\xcc\x3d\x02b\x00") // {k: 7}, [{0.1, a}, {0.1, b}]
	l.wants(exit.Done, nil, "run", "-c", file, "--once")
	l.auditsAs(file, tables.Counts{Written: 1})
	old, err := os.ReadFile(l.parquet()[0])
	l.must(err)
	l.edited(file, "l[1]", "l[2]")
	l.wants(exit.Done, nil, "sink", "rebuild", "-c", file, "orders/lake")
	l.must(os.WriteFile(l.parquet()[0], old, 0o644))
	l.wants(exit.Audit, []string{`column v: at .s raw has "b", the sink has "a"`}, "audit", "-c", file, "--values")
}
