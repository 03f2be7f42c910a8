package cli

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

// restoreLab is a stream of records with an id, and with that id modulo 10 as their key.
type restoreLab struct {
	*lab
	file string
}

var appendSinks = []string{"lake", "days", "lines", "delta"}

func newRestoreLab(t *testing.T, kafka bool) *restoreLab {
	t.Parallel()
	l := &restoreLab{lab: newLab(t)}
	source := fmt.Sprintf(`files: {from: "file://%s/in", key: k}`, l.dir)
	if l.file = filepath.Join(l.dir, "twgd.yaml"); kafka {
		source = fmt.Sprintf("kafka: {brokers: [%q], partitions: {orders: [0]}}", l.broker.ListenAddrs()[0])
	}
	l.must(os.Mkdir(filepath.Join(l.dir, "in"), 0o755))
	l.must(os.WriteFile(l.file, fmt.Appendf(nil, `
version: 2
node: {id: one, data_dir: %[1]s/node, http: "127.0.0.1:0"}
streams:
  - name: orders
    source: {%[2]s}
    raw: {to: "file://%[1]s/raw", flush: {age: 10ms}}
    decode: {value: {format: json, columns: {id: bigint, k: bigint}}}
    sinks:
      - {name: lake, parquet: {to: "file://%[1]s/lake", rows: typed, roll: {age: 1s}}}
      - {name: days, parquet: {to: "file://%[1]s/days", rows: typed, partition_by: day, roll: {age: 1s}}}
      - {name: lines, files: {to: "file://%[1]s/lines", format: ndjson, roll: {age: 1s}}}
      - {name: delta, delta: {to: "file://%[1]s/delta", roll: {age: 1s}}}
      - {name: latest, delta: {to: "file://%[1]s/latest", keep: latest, key: [k], key_from: value, deletes: ignore, roll: {age: 1s}}}
`, l.dir, source), 0o644))
	return l
}

func (l *restoreLab) ok(args ...string) string {
	l.Helper()
	return l.wants(exit.Done, nil, append(args, "-c", l.file)...)
}

// add offers the ids from a multiple of 10 on, both in a file and in Kafka.
func (l *restoreLab) add(name string, from, to int) {
	var lines []string
	for id := from; id < to; id++ {
		lines = append(lines, fmt.Sprintf(`{"id":%d,"k":%d}`, id, id%10))
	}
	l.produce(lines...)
	l.write(name, lines...)
}

