package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func (l *restoreLab) says(code int, text string, args ...string) {
	l.Helper()
	l.wants(code, []string{text}, append(args, "-c", l.file)...)
}

// hasLines compares the ids in all files of the sink lines.
func (l *restoreLab) hasLines(want string) {
	l.Helper()
	var ids []string
	for _, name := range l.holding(`"_twg_record_id"`) {
		if strings.HasPrefix(name, "/lines/") {
			body, err := os.ReadFile(l.dir + name)
			l.must(err)
			for _, rest := range strings.Split(string(body), `"id":`)[1:] {
				ids = append(ids, rest[:strings.IndexAny(rest, ",}")])
			}
		}
	}
	if slices.Sort(ids); !slices.Equal(ids, slices.Sorted(strings.FieldsSeq(want))) {
		l.Errorf("the files have %v, want %s", ids, want)
	}
}

func newIdentityLab(t *testing.T, kafka bool) *restoreLab {
	l := newRestoreLab(t, kafka)
	l.edited(l.file, "format: ndjson", "format: ndjson, compression: none")
	return l
}

func (l *restoreLab) eraseID(id string) {
	l.Helper()
	l.ok("forget", "--where", "id="+id, "--yes", "--no-wait")
	l.ok("run", "--once")
}

func TestRenameKeepsTheHistory_Slow(t *testing.T) {
	t.Parallel()
	for name, kafka := range map[string]bool{"kafka": true, "files": false} {
		t.Run(name, func(t *testing.T) {
			l := newIdentityLab(t, kafka)
			l.load("a", 0, 2)
			l.edited(l.file, "name: orders", "name: sales")
			l.says(exit.Refused, "add `id: orders`", "run", "--once")
			l.says(exit.Refused, "add `id: orders`", "plan")
			l.says(exit.Failed, "add `id: orders`", "validate", "--connect")
			l.edited(l.file, "name: sales", "name: sales\n    id: orders")
			l.edited(l.file, "name: lake", "name: archive")
			l.says(exit.Refused, "add `id: lake`", "plan")
			l.edited(l.file, "name: archive", "name: archive, id: lake")
			l.edited(l.file, "name: delta", "name: table")
			l.says(exit.Refused, "add `id: delta`", "plan")
			l.edited(l.file, "name: table", "name: table, id: delta")
			l.ok("plan", "--check")
			l.add("b", 10, 11)
			l.says(exit.Done, "sink archive: 1 row written", "run", "--once")
			l.eraseID("1")
			l.ok("sink", "rebuild", "sales/archive")
			l.has("0 10", appendSinks...)
			l.ok("audit", "--values", "--stream", "sales")
		})
	}
}

func TestReloadRenamesStatusMetricsAndLogs_Slow(t *testing.T) {
	l := newIdentityLab(t, true)
	l.load("a", 0, 2)
	stop := l.start(l.file)
	l.covered(2)
	l.edited(l.file, "name: orders", "name: sales")
	l.says(exit.Usage, "add `id: orders`", "reload")
	l.edited(l.file, "name: sales", "name: sales\n    id: orders\n    tables: [{name: a, sql: select * from sales}, {name: b, sql: select * from orders}]")
	l.ok("reload")
	l.edited(l.file, "name: lake", "name: archive, id: lake")
	l.says(exit.Done, "streams[orders].sinks[lake].name: changed", "reload")
	l.covered(2)
	l.ok("sink", "pause", "sales/archive")
	if st := l.status(); st.Name != "sales" || st.ID != "orders" || st.Sinks[0].Name != "archive" || st.Sinks[0].State != "paused" {
		t.Errorf("the status is %+v", st)
	}
	if code, metrics := l.get("/metrics"); code != 200 || !strings.Contains(metrics, `sink="archive",stream="sales"`) || strings.Contains(metrics, `stream="orders"`) {
		t.Errorf("the metrics are %d %s", code, metrics)
	}
	if stop(); !strings.Contains(l.lines.String(), "stream=sales sink=archive") {
		t.Error("the log does not have the new names")
	}
	l.edited(l.file, "name: days", "name: lake")
	l.says(exit.Usage, "duplicate sink name", "validate")
}

