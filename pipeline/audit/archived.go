package audit

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// ArchivedRange is a part of raw that cannot be read until it is restored from archive storage.
type ArchivedRange struct {
	Partition record.Partition
	Span      record.Span // empty if the whole partition was skipped
	Reason    string      // the store's error, which names the object
}

// readAvailable reads a span of raw in order. It passes batches to take, and the offsets of
// archived segments to skip.
func (a *auditor) readAvailable(ctx context.Context, p record.Partition, s record.Span, take func(*record.Batch) error, skip func(record.Span)) error {
	read := func(to int64) error {
		return a.Raw.Read(ctx, p, record.Span{From: s.From, To: to}, func(b *record.Batch) error {
			err := take(b)
			if err == nil {
				s.From = b.Next
			}
			return err
		})
	}
	if err := read(s.To); !errors.Is(err, objstore.ErrArchived) {
		return err
	}
	// Raw reads ahead, so the error may belong to a later segment. Continue one segment at a time.
	segments, err := a.Raw.Segments(ctx, p)
	if err != nil {
		return err
	}
	for _, part := range sections(segments, s.From, s.To) {
		if err := read(part.Next); errors.Is(err, objstore.ErrArchived) {
			rest := record.Span{From: s.From, To: part.Next}
			a.noteArchived(ArchivedRange{p, rest, err.Error()})
			skip(rest)
		} else if err != nil {
			return err
		}
		s.From = part.Next
	}
	return nil
}

// noteArchived lists each archived object once per partition.
func (a *auditor) noteArchived(r ArchivedRange) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range a.facts.Archived {
		if known := &a.facts.Archived[i]; known.Partition == r.Partition && (known.Span.Overlaps(r.Span) || known.Reason == r.Reason) {
			known.Span = known.Span.Hull(r.Span)
			return
		}
	}
	a.facts.Archived = append(a.facts.Archived, r)
}

// sortArchived orders the entries from an index on, which partitions have added concurrently.
func (a *auditor) sortArchived(from int) {
	slices.SortStableFunc(a.facts.Archived[from:], func(a, b ArchivedRange) int { return a.Partition.Compare(b.Partition) })
}

// skipArchivedHeads removes the partitions whose end is unknown, because nothing can be compared with them.
func (a *auditor) skipArchivedHeads() {
	for _, r := range a.facts.Archived {
		a.facts.Partitions = slices.DeleteFunc(a.facts.Partitions, func(f PartitionFacts) bool { return f.Partition == r.Partition })
	}
}

// skip continues after an archived span.
func (r *reading) skip(s record.Span) {
	r.at, r.skipped = s.To, true
	for _, c := range r.counters {
		c.skip(s)
	}
}

// skip excludes a span, which follows all records counted so far, from the count.
func (c *counter) skip(s record.Span) {
	left := record.NewSpanSet(c.spans...)
	left.Remove(s)
	c.spans = left.Spans()
	for at, r := range c.windows {
		r.Span = r.Intersect(c.spans[at.span])
	}
}

// archivedIsOld dates archived offsets before every deadline.
type archivedIsOld struct{ sinks.Dated }

func (d archivedIsOld) Written(ctx context.Context, p record.Partition, offset int64) (time.Time, bool, error) {
	at, stored, err := d.Dated.Written(ctx, p, offset)
	if errors.Is(err, objstore.ErrArchived) {
		return time.Time{}, true, nil
	}
	return at, stored, err
}
