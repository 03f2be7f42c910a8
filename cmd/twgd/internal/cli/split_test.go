package cli

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// splitLab splits the topic orders by the member kind of its keys.
type splitLab struct {
	*lab
	file  string
	split string // the option, as a member of a flow mapping
	raw   string // further members of that section
	rest  string // the stream's keys after decode
	sent  int
}

func newSplitLab(t *testing.T) *splitLab {
	t.Parallel()
	l := &splitLab{lab: newLab(t), split: `split: {by: "key:kind"}`, rest: `sinks: [{name: lake, delta: {to: "file://DIR/lake/{topic}", roll: {age: 1s}}}]`}
	l.file = filepath.Join(l.dir, "twgd.yaml")
	return l
}

func (l *splitLab) write() {
	text := fmt.Sprintf(`version: 2
node: {id: one, data_dir: DIR/node, http: "127.0.0.1:0"}
streams:
  - name: orders
    source: {kafka: {brokers: [%q], partitions: {orders: [0]}, %s}}
    raw: {to: "file://DIR/raw", flush: {age: 10ms}%s}
    decode: {value: {format: json, others: infer}}
    %s
`, l.broker.ListenAddrs()[0], l.split, l.raw, l.rest)
	l.must(os.WriteFile(l.file, []byte(strings.ReplaceAll(text, "DIR", l.dir)), 0o644))
}

func (l *splitLab) run(code int, line string, texts ...string) string {
	l.Helper()
	l.write()
	return l.wants(code, texts, append(strings.Fields(line), "-c", l.file)...)
}

// send produces a record for each type. Each has its offset in a field that is named after the type. "none" has no type.
func (l *splitLab) send(types ...string) {
	for _, kind := range types {
		key := fmt.Sprintf(`{"kind":%q,"id":%d}`, kind, l.sent)
		if kind == "none" {
			key = "plain"
		}
		l.sendRecord(key, fmt.Appendf(nil, `{%q:%d,"email":"p%[2]d@example.com"}`, kind, l.sent))
	}
}

func (l *splitLab) sendRecord(key string, value []byte) {
	l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Key: []byte(key), Value: value}).FirstErr())
	l.sent++
}

// hasRows checks the rows of each topic in the first sink, which an audit has compared with raw.
func (l *splitLab) hasRows(want map[string]int64) {
	l.Helper()
	report := decode[[]struct {
		Partitions []struct {
			Topic string
			Sinks []struct{ Rows struct{ Rows int64 } }
		}
	}](l.lab, exit.Done, "audit", "--rows", "--end-to-end", "-c", l.file)
	got := map[string]int64{}
	for _, p := range report[0].Partitions {
		got[p.Topic] = p.Sinks[0].Rows.Rows
	}
	if !maps.Equal(got, want) {
		l.Errorf("the rows are %v, want %v", got, want)
	}
}

