package iceberg

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// scenarios run against the fake catalog and, with the tag e2e, against the real one.
var scenarios = map[string]func(*testing.T, *lake){
	"UnclearOutcomes":              testUnclearOutcomes,
	"RolledBackUnclear":            testRolledBackUnclear,
	"PartlyCovered":                testPartlyCovered,
	"Rollback":                     testRollback,
	"ExpiredHistory":               testExpiredHistory,
	"DeletedRowsStayDeleted":       testDeletedRowsStayDeleted,
	"DeletionOrRollback":           testDeletionOrRollback,
	"RollbackBeforeTheSink":        testRollbackBeforeTheSink,
	"CoverageOfOlderRelease":       testCoverageOfOlderRelease,
	"ErasedWitness":                testErasedWitness,
	"NewWitnessShowsRollback":      testNewWitnessShowsRollback,
	"DiscardedLoads":               testDiscardedLoads,
	"LargeCoverage":                testLargeCoverage,
	"DroppedTable":                 testDroppedTable,
	"OtherWriter":                  testOtherWriter,
	"SearchReturnsCertainOffsets":  testSearchReturnsCertainOffsets,
	"RecreatedTopic":               testRecreatedTopic,
	"TablePerTopic":                testTablePerTopic,
	"ConcurrentTables":             testConcurrentTables,
	"OpenWithoutCreating":          testOpenWithoutCreating,
	"Partitioning":                 testPartitioning,
	"ChangedPartitionBy":           testChangedPartitionBy,
	"Evolution":                    testEvolution,
	"ExistingTable":                testExistingTable,
	"Upkeep":                       testUpkeep,
	"UpkeepOff":                    testUpkeepOff,
	"TableRetention":               testTableRetention,
	"InterruptedExpiry":            testInterruptedExpiry,
	"EraseLeavesNoCopy":            testEraseLeavesNoCopy,
	"EraseReportsSnapshots":        testEraseReportsSnapshots,
	"SweepDeletesOwnManifests":     testSweepDeletesOwnManifests,
	"SweepReportsOtherManifests":   testSweepReportsOtherManifests,
	"SweepDeletesOwnOrphans":       testSweepDeletesOwnOrphans,
	"SweepFencesWriters":           testSweepFencesWriters,
	"SweepReportsOtherOrphans":     testSweepReportsOtherOrphans,
	"SweepTracksImportedFiles":     testSweepTracksImportedFiles,
	"SweepCompletesEarlierRequest": testSweepCompletesEarlierRequest,
	"SweepWithConditions":          testSweepWithConditions,
	"SweepWithoutKeys":             testSweepWithoutKeys,
	"SweepKeepsUnselectedRows":     testSweepKeepsUnselectedRows,
	"EraseDuringCompaction":        testEraseDuringCompaction,
	"PositionDeletesAreKept":       testPositionDeletes,
	"EqualityDeletes":              testEqualityDeletes,
	"UpgradeDuringCommit":          testUpgradeDuringCommit,
	"RowLineageIsKept":             testRowLineageIsKept,
	"UpgradeDuringCompaction":      testUpgradeDuringCompaction,
	"DeletionVectors":              testDeletionVectors,
	"DeletionDuringErasure":        testDeletionDuringErasure,
	"DefaultValues":                testDefaultValues,
	"TypesOfVersion3":              testTypesOfVersion3,
	"SortOrder":                    testSortOrder,
	"Operations":                   testOperations,
	"NewTableGetsPreferences":      testNewTableGetsPreferences,
	"ExistingTableIsConfigured":    testExistingTableIsConfigured,
	"SortByThroughReplacements":    testSortByThroughReplacements,
	"MetricsModes":                 testMetricsModes,
	"RewritesWithoutMetrics":       testRewritesWithoutMetrics,
	"ReplicaWithoutMetrics":        testReplicaWithoutMetrics,
	"PropertiesFollowColumns":      testPropertiesFollowColumns,
}

func runScenarios(t *testing.T, catalogURL string) {
	runScenariosOn(t, func(t *testing.T) *lake { return newLake(t, catalogURL) })
}

func runScenariosOn(t *testing.T, start func(*testing.T) *lake) {
	for name, test := range scenarios {
		t.Run(name, func(t *testing.T) { test(t, start(t)) })
	}
}

