package tables

import (
	"context"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// A file sink writes no file for a range without rows. If a query has filtered out its records, a marker
// beside raw distinguishes that from a lost file, even after raw has deleted the records.

func (t *Tap) emptyFolder(p record.Partition) string {
	return t.graph.Stream + "/_plans/empty/" + t.sink + "/" + p.Path() + "/"
}

func (t *Tap) emptyKey(p record.Partition, s record.Span) string {
	return t.emptyFolder(p) + objstore.NumberName(s.From) + "-" + objstore.NumberName(s.To)
}

// MarkEmpty records that the file for a span has no rows. It does nothing unless the tap derives a table.
func (t *Tap) MarkEmpty(ctx context.Context, p record.Partition, s record.Span) error {
	if !t.Derives() {
		return nil
	}
	if _, _, err := objstore.Once(ctx, t.graph.bucket, t.emptyKey(p, s), []byte("{}\n")); err != nil {
		return fmt.Errorf("marking %v of %v as empty: %w", s, p, err)
	}
	return nil
}

// UnmarkEmpty removes the marker with exactly this span, if there is one.
func (t *Tap) UnmarkEmpty(ctx context.Context, p record.Partition, s record.Span) error {
	return t.graph.bucket.Delete(ctx, t.emptyKey(p, s))
}

// Empty returns the marked spans in ascending order.
func (t *Tap) Empty(ctx context.Context, p record.Partition) (spans []record.Span, err error) {
	if !t.Derives() {
		return nil, nil
	}
	list, err := t.graph.bucket.List(ctx, t.emptyFolder(p), "", 0)
	if err != nil {
		return nil, fmt.Errorf("listing the empty ranges of %v: %w", p, err)
	}
	for _, e := range list {
		first, next, _ := strings.Cut(strings.TrimPrefix(e.Key, t.emptyFolder(p)), "-")
		from, fromErr := objstore.ParseNumber(first)
		if to, err := objstore.ParseNumber(next); err == nil && fromErr == nil { // other objects excuse nothing
			spans = append(spans, record.Span{From: from, To: to})
		}
	}
	return spans, nil
}

// ExpireEmpty removes the markers below an offset, whose files the sink would have deleted.
func (t *Tap) ExpireEmpty(ctx context.Context, p record.Partition, below int64) error {
	spans, err := t.Empty(ctx, p)
	for i := 0; err == nil && i < len(spans) && spans[i].To <= below; i++ {
		err = t.UnmarkEmpty(ctx, p, spans[i])
	}
	return err
}
