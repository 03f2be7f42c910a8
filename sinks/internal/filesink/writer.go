package filesink

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// load collects the rows of one span of one partition. The encoder writes them to a staged file,
// and keeps the latest in memory.
//
// Invariant: each row of span that the sink accepts is once, and in order, in the writer. The
// others are in rejects.
type load struct {
	sink      *Sink
	partition record.Partition
	span      record.Span   // empty before the first Add
	shape     *column.Shape // of the last batch that had one, even without rows
	layout    Layout        // nil in a typed load before the first rows
	writer    Encoder       // nil while layout is
	spool     *Spool
	rejects   parquetfile.Rejects
	fed       bool           // a batch had rows, so the columns are final
	finished  bool           // the footer is in the spool
	erased    int64          // for the footer
	receipt   *sinks.Receipt // result of the successful commit
}

// Add implements sinks.Writer. It fails if b does not follow the rows before it, or has other columns
// than they. Disk errors show up in Commit.
func (l *load) Add(b *sinks.Batch) error {
	if err := l.admit(b); err != nil {
		return err
	}
	for from, to := range l.accepted(b) {
		l.writer.Add(b, from, to)
	}
	return nil
}

// accepted yields the runs of rows that the layout takes, and rejects the records of the others with all of their rows.
func (l *load) accepted(b *sinks.Batch) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		if len(b.Records) == 0 {
			return
		}
		from := 0
		for _, r := range l.layout.Refusals(b) {
			if r.Row < from {
				continue
			}
			first, next := r.Row, r.Row+1
			for first > from && b.Records[first-1].Offset == b.Records[r.Row].Offset {
				first--
			}
			for next < len(b.Records) && b.Records[next].Offset == b.Records[r.Row].Offset {
				next++
			}
			l.rejects.Add(b, r.Row, r.Reason, r.Detail)
			if from < first && !yield(from, first) {
				return
			}
			from = next
		}
		if from < len(b.Records) {
			yield(from, len(b.Records))
		}
	}
}

// start sets the columns of the file.
func (l *load) start(shape *column.Shape) (err error) {
	if l.layout, err = l.sink.LayoutFor(shape); err == nil {
		l.writer = l.layout.NewEncoder(l.spool)
	}
	return err
}

// assume gives a file that must exist even without rows the columns of b, until rows arrive.
func (l *load) assume(b *sinks.Batch) error {
	if l.fed || l.finished || b.Values == nil {
		return nil
	}
	return l.start(b.Values.Shape())
}

// admit extends the span by b, if b follows it.
func (l *load) admit(b *sinks.Batch) error {
	switch {
	case l.finished:
		return fmt.Errorf("add %v of %v: the writer was closed by Commit", b.Span, b.Partition)
	case b.Span.Empty():
		return fmt.Errorf("add %v of %v: the span is empty", b.Span, b.Partition)
	case l.span.Empty():
		l.partition, l.span = b.Partition, record.Span{From: b.Span.From, To: b.Span.From}
	case b.Partition != l.partition:
		return fmt.Errorf("add %v of %v: the writer belongs to %v", b.Span, b.Partition, l.partition)
	case b.Span.From != l.span.To:
		return fmt.Errorf("add %v of %v: expected offset %d", b.Span, b.Partition, l.span.To)
	}
	if err := b.CheckIndex(l.sink.options.Indexed); err != nil {
		return err
	}
	if err := l.fit(b); err != nil {
		return err
	}
	if b.Values != nil {
		l.shape = b.Values.Shape()
	}
	l.span.To, l.fed = b.Span.To, l.fed || len(b.Records) > 0
	return nil
}

// fit checks that the values of b have the columns of the file. The first rows decide about them.
func (l *load) fit(b *sinks.Batch) (err error) {
	switch {
	case !l.sink.options.Typed || len(b.Records) == 0:
	case b.Values == nil || b.Values.Rows() != len(b.Records):
		return fmt.Errorf("add %v of %v: the sink is typed, and not every record has a row of decoded values", b.Span, b.Partition)
	case !l.fed:
		err = l.start(b.Values.Shape())
	case b.Values.Shape() != l.layout.Shape():
		return fmt.Errorf("add %v of %v: the batch's columns differ from the file's", b.Span, b.Partition)
	}
	return err
}

