package pipeline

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
func (s *Stream) storeCounts(ctx context.Context, o *openStream, p record.Partition, span record.Span) error {
	counted := map[string]sinks.Sink{}
	for i, sink := range o.sinks {
		if ability.Of(sink).RowReader != nil && !sinks.KeepsLatest(sink) {
			counted[o.lanes[i].Name()] = sink
		}
	}
	_, audited := s.cfg.auditSchedule()
	if !audited && !s.cfg.expiresRows() || len(counted) == 0 || span.Empty() {
		return nil
	}
	store := proof.Store{Bucket: o.bucket, Stream: o.name}
	earlier, err := store.Counts(ctx, p)
	if n := len(earlier); n > 0 {
		span.From = max(span.From, earlier[n-1].To)
	}
	if err != nil || span.Empty() {
		return err
	}
	c := proof.Count{Counted: time.Now().UTC()}
	if c.Stored, _, err = o.raw.Written(ctx, p, span.From); err != nil {
		return err
	}
	erased, err := store.Erased(ctx, p, span)
	for err == nil {
		before := erased.Len()
		c.Span = span
		if err := s.countRows(ctx, o, p, &c, counted, erased); err != nil {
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
func (s *Stream) countRows(ctx context.Context, o *openStream, p record.Partition, c *proof.Count, counted map[string]sinks.Sink, erased record.SpanSet) error {
	read, records, newest, err := o.countRecords(ctx, p, c.Span, erased)
	if err != nil {
		return err
	}
	if c.Newest, err = o.newestTime(ctx, p, read, newest); err != nil {
		return err
	}
	c.Span = read
	c.Omitted = erased.Within(read).Spans()
	c.Rows = map[string]int64{}
	for name, sink := range counted {
		if !o.tables.Tap(name).Derives() {
			c.Rows[name] = records
		} else if rows, ok := countDerived(ctx, sink, p, record.NewSpanSet(read).Difference(erased)); ok {
			c.Rows[name] = rows
			if err := s.countLostRows(ctx, o, p, c, name, records); err != nil {
				s.log.Warn("a sink may lack rows of expiring records, and audits will not miss them", "sink", name, "partition", p.String(), "error", err)
			}
		}
	}
	return nil
}

// newestTime returns proof.Count.Newest for a span, given its latest expiry.Timestamp, which is zero if it has no records.
func (o *openStream) newestTime(ctx context.Context, p record.Partition, span record.Span, timestamp time.Time) (time.Time, error) {
	stored, ok, err := o.raw.Written(ctx, p, span.To-1)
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
func (o *openStream) countRecords(ctx context.Context, p record.Partition, span record.Span, erased record.SpanSet) (read record.Span, records int64, newest time.Time, _ error) {
	isKept := func(offset int64) bool { return !erased.Overlaps(record.Span{From: offset, To: offset + 1}) }
	limited, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	err := o.raw.Read(limited, p, span, func(b *record.Batch) error {
		read = read.Hull(b.Span())
		for i := range b.Records {
			if isKept(b.Records[i].Offset) {
				records++
			}
			if t := expiry.Timestamp(&b.Records[i]); t.After(newest) {
				newest = t
			}
		}
		return limited.Err()
	})
	if err != nil && (read.Empty() || !errors.Is(err, context.DeadlineExceeded)) {
		return read, 0, newest, err
	}
	err = o.raw.Duplicates().Each(ctx, p, read, func(d raw.Duplicate) {
		if isKept(d.Offset) {
			records--
		}
	})
	return read, records, newest, err
}

// countDerived asks the sink, because running its queries again would double their cost. It returns false if the sink
// is unavailable, or would have to scan a large table.
func countDerived(ctx context.Context, sink sinks.Sink, p record.Partition, offsets record.SpanSet) (sum int64, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	if seeker := ability.SeekerOf(sink); seeker != nil {
		if how, err := seeker.Lookup(ctx, p.Topic); err != nil || how != ability.ByOffset {
			return 0, false
		}
	}
	rows, err := sink.Count(ctx, p, offsets.Spans())
	for _, n := range rows {
		sum += n
	}
	return sum, err == nil
}
