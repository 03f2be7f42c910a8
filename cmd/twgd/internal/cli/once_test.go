package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
)

func TestRunOnceLoadsKafkaAndExits_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("a", "", "")
	text, err := os.ReadFile(file)
	l.must(err)
	l.must(os.WriteFile(file, []byte(strings.Replace(string(text), "age: 1s", "age: 1h", 1)), 0o644))
	l.wants(exit.Done, []string{"orders: source kafka: exactly once"}, "validate", "-c", file)
	l.wants(exit.Done, []string{"orders: loaded 0 new records"}, "run", "--once", "-c", file)
	l.produce("a", "b", "c")
	l.wants(exit.Done, []string{"orders: loaded 3 new records; all sinks are up to date"}, "run", "--once", "-c", file)
	l.produce("d")
	l.wants(exit.Done, []string{"orders: loaded 1 new record;"}, "run", "--once", "-c", file)
	report := decode[[]struct {
		Partitions []struct {
			Sinks []struct{ Rows struct{ Rows int64 } }
		}
	}](l, exit.Done, "audit", "--rows", "-c", file)
	if rows := report[0].Partitions[0].Sinks[0].Rows.Rows; rows != 4 {
		t.Errorf("the lake has %d rows", rows)
	}
}

func TestRunOnceSaysWhenASinkLacksADeletedTopic_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("a", "", "")
	l.edited(file, "flush:", "shared: true, flush:") // as in a bucket, each partition has an owner
	l.produce("a", "b", "c")
	l.wants(exit.Done, nil, "run", "--once", "-c", file)

	l.newTopic("bills", "", "d")
	l.must(l.broker.DeleteTopic("orders"))
	l.edited(file, "{orders: [0]}", "{bills: [0]}")
	l.wants(exit.Done, []string{"loaded 1 new record; all sinks are up to date"}, "run", "--once", "--strict", "-c", file)

	l.edited(file, "sinks: [", fmt.Sprintf(`sinks: [{name: late, delta: {to: "file://%s/late/{topic}"}}, `, l.dir))
	const warning = "sink late lacks up to 3 records of topics that are no longer read"
	out := l.wants(exit.Done, []string{warning}, "run", "--once", "-c", file)
	if strings.Contains(out, "up to date") || strings.Contains(out, "sink lake lacks") {
		t.Errorf("the run has printed:\n%s", out)
	}
	l.wants(exit.Audit, []string{warning}, "run", "--once", "--strict", "-c", file)

	log := filepath.Join(l.dir, "late", "orders", "_delta_log")
	l.must(os.MkdirAll(log, 0o755))
	l.must(os.WriteFile(filepath.Join(log, "00000000000000000000.json"), []byte("not JSON"), 0o644))
	unchecked := l.wants(exit.Failed, []string{"cannot check that the sinks have the records of orders/0", "sink late"}, "run", "--once", "-c", file)
	if strings.Contains(unchecked, "up to date") {
		t.Errorf("with an unreadable table, the run has printed:\n%s", unchecked)
	}
	l.must(os.RemoveAll(filepath.Dir(log)))

	l.wants(exit.Done, nil, append(l.commandIn(out, "apply", file), "--yes")...)
	l.wants(exit.Done, []string{"all sinks are up to date"}, "run", "--once", "--strict", "-c", file)
	l.wants(exit.Done, []string{"8 rows compared"}, "audit", "--values", "-c", file)

	l.wants(exit.Done, nil, "run", "--once", "-c", file)
	l.must(os.RemoveAll(filepath.Dir(log))) // raw still has its note that the table is complete
	l.wants(exit.Audit, []string{warning}, "run", "--once", "--strict", "-c", file)
}

func TestRunOnceFailsIfEveryRecordIsRejected_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, file := l.csvStream("id,name,approve,reject\n1,a\n2,b\n")
	out := l.wants(exit.Failed, []string{"sink lake: 0 rows written, 2 records rejected", "rejected every record (2)"}, "run", "--once", "-c", file)
	if strings.Contains(out, "up to date") {
		t.Errorf("the summary claims success:\n%s", out)
	}
	l.wants(exit.Failed, []string{"loaded 0 new records", "rejected every record (2)"}, "run", "--once", "-c", file)
}

