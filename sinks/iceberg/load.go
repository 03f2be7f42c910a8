package iceberg

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

type spans = map[record.Partition]record.SpanSet

// load implements sinks.Writer.
type load struct {
	sink    *Sink
	spans   spans
	tables  []*tableLoad
	files   []*openFile // of all tables
	rejects parquetfile.Rejects
	sealed  bool // Commit was called

	conversions conversions
}

// openFile holds the rows of one table and shape, from any source partitions and for any table partitions.
type openFile struct {
	layout *parquetfile.Layout
	spool  datafile.Spool
	writer *parquetfile.Writer
	// sources has one partition per origin, so that a row's columns tell which one it belongs to.
	sources map[datafile.Origin]record.Partition
}

// Add implements sinks.Writer.
func (l *load) Add(b *sinks.Batch) error {
	switch {
	case l.sealed:
		return fmt.Errorf("add %v of %v: the writer was closed by Commit", b.Span, b.Partition)
	case l.sink.config.Typed() && len(b.Records) > 0 && (b.Values == nil || b.Values.Rows() != len(b.Records)):
		return fmt.Errorf("add %v of %v: the sink is typed, but the batch has no decoded values", b.Span, b.Partition)
	}
	if err := b.CheckIndex(l.sink.deps.Indexed); err != nil {
		return err
	}
	if had := l.spans[b.Partition]; had.Overlaps(b.Span) {
		b, _ = b.Filter(func(r *record.Record) bool { return had.Overlaps(record.Span{From: r.Offset, To: r.Offset + 1}) })
	}
	t := l.tableFor(b.Partition)
	if len(b.Records) > 0 && l.sink.config.Typed() {
		b = l.convert(t.table, b)
	}
	if len(b.Records) > 0 {
		f, err := l.fileFor(t, b)
		if err != nil {
			return t.table.failure("encode rows for", err)
		}
		before := len(l.rejects.List)
		l.encode(f, b)
		t.noteRows(b, l.rejects.List[before:])
	}
	set := l.spans[b.Partition].Clone() // Spans may have returned it
	set.Add(b.Span)
	l.spans[b.Partition], t.spans[b.Partition] = set, set
	l.limitMemory()
	return nil
}

func (l *load) tableFor(p record.Partition) *tableLoad {
	for _, t := range l.tables {
		if _, ok := t.spans[p]; ok {
			return t
		}
	}
	table := l.sink.tableOf(p.Topic)
	i := slices.IndexFunc(l.tables, func(t *tableLoad) bool { return t.table == table })
	if i < 0 {
		i, l.tables = len(l.tables), append(l.tables, &tableLoad{table: table, spans: spans{}, rows: spans{}})
	}
	return l.tables[i]
}

func (l *load) fileFor(t *tableLoad, b *sinks.Batch) (*openFile, error) {
	var shape *column.Shape
	if l.sink.config.Typed() {
		shape = b.Values.Shape()
	}
	for _, f := range t.files {
		if p, ok := f.sources[datafile.OriginOf(b.Partition)]; f.layout.Shape() == shape && (!ok || p == b.Partition) {
			return f, nil
		}
	}
	layout, err := t.table.layout(shape)
	if err != nil {
		return nil, err
	}
	f := &openFile{layout: layout, spool: datafile.Spool{Dir: l.sink.deps.SpoolDir}, sources: map[datafile.Origin]record.Partition{}}
	f.writer = parquetfile.NewWriter(layout, &f.spool, l.sink.rowGroup, &l.sink.ratio)
	t.files, l.files = append(t.files, f), append(l.files, f)
	return f, nil
}

// maxTimestamp is the latest time, in milliseconds, that Iceberg's microseconds can express.
const maxTimestamp = math.MaxInt64 / 1000

