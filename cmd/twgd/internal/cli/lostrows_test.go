package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/sinks/raw"
)

const maskedEmail = "select * replace (md5(email) as email) from orders"

var versionedKinds = map[string]sinkKind{"delta": deltaSink, "iceberg": icebergSink}

// savepoint returns what rolls the lab's table back to its present version.
func (l *oldRowLab) savepoint() func() {
	var rollBack func() error
	var err error
	if strings.HasPrefix(l.sink, "iceberg") {
		rollBack, err = icebergTableOf(l.sink, "orders").savepoint(l.Context())
	} else {
		rollBack, err = deltaSavepoint(l.Context(), l.buckets["db"])
	}
	l.must(err)
	return func() { l.must(rollBack()) }
}

func TestApplyMasksOldRowsAgainAfterARollback_Slow(t *testing.T) {
	forEachKind(t, versionedKinds, func(t *testing.T, kind sinkKind) {
		l := newLabOf(t, kind)
		l.load("", "", "")
		l.expire()
		rollBack := l.savepoint()
		l.query = maskedEmail
		l.says(exit.Done, "apply --yes --allow-loss")
		l.load("")
		rollBack()

		rows := fmt.Sprintf("%d rows", l.firstInRaw())
		l.says(exit.Audit, "apply --yes", "unmasked values again ("+rows+")", "--allow-loss")
		for range 2 {
			l.says(exit.Audit, "audit --values", "unmasked values again ("+rows+")", "--allow-loss")
		}
		l.says(exit.Audit, "plan --check", rows+" older than raw keep their old values in column email", "--allow-loss")
		l.says(exit.Done, "apply --yes --allow-loss", rows+" older than raw masked")
		l.has("email", func(id int) string { return hashed(address(id)) })
		l.isSettled()
		l.says(exit.Done, "audit --values --strict")
	})
}

func TestRowsAreNotMaskedTwiceIfARollbackMayHaveUndoneOnlyALaterRebuild_Slow(t *testing.T) {
	forEachKind(t, versionedKinds, func(t *testing.T, kind sinkKind) {
		l := newLabOf(t, kind)
		l.load("", "", "")
		l.query = maskedEmail
		l.says(exit.Done, "apply --yes")
		rollBack := l.savepoint()
		l.query = "select * replace (md5(md5(email)) as email) from orders"
		l.says(exit.Done, "apply --yes")
		l.query = maskedEmail
		l.says(exit.Done, "apply --yes")
		saved := len(l.records)
		l.expire()
		losesRows := l.firstInRaw() > saved // expire adds records, and on a slow machine raw deletes some of them too
		rollBack()

		l.says(exit.Audit, "apply --yes", "cannot be masked again")
		l.says(exit.Audit, "apply --yes --allow-loss", "No step is pending")
		if got := l.values("email")[0]; got != hashed(address(0)) {
			t.Errorf("the first row has %s", got)
		}
		l.says(exit.Audit, "audit", "--kind unmasked")
		l.says(exit.Done, "raw accept-gaps --kind unmasked")
		if losesRows {
			l.says(exit.Audit, "audit --values", "old_rows_missing")
			l.says(exit.Done, "raw accept-gaps --kind old_rows_missing")
		}
		l.says(exit.Done, "plan --check")
	})
}

// forEachLake runs a test with a loaded damageLab of each kind of lake table. prepare may be nil.
func forEachLake(t *testing.T, prepare, test func(*damageLab)) {
	t.Parallel()
	for _, kind := range lakes {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			l := newDamageLab(t, kind, destinations[kind])
			if prepare != nil {
				prepare(l)
			}
			l.load()
			test(l)
		})
	}
}

// hasNoFinding loads more records, and expects that nothing is wrong.
func (l *damageLab) hasNoFinding() {
	l.Helper()
	l.load()
	if plan := decode[planReport](l.lab, exit.Done, "plan", "--check", "-c", l.file); len(plan.Streams[0].Findings) > 0 {
		l.Errorf("the findings are %+v", plan.Streams[0].Findings)
	}
}