func (l *restoreLab) write(name string, lines ...string) {
	path, old := filepath.Join(l.dir, "in", name+".ndjson"), time.Now().Add(-time.Hour)
	l.must(os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	l.must(os.Chtimes(path, old, old))
}

func (l *restoreLab) load(name string, from, to int) {
	l.Helper()
	l.add(name, from, to)
	l.ok("run", "--once")
}

func (l *restoreLab) replace(dir, with string) {
	l.must(os.RemoveAll(filepath.Join(l.dir, dir)))
	l.must(os.CopyFS(filepath.Join(l.dir, dir), os.DirFS(filepath.Join(l.dir, with))))
}

// loseThree leaves raw with the ids 0 to 2, and the sinks also with 10 to 12.
func (l *restoreLab) loseThree() {
	l.load("b", 0, 3)
	l.replace("backup", "raw")
	l.load("c", 10, 13)
	l.replace("raw", "backup")
}

// loseThreeForGood is loseThree with a files source that can no longer repeat the lost records.
func (l *restoreLab) loseThreeForGood() {
	l.loseThree()
	l.must(os.Remove(filepath.Join(l.dir, "in", "c.ndjson")))
}

// startUntilRawHas starts a node, and waits until raw has the records of a file.
func (l *restoreLab) startUntilRawHas(file string) (stop func()) {
	stop = l.start(l.file)
	l.until("raw has the new records", func() bool {
		_, out, _ := l.twgd("raw", "cat", "-c", l.file)
		return strings.Contains(out, file+".ndjson")
	})
	return stop
}

// startWithoutSinks makes all sinks unreachable, starts a node, and waits until raw has a file.
func (l *restoreLab) startWithoutSinks(file string) (stop, reconnect func()) {
	all := append(appendSinks, "latest")
	for _, name := range all {
		l.ok("sink", "pause", "orders/"+name)
		dir := filepath.Join(l.dir, name)
		l.must(os.Rename(dir, dir+".away"))
		l.must(os.Symlink(dir, dir)) // a loop, so that every request fails
	}
	return l.startUntilRawHas(file), func() {
		for _, name := range all {
			dir := filepath.Join(l.dir, name)
			l.must(os.Remove(dir))
			l.must(os.Rename(dir+".away", dir))
			l.ok("sink", "resume", "orders/"+name)
		}
	}
}

// causeClash is loseThreeForGood, after which raw gives the lost offsets to the ids 20 and 21 while the sinks are unreachable.
func (l *restoreLab) causeClash() {
	l.loseThreeForGood()
	l.add("d", 20, 22)
	stop, reconnect := l.startWithoutSinks("d")
	stop()
	reconnect()
	l.ok("run", "--once")
}

// has expects the ids in some sinks, sorted as text.
func (l *restoreLab) has(want string, names ...string) {
	l.Helper()
	cfg, err := standard.loadConfig(l.file)
	l.must(err)
	r, err := pipeline.OpenRaw(l.Context(), &cfg.Streams[0])
	l.must(err)
	defer r.Close()
	partitions, err := r.Raw.Partitions(l.Context())
	l.must(err)
	for _, name := range names {
		sink, err := r.NewSink(l.Context(), slices.Index(r.Config.SinkNames(), name))
		l.must(err)
		defer sink.Close()
		l.must(sink.Open(l.Context()))
		var ids []string
		for row, err := range sink.(sinks.RowReader).ReadRows(l.Context(), partitions[0], sinks.Prefix(math.MaxInt64)) {
			l.must(err)
			ids = append(ids, row.Values[slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == "id" })].Text)
		}
		if slices.Sort(ids); !slices.Equal(ids, slices.Sorted(strings.FieldsSeq(want))) {
			l.Errorf("sink %s has %v, want %s", name, ids, want)
		}
	}
}

func (l *restoreLab) rebuildAll() {
	l.Helper()
	for _, name := range append(appendSinks, "latest") {
		l.wants(exit.Audit, []string{"in raw"}, "sink", "rebuild", "--partial", "orders/"+name, "-c", l.file)
	}
}

func TestRestoredRawIsRefilledFromItsSource_Slow(t *testing.T) {
	t.Parallel()
	for name, kafka := range map[string]bool{"kafka": true, "files": false} {
		t.Run(name, func(t *testing.T) {
			l := newRestoreLab(t, kafka)
			l.loseThree()
			l.wants(exit.Audit, []string{"ahead", "run a node"}, "audit", "-c", l.file)
			l.add("a", 20, 22) // this file is now read first
			for _, k := range decode[[]pipeline.LoadProgress](l.lab, exit.Done, "run", "--once", "-c", l.file)[0].Sinks {
				if k.Rows != 2 { // the others may have been erased
					t.Errorf("sink %s got %d rows, want only the 2 new ones", k.Name, k.Rows)
				}
			}
			l.has("0 1 2 10 11 12 20 21", appendSinks...)
			l.has("20 21 12", "latest")
			l.wants(exit.Done, []string{"lost the forget requests"}, "audit", "--end-to-end", "-c", l.file)
		})
	}
}

func TestBackupFromBeforeTheFirstFileIsRestored_Slow(t *testing.T) {
	l := newRestoreLab(t, true)
	l.ok("run", "--once")
	l.replace("backup", "raw")
	l.load("a", 0, 3)
	l.replace("raw", "backup")
	l.load("b", 10, 12)
	l.has("0 1 2 10 11", appendSinks...)
}