func (l *load) encode(f *openFile, b *sinks.Batch) {
	f.sources[datafile.OriginOf(b.Partition)] = b.Partition
	from := 0
	for i := range b.Records {
		r := &b.Records[i]
		if (r.Timestamp > maxTimestamp || r.Timestamp < -maxTimestamp) && r.TimestampType != record.TimestampNone && f.layout.Metadata().Has(record.PartTimestamp) {
			f.writer.Add(b, from, i, &l.rejects)
			l.rejects.Add(b, i, sinks.ReasonSink, "the timestamp is outside the range of Iceberg's timestamptz")
			from = i + 1
		}
	}
	f.writer.Add(b, from, len(b.Records), &l.rejects)
}

func (l *tableLoad) noteRows(b *sinks.Batch, rejected []sinks.Reject) {
	set, run := l.rows[b.Partition], record.Span{}
	for i := range b.EachRecord() {
		if offset := b.Records[i].Offset; offset != run.To {
			set.Add(run)
			run = record.Span{From: offset, To: offset}
		}
		run.To++
	}
	set.Add(run)
	for _, r := range rejected {
		set.Remove(record.Span{From: r.Offset, To: r.Offset + 1})
	}
	l.rows[b.Partition] = set
}

// limitMemory makes the files of a load share the memory of one row group.
func (l *load) limitMemory() {
	if len(l.files) < 2 {
		return
	}
	used := func(f *openFile) int64 { n, _ := f.writer.Buffered(); return n }
	var total int64
	for _, f := range l.files {
		total += used(f)
	}
	if total > 2*l.sink.rowGroup {
		slices.MaxFunc(l.files, func(a, b *openFile) int { return cmp.Compare(used(a), used(b)) }).writer.Flush()
	}
}

// Size implements sinks.Writer.
func (l *load) Size() sinks.Size {
	total := sinks.Size{Held: l.rejects.Memory()}
	for _, f := range l.files {
		s := f.writer.Size()
		total.Rows, total.Out, total.Held = total.Rows+s.Rows, total.Out+s.Out, total.Held+s.Held+f.spool.Memory()
	}
	return total
}

// Spans implements sinks.Writer.
func (l *load) Spans() map[record.Partition]record.SpanSet { return maps.Clone(l.spans) }

// Commit implements sinks.Writer. Each table is committed on its own, with its own coverage.
func (l *load) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	return l.commit(ctx, report, func(ctx context.Context, t *tableLoad) error { return t.commit(ctx) })
}

func (l *load) commit(ctx context.Context, report sinks.Report, commit func(context.Context, *tableLoad) error) (sinks.Receipt, error) {
	l.sealed = true
	if err := l.rejects.Report(ctx, report); err != nil {
		return sinks.Receipt{}, err
	}
	receipt := sinks.Receipt{Spans: l.Spans(), Holds: spans{}, Rejected: int64(len(l.rejects.List)), Misfits: l.conversions.misfitList()}
	for _, t := range l.tables {
		if err := commit(ctx, t); err != nil {
			return sinks.Receipt{}, t.failure(l.conversions.explain(t.table, err))
		}
		maps.Copy(receipt.Holds, t.holds)
	}
	size := l.Size()
	receipt.Rows, receipt.Bytes = size.Rows, size.Out
	return receipt, nil
}

// failure blocks only the topic if it has a table of its own.
func (l *tableLoad) failure(err error) error {
	failure := classify("commit to table "+l.table.name.String(), err)
	if failure.Kind == sinks.Blocked && l.table.sink.perTopic() {
		for p := range l.spans {
			return &sinks.TopicError{Partition: p, Err: failure}
		}
	}
	return failure
}

// Discard implements sinks.Writer.
func (l *load) Discard() {
	ctx, cancel := cleanupContext()
	defer cancel()
	for _, t := range l.tables {
		t.upload.abandon(ctx)
	}
	for _, f := range l.files {
		f.writer.Discard()
		f.spool.Close()
	}
	l.files, l.tables, l.rejects = nil, nil, parquetfile.Rejects{}
}
