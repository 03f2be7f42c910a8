package parquetfile

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/metadata"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// chunkWriter writes one column of a row group. It builds the pages itself, since arrow-go's column
// writers are several times slower, and can only keep or drop minimum, maximum and null count
// together. Page headers are arrow-go's.
//
// There is a method or a function for each type of values, which writes the whole column.
type chunkWriter struct {
	*fileWriter
	at         levels
	meta       *metadata.ColumnChunkMetaDataBuilder
	compressed bool
	stats      metadata.EncodedStatistics
	pages      int32
}

// pager is arrow-go's page writer with the sums of what it wrote.
type pager interface {
	file.PageWriter
	NumValues() int64
	DictionaryPageOffset() int64
	DataPageoffset() int64
	TotalCompressedSize() int64
	TotalUncompressedSize() int64
}

// chunk begins the next column of the row group.
func (w *fileWriter) chunk(l levels) (*chunkWriter, error) {
	meta := w.rowGroup.NextColumnChunk()
	codec := w.props.CompressionFor(meta.Descr().Path())
	c := &chunkWriter{fileWriter: w, at: l, meta: meta, compressed: codec != compress.Codecs.Uncompressed}
	c.stats.SetNullCount(int64(l.size - l.values(0, l.size)))
	// The numbers of row group and column matter only for encryption.
	if w.pager != nil {
		return c, w.pager.Reset(w.out, codec, zstdFastest, meta, 0, 0, nil, nil)
	}
	p, err := file.NewPageWriter(w.out, codec, zstdFastest, meta, 0, 0, memory.DefaultAllocator, false, nil, nil)
	if err == nil {
		w.pager = p.(pager)
	}
	return c, err
}

// write cuts the column into pages and finishes it. size is about what all values have before
// compression. values appends those from one place up to another.
func (c *chunkWriter) write(encoding parquet.Encoding, size int, values func(dst []byte, from, to int) []byte) error {
	pages := 1 + size/c.pageSize
	step := (c.at.size + pages - 1) / pages
	value := 0
	for from := 0; from < c.at.size; {
		to := c.at.row(from + step)
		next := value + c.at.values(from, to)
		c.page = values(c.at.append(c.page[:0], from, to), value, next)
		if err := c.flush(to-from, encoding); err != nil {
			return err
		}
		from, value = to, next
	}
	return c.finish(encoding)
}

// flush writes the scratch memory as a page with so many entries.
func (c *chunkWriter) flush(entries int, encoding parquet.Encoding) (err error) {
	data := c.page
	if c.compressed {
		if c.packed, err = c.compress(c.packed, data); err != nil {
			return err
		}
		data = c.packed
	}
	page := file.NewDataPageV1WithConfig(memory.NewBufferBytes(data), parquet.Encodings.RLE, parquet.Encodings.RLE, file.DataPageConfig{
		Num: int32(entries), Encoding: encoding, UncompressedSize: int32(len(c.page))})
	defer page.Release()
	c.pages++
	_, err = c.pager.WriteDataPage(page)
	return err
}

// finish completes the column's metadata. Close of the page writer would write them into the file a
// second time, and with the encoding of the properties instead of the one that was chosen.
func (c *chunkWriter) finish(encoding parquet.Encoding) error {
	c.meta.SetStats(c.stats)
	info := metadata.ChunkMetaInfo{NumValues: c.pager.NumValues(), IndexPageOffset: -1,
		DictPageOffset: c.pager.DictionaryPageOffset(), DataPageOffset: c.pager.DataPageoffset(),
		CompressedSize: c.pager.TotalCompressedSize(), UncompressedSize: c.pager.TotalUncompressedSize()}
	pages := metadata.EncodingStats{DataEncodingStats: map[parquet.Encoding]int32{encoding: c.pages}}
	indexed := encoding == parquet.Encodings.RLEDict
	if indexed {
		pages.DictEncodingStats = map[parquet.Encoding]int32{parquet.Encodings.Plain: 1}
	}
	if err := c.meta.Finish(info, indexed, false, pages); err != nil {
		return err
	}
	if !indexed {
		assign(&c.meta.Contents().MetaData.Encodings[0], int32(encoding))
	}
	return nil
}

// assign sets a number whose type arrow-go keeps to itself.
func assign[T ~int32 | ~int64](to *T, v int32) { *to = T(v) }

// bounds sets minimum and maximum, which must not change any more.
func (c *chunkWriter) bounds(least, most []byte) {
	c.stats.SetMin(least)
	c.stats.SetMax(most)
	c.stats.Signed = c.meta.Descr().SortOrder() == schema.SortSIGNED
}

// numberBounds sets minimum and maximum of numbers. There are none if a value is NaN: the format
// leaves NaN out of them, and DuckDB, for which it is the greatest number, would then pass over rows
// that have it. Zeros have the sign that keeps -0 and +0 inside.
func numberBounds[T int32 | int64 | float32 | float64](c *chunkWriter, values []T) {
	if len(values) == 0 {
		return
	}
	least, most := values[0], values[0]
	for _, v := range values {
		least, most = min(least, v), max(most, v)
	}
	if least != least {
		return
	}
	var zero T
	if least == 0 {
		least = min(least, -zero)
	}
	if most == 0 {
		most = max(most, zero)
	}
	c.bounds(arrow.GetBytes([]T{least}), arrow.GetBytes([]T{most}))
}

// longestBound is the length up to which byte strings are a bound. Arrow-go cannot say that a bound
// was cut, so that longer ones are left out.
const longestBound = 256

