package delta

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
)

// addTombstones gives a table the tombstones of a long history, as another engine would.
func addTombstones(t *testing.T, table *table, n int) {
	var actions []txlog.Action
	for i := range n {
		actions = append(actions, txlog.Action{Remove: &txlog.Remove{Path: fmt.Sprint("old", i), Deleted: new(time.Now().UnixMilli())}})
	}
	log := txlog.Log{Store: table.store}
	if err := log.Update(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := log.Commit(t.Context(), actions); err != nil {
		t.Fatal(err)
	}
}

func TestTheHistoriesOfManyTablesShareAMemoryLimit_Slow(t *testing.T) {
	const tables, tombstones = 8, 12_000
	synctest.Test(t, func(t *testing.T) {
		l := newReplica(t)
		bucket := distantTables(l, 1<<20)
		s, first := l.sink(), ofTopics(tables, 0)
		l.write(s, first...)
		for _, b := range first {
			addTombstones(t, s.tableOf(b.Partition.Topic), tombstones)
		}
		l.write(s, ofTopics(tables, 1)...)
		s.shared.Upkeep.Wait()
		var memory int64
		for _, b := range first {
			memory += s.tableOf(b.Partition.Topic).log.Memory()
		}
		if memory == 0 || memory > minResident {
			t.Errorf("the states take %d bytes", memory)
		}

		checkCoverage := func(next int64) {
			t.Helper()
			time.Sleep(time.Minute)
			for _, b := range first {
				if got := must(s.Coverage(t.Context(), b.Partition)); got.String() != sinks.Prefix(next).String() {
					t.Errorf("the coverage of %v is %v", b.Partition, got)
				}
			}
		}
		before := bucket.Requests.Load()
		checkCoverage(2)
		if n := bucket.Requests.Load() - before; n != 2*tables {
			t.Errorf("%d requests to poll %d tables", n, tables)
		}
		l.write(l.sink(), ofTopics(tables, 2)...) // another node
		checkCoverage(3)
		for _, b := range first {
			parked, fresh := must(s.tableOf(b.Partition.Topic).snapshot(t.Context())), must(l.unopened().tableOf(b.Partition.Topic).snapshot(t.Context()))
			if removed, _ := parked.state.Tombstones(); removed < tombstones || len(parked.state.Files) != len(fresh.state.Files) {
				t.Errorf("%v has %d files and %d tombstones", b.Partition, len(parked.state.Files), removed)
			}
			for _, a := range fresh.state.Files {
				if !parked.state.Has(a) {
					t.Errorf("%v lacks the file %s", b.Partition, a.Path)
				}
			}
		}
	})
}

func TestTheStateOfAnIdleTableIsPackedAndContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newReplica(t)
		distantTables(l, 1<<20)
		s, first := l.sink(), ofTopics(2, 0)
		l.write(s, first...)
		time.Sleep(time.Hour)
		l.write(s, ofTopics(1, 1)...)
		s.shared.Upkeep.Wait()
		busy, idle := s.tableOf(first[0].Partition.Topic), s.tableOf(first[1].Partition.Topic)
		if idle.log.State != nil || busy.log.State == nil {
			t.Errorf("the idle table takes %d bytes, and the busy one %d", idle.log.Memory(), busy.log.Memory())
		}
		if got := must(s.Coverage(t.Context(), first[1].Partition)); got.String() != sinks.Prefix(1).String() || len(s.Warnings()) > 0 {
			t.Errorf("the idle table covers %v, with the warnings %q", got, s.Warnings())
		}
		if idle.log.State != nil || idle.known.packed == nil || busy.known.packed != nil {
			t.Error("after a poll and the status, the idle table is not the only one that is packed")
		}
		if seen := idle.LastSeen(); !seen.Written || !seen.Columns.Schema().Equals(busy.Columns().Schema()) {
			t.Errorf("the idle table is described as %+v", seen)
		}
		restored, fresh := must(idle.snapshot(t.Context())), must(l.unopened().tableOf(first[1].Partition.Topic).snapshot(t.Context()))
		if len(fresh.state.Files) == 0 || !reflect.DeepEqual(restored.state.Files, fresh.state.Files) {
			t.Errorf("the idle table has the files %v, want %v", restored.state.Files, fresh.state.Files)
		}
		l.write(s, ofTopics(2, 1)[1])
		if got := must(s.Coverage(t.Context(), first[1].Partition)); got.String() != sinks.Prefix(2).String() {
			t.Errorf("after another commit, the idle table covers %v", got)
		}
	})
}

func TestATableThatStaysIdleShedsItsStateAndStillNoticesOtherWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newReplica(t)
		distantTables(l, 1<<20)
		s, first := l.sink(), ofTopics(2, 0)
		l.write(s, first...)
		time.Sleep(time.Hour)
		l.write(s, ofTopics(1, 1)...)
		idle := s.tableOf(first[1].Partition.Topic)
		poll := func(want int64) {
			t.Helper()
			time.Sleep(2 * time.Hour)
			if got := must(s.Coverage(t.Context(), first[1].Partition)); got.String() != sinks.Prefix(want).String() {
				t.Errorf("the idle table covers %v, want %d offsets", got, want)
			}
		}
		poll(1)
		poll(1)
		if idle.log.State != nil {
			t.Fatal("a poll has restored the state")
		}
		unparked := idle.log
		unparked.Unpark()
		if unparked.State != nil {
			t.Error("the state is still in memory")
		}
		l.write(l.sink(), ofTopics(2, 1)[1])
		poll(2)
		l.write(s, ofTopics(2, 2)[1])
		poll(3)
	})
}
