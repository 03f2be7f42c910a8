package iceberg

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// sortBy makes an order the table's. Each field is a column, a transform, a direction and a null order.
func (l *lake) sortBy(fields ...[4]string) {
	order := catalog.SortOrder{ID: l.meta().DefaultSortOrderID + 1}
	for _, f := range fields {
		c, _ := l.meta().Schema().FindFieldByName(f[0])
		order.Fields = append(order.Fields, catalog.SortField{SourceID: c.ID, Transform: f[1], Direction: f[2], NullOrder: f[3]})
	}
	l.alter(object{"action": "add-sort-order", "sort-order": order}, object{"action": "set-default-sort-order", "sort-order-id": -1})
}

// newest expects the sort order id of the newest data file, and its offsets in the order of its rows.
func (l *lake) newest(want string) {
	l.t.Helper()
	f := l.dataFiles()[0]
	got := []any{nil}
	if id := f.SortOrderID(); id != nil {
		got[0] = *id
	}
	for _, row := range l.inFile(f.FilePath()) {
		got = append(got, row["__kafka_offset"])
	}
	if fmt.Sprint(got[0], got[1:]) != want {
		l.t.Errorf("the newest file has %v, want %s", got, want)
	}
}

func testSortOrder(t *testing.T, l *lake) {
	l.config.Rows = "typed"
	s := l.sink()
	s.shared.Encoder.Rewriter.SortMemory = 2000
	fields := []column.Field{field("flag", column.Bool), field("meta", column.Struct, decimal("price", 9)), field("tags", column.List, field("element", column.Text))}
	l.write(s, typed(rows(p0, 10, 12), fields...))
	l.newest("<nil> [10 11]")
	l.sortBy([4]string{"flag", "identity", "asc", "nulls-last"}, [4]string{"meta.price", "identity", "desc", "nulls-first"})
	first, second := typed(rows(p0, 0, 8), fields...), rows(p1, 20, 22)
	second.Values = column.NewBatch(first.Values.Shape()) // so that they share a file
	for _, r := range second.Records {
		for i := range fields {
			fill(second.Values.Column(i), r.Offset)
		}
		must(0, second.Values.EndRow())
	}
	l.write(s, first, second)
	l.newest("1 [21 7 5 1 20 6 4 2 0 3]")
	l.shows(s, 0, 1, 2, 3, 4, 5, 6, 7, 10, 11)
	l.values(s, 5, `flag=false meta={"price":3.05} tags=["\"é5\""]`)

	l.sortBy([4]string{"__kafka_timestamp", "day", "desc", "nulls-last"}) // offset 2 is the first of a day
	must(s.Erase(t.Context(), p0, erased(rows(p0, 4, 5))))
	l.newest("2 [21 7 5 20 6 2 3 1 0]")
	l.replay(s, typed(rows(p0, 0, 8), fields...))
	l.newest("2 [4]")
	l.shows(s, 0, 1, 2, 3, 4, 5, 6, 7, 10, 11)
}

func TestCompactionSortsAndKeepsRowIDs_Slow(t *testing.T) {
	l := newLake(t, startFake(t))
	l.config.Compact = false
	s := l.sink()
	l.upgrade()
	var offsets []int64
	for i := range int64(compactAt) {
		l.write(s, rows(p0, i, i+1))
		offsets = append(offsets, i)
	}
	want := fmt.Sprint(l.lineage())
	l.sortBy([4]string{"__kafka_offset", "identity", "desc", "nulls-last"})
	must(0, must(s.tableOf("orders").load(t.Context())).compact(t.Context()))
	slices.Reverse(offsets)
	l.newest(fmt.Sprint(1, offsets))
	l.holds(rows(p0, 0, compactAt))
	if got := fmt.Sprint(l.lineage()); got != want {
		t.Errorf("the lineage is %s, want %s", got, want)
	}
}

func TestFilesWithAnUnknownSortOrderAreNotMarked(t *testing.T) {
	l := newLake(t, startFake(t))
	s := l.sink()
	l.sortBy([4]string{"__kafka_offset", "zorder", "desc", "nulls-last"})
	l.write(s, rows(p0, 0, 3))
	l.newest("<nil> [0 1 2]")
}