// chainFiles returns the files of a topic in raw that have records.
func (l *splitLab) chainFiles(topic string) (paths []string) {
	l.must(filepath.WalkDir(filepath.Join(l.dir, "raw"), func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && strings.Contains(path, "/orders/"+topic+"~") && strings.Contains(path, ".avro") {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

func TestEachTypeGetsATableWithItsOwnColumns_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.send("placed", "paid", "none", "placed")
	l.run(exit.Done, "validate --connect")
	l.run(exit.Done, "run --once", "loaded 4 new records; all sinks are up to date")
	l.send("shipped", "placed")
	l.run(exit.Done, "run --once", "loaded 2 new records; all sinks are up to date")
	l.hasRows(map[string]int64{"orders": 1, "orders.placed": 3, "orders.paid": 1, "orders.shipped": 1})
	log, err := os.ReadFile(filepath.Join(l.dir, "lake/orders.paid/_delta_log/00000000000000000001.json"))
	l.must(err)
	if !strings.Contains(string(log), `\"name\":\"paid\"`) || strings.Contains(string(log), "placed") {
		t.Errorf("the table of one type has the schema %s", log)
	}
	l.run(exit.Done, "wait orders/lake --through "+time.Now().Add(-time.Second).Format(time.RFC3339), "is complete through")
	l.run(exit.Done, "wait orders/lake --topic orders --through "+time.Now().Add(-time.Second).Format(time.RFC3339), "omit --topic to wait for all")
	if out := l.run(exit.Done, "audit --values"); strings.Contains(out, "no longer in raw") {
		t.Errorf("the offsets before the first record of a type count as deleted:\n%s", out)
	}
	l.run(exit.Done, "sink rebuild orders/lake")
	l.run(exit.Done, "plan --check")
	l.hasRows(map[string]int64{"orders": 1, "orders.placed": 3, "orders.paid": 1, "orders.shipped": 1})
}

func TestTapShowsOnlyTheRecordsOfOneType_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.send("placed", "paid")
	l.write()
	l.start(l.file)
	l.covered(2)
	printed := make(chan string, 1)
	go func() {
		code, out, errs := l.twgd("tap", "--topic", "orders.paid", "--limit", "2", "-c", l.file)
		printed <- fmt.Sprintf("exit %d\n%s%s", code, out, errs)
	}()
	l.until("the tap has ended", func() bool {
		l.send("placed", "paid", "none")
		return len(printed) > 0
	})
	out := <-printed
	if !strings.HasPrefix(out, "exit 0\n") || strings.Count(out, `"topic":"orders.paid"`) != 2 || strings.Contains(out, "placed") || strings.Contains(out, `"none"`) {
		t.Errorf("the tap has printed:\n%s", out)
	}
}

func TestStatusCountsTheOffsetsOfASplitTopicOnce_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.send("a", "b", "a", "b", "a", "b")
	l.write()
	l.start(l.file)
	l.covered(6)
	l.until("nothing is behind", func() bool { return l.status().Behind == 0 && l.status().Sinks[0].Behind == 0 })
	l.run(exit.Done, "sink pause orders/lake")
	l.send("a", "b", "a", "b")
	l.until("raw has the records", func() bool { return l.status().Partitions[0].RawNext == 10 })
	if behind := l.status().Sinks[0].Behind; behind != 4 {
		t.Errorf("the sink is %d offsets behind", behind)
	}
}

func TestRuleOfATopicThatWasReadCannotChange_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.send("placed")
	l.run(exit.Done, "run --once")
	original := l.split
	for edit, text := range map[string]string{`split: {by: "header:kind"}`: "restore that value of source.kafka.split.by", "": "keep it in source.kafka.split"} {
		l.split = edit
		l.write()
		for _, line := range []string{"run --once", "validate --connect", "apply --yes"} {
			if code, out, errs := l.twgd(append(strings.Fields(line), "-c", l.file)...); code == exit.Done || !strings.Contains(out+errs, text) {
				t.Errorf("with %q, %s exits with %d:\n%s%s", edit, line, code, out, errs)
			}
		}
	}
	l.split = original
	l.run(exit.Done, "run --once")
}

func TestReloadRefusesAnotherRuleAndKeepsTheStreamRunning_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.send("placed")
	l.write()
	l.start(l.file)
	l.covered(1)
	l.split = `split: {by: "header:kind"}`
	l.write()
	if code, out, errs := l.twgd("reload", "-c", l.file); code == exit.Done || !strings.Contains(out+errs, "split.by: cannot be changed in place; restore its value") {
		t.Errorf("reload exits with %d:\n%s%s", code, out, errs)
	}
	l.send("placed")
	l.covered(2)
}

func TestSplitIsRefusedWhereItWouldGiveWrongRows(t *testing.T) {
	l := newSplitLab(t)
	l.split = `split: {by: "header:kind"}`
	l.rest = `sinks: [{name: lake, delta: {to: "file://DIR/lake/{topic}", keep: latest}}]`
	l.run(exit.Usage, "validate", "split.by", "the type must be a path in the key")
	l.split = `split: {by: "kind"}`
	l.run(exit.Usage, "validate", "header:NAME, key:PATH or value:PATH")
}