func TestPartialRebuildWithAllowedLossAcceptsTheLostRowsOfAReplica_Slow(t *testing.T) {
	forEachLake(t, replica, func(l *damageLab) {
		l.expireRaw()
		dropTable(l)
		l.run(exit.Audit, "apply --yes", "--kind old_rows_missing")
		l.run(exit.Audit, "audit --values")
		l.run(exit.Audit, "apply --yes", "No step is pending", "accept-gaps -c "+l.file)
		l.twgd("sink", "rebuild", "s/db", "--partial", "--allow-loss", "-c", l.file)
		l.hasNoFinding()
		l.run(exit.Done, "audit --values --strict")
	})
}

func TestAuditFailsForLostRowsThatWereNeverCounted_Slow(t *testing.T) {
	forEachLake(t, nil, func(l *damageLab) {
		l.expireRaw()
		l.must(os.RemoveAll(l.dir + "/raw/s/_audit/counts"))
		dropTable(l)
		l.twgd("run", "--once", "-c", l.file)
		l.run(exit.Done, "plan", "records are lost")

		l.run(exit.Audit, "audit --values", "records are lost", "(recorded earlier)", "accept-gaps -c "+l.file+" --stream s --topic "+hit)
		l.run(exit.Done, "audit --values --accept-gaps")
		l.run(exit.Done, "raw accept-gaps --stream s --topic "+hit)
		l.run(exit.Done, "audit --values --strict", "accepted with `twgd raw accept-gaps`: sink db: records are lost")
	})
}

func TestAuditFailsForUncountedRowsOfATableThatACommitHasCreatedAgain_Slow(t *testing.T) {
	forEachLake(t, nil, func(l *damageLab) {
		l.expireRaw()
		l.must(os.RemoveAll(l.dir + "/raw/s/_audit/counts"))
		commitsOften(l)
		l.configure()
		stop := l.startAndAddARow()
		dropTable(l)
		files := len(l.files(hit, ".parquet"))
		l.send(hit)
		l.until("the table has a new file", func() bool { return len(l.files(hit, ".parquet")) > files })
		stop()
		loadsOnce(l)

		l.run(exit.Audit, "audit --values --strict", "records are lost")
		l.run(exit.Done, "raw accept-gaps --stream s --topic "+hit)
		l.run(exit.Done, "audit --values --strict", "accepted with `twgd raw accept-gaps`: sink db: records are lost")
	})
}

// outliveRaw leaves raw with only one record of the topic that is hit, which the sink does not have yet.
func outliveRaw(l *damageLab) {
	l.Helper()
	end := func() int64 {
		return decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "--topic", hit, "-c", l.file)[0].Next
	}
	written := end()
	l.raw = ", fold: 1s, retain: 1ms" // so that the record begins a segment
	l.configure()
	l.run(exit.Done, "sink pause s/db")
	l.send(hit)
	stop := l.start(l.file)
	l.until("raw has the record", func() bool { return end() > written })
	stop()
	l.run(exit.Done, "sink resume s/db")
	l.raw = ", retain: 30d"
	l.configure()

	bucket, err := objstore.Open(l.Context(), "file://"+l.dir+"/raw", objstore.Options{})
	l.must(err)
	defer bucket.Close()
	store, err := raw.Open(l.Context(), raw.Options{Bucket: bucket, Stream: "s", Codec: "null"})
	l.must(err)
	defer store.Close()
	partitions, err := store.Chains(l.Context())
	l.must(err)
	p := partitions[slices.IndexFunc(partitions, func(p record.Partition) bool { return p.Topic == hit })]
	_, err = store.Begin(l.Context(), p, nil)
	l.must(err)
	_, err = store.Drop(l.Context(), p, written)
	l.must(err)
}

func TestNoReportCallsADroppedReplicaSoundIfAllItsRowsAreOlderThanRaw_Slow(t *testing.T) {
	t.Parallel()
	for name, refill := range map[string]func(*damageLab){
		"a node":   loadsOnce,
		"an apply": func(l *damageLab) { l.run(exit.Audit, "apply --yes", "--kind old_rows_missing") },
	} {
		t.Run(name, func(t *testing.T) {
			forEachLake(t, replica, func(l *damageLab) {
				outliveRaw(l)
				l.run(exit.Done, "audit --values --strict")
				dropTable(l)

				out := l.run(exit.Incomplete, "audit --values --strict", "its table is now missing or empty", "start a node")
				if strings.Contains(out, "has not written anything yet") {
					l.Errorf("the audit says\n%s", out)
				}
				l.run(exit.Audit, "plan --check", "the table was dropped")
				refill(l)
				l.run(exit.Audit, "audit --values --strict", "--kind old_rows_missing")
				l.run(exit.Done, "raw accept-gaps --kind old_rows_missing")
				l.run(exit.Done, "audit --values --strict")
				l.hasNoFinding()
			})
		})
	}
}

