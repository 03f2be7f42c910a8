package rowstate

import (
	"context"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/expiry"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/lane"
)

// Filter finds the records that a lane must leave out when it reads raw: those that erased records had replaced in a
// replica, and those below the floor of a table, which the lane reads after the table was restored from a backup. Unlike
// Erasures and Expiry, it reads the stored state for each span, because a lane runs for a long time. It is safe for
// concurrent use.
type Filter struct {
	opt      FilterOptions
	replaced *replaced.Store
	floors   expiry.Store
	fixed    atomic.Pointer[expiry.Floors] // the floors of a sink without the option retain, once they have been read
}

// FilterOptions describes the sink of a Filter.
type FilterOptions struct {
	Replaced  replaced.Names // nil unless the sink is a replica
	HasFloors bool           // the sink may have deleted old rows, even if it no longer has the option retain
	Retains   bool           // the sink has the option retain, so its floors can rise
}

// Filter returns the filter for the sink's lane. It does no I/O.
func (s Sink) Filter(opt FilterOptions) *Filter {
	return &Filter{opt: opt, replaced: &replaced.Store{Bucket: s.Bucket, Stream: s.Stream}, floors: s.floors()}
}

// LeaveOut adds the records of the filter to those that others leaves out.
func (f *Filter) LeaveOut(others lane.Duplicates) lane.Duplicates {
	return func(ctx context.Context, p record.Partition, span record.Span) (func(int64, record.ID) bool, error) {
		unwanted, err := f.unwanted(ctx, p, span)
		if err != nil {
			return nil, err
		}
		isOther, err := others(ctx, p, span)
		if err != nil || unwanted.Len() == 0 {
			return isOther, err
		}
		return func(offset int64, id record.ID) bool {
			return unwanted.Overlaps(record.Span{From: offset, To: offset + 1}) || isOther != nil && isOther(offset, id)
		}, nil
	}
}

// unwanted returns a set that includes the expired and the replaced offsets of a span. It is empty if there are none.
func (f *Filter) unwanted(ctx context.Context, p record.Partition, span record.Span) (set record.SpanSet, _ error) {
	floor, err := f.floor(ctx, p)
	if err != nil {
		return set, err
	}
	earlier, err := f.replaced.Offsets(ctx, p, f.opt.Replaced.In(p.Topic))
	if err != nil {
		return set, err
	}
	if earlier.Overlaps(span) {
		set = earlier
	}
	if floor > span.From {
		set.Add(record.Span{To: floor})
	}
	return set, nil
}

// floor returns the offset below which the sink needs no rows. Floors that cannot rise are read only once.
func (f *Filter) floor(ctx context.Context, p record.Partition) (int64, error) {
	if !f.opt.HasFloors {
		return 0, nil
	}
	if f.opt.Retains {
		return f.floors.Highest(ctx, p)
	}
	if floors := f.fixed.Load(); floors != nil {
		return floors.Highest(p), nil
	}
	floors, err := f.floors.Load(ctx)
	if err == nil {
		f.fixed.Store(&floors)
	}
	return floors.Highest(p), err
}