func TestSuite_Slow(t *testing.T)     { runSuite(t, startFake(t)) }
func TestScenarios_Slow(t *testing.T) { runScenarios(t, startFake(t)) }

var p0, p1 = partition(0), partition(1)

func testUnclearOutcomes(t *testing.T, l *lake) {
	s := l.sink()
	var late func() int
	for i, f := range []fault{
		func(forward func() int) int { forward(); return http.StatusGatewayTimeout },
		func(forward func() int) int { forward(); return forward() },
		func(forward func() int) int { late = forward; return http.StatusGatewayTimeout },
		func(func() int) int { return http.StatusConflict },
	} {
		from := int64(i) * 5
		w := l.begin(s, rows(p0, from, from+5))
		l.once(f)
		if err := l.try(w); err != nil && sinks.KindOf(err) != sinks.Retry {
			t.Fatal(err)
		}
		if i == 2 { // the delayed request overtakes the retry
			l.once(func(forward func() int) int { late(); return forward() })
		}
		if err := l.try(w); err != nil {
			t.Fatal(err)
		}
		w.Discard()
		l.holds(rows(p0, 0, from+5))
	}
	if data, metadata := l.stored("data"), l.stored("metadata"); len(data) != 4 || len(metadata) != 8 {
		t.Errorf("4 snapshots have left %d data files and %d manifests and lists", len(data), len(metadata))
	}
}

// A file that was in the table once may be deleted by expiry, so it must not be added again.
func testRolledBackUnclear(t *testing.T, l *lake) {
	s := l.sink()
	l.write(s, rows(p0, 0, 5))
	before, w := l.meta().CurrentSnapshotID, l.begin(s, rows(p0, 5, 9))
	l.once(func(forward func() int) int { forward(); return http.StatusBadGateway })
	if l.try(w) == nil {
		t.Fatal("the commit succeeded")
	}
	added := l.dataFiles()[0].FilePath()
	l.setRef(catalog.Main, "branch", before)
	must(0, os.Remove(strings.TrimPrefix(added, "file://")))
	must(0, l.try(w))
	l.holds(rows(p0, 0, 9))
}

// Each load is discarded after its commit has failed, as when its deadline passes in an outage.
func testDiscardedLoads(t *testing.T, l *lake) {
	s := l.sink()
	fail := func(b *sinks.Batch) (late func() int) {
		w := l.begin(s, b)
		l.once(func(forward func() int) int { late = forward; return http.StatusServiceUnavailable })
		if l.try(w) == nil {
			t.Fatal("the commit succeeded")
		}
		w.Discard()
		return late
	}
	for range 3 {
		fail(rows(p0, 0, 1))
	}
	l.write(s, rows(p0, 0, 1))
	l.tidy()

	fail(rows(p0, 1, 2))
	late := fail(rows(p0, 1, 2))
	l.write(s, rows(p0, 0, 1)) // commits nothing, so both may still succeed
	if status := late(); status != http.StatusOK {
		t.Fatalf("the delayed commit got HTTP %d", status)
	}
	l.write(s, rows(p0, 1, 2))
	l.holds(rows(p0, 0, 2))
	l.tidy()
}

func testPartlyCovered(t *testing.T, l *lake) {
	a, b := l.sink(), l.sink()
	w := l.begin(a, rows(p0, 0, 10), rows(p1, 0, 10), rows(p0, 8, 20))
	l.once(func(forward func() int) int {
		l.write(b, rows(p0, 3, 12), rows(p0, 30, 31))
		return forward()
	})
	receipt := must(w.Commit(t.Context(), nil))
	if got := receipt.Holds[p0].String(); got != record.NewSpanSet(record.Span{To: 20}, record.Span{From: 30, To: 31}).String() {
		t.Errorf("the receipt holds %s", got)
	}
	l.holds(rows(p0, 0, 20), rows(p0, 30, 31))
	l.holds(rows(p1, 0, 10))
	if files := l.stored("data"); len(files) != 2 {
		t.Errorf("two loads have left the files %v", files)
	}
}

func testRollback(t *testing.T, l *lake) {
	s := l.sink()
	l.write(s, rows(p0, 0, 5))
	first := l.meta().CurrentSnapshotID
	l.write(s, rows(p0, 5, 10))
	l.setRef(catalog.Main, "branch", first)
	l.covers(p0, 0, 5)
	l.write(s, rows(p0, 0, 12))
	l.holds(rows(p0, 0, 12))
}