func TestDroppedReplicaWithoutOldRowsIsSoundAfterItsRepair_Slow(t *testing.T) {
	startsLate := func(l *damageLab) { // raw begins after offset 0, and has deleted nothing
		l.raw = ", retain: 30d"
		l.send(hit, hit, hit)
		var before kadm.Offsets
		before.AddOffset(hit, 0, 2, -1)
		_, err := kadm.NewClient(l.client).DeleteRecords(l.Context(), before)
		l.must(err)
	}
	forEachLake(t, then(replica, startsLate), func(l *damageLab) {
		dropTable(l)
		applies(l)
		l.hasNoFinding()
	})
}

func TestLossOfARecentFileIsNoLossOfOldRows_Slow(t *testing.T) {
	forEachLake(t, replica, func(l *damageLab) {
		l.expireRaw()
		l.load()
		files := l.files(hit, ".parquet")
		l.must(os.Remove(files[len(files)-1]))
		l.twgd("apply", "--yes", "-c", l.file)
		l.hasNoFinding()
	})
}

func TestRowsBeyondTheExpectedPeriodAreNotMissed_Slow(t *testing.T) {
	forEachLake(t, nil, func(l *damageLab) {
		l.expireRaw()
		dropTable(l)
		l.kind = "expect_rows_for: 1ms, " + l.kind
		l.hasNoFinding()
	})
}

func TestTableWithAnotherNameHasNotLostItsOldRows_Slow(t *testing.T) {
	forEachLake(t, nil, func(l *damageLab) {
		l.expireRaw()
		l.destination.options = strings.Replace(l.destination.options, "{topic}", "new_{topic}", 1)
		l.configure()
		l.send(hit)
		l.run(exit.Done, "run --once")
		if out := l.run(exit.Done, "plan"); strings.Contains(out, "accept-gaps") {
			l.Errorf("the plan is\n%s", out)
		}
	})
}

func TestRepairLeavesOutATableThatItCannotInspect_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.load()
	deleteFile(l)
	entries, err := filepath.Glob(l.dir + "/db/" + spared + "/_delta_log/*.json")
	l.must(err)
	upgrade := fmt.Sprintf("%s/db/%s/_delta_log/%020d.json", l.dir, spared, len(entries))
	l.must(os.WriteFile(upgrade, []byte(`{"protocol":{"minReaderVersion":3,"minWriterVersion":7,"readerFeatures":["novel"],"writerFeatures":["novel"]}}`+"\n"), 0o644))

	const leftOut = spared + " cannot be inspected, and is left out"
	l.run(exit.Audit, "plan --check", leftOut, "novel", "is missing or corrupt")
	l.run(exit.Audit, "apply --yes", leftOut, "2 rows rewritten")
	if out := l.run(exit.Audit, "plan --check", leftOut); strings.Contains(out, "missing") {
		t.Errorf("the plan is\n%s", out)
	}
	l.must(os.Remove(upgrade))
	l.run(exit.Done, "plan --check")
	l.run(exit.Done, "audit --values --strict")
}

func TestLossyRepairOfOneTableKeepsTheCountsOfTheOthers_Slow(t *testing.T) {
	t.Parallel()
	l := newDamageLab(t, "delta", deltaTables)
	l.load()
	l.expireRaw()
	deleteFile(l)
	if code, stdout, stderr := l.twgd("apply", "--yes", "--allow-loss", "-c", l.file); code != exit.Done && code != exit.Audit {
		t.Fatalf("the repair ends with %d:\n%s%s", code, stdout, stderr)
	}
	report := decode[[]audit.Report](l.lab, exit.Done, "audit", "--rows", "-c", l.file)[0]
	chain := decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "--topic", spared, "-c", l.file)[0]
	if got := report.Sinks[0].ExpiredCounted; got != chain.Genesis || got == 0 {
		t.Errorf("the audit has counted the rows of %d old offsets, want the %d of the other table", got, chain.Genesis)
	}
}
