package iceberg

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func TestAnIdleTableIsPackedAndKeepsItsWarningsAndColumns(t *testing.T) {
	l := newLake(t, startFake(t))
	l.config.Rows = "typed"
	l.config.PartitionBy = []string{"bucket(4, id)"}
	l.config.SortBy = []string{"absent"}
	l.config.Properties = map[string]string{columnMetricsPrefix + "absent": "full", columnMetricsPrefix + "id": "full"}
	s := l.sink()
	l.write(s, typed(rows(p0, 0, 2), field("id", column.Int64)))
	table := s.tableOf("")
	warnings, before, terms := s.Warnings(), table.known(), table.Partitioning()

	table.latest.used = time.Now().Add(-24 * time.Hour)
	if got := must(s.Coverage(t.Context(), p0)); got.Len() != 2 {
		t.Errorf("the idle table covers %v", got)
	}
	if got := s.Warnings(); len(got) != 2 || !slices.Equal(got, warnings) {
		t.Errorf("the idle table has the warnings %q, want %q", got, warnings)
	}
	if table.peek().packed == nil {
		t.Fatal("the idle table is not packed after a poll and the status")
	}

	after := table.known()
	if !after.columns.Schema().Equals(before.columns.Schema()) || !reflect.DeepEqual(table.Partitioning(), terms) ||
		!reflect.DeepEqual(after.meta.Current(), before.meta.Current()) || !reflect.DeepEqual(after.meta.Properties, before.meta.Properties) {
		t.Errorf("the unpacked version is %+v, want %+v", after.meta, before.meta)
	}
	l.write(s, typed(rows(p0, 2, 3), field("id", column.Int64)))
	l.covers(p0, 0, 3)
	if table.peek().packed != nil {
		t.Error("the table is still packed after a commit")
	}
}

func TestAnIdleTableIsPackedWithoutAPoll(t *testing.T) {
	l := newLake(t, startFake(t))
	l.config.Table = l.name[0] + ".{topic}"
	s := l.sink()
	other := p0
	other.Topic = "other"
	l.write(s, rows(p0, 0, 1), rows(other, 0, 1))
	idle, busy := s.tableOf(p0.Topic), s.tableOf(other.Topic)
	idle.latest.used = time.Now().Add(-24 * time.Hour)
	s.packedAt.Store(idle.latest.used.UnixNano())

	l.write(s, rows(other, 1, 2))
	if idle.peek().packed == nil || busy.peek().packed != nil {
		t.Errorf("the idle table is kept as %+v, and the busy one as %+v", idle.peek(), busy.peek())
	}
}

// Only the table's next transaction would free such an upload, and the table of a deleted topic has none.
func TestASuccessfulCompactionLeavesNoUploadToSettle(t *testing.T) {
	l := newLake(t, startFake(t))
	s := l.sink()
	for i := range int64(compactAt) {
		l.write(s, rows(p0, i, i+1))
	}
	if files, left := len(l.dataFiles()), len(s.tableOf("").unsettled); files != 1 || left != 0 {
		t.Errorf("the table has %d files, and %d uploads are not settled", files, left)
	}
	l.holds(rows(p0, 0, compactAt))
}