func testExpiredHistory(t *testing.T, l *lake) {
	s, gap := l.sink(), &sinks.Batch{Partition: p0, Span: record.Span{From: 5, To: 7}}
	l.write(s, rows(p0, 0, 5))
	l.write(s, gap)
	l.expireHistory()
	l.covers(p0, 0, 7)

	before := l.meta().CurrentSnapshotID
	l.write(s, rows(p0, 7, 10))
	l.setRef(catalog.Main, "branch", before)
	l.expireHistory()
	_, err := s.Coverage(t.Context(), p0)
	l.blocked(err, "lost_coverage: rebuild")
	l.blocked(l.try(l.begin(s, rows(p0, 10, 11))), "lost_coverage: rebuild")

	l.config.LostCoverage = "rebuild"
	l.covers(p0, 0, 5)
	l.write(l.sink(), rows(p0, 0, 5), gap, rows(p0, 7, 10))
	l.config.LostCoverage = "block"
	l.covers(p0, 0, 10)
	l.holds(rows(p0, 0, 5), rows(p0, 7, 10))
}

func testLargeCoverage(t *testing.T, l *lake) {
	l.config.Snapshots.Keep = 2
	s := l.sink()
	var ids []int64
	for round := range int64(3) {
		var batches []*sinks.Batch
		for n := range int32(300) {
			batches = append(batches, rows(partition(n), round, round+1))
		}
		l.write(s, batches...)
		ids = append(ids, l.meta().CurrentSnapshotID)
	}
	files := slices.DeleteFunc(l.stored("metadata"), func(f string) bool { return !strings.Contains(f, "twgd-coverage") })
	if len(files) != 2 || len(l.dataFiles()) != 3 {
		t.Fatalf("2 snapshots of 3 loads have %d coverage files and %d data files", len(files), len(l.dataFiles()))
	}
	l.setRef(catalog.Main, "branch", ids[1])
	l.covers(partition(299), 0, 2)
	l.setRef(catalog.Main, "branch", ids[2])
	for _, f := range files { // as a tool that removes orphans would
		must(0, os.Remove(strings.TrimPrefix(f, "file://")))
	}
	l.covers(partition(299), 0, 3)
}

func testDroppedTable(t *testing.T, l *lake) {
	s := l.sink()
	l.write(s, rows(p0, 0, 5))
	l.send(http.MethodDelete, l.path(), nil)
	l.covers(p0)
	l.write(s, rows(p0, 3, 8))
	l.covers(p0, 3, 8)
	l.holds(rows(p0, 3, 8))
}

func testOtherWriter(t *testing.T, l *lake) {
	l.config.Snapshots.Keep = 1
	l.write(l.sink(), rows(p0, 0, 5))
	renamed, moved := l.unopened("renamed"), l.unopened("lake")
	moved.deps.StreamID = func(context.Context) (record.ID, error) { return record.ID{7}, nil }
	l.blocked(l.try(l.begin(renamed, rows(p0, 4, 8))), "orders.lake.")
	l.blocked(l.try(l.begin(moved, rows(p0, 0, 5))), "would be duplicated")
	l.write(renamed, rows(p0, 5, 8))
	if n := len(l.meta().Snapshots); n != 1 || !strings.Contains(fmt.Sprint(l.meta().Current().Summary), "orders.lake.") {
		t.Errorf("the last of %d snapshots lacks the idle sink's coverage", n)
	}
	l.covers(p0, 0, 5)
	l.holds(rows(p0, 0, 8))
}

func testRecreatedTopic(t *testing.T, l *lake) {
	s, twin := l.sink(), p0
	twin.TopicID[0]++
	l.write(s, rows(twin, 0, 2))
	l.write(s, rows(p0, 0, 5), rows(twin, 0, 3))
	f := func(p record.Partition, want int64) {
		t.Helper()
		if got, err := s.Count(t.Context(), p, []record.Span{{To: 10}}); err != nil || got[0] != want {
			t.Errorf("counted %v, %v, want %d", got, err, want)
		}
	}
	f(p0, 5)
	f(twin, 3)
	must(s.Erase(t.Context(), twin, erased(rows(twin, 1, 2))))
	f(p0, 5)
	f(twin, 2)
	for row, err := range s.ReadRows(t.Context(), p0, record.NewSpanSet(allOffsets)) {
		if err != nil || !row.Layout.Shared {
			t.Fatalf("a row is not marked as shared: %v", err)
		}
	}
}