func TestRowsThatRawHasLostSurviveARebuildAndCanBeErased_Slow(t *testing.T) {
	t.Parallel()
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprint("late=", late), func(t *testing.T) {
			l := newRestoreLab(t, false)
			l.loseThreeForGood()
			l.add("d", 20, 22)
			if late {
				stop, reconnect := l.startWithoutSinks("d")
				stop()
				reconnect()
			}
			l.ok("run", "--once")
			for _, step := range []func(){func() {}, l.rebuildAll} {
				step()
				l.has("0 1 2 10 11 12 20 21", appendSinks...)
				l.has("20 21 12", "latest")
				l.wants(exit.Audit, []string{"gap: ", "raw was restored"}, "audit", "-c", l.file)
				l.wants(exit.Done, []string{"not checked: whether the sinks still have their rows"}, "audit", "--end-to-end", "--accept-gaps", "-c", l.file)
			}
			stop := l.start(l.file)
			l.ok("forget", "--key", "2", "--yes")
			stop()
			l.has("0 1 10 11 20 21", appendSinks...)
			l.has("20 21", "latest")
		})
	}
}

func TestSinkWhoseVolumeIsMissingAtARestoreIsCheckedWhenItReturns_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.loseThreeForGood()
	l.add("d", 20, 22)
	all := append(appendSinks, "latest")
	for _, name := range all {
		dir := filepath.Join(l.dir, name)
		l.must(os.Rename(dir, dir+".away"))
		l.must(os.Symlink(filepath.Join(l.dir, "unmounted", name), dir)) // listings are empty, and writes fail
	}
	stop := l.startUntilRawHas("d")
	for _, name := range all {
		dir := filepath.Join(l.dir, name)
		l.must(os.Remove(dir))
		l.must(os.Rename(dir+".away", dir))
	}
	stop()
	l.ok("run", "--once")
	l.has("0 1 2 10 11 12 20 21", appendSinks...)
	l.ok("audit", "--values", "--accept-gaps")

	stop = l.start(l.file)
	l.ok("forget", "--key", "2", "--yes")
	l.wants(exit.Audit, []string{"days 1, delta 1, lake 1"}, "forget", "--where", "id=20", "--yes", "-c", l.file)
	stop()
	l.has("0 1 10 11 21", appendSinks...)
}

func TestEmptyDirectoryOfASinkThatHasWrittenFilesCausesOneWarning_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	const warning = "a local sink has no file for its earlier records"
	l.add("a", 0, 3)
	l.startUntilRawHas("a")()
	l.ok("run", "--once")
	l.add("b", 10, 13)
	l.startUntilRawHas("b")()
	if strings.Contains(l.lines.String(), warning) {
		t.Fatal("a sink that is new, or has its files, has caused the warning")
	}

	dir := filepath.Join(l.dir, "lake")
	l.must(os.Rename(dir, dir+".away"))
	l.must(os.Mkdir(dir, 0o755))
	l.add("c", 20, 22)
	l.startUntilRawHas("c")()
	if log := l.lines.String(); strings.Count(log, warning) != 1 || !strings.Contains(log, "sink=lake location=file://"+dir) {
		t.Errorf("the log is\n%s", log)
	}
}

func TestForgetByValueErasesRowsThatRawHasLost_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.loseThreeForGood()
	l.load("d", 20, 22)
	// Raw has the record with the id 1, and only the sinks have the one with the id 12.
	l.wants(exit.Done, []string{"1 record would be removed", "lake 0"}, "forget", "--where", "id=1", "-c", l.file)
	l.wants(exit.Done, []string{"0 records would be removed", "lake 1"}, "forget", "--where", "id=12", "-c", l.file)
	stop := l.start(l.file)
	l.ok("forget", "--where", "k=1", "--yes")
	stop()
	l.has("0 2 10 12 20", appendSinks...)
	l.has("20 12", "latest")
	l.ok("audit", "--values", "--accept-gaps")
}

func TestErasingALostRecordByValueKeepsTheEarlierRecordOfItsKeyOutOfReplicas_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.loseThreeForGood()
	l.load("d", 20, 22)
	stop := l.start(l.file)
	l.wants(exit.Done, []string{"1 earlier record"}, "forget", "--where", "id=12", "--yes", "-c", l.file) // it has replaced the id 2
	stop()
	l.has("0 1 2 10 11 20 21", appendSinks...)
	l.has("20 21", "latest")
	l.ok("audit", "--values", "--accept-gaps")
	l.ok("sink", "rebuild", "orders/latest")
	l.has("20 21", "latest")
}

