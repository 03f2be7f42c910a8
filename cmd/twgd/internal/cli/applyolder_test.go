package cli

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks"
)

// newOldRowLab returns a stream with a Parquet and a Delta sink, which take a query. Raw no longer has the record old,
// but has at least one copy of recent.
func newOldRowLab(t *testing.T, columns, query, old, recent string) *restoreLab {
	l := newRestoreLab(t, false)
	l.must(os.WriteFile(l.file, fmt.Appendf(nil, `
version: 2
node: {id: one, data_dir: %[1]s/node, http: "127.0.0.1:0"}
streams:
  - name: orders
    source: {files: {from: "file://%[1]s/in", shards: 1}}
    raw: {retain: 1ms, to: "file://%[1]s/raw", flush: {age: 10ms}}
    decode: {value: {format: json, columns: {%[2]s}}}
    tables: [{name: clean, sql: %[3]q}]
    sinks:
      - {name: lake, from: clean, parquet: {to: "file://%[1]s/lake", rows: typed, roll: {age: 1s}}}
      - {name: delta, from: clean, delta: {to: "file://%[1]s/delta", roll: {age: 1s}}}
`, l.dir, columns, query), 0o644))
	l.write("old", old)
	l.ok("run", "--once")
	var files int
	l.until("the record has expired", func() bool {
		files++
		l.write(fmt.Sprint("recent", files), recent)
		l.ok("run", "--once")
		return decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "-c", l.file)[0].Genesis > 0
	})
	l.edited(l.file, "retain: 1ms, ", "")
	return l
}

// oldRowHas expects a value, as JSON, in the first row of each sink.
func (l *restoreLab) oldRowHas(name, want string) {
	l.Helper()
	cfg, err := standard.loadConfig(l.file)
	l.must(err)
	r, err := pipeline.OpenRaw(l.Context(), &cfg.Streams[0])
	l.must(err)
	defer r.Close()
	partitions, err := r.Raw.Partitions(l.Context())
	l.must(err)
	for i, sinkName := range r.Config.SinkNames() {
		sink, err := r.NewSink(l.Context(), i)
		l.must(err)
		defer sink.Close()
		l.must(sink.Open(l.Context()))
		got := "nothing"
		for row, err := range sink.(sinks.RowReader).ReadRows(l.Context(), partitions[0], sinks.Prefix(1)) {
			l.must(err)
			at := slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == name })
			if at >= 0 {
				got = row.Values[at].String()
			}
		}
		if got != want {
			l.Errorf("the old row of sink %s has %s in column %s, want %s", sinkName, got, name, want)
		}
	}
}

func TestOldRowsFollowTheOptionsOfARenamedColumn_Slow(t *testing.T) {
	const record = `{"e":86400,"dueOn":"02/03/2026"}`
	l := newOldRowLab(t, "e: bigint, dueOn: text", "select e as created, dueOn as due from orders", record, record)
	l.edited(l.file, "e: bigint, dueOn: text}", "e: timestamp, dueOn: date}, column_options: {e: {epoch: s}, dueOn: {date_order: dmy}}")
	l.ok("apply", "--yes")
	l.oldRowHas("created", `"1970-01-02T00:00:00Z"`)
	l.oldRowHas("due", `"2026-03-02"`)
}

func TestOldRowsCannotFollowATypeThatTheQueryComputesWith_Slow(t *testing.T) {
	l := newOldRowLab(t, "q: bigint", "select q / 2 as half from orders", `{"q":5}`, `{"q":5}`)
	l.edited(l.file, "q: bigint", "q: double")
	l.says(exit.Refused, "add --partial", "apply", "--yes")
	l.says(exit.Done, "computes with or filters by column q", "apply", "--yes", "--partial")
	l.oldRowHas("half", "2")
	for _, sink := range []string{"lake", "delta"} {
		l.says(exit.Done, "sink "+sink+": 1 row older than raw does not follow an earlier edit: column q", "plan", "--check")
	}
}

func TestOldRowsFollowNestedTypesBetweenTextAndJSON_Slow(t *testing.T) {
	const record = `{"s":{"a":"123","b":"hi"}}`
	l := newOldRowLab(t, `s: "struct<a: text, b: json>"`, "select * from orders", record, record)
	l.edited(l.file, "a: text, b: json", "a: json, b: text")
	l.ok("apply", "--yes")
	l.oldRowHas("s", `{"a":"\"123\"","b":"hi"}`)
}

func TestOldRowsGetPlainDigitsWhenADoubleBecomesText_Slow(t *testing.T) {
	l := newOldRowLab(t, "phone: double", "select * from orders", `{"phone":4915112345678}`, `{"phone":1}`)
	l.edited(l.file, "phone: double", "phone: text")
	l.ok("apply", "--yes")
	l.oldRowHas("phone", `"4915112345678"`)
}

func TestOldCodesOutlastAQueryThatGivesTheirColumnANumber_Slow(t *testing.T) {
	l := newOldRowLab(t, "zip: text", "select zip from orders", `{"zip":"01067"}`, `{"zip":"1"}`)
	l.edited(l.file, "select zip", "select length(zip) as zip")
	l.ok("apply", "--yes", "--partial")
	l.edited(l.file, "length(zip) as ", "")
	l.ok("apply", "--yes", "--partial")
	l.oldRowHas("zip", `"01067"`)
}

func TestOldRowsGetTheirTypeBackWhenAMaskIsRemoved_Slow(t *testing.T) {
	t.Parallel()
	const mask = "replace (length(email) as email) "
	for name, removed := range map[string][]string{"from the query": {mask}, "with the query": {mask, "from: clean, ", "from: clean, ", `tables: [{name: clean, sql: "select * from orders"}]`}} {
		t.Run(name, func(t *testing.T) {
			l := newOldRowLab(t, "email: text", "select * from orders", `{"email":"a@x"}`, `{"email":"b@x"}`)
			l.edited(l.file, "from orders", mask+"from orders")
			l.ok("apply", "--yes", "--partial")
			l.oldRowHas("email", "null")
			for _, text := range removed {
				l.edited(l.file, text, "")
			}
			l.ok("apply", "--yes", "--partial")
			l.oldRowHas("email", `"a@x"`)
		})
	}
}

func TestATypeThatMostOldRowsDoNotFitIsRefused_Slow(t *testing.T) {
	const old = `{"q":"many"}`
	l := newOldRowLab(t, "q: text", "select q as n from orders", old, `{"q":null}`)
	l.edited(l.file, "q: text", "q: bigint")
	l.says(exit.Refused, "sink lake that are older than raw, 1 of 1", "apply", "--yes")
	l.says(exit.Refused, "--allow-misfits", "columns", "retype", "--column", "q")
	l.ok("apply", "--yes", "--allow-loss")
	l.oldRowHas("n", "null")

	l.edited(l.file, "q: bigint", "q: text")
	l.ok("columns", "retype", "--column", "q")
	l.oldRowHas("n", `"many"`)

	l.edited(l.file, "q: text", "q: bigint")
	l.ok("columns", "retype", "--column", "q", "--allow-misfits")
}

func TestOldRowsKeepTheQuotesOfATextThatBecomesJSON_Slow(t *testing.T) {
	l := newOldRowLab(t, "said: text", "select * from orders", `{"said":"\"hi\""}`, `{"said":"a"}`)
	l.edited(l.file, "said: text", "said: json")
	l.ok("apply", "--yes")
	l.oldRowHas("said", fmt.Sprintf("%q", `"\"hi\""`))
}