func TestNewStreamMayShareADestinationOnPurpose_Slow(t *testing.T) {
	l := newIdentityLab(t, false)
	l.load("a", 0, 2)
	l.edited(l.file, "name: orders", "name: again")
	for _, sink := range append(appendSinks, "latest") {
		l.says(exit.Refused, "`twgd sink keep-earlier-rows again/"+sink+"`", "plan")
		l.ok("sink", "keep-earlier-rows", "again/"+sink)
	}
	l.ok("run", "--once")
	l.says(exit.Done, "has rows of stream orders", "audit")
	l.says(exit.Done, "has rows of stream orders", "forget", "--where", "id=1")

	l.replace("other", "in") // another source needs no confirmation
	l.edited(l.file, "name: again", "name: other")
	l.edited(l.file, `/in"`, `/other"`)
	l.ok("plan")
}

func TestAuditSaysThatItCouldNotLookForRowsOfFormerStreams_Slow(t *testing.T) {
	l := newIdentityLab(t, false)
	l.load("a", 0, 2)
	former := filepath.Join(l.dir, "raw", "former")
	l.must(os.CopyFS(former, os.DirFS(filepath.Join(l.dir, "raw", "orders"))))
	origin := filepath.Join(former, "_origin")
	l.must(os.Remove(origin))
	l.must(os.Symlink(origin, origin)) // a link to itself is unreadable for root too
	l.says(exit.Done, "the sinks were not searched for rows of streams that are no longer configured", "audit")
}

// sendAt produces records that all have one timestamp, so that only their position orders them.
func sendAt(l *lab, at time.Time, ids ...int) {
	for _, id := range ids {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Timestamp: at, Value: fmt.Appendf(nil, `{"id":%d,"k":%d}`, id, id%10)}).FirstErr())
	}
}

func TestApplyMovesAStreamToAnotherCluster_Slow(t *testing.T) {
	t.Parallel()
	for _, layout := range []string{"shared: false", "shared: true"} {
		t.Run(layout, func(t *testing.T) {
			l, at := newIdentityLab(t, true), time.Now().Add(-time.Hour)
			l.edited(l.file, "flush:", layout+", flush:")
			second, third := newLab(t, kfake.ClusterID("second")), newLab(t, kfake.ClusterID("third"))
			switchTo := func(from, to *lab) { l.edited(l.file, from.broker.ListenAddrs()[0], to.broker.ListenAddrs()[0]) }
			sendAt(l.lab, at, 0, 1, 2, 3)
			l.ok("run", "--once")
			sendAt(second, at, 1, 2)
			switchTo(l.lab, second)
			l.says(exit.Failed, "`twgd apply`", "validate", "--connect")
			l.says(exit.Refused, "set source.kafka.start", "plan")
			l.edited(l.file, "partitions:", "start: 2020-01-01T00:00:00Z, partitions:")
			l.says(exit.Refused, "at least 2 records would be repeated", "apply", "--yes", "--others-stopped")
			sendAt(second, at, 3, 10)
			sendAt(second, at.Add(-time.Minute), 11)
			l.says(exit.Done, "start would repeat 3 offsets", "apply", "--yes", "--others-stopped")
			l.ok("run", "--once")
			l.ok("plan", "--check")
			l.hasLines("0 1 2 3 10 11")
			l.has("2 3", "latest") // these are the rows that remain from the first cluster
			l.ok("audit", "--end-to-end")

			switchTo(second, l.lab)
			l.says(exit.Failed, `reads Kafka cluster "second"`, "validate", "--connect")
			l.says(exit.Refused, "first cluster", "plan")

			switchTo(l.lab, third)
			sendAt(third, time.Now(), 20)
			l.says(exit.Done, "moved without confirmation", "apply", "--yes", "--allow-loss", "--others-stopped")
			l.ok("run", "--once")
			l.hasLines("0 1 2 3 10 11 20")
			l.ok("audit", "--end-to-end")
		})
	}
}

func TestMoveUnderARunningNodeLeavesErasedRecordsBehind_Slow(t *testing.T) {
	l, at := newIdentityLab(t, true), time.Now().Add(-time.Hour)
	second := newLab(t, kfake.ClusterID("second"))
	sendAt(l.lab, at, 0, 1, 2, 3)
	l.ok("run", "--once")
	l.eraseID("3")
	stop := l.start(l.file)
	l.covered(4)
	l.edited(l.file, l.broker.ListenAddrs()[0]+`"]`, second.broker.ListenAddrs()[0]+`"], start: 2020-01-01T00:00:00Z`)
	l.says(exit.Refused, "may still copy erased records", "apply", "--yes", "--allow-loss")
	sendAt(second, at, 0, 1)
	l.says(exit.Refused, "may have erased records", "apply", "--yes", "--allow-loss")
	sendAt(second, at, 2, 3, 10)
	l.ok("apply", "--yes")
	l.until("raw has the new record", func() bool { return strings.Count(l.ok("raw", "cat"), "\n") == 4 })
	stop()
	l.eraseID("1")
	l.hasLines("0 2 10")
}