func TestStrictLoadFailsOnlyForWhatThisRunLeftOut_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	csv, file := l.csvStream("id,n\n1,2\n")
	l.edited(file, "key: id}}", "key: id, on_error: skip}}\n    decode: {value: {columns: {n: bigint}}}")
	add := func(name, content string) {
		l.must(os.WriteFile(filepath.Join(filepath.Dir(csv), name), []byte(content), 0o644))
	}
	strict := []string{"run", "--once", "--strict", "-c", file}
	l.wants(exit.Usage, []string{"--strict needs --once"}, "run", "--strict", "-c", file)
	add("notes.txt", "text")
	l.wants(exit.Done, []string{"files: 1 read, 1 ignored, 0 skipped", "notes.txt", "sink lake: 1 row written, 0 records rejected, 0 misfits"}, strict...)

	add("reject.csv", "id,n\n2,2\n3,2,2\n")
	l.wants(exit.Audit, []string{"1 row written, 1 record rejected, 0 misfits"}, strict...)
	add("misfit.ndjson", `{"id":"four","n":2}`+"\n")
	l.wants(exit.Audit, []string{"1 row written, 0 records rejected, 1 misfit"}, strict...)
	add("good.csv", "id,n\n5,2\n")
	add("broken.csv.gz", "\x1f\x8b\x08\x00")
	p := decode[[]pipeline.LoadProgress](l, exit.Audit, strict...)[0]
	if p.Gaps != 1 || p.Files.Skipped != 1 || p.Files.Read != 1 || p.Sinks[0] != (pipeline.SinkProgress{Name: "lake", Rows: 1}) {
		t.Errorf("got %+v with %+v", p, p.Files)
	}
	l.wants(exit.Done, []string{"loaded 0 new records"}, strict...)

	add("broken2.csv.gz", "\x1f\x8b\x08\x01")
	l.wants(exit.Failed, []string{"nothing was loaded, and 1 file was skipped", "broken2.csv.gz"}, "run", "--once", "-c", file)
}

func TestFirstLoadFailsIfItSelectsNoFile(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	csv, file := l.csvStream("id\n1\n")
	l.must(os.Rename(csv, csv+".txt"))
	l.wants(exit.Failed, []string{"selects none of the 1 file there", "people.csv.txt"}, "run", "--once", "-c", file)
	l.must(os.Remove(csv + ".txt"))
	l.wants(exit.Done, []string{"loaded 0 new records"}, "run", "--once", "-c", file)
}

func TestRunOnceFailsIfASinkHasNoneOfItsRows_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, file := l.csvStream("id\n1\n2\n")
	l.edited(file, "    sinks: [", "    tables: [{name: none, sql: 'select id from people where id < 0'}]\n    sinks: [{name: filtered, from: none, parquet: {to: \"file://"+l.dir+"/filtered\"}}, ")
	l.wants(exit.Done, []string{"sink filtered: 0 rows written", "sink lake: 2 rows written"}, "run", "--once", "-c", file)
	l.wants(exit.Done, []string{"all sinks are up to date"}, "run", "--once", "-c", file)
	l.must(filepath.WalkDir(filepath.Join(l.dir, "lake"), func(name string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(name, ".parquet") {
			return os.Remove(name)
		}
		return err
	}))
	l.wants(exit.Failed, []string{"sink lake has none of the rows that were written to it"}, "run", "--once", "-c", file)
}

func TestLoadSummaryNamesAnOpenErasure(t *testing.T) {
	for _, open := range []bool{false, true} {
		if got := loadDetails(pipeline.LoadProgress{ErasureOpen: open}); (len(got) == 1 && strings.Contains(got[0], "erasure request is still open")) != open {
			t.Errorf("with an open request %v: %q", open, got)
		}
	}
}
