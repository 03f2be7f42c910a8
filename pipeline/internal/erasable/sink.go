// Package erasable describes a sink to package forget: how an erasure finds, reads and deletes its rows, and which
// offsets have none. A node and the dry run of `twgd forget` use the same description.
package erasable

import (
	"context"
	"errors"
	"math"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Sink is a sink of a stream, with the stores that tell which of its offsets have rows.
type Sink struct {
	Stream, Name string
	Sink         sinks.Sink
	Bucket       objstore.Bucket // raw's
	Raw          *raw.Store
	Ranges       sinks.FileRanges // nil unless the sink writes files
	Tap          *tables.Tap      // may be nil if the sink takes no derived table
	Replaced     replaced.Names   // nil unless the sink is a replica
}

// Describe returns the description of a sink that the caller opens. It does no I/O. Covers and Problem are not set,
// because only the sink's lane knows them.
func (s Sink) Describe() forget.Sink {
	return forget.Sink{Name: s.Name, Eraser: ability.Of(s.Sink).Eraser, Files: s.files(), Rows: s.rows(),
		Replaced: s.Replaced.In(""), ReplacedIn: s.Replaced, Examine: examineTables(s.Sink, func() error { return nil })}
}

// examineTables returns nil for a sink without tables. The examination calls open first.
func examineTables(sink sinks.Sink, open func() error) func(context.Context, []record.Partition) (ability.Examination, error) {
	if ability.Of(sink).Eraser == nil || sink.Traits().Files {
		return nil
	}
	return func(ctx context.Context, partitions []record.Partition) (none ability.Examination, _ error) {
		err := open()
		if errors.Is(err, sinks.ErrNotCreated) {
			return none, nil
		} else if err != nil {
			return none, err
		}
		return ability.Examine(ctx, sink, partitions, false)
	}
}

// rows returns nil for a sink whose rows cannot be read and erased.
func (s Sink) rows() *forget.Rows {
	can := ability.Of(s.Sink)
	if can.RowReader == nil || can.Eraser == nil {
		return nil
	}
	tap := s.Tap.OrPlain(s.Bucket, s.Stream, s.Name)
	rows := &forget.Rows{RowReader: can.RowReader, Coverage: s.Sink.Coverage, Sources: tap.Sources, Replica: sinks.KeepsLatest(s.Sink)}
	rows.Table = func(topic string) string { return ability.TableName(s.Sink, topic) }
	if seeker := ability.SeekerOf(s.Sink); seeker != nil {
		rows.Lookup = seeker.Lookup
	}
	return rows
}

// files returns nil for a sink that writes no files.
func (s Sink) files() *forget.Files {
	if s.Ranges == nil {
		return nil
	}
	return &forget.Files{Stored: s.Sink.Coverage, Written: s.written, Rowless: s.rowless}
}

// written implements forget.Files.Written.
func (s Sink) written(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	state, err := s.Ranges.State(ctx, p)
	return state.Covered.Within(record.Span{From: state.Reserved.From, To: math.MaxInt64}), err
}

// rowless implements forget.Files.Rowless.
func (s Sink) rowless(ctx context.Context, p record.Partition, within record.Span) (record.SpanSet, error) {
	set, err := rejectlog.Offsets(ctx, s.Bucket, s.Stream, s.Name, p)
	if err == nil {
		err = s.Raw.Duplicates().Each(ctx, p, within, func(d raw.Duplicate) { set.Add(record.Span{From: d.Offset, To: d.Offset + 1}) })
	}
	if err == nil {
		var ledger restore.Ledger
		ledger, err = restore.Load(ctx, s.Raw, p)
		set.Union(ledger.Unrelated(s.Name))
	}
	empty, emptyErr := s.Tap.Empty(ctx, p)
	set.Union(record.NewSpanSet(empty...))
	return set, errors.Join(err, emptyErr)
}