func TestApplyRepairsRawFromKafka_Slow(t *testing.T) {
	l := newIdentityLab(t, true)
	l.load("a", 0, 3)
	l.load("b", 10, 12)
	l.eraseID("1")
	want := l.ok("raw", "cat")
	files, _ := filepath.Glob(l.dir + "/raw/orders/orders~*/0/*.avro")
	repaired := func() {
		t.Helper()
		l.says(exit.Done, "restored", "apply", "--yes")
		if got := l.ok("raw", "cat"); got != want {
			t.Errorf("raw has\n%swant\n%s", got, want)
		}
		l.ok("plan", "--check")
		l.ok("audit", "--end-to-end")
	}
	corrupt := func() {
		body, err := os.ReadFile(files[0])
		l.must(err)
		body[len(body)-30] ^= 0x55
		l.must(os.WriteFile(files[0], body, 0o644))
	}
	stop := l.start(l.file)
	l.covered(5)
	corrupt()
	l.says(exit.Damaged, "twgd apply", "audit")
	repaired()
	l.covered(5)
	stop()

	for _, name := range files {
		l.must(os.Remove(name))
	}
	l.says(exit.Refused, "would bring back erased records", "run", "--once")
	repaired()

	_, err := kadm.NewClient(l.client).DeleteRecords(l.Context(), kadm.Offsets{"orders": {0: {Topic: "orders", At: 3}}})
	l.must(err)
	l.must(os.Remove(files[0]))
	l.says(exit.Refused, "the brokers do not have them", "apply", "--yes")
	_, err = kadm.NewClient(l.client).AlterTopicConfigs(l.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: kadm.StringPtr("compact")}}, "orders")
	l.must(err)
	l.says(exit.Refused, "records that compaction has removed do not return", "plan")
	l.says(exit.Done, "restored 2 records", "apply", "--yes", "--allow-loss")
	l.has("0 2 10 11", appendSinks...)
}

func TestRemoveStartsAStreamOver_Slow(t *testing.T) {
	l := newIdentityLab(t, false)
	l.load("a", 0, 2)
	mine := filepath.Join(l.dir, "lake", "orders", "notes.txt")
	l.must(os.WriteFile(mine, []byte("mine"), 0o644))
	stop := l.start(l.file)
	l.covered(2)
	l.says(exit.Refused, "is running on node one", "remove", "--stream", "orders", "--yes")
	stop()
	l.says(exit.Usage, "--stream is required", "remove", "--yes")
	l.says(exit.Refused, "sink lake: keep its rows", "remove", "--stream", "orders")
	l.ok("audit", "--values")
	l.says(exit.Done, "sink latest: delete the table", "remove", "--stream", "orders", "--tables", "--yes")
	for _, name := range l.holding("") {
		if !strings.HasPrefix(name, "/node/") && !strings.HasPrefix(name, "/in/") && l.dir+name != l.file && l.dir+name != mine {
			t.Errorf("%s is left", name)
		}
	}
	l.must(os.Remove(mine))
	l.says(exit.Done, "nothing is stored", "remove", "--stream", "orders")
	l.ok("run", "--once")
	l.has("0 1", append(appendSinks, "latest")...)
}

func TestTopicThatWasRecreatedWhileStoppedGetsAWarning(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file, admin := l.config("a", "", ""), kadm.NewClient(l.client)
	l.produce("one")
	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	_, err := admin.DeleteTopic(t.Context(), "orders")
	l.must(err)
	_, err = admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
	l.must(err)
	stop := l.start(file)
	l.until("the node has warned", func() bool { _, events := l.get("/events"); return strings.Contains(events, "the topic was recreated") })
	stop()
}

func TestStreamWithoutRawMovesAtItsStart_Slow(t *testing.T) {
	t.Parallel()
	l, second := &restoreLab{lab: newLab(t)}, newLab(t, kfake.ClusterID("second"))
	l.file = l.config("a", ", start: 2020-01-01T00:00:00Z", "")
	l.edited(l.file, "raw: {", "state: {")
	l.edited(l.file, ", flush: {age: 10ms}", "")
	l.produce("one", "two")
	l.ok("run", "--once")
	second.produce("three")
	l.edited(l.file, l.broker.ListenAddrs()[0], second.broker.ListenAddrs()[0])
	l.says(exit.Refused, "no records to compare", "apply", "--yes")
	l.ok("apply", "--yes", "--allow-loss")
	l.says(exit.Done, "1 row written", "run", "--once")
	l.ok("audit", "--values")
}