// Size implements sinks.Writer.
func (l *load) Size() (size sinks.Size) {
	if l.writer != nil {
		size = l.writer.Size()
	}
	size.Held += l.spool.Memory() + l.rejects.Memory()
	return size
}

// minSpill keeps spilling from making row groups that are hardly larger than their metadata.
const minSpill = 96 << 10

// Spillable implements ability.Spiller.
func (l *load) Spillable() int64 {
	if l.writer == nil || l.writer.Err() != nil {
		return 0
	}
	used, held := l.writer.Buffered()
	if used < minSpill {
		return 0
	}
	return held + l.spool.Memory()
}

// Spill implements ability.Spiller.
func (l *load) Spill() {
	l.writer.Flush()
	l.spool.Release()
}

func (l *load) rows() int64 {
	if l.writer == nil {
		return 0
	}
	return l.writer.Rows()
}

// Spans implements sinks.Writer.
func (l *load) Spans() map[record.Partition]record.SpanSet {
	if l.span.Empty() {
		return map[record.Partition]record.SpanSet{}
	}
	return map[record.Partition]record.SpanSet{l.partition: record.NewSpanSet(l.span)}
}

// Commit implements sinks.Writer. If there are no rows, it reports the rejects and writes no file,
// and the lane marks the span as empty.
func (l *load) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	return l.commit(ctx, report, l.rows(), l.publish)
}

// commit reports the rejects and then calls publish, until both have succeeded.
func (l *load) commit(ctx context.Context, report sinks.Report, rows int64, publish func(context.Context) (int64, error)) (sinks.Receipt, error) {
	if l.receipt != nil {
		return *l.receipt, nil
	}
	if err := l.rejects.Report(ctx, report); err != nil {
		return sinks.Receipt{}, err
	}
	bytes, err := publish(ctx)
	if err != nil {
		if sinks.KindOf(err) == sinks.Blocked {
			l.sink.block()
		}
		return sinks.Receipt{}, err
	}
	l.receipt = &sinks.Receipt{Spans: l.Spans(), Rows: rows, Bytes: bytes, Rejected: int64(len(l.rejects.List))}
	return *l.receipt, nil
}

// publish finishes the file, if it has rows, and makes it visible. It returns the file's size.
func (l *load) publish(ctx context.Context) (int64, error) {
	if err := l.finish(); err != nil {
		return 0, encodingFault(err)
	}
	if l.rows() == 0 {
		return 0, nil
	}
	if err := l.layout.Announce(ctx, l.partition, nil); err != nil {
		return 0, err
	}
	return l.sink.publishFile(ctx, l.sink.key(l.partition, l.span), encoded{l.spool, l.footer()})
}

func encodingFault(err error) error {
	return &sinks.Error{Kind: sinks.Blocked, Reason: "encode the file: " + err.Error(), Err: err}
}

// encoded is a finished file.
type encoded struct {
	spool  *Spool
	footer Footer
}

// publishFile makes a file visible unless an equivalent one exists, and returns its size.
func (s *Sink) publishFile(ctx context.Context, key string, f encoded) (int64, error) {
	if err := ctx.Err(); err != nil {
		return 0, Classify("publish", context.Cause(ctx))
	}
	stage, err := f.spool.Staged(ctx)
	if err != nil {
		return 0, Classify("stage the file", err)
	}
	switch err := stage.Publish(ctx, key); {
	case errors.Is(err, objstore.ErrExists):
		return s.check(ctx, key, f.footer)
	case err != nil:
		return 0, Classify("publish "+key, err)
	}
	return f.spool.Tell(), nil
}

func (l *load) footer() Footer {
	return Footer{Stream: l.sink.options.Stream, Partition: l.partition, Span: l.span, Rows: l.rows(), Erased: l.erased, Mask: l.sink.mask}
}

// finish seals the file if it has rows.
func (l *load) finish() error {
	switch {
	case l.writer == nil:
		return nil
	case l.rows() == 0:
		return l.writer.Err()
	}
	return l.seal()
}

// seal writes the last rows and the footer, once.
func (l *load) seal() error {
	l.finished = true
	return l.writer.Finish(l.footer())
}

// Discard implements sinks.Writer.
func (l *load) Discard() {
	if l.writer != nil {
		l.writer.Discard()
	}
	l.rejects = parquetfile.Rejects{}
	// A staged file that cannot be removed is invisible, and the next process that opens the store
	// removes it.
	_ = l.spool.Discard()
}
