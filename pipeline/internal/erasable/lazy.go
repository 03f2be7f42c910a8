package erasable

import (
	"context"
	"errors"
	"iter"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

// OpenLazily changes the description of a sink with tables, so that each use of the sink calls open first. open must
// open the sink only once. The description of a file sink stays as it is, because its Open would write a probe.
func OpenLazily(k *forget.Sink, sink sinks.Sink, open func() error) {
	if k.Eraser == nil || sink.Traits().Files {
		return
	}
	lazy := lazyEraser{k.Eraser, open}
	k.Eraser = lazy
	k.Examine = examineTables(sink, open)
	if k.Rows != nil {
		k.Rows.RowReader = lazyReader{k.Rows.RowReader, open}
		k.Rows.Lookup = lazyLookup(ability.SeekerOf(sink), open)
	}
	if sweeper := ability.Of(sink).Sweeper; sweeper != nil {
		k.Eraser = lazySweeper{lazy, sweeper}
	}
}

// lazyEraser connects on the first search, so that a dry run needs a database only for rows that
// are older than raw.
type lazyEraser struct {
	sinks.Eraser
	open func() error
}

func (e lazyEraser) Search(ctx context.Context, p record.Partition, q sinks.Query) (none sinks.EraseResult, err error) {
	if err := e.open(); errors.Is(err, sinks.ErrNotCreated) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	return e.Eraser.Search(ctx, p, q)
}

// lazyReader is like lazyEraser.
type lazyReader struct {
	sinks.RowReader
	open func() error
}

func (r lazyReader) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	err := r.open()
	if err == nil {
		return r.RowReader.ReadRows(ctx, p, offsets)
	}
	return func(yield func(sinks.StoredRow, error) bool) {
		if !errors.Is(err, sinks.ErrNotCreated) {
			yield(sinks.StoredRow{}, err)
		}
	}
}

// lazyLookup is like lazyEraser. It leaves errors of open to the lazyReader. seeker may be nil.
func lazyLookup(seeker ability.Seeker, open func() error) func(context.Context, string) (ability.Lookup, error) {
	return func(ctx context.Context, topic string) (ability.Lookup, error) {
		if seeker == nil || open() != nil {
			return ability.ByOffset, nil
		}
		return seeker.Lookup(ctx, topic)
	}
}

// lazySweeper is a lazyEraser for a sink that is also a sinks.Sweeper.
type lazySweeper struct {
	lazyEraser
	sweeper sinks.Sweeper
}

func (e lazySweeper) Sweep(ctx context.Context, q sinks.SweepQuery) (none sinks.EraseResult, err error) {
	if err := e.open(); errors.Is(err, sinks.ErrNotCreated) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	return e.sweeper.Sweep(ctx, q)
}
