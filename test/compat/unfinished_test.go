//go:build e2e

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// The fixtures depend on these values: do not change them.
const (
	// wideRows is the size of the source table, whose copy takes several ranges.
	wideRows = 2000
	// wideSchema ends the table with a row that is not UTF-8, at which a copy stops.
	wideSchema = `create table orders (id bigint primary key, name text, padding text);
		insert into orders select i, case when i < %[1]d then 'first' else E'\xff' end, repeat('x', 1500) from generate_series(1, %[1]d) i;
		create publication twgd for table orders`
)

// unfinished is a deployment of testdata/unfinished.yaml.
type unfinished struct {
	*warehouse
	shop *shop
}

func (s *services) startUnfinished(d *deployment) *unfinished {
	writeFile(d.T, d.config, readFile(d.T, "testdata/unfinished.yaml"))
	server := startLogicalServer(d)
	harness.Exec(d, server.DSN(), "create database shop template template0 encoding 'SQL_ASCII' locale 'C'")
	source := &shop{d: d, dsn: server.DSN() + "&dbname=shop&client_encoding=UTF8"}
	source.createSchema(fmt.Sprintf(wideSchema, wideRows))
	source.createSlot()
	source.skipTo(releasedLSN)
	d.env["SHOP"] = source.dsn
	return &unfinished{s.warehouseOf(d), source}
}

// recordUnfinished generates unfinished.zip.
func recordUnfinished(t *testing.T, release string) {
	u := startServices(t).startUnfinished(deploy(t, harness.Dir(t)))
	u.env["QTY_TYPE"] = "text"
	u.env["METADATA"] = "key"
	u.writeInbox(0, releasedTo)
	u.spawn()
	u.await("the files to be loaded, and the copy to stop", func(s status) bool {
		for _, stream := range s.Streams {
			if stream.Name != "shop" && !stream.Complete(releasedTo) {
				return false
			}
		}
		return len(s.Streams) > 0 && strings.Contains(readFile(t, u.log), "invalid byte sequence")
	})
	u.stop()
	u.shop.skipTo(upgradedLSN)
	u.twgd("audit --values --stream audited")

	u.edit()
	u.failApply("retyped")  // the column has its new type, but no values
	u.failApply("replaced") // the staged table has all rows, but is not merged
	u.killApply()
	u.saveWarehouse()
	u.pack(filepath.Join(release, "unfinished.zip"))
}

// edit makes the changes to the configuration that the applies carry out.
func (u *unfinished) edit() {
	u.env["QTY_TYPE"] = "double"
	u.env["METADATA"] = "offset"
}

// failApply fails the apply of a stream at its first write to the Postgres table of the same name.
func (u *unfinished) failApply(stream string) {
	harness.Exec(u, u.env["DSN"], `create function fail() returns trigger language plpgsql as $$begin raise disk_full; end$$;
		create trigger fail before insert or update on `+stream+` execute function fail()`)
	if code, stdout, stderr := u.try("apply --yes --stream " + stream); code != 1 {
		u.Fatalf("apply exited with code %d, want 1\n%s%s", code, stdout, stderr)
	}
	harness.Exec(u, u.env["DSN"], "drop function fail cascade")
}

// killApply leaves a lease, a staged Delta table with rows, and a Parquet sink that is not rewritten yet.
func (u *unfinished) killApply() {
	apply, err := servers.Spawn(u.command(u.Context(), "apply --yes --stream killed"), syscall.SIGKILL)
	harness.Must(u, err)
	for !u.hasStagedDeltaRows() {
		if apply.Wait(100 * time.Microsecond) {
			u.Fatalf("apply exited with code %d before it could be killed; record again", apply.Code())
		}
	}
	harness.Must(u, apply.Signal(syscall.SIGKILL))
	apply.Wait(patience)
}

func (u *unfinished) hasStagedDeltaRows() bool {
	return slices.ContainsFunc(u.glob("raw/killed/_rebuild/staged/delta/*/*/_delta_log/*.json"), func(file string) bool {
		return strings.Contains(readFile(u.T, file), `"add"`)
	})
}

