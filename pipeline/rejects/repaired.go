package rejects

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// ByReason holds rejected offsets of one sink and partition.
type ByReason map[string]record.SpanSet

// All returns the offsets of all reasons.
func (b ByReason) All() (all record.SpanSet) {
	for _, set := range b {
		all.Union(set)
	}
	return all
}

// OfSink loads the log and returns the offsets that a sink has ever rejected.
func (x *Index) OfSink(ctx context.Context, sink string) (map[record.Partition]ByReason, error) {
	if err := x.Load(ctx); err != nil {
		return nil, err
	}
	out := map[record.Partition]ByReason{}
	err := x.Partitions(ctx, func(p record.Partition, s *Set) {
		for reason, set := range s.Spans(p, sink) {
			if reason == Expired || reason == Gap {
				continue
			}
			if out[p] == nil {
				out[p] = ByReason{}
			}
			set.Union(out[p][reason])
			out[p][reason] = set
		}
	})
	return out, err
}

// Repairs records which rejected records were erased, dismissed, or written later by a replay or a rebuild. The log itself
// only grows. See docs/internals/formats/rebuild.md.
type Repairs struct {
	Bucket objstore.Bucket // raw's
	Stream string
}

// repairs is the stored object of one sink and partition.
type repairs struct {
	Version int              `json:"version"`
	Sink    string           `json:"sink"`
	Offsets []record.Span    `json:"offsets"`
	Counts  map[string]int64 `json:"counts"` // by reason, including the dismissed ones

	Dismissed []record.Span `json:"dismissed,omitempty"` // they have no row, which an operator has accepted
}

// ErrCorrupt means that an object of Repairs cannot be read.
var ErrCorrupt = errors.New("corrupt or from a newer version of twgd")

func (r Repairs) dir() string { return r.Stream + "/_repaired/" }

// Update records that, of the checked offsets, exactly those in written have a row. It returns the
// number of rejected records that were not known to be repaired before.
func (r Repairs) Update(ctx context.Context, sink string, p record.Partition, rejected ByReason, checked, written record.SpanSet) (int64, error) {
	if len(rejected) == 0 {
		return 0, nil
	}
	key := r.key(sink, p)
	stored, err := r.read(ctx, key)
	if err != nil {
		return 0, err
	}
	before := record.NewSpanSet(stored.Offsets...)
	after := before.Difference(checked)
	after.Union(written.Intersection(rejected.All()))
	if before.Len()+after.Len() == 0 {
		return 0, nil
	}
	if err := r.write(ctx, sink, p, rejected, after, record.NewSpanSet(stored.Dismissed...)); err != nil {
		return 0, err
	}
	return after.Difference(before).Len(), nil
}

// SetDismissed dismisses rejected records, or opens them again.
func (r Repairs) SetDismissed(ctx context.Context, sink string, p record.Partition, rejected ByReason, offsets record.SpanSet, dismiss bool) error {
	repaired, dismissed, err := r.Closed(ctx, sink, p)
	if err != nil {
		return err
	}
	dismissed = dismissed.Difference(offsets)
	if dismiss {
		dismissed.Union(offsets)
	}
	return r.write(ctx, sink, p, rejected, repaired, dismissed)
}

func (r Repairs) write(ctx context.Context, sink string, p record.Partition, rejected ByReason, repaired, dismissed record.SpanSet) error {
	dismissed = dismissed.Difference(repaired)
	next := repairs{Version: 1, Sink: sink, Offsets: repaired.Spans(), Dismissed: dismissed.Spans(), Counts: map[string]int64{}}
	for reason, set := range rejected {
		next.Counts[reason] = repaired.Intersection(set).Len() + dismissed.Intersection(set).Len()
	}
	body, err := json.Marshal(next)
	if err == nil {
		err = r.Bucket.Replace(ctx, r.key(sink, p), append(body, '\n'))
	}
	if err != nil {
		return fmt.Errorf("record repaired rejects: %w", err)
	}
	return nil
}

// Closed returns the repaired and the dismissed offsets of a sink and partition.
func (r Repairs) Closed(ctx context.Context, sink string, p record.Partition) (repaired, dismissed record.SpanSet, _ error) {
	stored, err := r.read(ctx, r.key(sink, p))
	return record.NewSpanSet(stored.Offsets...), record.NewSpanSet(stored.Dismissed...), err
}

// Offsets returns the repaired offsets of a sink and partition.
func (r Repairs) Offsets(ctx context.Context, sink string, p record.Partition) (record.SpanSet, error) {
	stored, err := r.read(ctx, r.key(sink, p))
	return record.NewSpanSet(stored.Offsets...), err
}

// Counts returns the number of repaired records by sink and reason.
func (r Repairs) Counts(ctx context.Context) (map[Count]int64, error) {
	listed, err := r.Bucket.List(ctx, r.dir(), "", 0)
	if err != nil {
		return nil, fmt.Errorf("list repaired rejects: %w", err)
	}
	out := map[Count]int64{}
	for _, e := range listed {
		stored, err := r.read(ctx, e.Key)
		if err != nil {
			return nil, err
		}
		for reason, n := range stored.Counts {
			out[Count{stored.Sink, reason}] += n
		}
	}
	return out, nil
}

func (r Repairs) key(sink string, p record.Partition) string {
	return r.dir() + sink + "/" + p.Path() + ".json"
}

// read returns the zero value if the object does not exist.
func (r Repairs) read(ctx context.Context, key string) (stored repairs, err error) {
	body, err := r.Bucket.Read(ctx, key)
	switch {
	case errors.Is(err, objstore.ErrNotFound):
	case err != nil:
		return stored, fmt.Errorf("read repaired rejects: %w", err)
	case json.Unmarshal(body, &stored) != nil || stored.Version != 1:
		return repairs{}, fmt.Errorf("%s is %w; delete it and run `twgd sink rebuild` to recreate it", key, ErrCorrupt)
	}
	return stored, nil
}
