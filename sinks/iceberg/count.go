package iceberg

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
)

// current starts a scan, or returns nil if the table does not exist.
func (t *table) current(ctx context.Context) (*scan, error) {
	v, err := t.load(ctx)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return v.scan(ctx)
}

// Count implements sinks.Sink. It reads the topic, partition and offset of the rows.
func (s *Sink) Count(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error) {
	if s.KeepsLatest() {
		return nil, errors.ErrUnsupported
	}
	t, counts := s.tableOf(p.Topic), make([]int64, len(spans))
	scan, err := t.current(ctx)
	if scan != nil && err == nil {
		err = scan.rows.Count(ctx, p, spans, counts)
	}
	if err != nil {
		return nil, lakehouse.Failure(t, "count the rows of", err)
	}
	return counts, nil
}
