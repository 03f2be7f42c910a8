// Package unresolved finds, counts and resends open rejects: the records in a sink's reject log that it has not
// taken since.
package unresolved

import (
	"context"
	"maps"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// IsReject reports whether a reason of the log is that of a reject. For all other reasons a record is dropped.
func IsReject(reason string) bool {
	switch reason {
	case sinks.ReasonSink, sinks.ReasonOversize, sinks.ReasonDecode, sinks.ReasonContract, sinks.ReasonQuality:
		return true
	}
	return false
}

// Rejects are those of one sink and partition.
type Rejects struct {
	Logged    rejects.ByReason
	Resolved  record.SpanSet
	Dismissed record.SpanSet // a part of Resolved
}

// Open returns the offsets that are not resolved.
func (r Rejects) Open() record.SpanSet { return r.Logged.All().Difference(r.Resolved) }

// OfSink reads the rejects of a sink.
func OfSink(ctx context.Context, index *rejects.Index, repairs rejects.Repairs, sink string) (map[record.Partition]Rejects, error) {
	logged, err := index.OfSink(ctx, sink)
	if err != nil {
		return nil, err
	}
	all := map[record.Partition]Rejects{}
	for p, reasons := range logged {
		maps.DeleteFunc(reasons, func(reason string, _ record.SpanSet) bool { return !IsReject(reason) })
		resolved, dismissed, err := repairs.Closed(ctx, sink, p)
		if err != nil {
			return nil, err
		}
		resolved.Union(dismissed)
		all[p] = Rejects{reasons, resolved, dismissed}
	}
	return all, nil
}

// Offsets is a set of records.
type Offsets map[record.Partition]record.SpanSet

// Add adds offsets of one partition.
func (o Offsets) Add(p record.Partition, spans ...record.Span) {
	for _, s := range spans {
		set := o[p]
		set.Add(s)
		o[p] = set
	}
}

// AddRejects adds the offsets of rejected records.
func (o Offsets) AddRejects(list []sinks.Reject) {
	for i := range list {
		o.Add(list[i].Partition, only(list[i].Offset))
	}
}

// Len counts the records.
func (o Offsets) Len() (n int64) {
	for _, set := range o {
		n += set.Len()
	}
	return n
}

func only(offset int64) record.Span { return record.Span{From: offset, To: offset + 1} }

// EverRejected returns all that a sink has ever rejected.
func EverRejected(ctx context.Context, index *rejects.Index, sink string) (map[record.Partition]record.SpanSet, error) {
	byReason, err := index.OfSink(ctx, sink)
	all := map[record.Partition]record.SpanSet{}
	for p := range byReason {
		all[p] = byReason[p].All()
	}
	return all, err
}
