package pipeline

import (
	"context"
	"errors"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/sinks"
)

// countTime limits how long reading raw, or asking one sink, delays the retention of a partition.
const countTime = 30 * time.Second

// storeCounts records how many rows the sinks should have in a span that retention is about to delete.
func (s *Stream) storeCounts(ctx context.Context, o *openStream, p record.Partition, span record.Span) error {
	counted := map[string]sinks.Sink{}
	for i, sink := range o.sinks {
		if ability.Of(sink).RowReader != nil && !sinks.KeepsLatest(sink) {
			counted[o.lanes[i].Name()] = sink
		}
	}
	if _, audited := s.cfg.auditSchedule(); !audited || len(counted) == 0 || span.Empty() {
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
	c := proof.Count{Counted: time.Now().UTC(), Rows: map[string]int64{}}
	if c.Stored, _, err = o.raw.Written(ctx, p, span.From); err != nil {
		return err
	}
	var records int64
	if c.Span, records, err = o.countRecords(ctx, p, span); err != nil {
		return err
	}
	for name, sink := range counted {
		if !o.tables.Tap(name).Derives() {
			c.Rows[name] = records
		} else if rows, ok := countDerived(ctx, sink, p, c.Span); ok {
			c.Rows[name] = rows
		}
	}
	return store.AddCount(ctx, p, earlier, c)
}

// countRecords counts the records that are no duplicates, in as much of a span as it can read in time.
func (o *openStream) countRecords(ctx context.Context, p record.Partition, span record.Span) (read record.Span, records int64, _ error) {
	limited, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	err := o.raw.Read(limited, p, span, func(b *record.Batch) error {
		read, records = read.Hull(b.Span()), records+int64(len(b.Records))
		return limited.Err()
	})
	if err != nil && (read.Empty() || !errors.Is(err, context.DeadlineExceeded)) {
		return read, 0, err
	}
	duplicates, err := o.raw.Duplicates().Count(ctx, p, read)
	return read, records - duplicates, err
}

// countDerived asks the sink, because running its queries again would double their cost. It returns false if the sink
// is unavailable, or would have to scan a large table.
func countDerived(ctx context.Context, sink sinks.Sink, p record.Partition, span record.Span) (int64, bool) {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	if seeker := ability.SeekerOf(sink); seeker != nil {
		if how, err := seeker.Lookup(ctx, p.Topic); err != nil || how != ability.ByOffset {
			return 0, false
		}
	}
	rows, err := sink.Count(ctx, p, []record.Span{span})
	if err != nil {
		return 0, false
	}
	return rows[0], true
}
