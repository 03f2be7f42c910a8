package expiry

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/sinks"
)

// This file counts lingering rows: those with an old timestamp that no floor can pass yet. They follow a record that is
// younger or has no usable timestamp, or raw has deleted their records together with younger ones.

// Lingering is a count of lingering rows.
type Lingering struct {
	Rows    int64
	Before  time.Time // their timestamps are earlier; it is in whole seconds
	Undated bool      // the sink also has rows that show no timestamp
}

// UndatedNote describes Lingering.Undated.
const UndatedNote = "rows without __kafka_timestamp were not checked for their age"

// Describe names the rows and their remedy. forget is the command line of `twgd forget` for the stream. The remedy is a
// dry run, because an erasure also affects the sinks that keep their rows longer.
func (l Lingering) Describe(forget string) string {
	from := time.UnixMilli(earliestTimestamp).UTC().Format(time.DateOnly)
	return fmt.Sprintf("%s older than retain, but will expire only with newer rows; to erase the records now from raw and all sinks, "+
		"review `%s --from %s --to %s`, and repeat it with --yes", plural.Phrase(l.Rows, "row is", "rows are"), forget, from, l.Before.UTC().Format(time.RFC3339))
}

// LingeringBefore returns the time before which a row counts as lingering while a period is in effect. It allows for
// the usual delay of rows that expire in groups: a segment of raw spans a tenth of raw's period, or a day in a bucket.
func LingeringBefore(period time.Duration) time.Time {
	const twoDays = 48 * time.Hour
	return time.Now().Add(-period).Add(-max(period/10, min(period, twoDays)))
}

// CountLingering counts the rows of some partitions that have a timestamp before a time, and are not below their
// partition's floor. It scans the timestamps of their tables.
func CountLingering(ctx context.Context, sink sinks.Sink, floors map[record.Partition]int64, before time.Time) (Lingering, error) {
	sum := Lingering{Before: before.Truncate(time.Second)}
	filter := sinks.Filter{First: earliestTimestamp, Last: sum.Before.UnixMilli() - 1}
	ends := map[record.Partition]int64{}
	for p := range floors {
		ends[p] = math.MaxInt64
	}
	all, err := searchRows(ctx, sink, filter, ends)
	if err != nil {
		return sum, err
	}
	sum.Undated = !all.Unsearched.Empty()
	if all.Rows == 0 {
		return sum, nil
	}
	expired, err := searchRows(ctx, sink, filter, floors)
	if err == nil {
		sum.Rows = max(all.Rows-expired.Rows, 0)
	}
	return sum, err
}

// searchRows counts the rows below some offsets that pass a filter. It sets only Rows and Unsearched.
func searchRows(ctx context.Context, sink sinks.Sink, filter sinks.Filter, below map[record.Partition]int64) (sum sinks.EraseResult, _ error) {
	add := func(found sinks.EraseResult) {
		sum.Rows += found.Rows
		sum.Unsearched = sum.Unsearched.Hull(found.Unsearched)
	}
	below = maps.Clone(below)
	maps.DeleteFunc(below, func(_ record.Partition, offset int64) bool { return offset == 0 })
	can := ability.Of(sink)
	if can.Eraser == nil || len(below) == 0 {
		return sum, nil
	}
	if can.BulkEraser != nil {
		results, err := can.BulkEraser.SearchAll(ctx, filter, below, false)
		for _, found := range results {
			add(found)
		}
		return sum, err
	}
	for _, p := range slices.SortedFunc(maps.Keys(below), record.Partition.Compare) {
		found, err := can.Eraser.Search(ctx, p, sinks.Query{Filter: filter, Below: below[p]})
		if err != nil {
			return sum, err
		}
		add(found)
	}
	return sum, nil
}

// Deletable returns, for each of some partitions, the floor below which a period deletes rows now, or 0.
func (all Floors) Deletable(partitions []record.Partition, period time.Duration) map[record.Partition]int64 {
	cutoff := cutoffOf(period)
	floors := map[record.Partition]int64{}
	for _, p := range partitions {
		floors[p] = all.OlderThan(p, cutoff)
	}
	return floors
}

// restFactor is the least ratio of the pause after a table's count to the duration of that count.
const restFactor = 100

// lastCount is the latest attempt to count the lingering rows of a table.
type lastCount struct {
	Lingering
	err    error
	period time.Duration
	next   time.Time // when the table is due again
}

// Lingering returns the lingering rows of the tables whose first partition this process owns, and the first error of
// their latest counts. It counts a table once a day. A table that has such rows, or whose count has failed, is counted
// in each call, unless that would take more than a hundredth of the time.
func (w *Worker) Lingering(ctx context.Context, owned map[record.Partition]record.Span) (sum Lingering, first error) {
	period, err := w.Floors.Period(ctx, w.Retain)
	if period == 0 || err != nil {
		return sum, err
	}
	partitions, err := w.Raw.Chains(ctx)
	if err != nil {
		return sum, err
	}
	floors, err := w.Floors.Load(ctx)
	if err != nil {
		return sum, err
	}
	counted := map[string]lastCount{}
	for _, t := range tablesOf(w.Sink, floors.Deletable(partitions, period)) {
		if _, keeps := owned[t.first]; !keeps {
			continue
		}
		last := w.counted[t.name]
		if last.period != period || !time.Now().Before(last.next) {
			last = w.countTable(ctx, t, period)
		}
		counted[t.name] = last
		first = cmp.Or(first, last.err)
		sum.Rows += last.Rows
		if last.Rows > 0 && last.Before.After(sum.Before) {
			sum.Before = last.Before
		}
	}
	w.counted = counted
	return sum, first
}

func (w *Worker) countTable(ctx context.Context, t *table, period time.Duration) lastCount {
	began := time.Now()
	found, err := CountLingering(ctx, w.Sink, t.floors, LingeringBefore(period))
	pause := restFactor * time.Since(began)
	if found.Rows == 0 && err == nil {
		pause = max(pause, recheckEvery)
	}
	return lastCount{Lingering: found, err: err, period: period, next: time.Now().Add(pause)}
}