func (c *chunkWriter) byteBounds(values byteValues) {
	if values.len() == 0 {
		return
	}
	least, most := values.at(0), values.at(0)
	low, high := head(least), head(most)
	for i := range values.len() {
		switch v := values.at(i); {
		case head(v) <= low && bytes.Compare(v, least) < 0:
			least, low = v, head(v)
		case head(v) >= high && bytes.Compare(v, most) > 0:
			most, high = v, head(v)
		}
	}
	if len(least) <= longestBound && len(most) <= longestBound {
		c.bounds(bytes.Clone(least), bytes.Clone(most))
	}
}

// integers writes numbers as their differences.
func integers[T int32 | int64](c *chunkWriter, values []T) error {
	if c.types == Iceberg {
		return numbers(c, values)
	}
	numberBounds(c, values)
	return c.write(parquet.Encodings.DeltaBinaryPacked, len(arrow.GetBytes(values)), func(dst []byte, from, to int) []byte {
		return appendDelta(dst, values[from:to])
	})
}

// numbers writes numbers with a dictionary, or as they are.
func numbers[T int32 | int64 | float32 | float64](c *chunkWriter, values []T) error {
	numberBounds(c, values)
	raw := byteValues{data: arrow.GetBytes(values), width: binary.Size(T(0))}
	if c.dictionary.build(raw) {
		return c.indexed()
	}
	return c.write(parquet.Encodings.Plain, raw.size(), raw.appendPlain)
}

// strings writes byte strings with a dictionary, or all lengths in front of all bytes.
func (c *chunkWriter) strings(values byteValues) error {
	indexed := c.dictionary.build(values)
	if indexed {
		c.byteBounds(c.dictionary.entries)
		return c.indexed()
	}
	c.byteBounds(values)
	if values.width > 0 {
		return c.write(parquet.Encodings.Plain, values.size(), values.appendPlain)
	}
	if c.types != Native { // support for DELTA_LENGTH_BYTE_ARRAY varies among JVM readers
		return c.write(parquet.Encodings.Plain, values.size()+4*values.len(), values.appendPlain)
	}
	return c.write(parquet.Encodings.DeltaLengthByteArray, values.size()+values.len(), func(dst []byte, from, to int) []byte {
		return values.appendDeltaLength(dst, from, to, &c.lengths)
	})
}

// indexed writes the values by their indices in the dictionary.
func (c *chunkWriter) indexed() error {
	d := &c.dictionary
	plain := d.entries.appendPlain(nil, 0, d.count)
	page := file.NewDictionaryPage(memory.NewBufferBytes(plain), int32(d.count), parquet.Encodings.Plain)
	defer page.Release()
	if _, err := c.pager.WriteDictionaryPage(page); err != nil {
		return err
	}
	return c.write(parquet.Encodings.RLEDict, len(d.indices)*d.width()/8, d.appendIndices)
}

// constant writes one value for all rows.
func (c *chunkWriter) constant(value []byte, width int) error {
	c.bounds(value, value)
	c.dictionary.repeat(value, width, c.at.size)
	return c.indexed()
}

func (c *chunkWriter) bools(values []uint8) error {
	if len(values) > 0 {
		c.bounds([]byte{slices.Min(values)}, []byte{slices.Max(values)})
	}
	return c.write(parquet.Encodings.Plain, len(values)/8, func(dst []byte, from, to int) []byte {
		return appendPacked(dst, values[from:to], 1)
	})
}

// decimals writes whole numbers of up to 128 bits, the highest byte first.
func (c *chunkWriter) decimals(values []column.Int128) error {
	width := c.meta.Descr().TypeLength()
	if len(values) > 0 {
		least, most := values[0], values[0]
		for _, v := range values {
			if lessInt128(v, least) {
				least = v
			} else if lessInt128(most, v) {
				most = v
			}
		}
		c.bounds(appendInt128(nil, least, width), appendInt128(nil, most, width))
	}
	return c.write(parquet.Encodings.Plain, width*len(values), func(dst []byte, from, to int) []byte {
		for _, v := range values[from:to] {
			dst = appendInt128(dst, v, width)
		}
		return dst
	})
}

// appendInt128 appends the lowest width bytes of v.
func appendInt128(dst []byte, v column.Int128, width int) []byte {
	at := len(dst)
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(v.High)), v.Low)
	if width < 16 {
		dst = append(dst[:at], dst[at+16-width:]...)
	}
	return dst
}

func lessInt128(a, b column.Int128) bool {
	return a.High < b.High || a.High == b.High && a.Low < b.Low
}

// collected writes byte strings that are in plain encoding already. A page ends with a chunk. most is
// the definition level of a value, or 0 if every row has one.
func (w *fileWriter) collected(b *bytesColumn, reps []uint8, most uint8) error {
	l := levels{size: len(b.defs), defs: b.defs, reps: reps, most: most}
	if most == 0 {
		l.defs = nil
	}
	if reps != nil {
		l.deep = 1
	}
	c, err := w.chunk(l)
	if err != nil {
		return err
	}
	from := 0
	for rest := b.chunks; len(rest) > 0; {
		n, entries := w.nextPage(rest)
		c.page = l.append(c.page[:0], from, from+entries)
		for _, part := range rest[:n] {
			c.page = append(c.page, part.data...)
		}
		if err := c.flush(entries, parquet.Encodings.Plain); err != nil {
			return err
		}
		from, rest = from+entries, rest[n:]
	}
	return c.finish(parquet.Encodings.Plain)
}

// nextPage returns how many chunks the next page takes, and how many entries they have: at least one
// chunk, then as many as fit, and more until the following page begins with a row.
func (l *Layout) nextPage(rest []chunk) (n, entries int) {
	size := 0
	for _, c := range rest {
		if n > 0 && size+len(c.data) > l.pageSize && c.row {
			break
		}
		n++
		entries += c.levels
		size += len(c.data)
	}
	return n, entries
}