func TestReplicasOfTypesApplyUpdatesAndDeletes_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.rest = `sinks: [{name: lake, delta: {to: "file://DIR/lake/{topic}", keep: latest}}]`
	l.send("user", "user", "shop")
	l.run(exit.Done, "run --once")
	l.sendRecord(`{"kind":"user","id":0}`, nil)
	l.sendRecord(`{"kind":"shop","id":2}`, []byte(`{"shop":7}`))
	l.run(exit.Done, "run --once")
	report := decode[[]struct {
		Values struct{ Rows, Differences int }
	}](l.lab, exit.Done, "audit", "--values", "-c", l.file)
	if got := report[0].Values; got.Rows != 2 || got.Differences != 0 {
		t.Errorf("the audit has compared %+v", got)
	}
}

func TestErasureInASplitTopicReachesAllTypes_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.rest = `tables: [{name: shaped, sql: "select *, length(email) as n from orders"}]
    sinks: [{name: lake, from: shaped, parquet: {to: "file://DIR/lake", rows: typed, roll: {age: 1s}}}]`
	l.send("placed", "paid", "none")
	for _, kind := range []string{"placed", "paid"} {
		l.sendRecord(fmt.Sprintf(`{"kind":%q}`, kind), []byte(`{"email":"ann@example.com"}`))
	}
	l.run(exit.Done, "run --once")
	l.run(exit.Done, "forget --topic orders --where email=ann@example.com", "2 records")
	stop := l.start(l.file)
	l.run(exit.Done, "forget --yes --topic orders --where email=ann@example.com", "its types are searched too")
	l.run(exit.Done, "forget --yes --record orders/0@1")
	stop()
	l.hasRows(map[string]int64{"orders": 1, "orders.placed": 1, "orders.paid": 0})
}

func TestRouteThatHasLostItsEndIsFoundAndReadAgain_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.send("placed", "paid")
	l.run(exit.Done, "run --once")
	earlier := map[string][]byte{}
	for _, path := range l.chainFiles("orders.paid") {
		content, err := os.ReadFile(path)
		l.must(err)
		earlier[path] = content
	}
	l.send("paid", "placed", "paid")
	l.run(exit.Done, "run --once")
	for _, path := range l.chainFiles("orders.paid") {
		l.must(os.Remove(path))
	}
	for _, path := range slices.Sorted(maps.Keys(earlier)) {
		l.must(os.WriteFile(path, earlier[path], 0o644))
	}
	stop := l.start(l.file)
	l.until("the stream is blocked", func() bool {
		return strings.Contains(l.status().Reason, "run `twgd apply` to read them from Kafka again")
	})
	stop()
	l.run(exit.Done, "apply --yes", "restored 2 records")
	l.send("paid")
	l.run(exit.Done, "run --once")
	l.hasRows(map[string]int64{"orders": 0, "orders.placed": 2, "orders.paid": 4})
}

func TestEndToEndAuditFindsATypeThatRawLacksEntirely_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.send("placed", "paid", "paid")
	l.run(exit.Done, "run --once")
	l.must(os.RemoveAll(filepath.Dir(filepath.Dir(l.chainFiles("orders.paid")[0]))))
	report := decode[[]struct {
		Source struct{ Records, Differences int }
	}](l.lab, exit.Audit, "audit", "--end-to-end", "-c", l.file)
	if got := report[0].Source; got.Records != 3 || got.Differences != 2 {
		t.Errorf("the audit has compared %+v", got)
	}
}

func TestOldRowsOfEachTypeAreDeleted_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.rest = `sinks: [{name: lake, delta: {to: "file://DIR/lake/{topic}", retain: 30d}}]`
	old := time.Now().AddDate(0, 0, -40)
	for _, r := range []struct {
		kind string
		at   time.Time
	}{{"idle", old}, {"busy", old}, {"busy", time.Now()}} {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Key: fmt.Appendf(nil, `{"kind":%q}`, r.kind), Value: []byte(`{"n":1}`), Timestamp: r.at}).FirstErr())
	}
	l.run(exit.Done, "run --once")
	l.run(exit.Done, "run --once")
	l.hasRows(map[string]int64{"orders": 0, "orders.idle": 0, "orders.busy": 1})
}