func testTablePerTopic(t *testing.T, l *lake) {
	l.config.Table = l.name[0] + ".t_{topic}"
	s, dotted := l.sink(), p0
	dotted.Topic = "db.public.users+x"
	l.covers(dotted)
	w := l.begin(s, rows(p0, 0, 5), rows(dotted, 0, 3))
	l.once(func(forward func() int) int {
		l.once(func(func() int) int { return http.StatusServiceUnavailable })
		return forward()
	})
	if l.try(w) == nil {
		t.Fatal("the commit succeeded although the second table's failed")
	}
	l.covers(p0, 0, 5)
	l.covers(dotted)
	must(0, l.try(w))
	l.name[1] = "t_orders"
	l.holds(rows(p0, 0, 5))
	l.holds(rows(dotted, 0, 0))
	l.name[1] = "t_db.public.users+x"
	l.holds(rows(dotted, 0, 3))

	s.config.Create, dotted.Topic = false, "new"
	err := l.try(l.begin(s, rows(p0, 5, 6), rows(dotted, 0, 1)))
	if e, ok := errors.AsType[*sinks.TopicError](err); !ok || e.Partition != dotted {
		t.Errorf("a missing table gave %v", err)
	}
}

func testConcurrentTables(t *testing.T, l *lake) {
	l.config.Table = l.name[0] + ".{topic}"
	s := must(newSink(l.config, sinks.Deps{Stream: "orders", Name: "lake", SpoolDir: t.TempDir(), Queue: 64 << 20}))
	defer s.Close()
	must(0, s.Open(t.Context()))
	var batches []*sinks.Batch
	for _, topic := range strings.Split("abcdefghijklmnop", "") {
		p := p0
		p.Topic = topic
		batches = append(batches, rows(p, 0, 3))
	}
	must(0, l.try(l.begin(s, batches...))) // which also creates the namespace concurrently
	for _, b := range batches {
		l.name[1] = b.Partition.Topic
		l.holds(b)
	}
}

func testOpenWithoutCreating(t *testing.T, l *lake) {
	s := l.unopened("lake")
	s.deps.ReadOnly = true
	if err := s.Open(t.Context()); !errors.Is(err, sinks.ErrNotCreated) {
		t.Errorf("a read-only sink opened with %v", err)
	}
	l.config.Create = false
	l.blocked(l.unopened("lake").Open(t.Context()), "create: true")
	l.config.Create = true
	l.sink()
	l.config.Rows = "typed"
	l.blocked(l.unopened("lake").Open(t.Context()), "rows: bytes")
}

func testSearchReturnsCertainOffsets(t *testing.T, l *lake) {
	s, twin := l.sink(), p0
	twin.TopicID[0]++
	search := func(offset int64) sinks.EraseResult {
		return must(s.Search(t.Context(), p0, sinks.Query{Filter: byKey(offset).Filter, Below: 5, Erase: true}))
	}
	l.write(s, rows(p0, 0, 3))
	if got := search(1); !slices.Equal(got.Offsets, []record.Span{{From: 1, To: 2}}) {
		t.Errorf("the erasure of offset 1 gave %+v", got)
	}
	l.write(s, rows(twin, 0, 5))
	if got := search(4); len(got.Offsets) > 0 {
		t.Errorf("the row of a recreated topic counts as one of its predecessor: %+v", got)
	}
}

// A node is suspended with a load, another node commits the same records, and an erasure removes one of them.
func TestOnlyAReplayRestoresARowThatIsCovered(t *testing.T) {
	l := newLake(t, startFake(t))
	suspended, other := l.sink(), l.sink()
	late := l.begin(suspended, rows(p0, 0, 4))
	l.write(other, rows(p0, 0, 3))
	must(other.Erase(t.Context(), p0, erased(rows(p0, 0, 1))))
	must(0, l.try(late))
	l.holds(rows(p0, 1, 4))
	l.replay(other, rows(p0, 0, 4))
	l.holds(rows(p0, 0, 4))
}
