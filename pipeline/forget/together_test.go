package forget

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// bulkTable records its calls. It fails at the partition with the number broken, after those before it.
type bulkTable struct {
	sinks.Eraser
	broken int32
	gone   map[record.Partition]bool
	calls  []string
}

func (b *bulkTable) EraseAll(_ context.Context, records map[record.Partition][]sinks.Erased) (map[record.Partition]sinks.EraseResult, error) {
	b.calls = append(b.calls, fmt.Sprint("erase ", len(records)))
	results := map[record.Partition]sinks.EraseResult{}
	for _, p := range slices.SortedFunc(maps.Keys(records), record.Partition.Compare) {
		if p.Number == b.broken {
			return results, errors.New("blocked")
		}
		if !b.gone[p] {
			b.gone[p], results[p] = true, sinks.EraseResult{Rows: int64(len(records[p]))}
		}
	}
	return results, nil
}

func (b *bulkTable) SearchAll(_ context.Context, _ sinks.Filter, below map[record.Partition]int64, _ bool) (map[record.Partition]sinks.EraseResult, error) {
	b.calls = append(b.calls, fmt.Sprint("search ", len(below)))
	results := map[record.Partition]sinks.EraseResult{}
	for p, offset := range below {
		results[p] = sinks.EraseResult{Rows: offset}
	}
	return results, nil
}

func TestPartitionsShareCallsOfABulkEraser(t *testing.T) {
	f := func(batch int, broken int32, wantCalls, wantRows string) {
		t.Helper()
		table := &bulkTable{broken: broken, gone: map[record.Partition]bool{}}
		w := NewWorker(Options{Batch: batch, Sinks: []Sink{{Name: "lake", Eraser: table}}})
		rows, s := make([]int64, 4), w.opt.Sinks[0]
		w.gathering.each(t.Context(), []record.Partition{{Number: 0}, {Number: 1}, {Number: 2}, {Number: 3}}, func(p record.Partition) {
			is := Progress{Older: 10 * int64(p.Number)}
			if w.erase(t.Context(), s, p, make([]sinks.Erased, 3), &is) == nil && s.eraseOlder(t.Context(), p, newMatcher(&Selection{}), &is) == nil {
				rows[p.Number] = is.AllRows()
			}
		})
		if fmt.Sprint(table.calls) != wantCalls || fmt.Sprint(rows) != wantRows {
			t.Errorf("calls %v and rows %v, want %s and %s", table.calls, rows, wantCalls, wantRows)
		}
	}
	f(100, -1, "[erase 4 search 3]", "[3 13 23 33]")
	f(1, -1, "[erase 2 search 1 erase 2 search 2]", "[3 13 23 33]")
	f(100, 2, "[erase 4 erase 1 erase 1 erase 1 erase 1 search 2]", "[3 13 0 33]")
}