func TestForgetByValueReportsTheRowsOfASinkThatWasUnreachableAtARestore_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.causeClash()
	out := l.wants(exit.Audit, []string{"sink lake cannot be searched by value", "restore of raw", "--key instead of --where"}, "forget", "--where", "id=12", "-c", l.file)
	if strings.Contains(out, "no sink has the field") {
		t.Errorf("the report blames the field:\n%s", out)
	}
	totals := decode[forget.Totals](l.lab, exit.Audit, "forget", "--where", "id=12", "-c", l.file)
	if !slices.ContainsFunc(totals.Unsearched, func(u forget.Unsearched) bool { return u.Sink == "lake" && u.Cause == "restored_raw" }) {
		t.Errorf("the unsearched places are %+v", totals.Unsearched)
	}
	stop := l.start(l.file)
	l.ok("forget", "--key", "2", "--yes")
	stop()
	l.has("0 1 10 11 20 21", appendSinks...)
}

func TestNewSinkGetsEachRecordOfRawOnceAfterAClash_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.causeClash()
	config, err := os.ReadFile(l.file)
	l.must(err)
	config = fmt.Appendf(config, "      - {name: added, delta: {to: \"file://%s/added\", roll: {age: 1s}}}\n", l.dir)
	l.must(os.WriteFile(l.file, config, 0o644))
	l.ok("run", "--once")
	l.has("0 1 2 20 21", "added")
}

func TestForgetByValueSparesAnotherRecordAtALostOffset_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	all := append(appendSinks, "latest", "raw")
	l.load("a", 0, 3)
	for _, dir := range all {
		l.replace(dir+".backup", dir)
	}
	l.load("b", 10, 13)
	l.replace("lake.later", "lake")
	for _, dir := range all {
		l.replace(dir, dir+".backup")
	}
	l.must(os.Remove(filepath.Join(l.dir, "in", "b.ndjson")))
	l.load("c", 20, 23)
	// At the same offsets, lake now gets the ids 10 to 12 and the other sinks keep 20 to 22. Raw knows neither.
	l.replace("lake", "lake.later")
	l.replace("raw", "raw.backup")
	l.must(os.Remove(filepath.Join(l.dir, "in", "c.ndjson")))
	l.load("d", 30, 31)

	report := []string{"sink lake cannot be searched by value", "at offsets [5, 6)"}
	l.wants(exit.Audit, report, "forget", "--where", "id=12", "-c", l.file)
	stop := l.start(l.file)
	l.wants(exit.Audit, report, "forget", "--where", "id=12", "--yes", "-c", l.file)
	stop()
	l.has("0 1 2 10 11 12 30", "lake")
	l.has("0 1 2 20 21 22 30", "days", "lines", "delta")

	stop = l.start(l.file)
	l.ok("forget", "--key", "2", "--yes")
	stop()
	l.has("0 1 10 11 30", "lake")
	l.has("0 1 20 21 30", "days", "lines", "delta")
}

func TestForgetSearchesTheRowsOfASinkThatIsCheckedLater_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.load("a", 0, 2)
	l.replace("backup", "raw")
	l.load("b", 10, 13) // only the sinks will have the key 2
	l.replace("raw", "backup")
	l.must(os.Remove(filepath.Join(l.dir, "in", "b.ndjson")))
	l.add("c", 20, 22)
	stop, reconnect := l.startWithoutSinks("c")
	l.ok("forget", "--key", "2", "--yes", "--no-wait")
	l.until("raw was searched", func() bool {
		searched := false
		_ = filepath.WalkDir(filepath.Join(l.dir, "raw", "orders", "_forget"), func(path string, _ os.DirEntry, _ error) error {
			progress, _ := os.ReadFile(path)
			searched = searched || strings.Contains(string(progress), `"step"`)
			return nil
		})
		return searched
	})
	stop()
	reconnect()
	l.ok("run", "--once")
	l.has("0 1 10 11 20 21", appendSinks...)
	l.has("20 21", "latest")
}

