package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline/audit"
)

func TestAuditCountsRowsThatAreOlderThanRaw_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file, chain := l.retaining("retain: 2s", "")
	l.produce("kept", "kept", "erased")
	stop := l.start(file)
	l.until("old records are deleted", func() bool { l.produce("kept"); return chain().Genesis > 2 })
	end := chain().Next
	l.until("that round of retention has ended", func() bool { l.produce("kept"); return chain().Genesis > end })
	stop()
	l.edited(file, "retain: 2s", "retain: 1d")
	l.wants(exit.Done, []string{"is older than raw"}, "audit", "--rows", "-c", file)
	stop = l.start(file)
	l.wants(exit.Done, nil, "forget", "--key", "k2", "--yes", "-c", file)
	stop()
	l.wants(exit.Done, []string{"`twgd forget` has erased up to 1 "}, "audit", "--since", "last", "-c", file)
	l.must(os.RemoveAll(filepath.Join(l.dir, "lake", "orders")))
	l.wants(exit.Audit, []string{"old_rows_missing: sink lake"}, "audit", "-c", file)
	l.wants(exit.Done, nil, "sink", "rebuild", "--partial", "--allow-loss", "orders/lake", "-c", file)
	l.wants(exit.Done, []string{", 0% of that counted"}, "audit", "--rows", "-c", file)
}

func TestRowsOfARecreatedTopicAreCounted_Slow(t *testing.T) {
	l := newRestoreLab(t, true)
	l.load("a", 0, 3)
	admin := kadm.NewClient(l.client)
	_, err := admin.DeleteTopic(t.Context(), "orders")
	l.must(err)
	_, err = admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
	l.must(err)
	l.client.PurgeTopicsFromClient("orders")
	l.load("b", 10, 12)
	l.ok("audit")
	l.wants(exit.Done, []string{"100% of the rows counted"}, "audit", "--rows", "-c", l.file)
	l.wants(exit.Done, []string{"100% of the values compared"}, "audit", "--since", "1d", "-c", l.file)
	l.wants(exit.Usage, []string{"expected last, a duration"}, "audit", "--since", "2999-01-01", "-c", l.file)
	l.wants(exit.Usage, []string{"cannot be combined"}, "audit", "--since", "last", "--rows", "-c", l.file)
	l.edited(l.file, "name: latest,", "name: latest, expect_rows_for: 1d,")
	l.wants(exit.Usage, []string{"a sink without keep: latest"}, "validate", "-c", l.file)
}

func TestCopiesForARestoredSinkAreNotCountedInDerivedTables_Slow(t *testing.T) {
	l := newRestoreLab(t, false)
	l.loseThree()
	l.must(os.Remove(filepath.Join(l.dir, "in", "c.ndjson")))
	l.edited(l.file, "    sinks:\n", fmt.Sprintf(`    tables: [{name: ids, sql: "select id from orders"}]
    sinks:
      - {name: derived, from: ids, parquet: {to: "file://%s/derived", roll: {age: 1s}}}
`, l.dir))
	l.add("d", 20, 22)
	stop, reconnect := l.startWithoutSinks("d")
	stop()
	reconnect()
	l.ok("run", "--once")
	for _, flag := range []string{"--rows", "--values"} {
		if got := decode[[]audit.Report](l.lab, exit.Done, "audit", flag, "--accept-gaps", "-c", l.file)[0].Tables; len(got) != 1 || got[0].Written != 5 {
			t.Errorf("%s: %+v, want 5 written rows", flag, got)
		}
	}
}

