//go:build e2e

package e2e

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

func (l *repairLoad) audits(code int, flags string, texts ...string) {
	l.Helper()
	out := l.twgd(code, strings.Fields("audit "+flags)...)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			l.Fatalf("audit %s lacks %q:\n%s", flags, text, out)
		}
	}
}

// dataFiles returns those below a folder, by name.
func (l *repairLoad) dataFiles(folder string) (files []string) {
	harness.Must(l, filepath.WalkDir(filepath.Join(l.dir, folder), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".parquet") && !strings.Contains(strings.TrimPrefix(path, l.dir), "/_") {
			files = append(files, path)
		}
		return err
	}))
	return files
}

func (l *repairLoad) lakeSink(name, kind, options string) {
	l.sinks = append(l.sinks, fmt.Sprintf("{name: %s, %s: {to: 'file://%s/%[1]s', rows: typed, %[4]s}}", name, kind, l.dir, options))
}

func TestPlainAuditFindsEmptiedTablesAndMissingFiles(t *testing.T) {
	for name, options := range map[string]string{"append": "", "latest": latestByK} {
		t.Run(name, func(t *testing.T) {
			l := newRepairLoad(t)
			l.table("", options)
			l.lakeSink("delta", "delta", options)
			l.loadThree()
			l.audits(0, "", "no rows counted or values compared\n")
			l.audits(0, "--rows --strict", "100% of the rows counted")
			l.exec("truncate orders")
			harness.Must(t, os.Remove(l.dataFiles("delta")[0]))
			l.audits(3, "", "rows_missing: sink out", "unreadable: sink delta: the data file")
			l.twgd(0, "apply", "--yes")
			l.audits(0, "--since last", "100% of the values compared")
			l.twgd(0, "plan", "--check")
		})
	}
}

func TestForeignRowsAndIgnoredFilesFailAStrictAudit_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.lakeSink("lake", "parquet", "partition_by: hour")
	l.loadThree()
	l.audits(0, "--end-to-end --strict")
	l.exec(`create table more as select * from orders limit 1; update more set _twg_record_id = gen_random_uuid(), __kafka_offset = 99;
		insert into orders table more`)
	harness.Must(t, os.WriteFile(filepath.Join(filepath.Dir(l.dataFiles("lake")[0]), "mine.parquet"), []byte("x"), 0o600))
	harness.Must(t, os.WriteFile(filepath.Join(l.dir, "in", "e.zip"), []byte("x"), 0o600))
	l.audits(0, "", "; 1 foreign row; 1 foreign file\n")
	l.audits(3, "--end-to-end --strict", "1 ignored source file\n", "foreign: sink out", "foreign: sink lake", "ignored: ")
}

func TestErasureNamesATableThatMayHaveRowsOfOtherPrograms_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	erases := func(id, want string) {
		t.Helper()
		dryRun := l.twgd(0, "forget", "--where", "id="+id)
		request := strings.Fields(l.twgd(0, "forget", "--where", "id="+id, "--yes", "--no-wait"))
		l.twgd(0, "run", "--once")
		result := l.twgd(0, "forget", "--request", request[slices.Index(request, "--request")+1])
		for _, got := range []string{dryRun, result} {
			if !strings.Contains(got, want) || want == "" && strings.Contains(got, "other programs") {
				t.Errorf("id %s: want %q in:\n%s", id, want, got)
			}
		}
	}
	erases("1", "")
	l.exec(`create table more as select * from orders limit 1; update more set _twg_record_id = gen_random_uuid(), __kafka_topic = 'other';
		insert into orders table more`)
	erases("2", "sink out has rows that other programs have added")
	l.exec(`alter table orders set (fillfactor = 10); insert into more select m.* from more m, generate_series(1, 12000);
		update more set _twg_record_id = gen_random_uuid(), email = repeat('x', 900); insert into orders table more`)
	erases("3", "whether other programs have added rows to sink out")
}

func TestLargeTableIsAuditedWithoutAScan_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.table("", "")
	l.loadThree()
	l.exec(`alter table orders set (fillfactor = 10); create table more as select o.* from orders o, generate_series(1, 4000);
		update more set _twg_record_id = gen_random_uuid(), __kafka_topic = 'other', email = repeat('x', 900); insert into orders table more`)
	scans := func() int64 { // a session reports them when it ends
		for harness.Query[int64](l, l.dsn, "select count(*) from pg_stat_activity where datname = current_database() and pid <> pg_backend_pid()")[0] > 0 {
			time.Sleep(50 * time.Millisecond)
		}
		return harness.Query[int64](l, l.dsn, "select seq_scan from pg_stat_user_tables where relname = 'orders'")[0]
	}
	l.exec("update orders set email = 'x' where id = 2 and __kafka_topic <> 'other'")
	plainCode := 0
	for _, index := range []string{"select", "create index on orders (__kafka_topic, __kafka_partition, __kafka_offset); analyze orders"} {
		l.exec(index)
		before := scans()
		l.audits(plainCode, "")
		l.audits(3, "--since last", "3 rows compared with raw, 1 difference")
		plainCode = 3 // later audits repeat the finding
		if n := scans() - before; n > 0 {
			t.Errorf("%d scans after %q", n, index)
		}
	}
	l.audits(3, "--rows", "12000 foreign rows", "UNREPAIRED DAMAGE")
}

func TestRepairLeavesOutRowsThatAreNoLongerExpected_Long(t *testing.T) {
	l := newRepairLoad(t)
	l.source = "shards: 1"
	l.table("", "")
	l.lakeSink("lake", "parquet", "")
	l.lakeSink("delta", "delta", "")
	l.loadThree()
	oldDelta, loaded, sinks := l.dataFiles("delta")[0], time.Now(), slices.Clone(l.sinks)
	time.Sleep(time.Minute)
	l.load("b.ndjson", `{"id":4}`+"\n")
	l.exec("delete from orders where id < 3")
	harness.Must(t, os.Remove(l.dataFiles("lake")[0]))
	l.audits(3, "--values", "set the sink's retain")
	recent := func() *repairLoad {
		for i := range sinks {
			l.sinks[i] = fmt.Sprintf("{expect_rows_for: %ds, %s", int(time.Since(loaded).Seconds()), sinks[i][1:])
		}
		return l
	}
	recent().audits(0, "--values --rows")
	recent().twgd(0, "plan", "--check")
	l.exec("delete from orders where id = 4")
	for _, file := range append(l.dataFiles("lake"), l.dataFiles("delta")...) {
		if file != oldDelta {
			harness.Must(t, os.Remove(file))
		}
	}
	recent().audits(3, "")
	recent().twgd(0, "apply", "--yes")
	l.selects("id", "orders", "3 4")
	recent().audits(0, "--values", "3 rows compared")
	recent().sinks[2] = sinks[2]
	l.audits(0, "--values", "6 rows compared")
	if files := l.dataFiles("lake"); len(files) != 1 {
		t.Errorf("the folder has %q", files)
	}
}
