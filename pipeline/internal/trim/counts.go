package trim

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// countTime limits how long reading raw, or asking one sink, delays the retention of a partition.
const countTime = 30 * time.Second

// storeCounts records how many rows the sinks should have in a span that retention is about to delete, and
// how old its records are.
func (t *Trimmer) storeCounts(ctx context.Context, p record.Partition, span record.Span) error {
	var counted []Sink
	for _, k := range t.opt.Sinks {
		if ability.Of(k.Sink).RowReader != nil && !sinks.KeepsLatest(k.Sink) {
			counted = append(counted, k)
		}
	}
	if !t.opt.Audited && !t.expiresRows() || len(counted) == 0 || span.Empty() {
		return nil
	}
	store := proof.Store{Bucket: t.opt.Bucket, Stream: t.opt.Stream}
	earlier, err := store.Counts(ctx, p)
	if n := len(earlier); n > 0 {
		span.From = max(span.From, earlier[n-1].To)
	}
	if err != nil || span.Empty() {
		return err
	}
	c := proof.Count{Counted: time.Now().UTC()}
	c.Stored, _, err = t.opt.Raw.Written(ctx, p, span.From)
	if err != nil {
		return err
	}
	erased, err := store.Erased(ctx, p, span)
	for err == nil {
		before := erased.Len()
		c.Span = span
		if err := t.countRows(ctx, p, &c, counted, erased); err != nil {
			return err
		}
		erased, err = store.Erased(ctx, p, span)
		if err == nil && erased.Len() == before { // otherwise a request has erased records during the count
			return store.AddCount(ctx, p, earlier, c)
		}
	}
	return err
}

// countRows completes a count, and may shorten its span. It omits the erased records even if they still exist.
func (t *Trimmer) countRows(ctx context.Context, p record.Partition, c *proof.Count, counted []Sink, erased record.SpanSet) error {
	read, records, newest, err := t.countRecords(ctx, p, c.Span, erased)
	if err != nil {
		return err
	}
	c.Newest, err = t.newestTime(ctx, p, read, newest)
	if err != nil {
		return err
	}
	c.Span = read
	c.Omitted = erased.Within(read).Spans()
	c.Rows = map[string]int64{}
	for _, k := range counted {
		name := k.Lane.Name()
		if !k.Tap.Derives() {
			c.Rows[name] = records
			continue
		}
		rows, ok, err := countDerived(ctx, k.Sink, p, record.NewSpanSet(read).Difference(erased))
		if ok {
			c.Rows[name] = rows
			err = t.countLostRows(ctx, p, c, k, records)
		}
		if err != nil && ctx.Err() == nil {
			t.opt.Log.Warn("a sink may lack rows of expiring records, and audits will not miss them", "sink", name, "partition", p.String(), "error", err)
		}
	}
	return nil
}

// newestTime returns proof.Count.Newest for a span, given its latest expiry.Timestamp, which is zero if it has no records.
func (t *Trimmer) newestTime(ctx context.Context, p record.Partition, span record.Span, timestamp time.Time) (time.Time, error) {
	stored, ok, err := t.opt.Raw.Written(ctx, p, span.To-1)
	switch {
	case !ok || err != nil:
		return time.Time{}, err
	case !timestamp.IsZero() && timestamp.Before(stored):
		return timestamp.UTC(), nil
	}
	return stored.UTC(), nil
}

// countRecords counts the records that are neither duplicates nor erased, in as much of a span as it can read in time.
// It also returns the latest expiry.Timestamp of all records.
func (t *Trimmer) countRecords(ctx context.Context, p record.Partition, span record.Span, erased record.SpanSet) (read record.Span, records int64, newest time.Time, _ error) {
	isKept := func(offset int64) bool { return !erased.Overlaps(record.Span{From: offset, To: offset + 1}) }
	limited, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	err := t.opt.Raw.Read(limited, p, span, func(b *record.Batch) error {
		read = read.Hull(b.Span())
		for i := range b.Records {
			if isKept(b.Records[i].Offset) {
				records++
			}
			if at := expiry.Timestamp(&b.Records[i]); at.After(newest) {
				newest = at
			}
		}
		return limited.Err()
	})
	if err != nil && (read.Empty() || !errors.Is(err, context.DeadlineExceeded)) {
		return read, 0, newest, err
	}
	err = t.opt.Raw.Duplicates().Each(ctx, p, read, func(d raw.Duplicate) {
		if isKept(d.Offset) {
			records--
		}
	})
	return read, records, newest, err
}

// countDerived asks the sink, because running its queries again would double their cost. It returns false if the sink
// is unavailable, or would have to scan a large table.
func countDerived(ctx context.Context, sink sinks.Sink, p record.Partition, offsets record.SpanSet) (sum int64, ok bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	if seeker := ability.SeekerOf(sink); seeker != nil {
		if how, err := seeker.Lookup(ctx, p.Topic); err != nil || how != ability.ByOffset {
			return 0, false, err
		}
	}
	rows, err := sink.Count(ctx, p, offsets.Spans())
	for _, n := range rows {
		sum += n
	}
	return sum, err == nil, err
}