func TestAuditDoesNotAdviseWritingRowsThatWereErasedAfterTheBackup_Slow(t *testing.T) {
	l := newRestoreLab(t, true)
	forget := func() {
		defer l.start(l.file)()
		l.ok("forget", "--key", "k2", "--yes")
	}
	l.load("a", 0, 3)
	l.replace("backup", "raw")
	l.load("b", 10, 13)
	forget()
	l.replace("raw", "backup")
	for range 2 { // before and after raw has caught up
		out := l.wants(exit.Audit, []string{"repeat those forget requests"}, "audit", "--rows", "--values", "-c", l.file)
		if strings.Contains(out, " recover ") || strings.Contains(out, " apply ") {
			t.Errorf("the audit advises writing erased rows:\n%s", out)
		}
		l.ok("run", "--once")
	}
	forget()
	l.has("0 1 10 11", appendSinks...)
	l.ok("audit", "--values")
}

func TestRebuildLogsTheForgottenRejectsOfAFileThatItKeeps_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.load("a", 0, 3)
	l.replace("backup", "raw")
	l.write("b", `{"id":10,"k":0}`, `{"id":"text","k":1}`, `{"id":12,"k":2}`)
	l.load("c", 20, 21)
	l.replace("raw", "backup")
	l.must(os.Remove(filepath.Join(l.dir, "in", "c.ndjson")))
	l.ok("run", "--once")
	audit := []string{"audit", "--values", "--accept-gaps", "--skip-sink", "latest"} // which a reject leaves stale
	l.wants(exit.Audit, []string{"erased or rejected"}, append(audit, "-c", l.file)...)
	l.rebuildAll()
	l.ok(audit...)
	l.has("0 1 2 10 12 20", appendSinks...)
}

// Release 0.3.0 wrote files as if the later ones did not exist.
func TestRebuildResolvesFilesThatOverlap_Slow(t *testing.T) {
	t.Parallel()
	for name, kafka := range map[string]bool{"same records": true, "other records": false} {
		t.Run(name, func(t *testing.T) {
			l := newRestoreLab(t, kafka)
			l.load("a", 0, 3)
			all := append(appendSinks, "latest", "raw")
			for _, dir := range all {
				l.replace(dir+".backup", dir)
			}
			l.load("b", 10, 13)
			l.must(os.Remove(filepath.Join(l.dir, "in", "b.ndjson")))
			for _, dir := range all {
				l.replace(dir+".later", dir)
				l.replace(dir, dir+".backup")
			}
			l.load("c", 20, 25)
			for _, name := range []string{"lake", "lines"} {
				later, _ := filepath.Glob(filepath.Join(l.dir, name+".later", "orders", "*", "0", "*"))
				for _, path := range later {
					l.must(os.Rename(path, strings.Replace(path, ".later", "", 1)))
				}
				if kafka {
					l.has("0 1 2 10 11 12 10 11 12 20 21 22 23 24", name)
					l.ok("sink", "rebuild", "orders/"+name)
				} else {
					l.wants(exit.Audit, []string{"so the file is kept"}, "sink", "rebuild", "orders/"+name, "-c", l.file)
				}
				l.has("0 1 2 10 11 12 20 21 22 23 24", name)
			}
			if kafka {
				l.ok("audit", "--values")
			}
		})
	}
}

func TestAuditDoesNotAdviseWritingErasedRowsBeforeALateSinkIsChecked_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.load("a", 0, 3)
	l.replace("backup", "raw")
	l.load("b", 10, 12)
	stop := l.start(l.file)
	l.ok("forget", "--key", "2", "--yes")
	stop()
	l.replace("raw", "backup")
	l.must(os.Remove(filepath.Join(l.dir, "in", "b.ndjson")))
	l.add("c", 20, 22) // as many as were lost, so no sink is beyond raw's end
	stop, reconnect := l.startWithoutSinks("c")
	stop()
	reconnect()
	out := l.wants(exit.Audit, []string{"assigned while it was unavailable", "repeat those forget requests"}, "audit", "--rows", "--values", "-c", l.file)
	if strings.Contains(out, " recover ") || strings.Contains(out, " apply ") {
		t.Errorf("the audit advises writing erased rows:\n%s", out)
	}
}