func (s *services) continueUnfinished(t *testing.T, release string) {
	u := s.startUnfinished(unpackArchive(t, filepath.Join(release, "unfinished.zip")))
	u.edit()
	u.restoreWarehouse()
	u.shop.skipTo(upgradedLSN)
	u.shop.adoptMark()
	u.finishApplies()

	copied := harness.Query[int](t, u.env["DSN"], "select count(*) from replica")[0]
	if copied == 0 || copied >= wideRows {
		t.Fatalf("the fixture has %d of %d rows, so its copy is not partly done", copied, wideRows)
	}
	harness.Exec(t, u.shop.dsn, fmt.Sprintf("delete from orders where id in (1, %d)", wideRows))
	u.writeInbox(releasedTo, continueTo)
	u.twgd("run --once --strict")
	u.compare()

	u.expectVerified("1ms", releasedTo) // it compares nothing, and stores only what it accepts of the release's checkpoints
	u.expectVerified("last", continueTo)
	u.twgd("audit --rows --values --full --strict")
}

// finishApplies checks that the applies are still pending, and that one more ends them.
func (u *unfinished) finishApplies() {
	const stagedTables = `select tablename::text from pg_tables where tablename like '\_twg\_stage\_%'`
	if !u.hasStagedDeltaRows() || len(harness.Query[string](u, u.env["DSN"], stagedTables)) == 0 {
		u.Fatal("the fixture lacks a staged table")
	}
	for _, stream := range []string{"retyped", "replaced", "killed"} {
		if code, stdout, stderr := u.try("plan --check --stream " + stream); code != 3 {
			u.Fatalf("the plan of %s exited with code %d, want 3\n%s%s", stream, code, stdout, stderr)
		}
		u.twgd("apply --yes --stream " + stream)
		u.twgd("plan --check --stream " + stream)
	}
	left := slices.Concat(u.glob("raw/*/_rebuild/sinks/*"), u.glob("raw/*/_rebuild/lease.json"), harness.Query[string](u, u.env["DSN"], stagedTables))
	if len(left) > 0 {
		u.Errorf("apply has left %q", left)
	}
}

// expectVerified runs an audit, after which each sink's checkpoint must have the offsets below end.
func (u *unfinished) expectVerified(since string, end int) {
	u.Helper()
	u.twgd("audit --stream audited --since " + since)
	want := fmt.Sprintf(`"verified":[{"from":0,"to":%d}]`, end)
	for _, sink := range []string{"lake", "db", "delta", "iceberg"} {
		if got := readFile(u.T, u.path("raw/audited/_audit/sinks"), sink+".json"); !strings.Contains(got, want) {
			u.Errorf("after audit --since %s, the checkpoint of %s is %s; want %s", since, sink, got, want)
		}
	}
}

// writeInbox adds a file whose quantities read differently as text and as numbers.
func (u *unfinished) writeInbox(from, to int) {
	var lines strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&lines, `{"id":%d,"name":"Zoë %d","qty":%d.50}`+"\n", firstID+i, i, i)
	}
	harness.Must(u, os.MkdirAll(u.path("inbox"), 0o755))
	writeFile(u.T, u.path(fmt.Sprintf("inbox/%03d.ndjson", from)), lines.String())
}

func (u *unfinished) compare() {
	var files []string
	for i := range continueTo {
		files = append(files, fmt.Sprintf("%d %s %d.5", i, line(i), i))
	}
	var latest []string
	history := []string{"r 1 first", "d 1 None", fmt.Sprintf("d %d None", wideRows)}
	for id := 2; id < wideRows; id++ {
		latest = append(latest, fmt.Sprintf("%d first", id))
		history = append(history, fmt.Sprintf("r %d first", id))
	}
	u.compareSinks(
		expect("__kafka_offset id name qty", files, "parquet audited", "postgres audited", "delta audited", "iceberg sales.audited",
			"postgres retyped", "postgres replaced", "delta edited", "parquet edited"),
		expect("id name", latest, "postgres replica", "delta replica"),
		expect("_op id name", history, "delta history"), // a copy that has started over would show here
	)
}
