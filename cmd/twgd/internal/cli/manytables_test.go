package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

// manyTables is a stream with a Delta table per topic, in buckets in memory. Topics that differ only after an
// underscore share a table.
type manyTables struct {
	*lab
	topics    []string
	raw, lake *storetest.FaultBucket
	declared  []string
	options   string // further ones of the sink, each after a comma
	decoding  string // the same for decode.value
	records   int
	renames   string // the rules of rename_topic
	query     string // of a derived table that the sink takes
	tables    string // instead of query, the stream's tables; the sink takes the one named derived
	retain    string // further options of raw, each after a comma
	sink      string // replaces the Delta sink's kind and options

	killedOutput lockedText // of the last killApply
}

func newManyTables(t *testing.T, topics ...string) *manyTables {
	return newManyTablesWith(t, "", topics...)
}

// newManyTablesWith gives the sink further options.
func newManyTablesWith(t *testing.T, options string, topics ...string) *manyTables {
	t.Parallel()
	m := &manyTables{options: options, renames: `{match: "_.*"}`, lab: newLab(t, kfake.SeedTopics(1, topics...)), topics: topics, raw: storetest.NewFaultBucket(), lake: storetest.NewFaultBucket()}
	m.load("", topics...)
	return m
}

// load gives each of some topics a record with further fields, and returns the new data files.
func (m *manyTables) load(more string, topics ...string) (files []string) {
	m.Helper()
	before := m.lake.Keys()
	for _, topic := range topics {
		m.records++
		m.must(m.client.ProduceSync(m.Context(), &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, `{"id":%d%s}`, m.records, more)}).FirstErr())
	}
	m.run(exit.Done, "run --once")
	return slices.DeleteFunc(m.lake.Keys(), func(key string) bool { return slices.Contains(before, key) || strings.Contains(key, "_delta_log") })
}

func (m *manyTables) loseFiles(topics ...string) {
	m.Helper()
	for _, key := range m.load("", topics...) {
		m.must(m.lake.Delete(m.Context(), key))
	}
}

func (m *manyTables) execute(ctx context.Context, command string, out io.Writer) (code int) {
	file := filepath.Join(m.dir, "twgd.yaml")
	var table, from string
	if m.query != "" {
		table = fmt.Sprintf("{name: derived, sql: %q}", m.query)
		from = "from: derived, "
	}
	if m.tables != "" {
		table = m.tables
		from = "from: derived, "
	}
	sink := cmp.Or(m.sink, fmt.Sprintf(`delta: {to: "s3://lake/{topic}", rename_topic: [%s]%s}`, m.renames, m.options))
	draft := filepath.Join(m.TempDir(), "twgd.yaml") // a command that runs beside this one must never read half a file
	m.must(os.WriteFile(draft, fmt.Appendf(nil, `version: 2
node: {id: one, data_dir: %s/one, http: "127.0.0.1:0"}
streams:
  - name: s
    source: {kafka: {brokers: [%q], partitions: {%s: [0]}}}
    raw: {to: "s3://raw", flush: {age: 10ms}%s}
    decode: {value: {format: json, others: infer, columns: {%s}%s}}
    tables: [%s]
    sinks: [{name: lake, %s%s}]
`, m.dir, m.broker.ListenAddrs()[0], strings.Join(m.topics, ": [0], "), m.retain, strings.Join(m.declared, ", "), m.decoding, table, from, sink), 0o644))
	m.must(os.Rename(draft, file))
	cmd := standard.root()
	cmd.SetArgs(append(strings.Fields(command), "-c", file))
	cmd.SetOut(out)
	cmd.SetErr(out)
	return report(out, cmd.ExecuteContext(objstore.WithOpener(ctx, m.open)))
}

func (m *manyTables) open(location *url.URL) objstore.Bucket {
	if location.Host == "raw" {
		return m.raw
	}
	return m.lake
}

func (m *manyTables) run(code int, command string, texts ...string) {
	m.Helper()
	var out lockedText
	got := m.execute(m.Context(), command, &out)
	if lacks := func(text string) bool { return !strings.Contains(out.text.String(), text) }; got != code || slices.ContainsFunc(texts, lacks) {
		m.Fatalf("twgd %s ends with %d, want %d and %q:\n%s", command, got, code, texts, &out.text)
	}
}

// lockedText collects the output of a command and of its goroutines.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// killApply runs an apply whose buckets refuse everything after some writes. It reports whether that has happened.
// The apply may still release its hold on the stream, because the next one would otherwise wait for 30 seconds.
func (m *manyTables) killApply(writes int64, flags ...string) bool {
	ctx, cancel := context.WithCancel(m.Context())
	defer cancel()
	var count atomic.Int64
	for _, b := range []*storetest.FaultBucket{m.raw, m.lake} {
		b.Fault(func(c storetest.Call) (none storetest.Fault) {
			if strings.Contains(c.Key, "/_rebuild/control/") || strings.HasSuffix(c.Key, "/heartbeat.json") {
				return none
			}
			if c.Op == "create" || c.Op == "replace" || c.Op == "delete" {
				count.Add(1)
			}
			if count.Load() <= writes {
				return none
			}
			cancel()
			return storetest.Refuse
		})
		defer b.Fault(nil)
	}
	m.killedOutput.text.Reset()
	m.execute(ctx, "apply --yes "+strings.Join(flags, " "), &m.killedOutput)
	return count.Load() > writes
}