func TestErasureAndRebuildInvalidateTheCheckpoint_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("one", "", "")
	l.produce("1", "2")
	l.start(file)
	l.covered(2)
	verifiedAfter := func(want bool, command string) {
		t.Helper()
		l.wants(exit.Done, nil, append(strings.Fields(command), "-c", file)...)
		l.wants(exit.Done, []string{"; 0% of the values compared"}, "audit", "--since", "1ms", "-c", file)
		stored, err := os.ReadFile(filepath.Join(l.dir, "raw", "orders", "_audit", "sinks", "lake.json"))
		if err != nil || strings.Contains(string(stored), `"verified"`) != want {
			t.Errorf("after %s: %s, %v", command, stored, err)
		}
	}
	for _, command := range []string{"sink rebuild orders/lake", "forget --key k0 --yes"} {
		verifiedAfter(true, "audit --values")
		verifiedAfter(false, command)
	}
}

func TestVerdictNamesTheRowsThatAreNoLongerExpected_Slow(t *testing.T) {
	t.Parallel()
	e := newAudited(t, "every: 1s")
	e.stop()
	e.replace("{name: lake,", "{name: lake, expect_rows_for: 1s,")
	e.until("all rows are too old", func() bool {
		return strings.Contains(e.wants(exit.Done, nil, "audit", "--values", "-c", e.file), "; 0% of the values compared; 100% is older than expect_rows_for")
	})
	e.start(e.file)
	e.auditSays("verified", "of raw within expect_rows_for")
}

func TestPlainAuditFindsAFileWithoutBytes_Slow(t *testing.T) {
	l := newRestoreLab(t, true)
	l.load("a", 0, 2)
	l.load("b", 10, 12)
	l.must(os.Truncate(l.lakeFiles()[1], 0))
	l.says(exit.Audit, "1 file has no bytes", "audit")
	l.ok("apply", "--yes")
	l.has("0 1 10 11", "lake")
	l.ok("audit", "--values")
}

func TestOldRowsAreStillCountedAfterAnEditThatLeavesThem_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file, chain := l.retaining("retain: 2s", "")
	l.edited(file, "parquet: {", "parquet: {rows: typed, ")
	l.edited(file, "    sinks:", `    decode: {value: {format: json, columns: {n: bigint}}}
    tables: [{name: masked, sql: select n - n as n from orders}]
    sinks:`)
	stop := l.start(file)
	l.until("old records are deleted", func() bool { l.produce(`{"n":1}`); return chain().Genesis > 2 })
	stop()
	l.edited(file, "retain: 2s", "retain: 1d")
	l.edited(file, "{name: lake,", "{name: lake, from: masked,")
	l.wants(exit.Done, []string{"rewritten; not rewritten: "}, "apply", "--yes", "--partial", "-c", file)
	l.must(os.RemoveAll(filepath.Join(l.dir, "lake", "orders")))
	l.wants(exit.Audit, []string{"old_rows_missing: sink lake"}, "audit", "-c", file)
}

func TestErasureExcusesOnlyItsOwnRows_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file, chain := l.retaining("retain: 2s", "")
	l.edited(file, "parquet: {", "parquet: {rows: typed, ")
	l.edited(file, "    sinks:", "    decode: {value: {format: json, columns: {name: text}}}\n    sinks:")
	stop := l.start(file)
	l.produce(`{"name":"lost"}`)
	l.covered(1)
	oldest := l.parquet()[0]
	l.produce(`{"name":"erased"}`)
	l.until("both records are deleted", func() bool { l.produce(`{"name":"kept"}`); return chain().Genesis > 1 })
	stop()
	l.edited(file, "retain: 2s", "retain: 1d")
	stop = l.start(file)
	l.produce(`{"name":"erased"}`)
	l.until("the record is in raw", func() bool { return strings.Contains(l.wants(exit.Done, nil, "raw", "cat", "-c", file), "erased") })
	l.wants(exit.Done, nil, "forget", "--where", "name=erased", "--yes", "-c", file)
	stop()
	l.wants(exit.Done, []string{"has erased up to 1 "}, "audit", "--values", "--strict", "-c", file)
	l.must(os.Remove(oldest))
	l.wants(exit.Audit, []string{"old_rows_missing: sink lake is missing 1 row"}, "audit", "--values", "--strict", "-c", file)
}
