package forget_test

import (
	"context"
	"iter"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

type archivedRows struct{}

func (archivedRows) ReadRows(context.Context, record.Partition, record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) { yield(sinks.StoredRow{}, objstore.ErrArchived) }
}

func TestResultNamesASinkThatWasNotSearchedForEarlierErasures(t *testing.T) {
	unindexed := func(context.Context, string) (ability.Lookup, error) { return ability.ByScan, nil }
	for _, rows := range []*forget.Rows{{RowReader: archivedRows{}}, {Lookup: unindexed}} {
		withRequest(t, func(d *desk, first forget.Request) {
			d.sinks[0].Rows = rows
			d.work()
			unchecked := func(r forget.Request) []string {
				d.must(d.worker.Work(d.Context()))
				d.expireLogs()
				_, err := d.worker.Finish(d.Context())
				d.must(err)
				all, err := forget.List(d.Context(), d.bucket, "s")
				d.must(err)
				return all[slices.IndexFunc(all, func(one forget.Request) bool { return one.ID == r.ID })].Totals.RestoresUnchecked
			}
			if got := unchecked(first); len(got) > 0 {
				d.Errorf("the first request names %v", got)
			}
			again, err := forget.Add(d.Context(), d.bucket, "s", "", *first.Select)
			d.must(err)
			if got := unchecked(again); !slices.Equal(got, []string{"lake"}) {
				d.Errorf("the repeated request names %v", got)
			}
		})
	}
}
