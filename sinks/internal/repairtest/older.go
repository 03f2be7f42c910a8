package repairtest

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Engine replaces each data file by a copy under another engine's name. In the copy, one text has replaced another of
// the same length.
type Engine func(was, is string)

// loadOlderRows loads six records, of which raw keeps the last three. A replacement may carry the others.
func (x *Table) loadOlderRows() {
	x.Load(6)
	x.Raw.From = 3
	x.Goal.Whole = true
	x.Goal.Convert = func(column.Field) (ability.ValueConverter, error) { return nil, errors.ErrUnsupported }
}

// InspectDuringRetention checks that the rows whose records expire during an inspection are not announced as lost.
func (x *Table) InspectDuringRetention() {
	x.loadOlderRows()
	x.Retype(column.Text)
	x.Goal.InRaw = func(context.Context, record.Partition) (record.SpanSet, error) {
		x.Raw.From = min(x.Raw.From+1, x.Raw.To)
		return record.NewSpanSet(x.Raw), nil
	}
	x.Inspect("column qty")
}

// DiscardUsersValues checks that rows older than raw stay as they are if newer rows lose the values in a column of the
// user. The table must count email as such a column once the sink does not fill it.
func (x *Table) DiscardUsersValues(rewrite Engine) {
	x.loadOlderRows()
	rewrite("", "")
	older := x.rows(orders)[:3]
	x.Fields = x.Fields[:3]
	carried := x.Inspect("values in column email").Carried
	x.fails(x.stage("a", 6).Swap(x.t.Context()), "--allow-loss")
	x.Goal.AllowLoss = true
	x.replace("a", 0, 1, 2, 3, 4, 5)
	got := x.rows(orders)[:3]
	if carried != 3 || !slices.Equal(got, older) {
		x.t.Errorf("%d older rows were announced, and the table has %q, want %q", carried, got, older)
	}
}

// UpdateCarriedRow checks that a replacement does not undo an update of a row older than raw, whether it is running or
// interrupted at that time, and that it tolerates a compaction.
func (x *Table) UpdateCarriedRow(rewrite Engine) {
	x.loadOlderRows()
	x.Retype(column.Float64)
	running := x.stage("a", 6)
	rewrite("email-1.", "email-1a")
	x.fails(running.Swap(x.t.Context()), "run the command again")

	x.stage("a", 6)
	rewrite("email-1a", "email-1b")
	resumed := x.stage("a", 6)
	rewrite("", "")
	x.must(resumed.Swap(x.t.Context()))
	got := x.rows(orders)[1]
	if !strings.Contains(got, "email-1b") {
		x.t.Errorf("the updated row is %s", got)
	}
}
