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