// untouched returns a function that fails if a file of some tables has since been added, changed or deleted.
func (m *manyTables) untouched(tables ...string) func() {
	files := func() map[string]string {
		all := map[string]string{}
		for _, key := range m.lake.Keys() {
			if table, _, _ := strings.Cut(key, "/"); slices.Contains(tables, table) {
				all[key] = string(m.lake.Get(key))
			}
		}
		return all
	}
	before := files()
	return func() {
		m.Helper()
		if now := files(); len(before) == 0 || !maps.Equal(before, now) {
			m.Fatalf("the tables had %q, and have %q", slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(now)))
		}
	}
}

// complete checks that nothing is pending, and that each record has one row with the right values.
func (m *manyTables) complete() {
	m.Helper()
	m.run(exit.Done, "plan --check", "Nothing to do")
	m.run(exit.Done, "audit --values", fmt.Sprintf(" %d rows compared with raw, 0 differences", m.records))
}

// killAtEachWrite causes some work for the table sales again and again, and kills its apply one write later each time.
func killAtEachWrite(t *testing.T, cause func(*manyTables)) {
	m := newManyTables(t, "sales_eu", "sales_us", "users", "items")
	untouched := m.untouched("users", "items")
	for writes, killed := int64(0), true; killed; writes++ {
		t.Logf("killed after %d writes", writes)
		cause(m)
		killed = m.killApply(writes)
		m.run(exit.Done, "apply --yes")
		untouched()
		m.complete()
	}
}

func TestKilledRepairTouchesNoOtherTable_Slow(t *testing.T) {
	killAtEachWrite(t, func(m *manyTables) { m.loseFiles("sales_eu") })
}

func TestKilledChangeOfTypeTouchesNoOtherTable_Slow(t *testing.T) {
	killAtEachWrite(t, func(m *manyTables) {
		field := fmt.Sprint("code", len(m.declared))
		m.load(fmt.Sprintf(`,%q:7`, field), "sales_eu")
		m.declared = append(m.declared, field+": text")
	})
}

func TestPlanNamesTheFirstOfManyDamagedTables_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b", "c", "d", "e", "f", "g", "h")
	untouched := m.untouched("b")
	m.loseFiles("a", "c", "d", "e", "f", "g", "h")
	m.run(exit.Done, "apply --yes", "rewrite up to 14 records",
		"affects 7 of 8 tables: s3://lake/a, s3://lake/c, s3://lake/d, s3://lake/e, s3://lake/f and 2 more\n", "14 rows rewritten")
	untouched()
	m.complete()
}

func TestDroppedTableIsFilledBesideARepair_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b", "c")
	untouched := m.untouched("c")
	m.loseFiles("a")
	for _, key := range m.lake.Keys() {
		if strings.HasPrefix(key, "b/") {
			m.must(m.lake.Delete(m.Context(), key))
		}
	}
	m.run(exit.Done, "apply --yes", "affects 2 of 3 tables: s3://lake/a, s3://lake/b\n", "3 rows rewritten")
	untouched()
	m.complete()
}

func TestNewTypeRewritesAllTablesAfterAnEditOfOnlyNewRows_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b")
	m.load(`,"code":7`, "a")
	m.declared = []string{"note: text"}
	m.run(exit.Done, "apply --yes --new-rows-only")
	m.declared = append(m.declared, "code: text")
	m.run(exit.Done, "apply --yes", "3 rows rewritten")
	m.complete()
}

func TestEditOfColumnOptionsRewritesOnlyTheTablesWithValues_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b", "c")
	m.declared = []string{"at: timestamp"}
	m.decoding = ", column_options: {at: {epoch: ms, empty_as_null: true}}"
	m.run(exit.Done, "apply --yes")
	m.load(`,"at":1700000000`, "a")
	m.load(`,"at":""`, "b")
	m.load("", "c")
	untouched := m.untouched("b", "c")
	m.decoding = ", column_options: {at: {epoch: s, empty_as_null: true}}"
	m.run(exit.Done, "apply --yes", "affects 1 of 3 tables: s3://lake/a\n", "2 rows rewritten")
	untouched()
	m.complete()

	// Table b has only nulls, but one of them would now be rejected.
	m.decoding = ", column_options: {at: {epoch: s}}"
	m.run(exit.Done, "apply --yes --allow-loss", "5 rows rewritten, 1 record rejected (1 had a row)")
}

func TestNewTypeOfADeclaredColumnSkipsTheTablesWithoutIt_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b")
	untouched := m.untouched("b")
	m.declared = []string{"code: bigint"}
	m.run(exit.Done, "apply --yes", "affects 0 of 2 tables")
	m.load(`,"code":7`, "a")
	m.declared = []string{"code: text"}
	m.run(exit.Done, "apply --yes", "affects 1 of 2 tables: s3://lake/a\n", "2 rows rewritten")
	untouched()
	m.complete()
}

func TestPlanReadsEachDeltaLogEntryOnce_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b", "c")
	for range 4 {
		m.load("", m.topics...)
	}
	var mu sync.Mutex
	reads := map[string]int{}
	m.lake.Fault(func(c storetest.Call) (none storetest.Fault) {
		mu.Lock()
		defer mu.Unlock()
		if strings.HasPrefix(c.Op, "read") {
			reads[c.Key]++
		}
		return none
	})
	m.run(exit.Done, "plan --check")
	for _, table := range m.topics {
		entries := slices.DeleteFunc(m.lake.Keys(), func(key string) bool {
			return !strings.HasPrefix(key, table+"/_delta_log/0") || !strings.HasSuffix(key, ".json")
		})
		slices.Sort(entries)
		if len(entries) < 5 {
			t.Fatalf("table %s has only the entries %q", table, entries)
		}
		for _, key := range entries[:len(entries)-1] { // the last one shows whether the table is still the same
			if reads[key] != 1 {
				t.Errorf("%s was read %d times", key, reads[key])
			}
		}
	}
}
