package forget_test

import (
	"context"
	"errors"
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

func TestRowsStayCountedWhenALaterSinkInterruptsTheStep(t *testing.T) {
	withRequest(t, func(d *desk, r forget.Request) {
		second := &desk{erased: map[int64]int{}}
		d.sinks = append(d.sinks, forget.Sink{Name: "db", Eraser: second, Covers: d.sinks[0].Covers})
		d.work()
		d.must(d.worker.Work(d.Context()))
		before := d.step(r, forget.Sinks)
		d.expireLogs()
		second.away = errors.New("away")
		_, err := d.worker.Finish(d.Context())
		if !errors.Is(err, second.away) {
			d.Fatalf("the error is %v", err)
		}
		got, want := d.step(r, forget.Sinks).Rows["lake"], before.Rows["lake"]+2 // this sink has found the first batch again
		if got != want {
			d.Errorf("%d rows are counted, want %d", got, want)
		}
	})
}
