package parquetfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/metadata"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Copy writes the file to out without the rows to drop, which has an element for each row. The copy
// keeps the file's columns, types and field ids; of o, it uses Compression, Types and PageSize. If out
// is a Spool that cannot be written, Copy stops with its error.
func (r *File) Copy(out Output, o Options, drop []bool, keyValues [][2]string) (*metadata.FileMetaData, error) {
	l, err := o.base()
	if err != nil {
		return nil, err
	}
	l.schema = r.MetaData().Schema
	for _, kv := range r.MetaData().KeyValueMetadata() {
		if strings.HasPrefix(kv.Key, keyField) {
			l.fieldNames = append(l.fieldNames, [2]string{kv.Key, kv.GetValue()})
		}
	}
	w := newFileWriter(l, out)
	for i := range r.NumRowGroups() {
		rows := r.MetaData().RowGroup(i).NumRows()
		if err := r.copyGroup(w, sharedPools, i, drop[:rows]); err != nil {
			return nil, err
		}
		if s, ok := out.(*Spool); ok && s.err != nil { // what the disk does not take would gather in memory
			return nil, s.err
		}
		drop = drop[rows:]
	}
	return w.finish(keyValues)
}

// copyGroup writes row group i into another file without the rows to drop. It needs no shape: the
// columns are those of the file, and each is written as a file's first writer does, so that the
// copy is what that writer had made of the remaining rows. One column is in memory at a time.
func (r *File) copyGroup(w *fileWriter, p *pools, i int, drop []bool) (err error) {
	defer r.Damaged(&err)
	rows := 0
	for _, d := range drop {
		if !d {
			rows++
		}
	}
	if rows == 0 {
		return nil
	}
	return w.appendGroup(int64(rows), func() error {
		for at := range w.schema.NumColumns() {
			chunks, err := w.encode(p, at, 1, func(e *encoder) error { return e.copyColumn(p, r.RowGroup(i), at, drop) })
			if err == nil {
				err = w.store(chunks)
			}
			if err != nil {
				return fmt.Errorf("copy column %s: %w", w.schema.Column(at).Path(), err)
			}
		}
		return nil
	})
}

// copyColumn chooses the way to write a column by its type and, where a type has several, by the
// encoding that it has.
func (w *encoder) copyColumn(p *pools, from *file.RowGroupReader, at int, drop []bool) error {
	in, err := from.Column(at)
	if err != nil {
		return fmt.Errorf("open the column chunk: %w", err)
	}
	meta, err := from.MetaData().ColumnChunk(at)
	if err != nil {
		return fmt.Errorf("read the column metadata: %w", err)
	}
	n, name := meta.NumValues(), in.Descriptor().Path()
	has := func(e parquet.Encoding) bool { return slices.Contains(meta.Encodings(), e) }
	switch in := in.(type) {
	case *file.BooleanColumnChunkReader:
		return copyValues(w, in, n, drop, in.ReadBatch, (*chunkWriter).flags)
	case *file.Int32ColumnChunkReader:
		write := numbers[int32]
		if name == "__kafka_partition" {
			write = func(c *chunkWriter, v []int32) error {
				if len(v) < c.at.size || slices.Min(v) != slices.Max(v) {
					return numbers(c, v)
				}
				return c.constant(binary.LittleEndian.AppendUint32(nil, uint32(v[0])), 4)
			}
		} else if has(parquet.Encodings.DeltaBinaryPacked) {
			write = integers[int32]
		}
		return copyValues(w, in, n, drop, in.ReadBatch, write)
	case *file.Int64ColumnChunkReader:
		write := numbers[int64]
		if has(parquet.Encodings.DeltaBinaryPacked) {
			write = integers[int64]
		}
		return copyValues(w, in, n, drop, in.ReadBatch, write)
	case *file.Float32ColumnChunkReader:
		return copyValues(w, in, n, drop, in.ReadBatch, numbers[float32])
	case *file.Float64ColumnChunkReader:
		return copyValues(w, in, n, drop, in.ReadBatch, numbers[float64])
	case *file.FixedLenByteArrayColumnChunkReader:
		if name == "_twg_record_id" {
			return copyPlain(w, p, in, n, drop, in.ReadBatch)
		}
		write := (*chunkWriter).uuids
		if in.Descriptor().ConvertedType() == schema.ConvertedTypes.Decimal {
			write = (*chunkWriter).wideDecimals
		}
		return copyValues(w, in, n, drop, in.ReadBatch, write)
	case *file.ByteArrayColumnChunkReader:
		if name == "__kafka_topic" {
			return copyValues(w, in, n, drop, in.ReadBatch, (*chunkWriter).topicNames)
		}
		if last := w.schema.ColumnIndexByName(Tombstone); last >= 0 && at > last || !strings.HasPrefix(name, "__kafka_") { // a decoded field
			return copyValues(w, in, n, drop, in.ReadBatch, (*chunkWriter).texts)
		}
		return copyPlain(w, p, in, n, drop, in.ReadBatch)
	}
	return fmt.Errorf("unsupported physical type %v", in.Type())
}