func TestOffsetsBeforeTheFirstRecordOfATypeAreNotLostToRetention_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.raw = ", retain: 90d"
	l.send("a", "a", "a", "b", "b", "a")
	l.run(exit.Done, "run --once")
	l.must(os.RemoveAll(filepath.Join(l.dir, "lake/orders.b")))
	out := l.run(exit.Done, "apply --yes", "2 rows rewritten")
	l.run(exit.Done, "wait orders/lake --through now --timeout 0s", "is complete through")
	out += l.run(exit.Done, "audit --values --strict")
	l.addSink()
	out += l.run(exit.Done, "apply --yes")
	for _, text := range []string{"is older than raw", "no longer in raw", "retention has deleted"} {
		if strings.Contains(out, text) {
			t.Errorf("raw has deleted nothing, but the output has %q:\n%s", text, out)
		}
	}
}

func (l *splitLab) addSink() {
	l.rest = strings.TrimSuffix(l.rest, "]") + `, {name: late, delta: {to: "file://DIR/late/{topic}"}}]`
}

func TestRecordsOfATypeThatRetentionHasDeletedAreReportedAsLost_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.raw = ", retain: 1ms"
	l.send("a", "a", "a", "b")
	l.until("raw has deleted the first record of the later type", func() bool {
		l.send("b")
		l.run(exit.Done, "run --once")
		chains := decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "-c", l.file)
		return slices.ContainsFunc(chains, func(c chainInfo) bool { return c.Topic == "orders.b" && c.Genesis > 3 })
	})
	l.raw = ", retain: 90d"
	l.run(exit.Done, "audit --values", "is older than raw", "no longer in raw")
	l.must(os.RemoveAll(filepath.Join(l.dir, "lake/orders.b")))
	l.run(exit.Audit, "apply --yes", "older than raw")
	l.run(exit.Audit, "wait orders/lake --through now --timeout 0s", "at offsets [3, ", "of orders.b/0")
	l.addSink()
	l.run(exit.Audit, "plan --check", "retention has deleted")
}

func TestRepairDoesNotCountADismissedRecordAsRejected_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.send("a")
	l.sendRecord(`{"kind":"a"}`, []byte(`{"a":`))
	l.sendRecord(`{"kind":"a"}`, []byte(`{"a":`))
	l.run(exit.Done, "run --once")
	l.run(exit.Done, "quarantine dismiss --record orders.a/0@1")
	l.must(os.RemoveAll(filepath.Join(l.dir, "lake/orders.a")))
	l.run(exit.Done, "apply --yes", "1 row rewritten, 1 record rejected")
	l.run(exit.Done, "sink rebuild orders/lake", ", 1 rejected (0 removed)")
}

func TestQueryForSomeTopicsAppliesToATypeThatAppearsLater_Slow(t *testing.T) {
	l := newSplitLab(t)
	l.rest = `tables: [{name: masked, topics: '^orders\.user', sql: "select * replace if exists (md5(email) as email) from orders"}]
    sinks: [{name: lake, from: masked, delta: {to: "file://DIR/lake/{topic}"}}]`
	l.send("user_created", "placed")
	l.run(exit.Done, "run --once")
	l.send("user_deleted")
	l.run(exit.Done, "run --once")
	for topic, want := range map[string]string{"user_created": hashed(address(0)), "placed": address(1), "user_deleted": hashed(address(2))} {
		log, err := os.ReadFile(filepath.Join(l.dir, "lake/orders."+topic, "_delta_log/00000000000000000002.json"))
		l.must(err)
		if !strings.Contains(string(log), want) { // in the statistics of its only row
			t.Errorf("the table of %s lacks the email %s: %s", topic, want, log)
		}
	}
	l.run(exit.Done, "audit --values")
	l.run(exit.Done, "plan --check")
}
