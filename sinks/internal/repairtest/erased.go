package repairtest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// replace replaces the table, and expects the rows of some offsets.
func (x *Table) replace(id string, want ...int64) {
	x.t.Helper()
	x.must(x.stage(id, x.Raw.To).Swap(x.t.Context()))
	got := x.rows(orders)
	if !slices.EqualFunc(got, want, func(row string, offset int64) bool { return strings.HasPrefix(row, fmt.Sprint(offset, " ")) }) {
		x.t.Fatalf("replacement %s has %q, want the offsets %v", id, got, want)
	}
}

func erasedKeysStayDeleted(x *Table) {
	x.Key = []string{"id"}
	x.Load(8)
	x.Forget()
	x.erased.Add(record.Span{From: 5, To: 7}) // the table still has the row of offset 6
	x.Retype(column.Text)
	x.replace("a", 4, 7)
	x.Retype(column.Int64)
	x.replace("b", 4, 7)
	x.Load(10)
	x.replace("c", 7, 8, 9)
}

func erasedKeysOutlastANewKey(x *Table) {
	x.Key, x.keyed = []string{}, true
	x.Load(8)
	x.Forget()
	x.erased.Add(record.Span{From: 5, To: 6})
	x.Key = []string{"email"}
	x.replace("a", 0, 2, 3, 4, 6, 7)
	x.Retype(column.Text)
	x.replace("b", 0, 2, 3, 4, 6, 7)
}