// readBatch is how arrow-go reads a column of values of type T.
type readBatch[T any] func(n int64, values []T, defs, reps []int16) (int64, int, error)

// copyValues writes the values that stay, and their levels.
func copyValues[T any](w *encoder, in file.ColumnChunkReader, n int64, drop []bool, read readBatch[T], write func(*chunkWriter, []T) error) error {
	values, l, err := remaining(in, n, drop, read)
	if err != nil {
		return err
	}
	c := w.chunk(l)
	return write(c, values)
}

// copyPlain is copyValues for columns that a load collects in plain encoding.
func copyPlain[T ~[]byte](w *encoder, p *pools, in file.ColumnChunkReader, n int64, drop []bool, read readBatch[T]) error {
	values, l, err := remaining(in, n, drop, read)
	if err != nil {
		return err
	}
	out := bytesColumn{pools: p, prefixed: in.Type() == parquet.Types.ByteArray}
	defer out.reset()
	for i, d := range l.defs {
		begins := l.reps[i] == 0
		if d < l.most {
			out.null(d, begins)
			continue
		}
		out.put(values[0], d, begins)
		values = values[1:]
	}
	if l.deep == 0 {
		l.reps = nil
	}
	return w.collected(&out, l.reps, l.most)
}

// remaining reads a column with n entries, and returns what it has without the rows to drop.
func remaining[T any](in file.ColumnChunkReader, n int64, drop []bool, read readBatch[T]) (values []T, l levels, err error) {
	all, err := ReadLevels(n, read)
	if err != nil {
		return nil, l, err
	}
	d := in.Descriptor()
	l.most, l.deep = uint8(d.MaxDefinitionLevel()), uint8(d.MaxRepetitionLevel())
	l.defs, l.reps = make([]uint8, 0, n), make([]uint8, 0, n)
	values = all.Values[:0]
	row, value := -1, 0
	for i, def := range all.Defs {
		if all.Reps[i] == 0 {
			row++
		}
		if row < 0 || row >= len(drop) {
			return nil, l, errRows
		}
		next := value
		if uint8(def) == l.most {
			next++
		}
		if next > len(all.Values) {
			return nil, l, errRows
		}
		if !drop[row] {
			l.defs, l.reps = append(l.defs, uint8(def)), append(l.reps, uint8(all.Reps[i]))
			values = append(values, all.Values[value:next]...)
		}
		value = next
	}
	if row+1 != len(drop) || value != len(all.Values) {
		return nil, l, errRows
	}
	l.size = len(l.defs)
	return values, l, nil
}

var errRows = errors.New("row or value count does not match the footer")

func (c *chunkWriter) flags(values []bool) error {
	bits := make([]uint8, len(values))
	for i, v := range values {
		if v {
			bits[i] = 1
		}
	}
	return c.bools(bits)
}

func (c *chunkWriter) topicNames(values []parquet.ByteArray) error {
	if len(values) < c.at.size || slices.ContainsFunc(values, func(v parquet.ByteArray) bool { return string(v) != string(values[0]) }) {
		return c.texts(values)
	}
	return c.constant(values[0], 0)
}

func (c *chunkWriter) texts(values []parquet.ByteArray) error {
	all := byteValues{offsets: make([]int32, 1, len(values)+1)}
	for _, v := range values {
		all.data = append(all.data, v...)
		all.offsets = append(all.offsets, int32(len(all.data)))
	}
	return c.strings(all)
}

func (c *chunkWriter) uuids(values []parquet.FixedLenByteArray) error {
	return c.strings(byteValues{data: slices.Concat(values...), width: c.descr.TypeLength()})
}

func (c *chunkWriter) wideDecimals(values []parquet.FixedLenByteArray) error {
	out := make([]column.Int128, len(values))
	for i, v := range values {
		var ok bool
		if out[i], ok = column.Int128FromBytes(v); !ok || len(v) > 16 {
			return errors.New("a decimal has more than 128 bits")
		}
	}
	return c.decimals(out)
}
