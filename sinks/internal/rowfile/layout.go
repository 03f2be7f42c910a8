package rowfile

import (
	"context"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// The metadata columns that are handled by name.
const (
	idColumn        = "_twg_record_id"
	topicColumn     = "__kafka_topic"
	partitionColumn = "__kafka_partition"
	offsetColumn    = "__kafka_offset"
	timestampColumn = "__kafka_timestamp"
	producerColumn  = "__kafka_producer_id"
	headersColumn   = "__kafka_headers"
	keyColumn       = "__kafka_key"
	valueColumn     = "__kafka_value"
)

// maxRow is the most memory that one row may take. It keeps Avro blocks and Arrow batches within what the files
// source reads.
const maxRow = 128 << 20

// layout implements filesink.Layout.
type layout struct {
	format   *Format
	own      metacol.Layout
	metadata *column.Shape
	shape    *column.Shape // nil for rows of bytes
	columns  []fileColumn
	maxRow   int64
}

// fileColumn is a top-level column of a file.
type fileColumn struct {
	column.Field
	metadata bool // it is in chunk.metadata, and not in chunk.values
	index    int  // in that batch
}

func (c *fileColumn) required() bool { return c.metadata && parquetfile.Required(c.Name) }

// millis reports whether the column is an Int64 that holds a time in milliseconds.
func (c *fileColumn) millis() bool { return c.metadata && c.Name == timestampColumn }

// NewLayout implements filesink.Format. The metadata columns are those of a Parquet file.
func (f *Format) NewLayout(shape *column.Shape, own metacol.Layout) (filesink.Layout, error) {
	l := &layout{format: f, own: own, metadata: &column.Shape{}, shape: shape, maxRow: maxRow}
	var metadata, fields []fileColumn
	for _, field := range parquetfile.Columns(shape != nil) {
		switch field.Name {
		case idColumn:
			field.Type.Kind = column.UUID
		case timestampColumn:
			field.Type.Kind = column.Int64
		}
		if own.HasColumn(field.Name) {
			metadata, l.metadata.Fields = append(metadata, fileColumn{field, true, len(metadata)}), append(l.metadata.Fields, field)
		}
	}
	if shape != nil {
		for _, i := range own.Order(shape.Fields) {
			field := shape.Fields[i]
			field.Name = f.columnName(field.Name)
			fields = append(fields, fileColumn{field, false, i})
		}
	}
	if l.columns = slices.Concat(metadata, fields); own.Last {
		l.columns = slices.Concat(fields, metadata)
	}
	return l, nil
}

func (l *layout) Shape() *column.Shape { return l.shape }

// Announce does nothing, since no catalog lists the files.
func (*layout) Announce(context.Context, record.Partition, []filesink.Period) error { return nil }

func (l *layout) Refusals(b *sinks.Batch) (out []filesink.Refusal) {
	values := l.valueBytes(b)
	for i := range b.Records {
		r := &b.Records[i]
		size := r.Size()
		if size+values > l.maxRow && l.shape != nil {
			size = max(size, size-int64(len(r.Value))+rowBytes(b.Values, i))
		}
		if size > l.maxRow {
			out = append(out, filesink.Refusal{Row: i, Reason: sinks.ReasonOversize, Detail: fmt.Sprintf("the row has %d bytes, and the limit in a file is %d", size, l.maxRow)})
		} else if bad := slices.IndexFunc(r.Headers, func(h record.Header) bool { return !utf8.ValidString(h.Key) }); bad >= 0 && l.own.Has(record.PartHeaders) {
			out = append(out, filesink.Refusal{Row: i, Reason: sinks.ReasonSink, Detail: fmt.Sprintf("the name of header %d is not UTF-8", bad)})
		}
	}
	return out
}

// valueBytes returns the size of all decoded values of b.
func (l *layout) valueBytes(b *sinks.Batch) (used int64) {
	if l.shape != nil {
		used, _ = b.Values.Size()
	}
	return used
}

// rowBytes returns the size of one row.
func rowBytes(values *column.Batch, i int) int64 { return rangeBytes(values.Root(), i, i+1) }

func rangeBytes(c *column.Column, from, to int) int64 {
	t, n := c.Type(), int64(to-from)
	size := 8 * n
	if offsets := c.Offsets(); offsets != nil {
		from, to = int(offsets[from]), int(offsets[to])
	}
	switch t.Kind {
	case column.Bool:
		return n
	case column.Decimal, column.UUID:
		return 16 * n
	case column.Text, column.Bytes, column.JSON:
		return size + int64(to-from)
	}
	for k := range t.Fields {
		size += rangeBytes(c.Child(k), from, to)
	}
	return size
}

// appendMetadata appends the metadata of row i of b.
func (l *layout) appendMetadata(to *column.Batch, b *sinks.Batch, i int) error {
	r, at := &b.Records[i], -1
	next := func() *column.Column { at++; return to.Column(at) }
	if !l.own.NoID {
		next().AppendUUID(b.IDs[i])
	}
	next().AppendBytes([]byte(b.Partition.Topic))
	next().AppendInt32(b.Partition.Number)
	next().AppendInt64(r.Offset)
	if l.own.Has(record.PartTimestamp) {
		if c := next(); r.TimestampType == record.TimestampNone {
			c.AppendNull()
		} else {
			c.AppendInt64(r.Timestamp)
		}
	}
	if l.own.Has(record.PartKafka) {
		next().AppendInt32(int32(r.TimestampType))
		next().AppendInt32(r.LeaderEpoch)
		next().AppendInt64(r.ProducerID)
		next().AppendInt32(int32(r.ProducerEpoch))
	}
	if l.own.Has(record.PartHeaders) {
		list := next()
		for _, h := range r.Headers {
			header := list.Child(0)
			header.Child(0).AppendBytes([]byte(h.Key))
			appendNullable(header.Child(1), h.Value)
			header.End()
		}
		list.End()
	}
	if l.own.Has(record.PartKey) {
		appendNullable(next(), r.Key)
	}
	if l.shape == nil {
		appendNullable(next(), r.Value)
	} else if l.own.Has(record.PartTombstone) {
		next().AppendBool(b.Values.Row(i).Null())
	}
	return to.EndRow()
}

func appendNullable(to *column.Column, b []byte) {
	if b == nil {
		to.AppendNull()
	} else {
		to.AppendBytes(b)
	}
}
