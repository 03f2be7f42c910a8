package parquetfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/parquet/metadata"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

const magic = "PAR1"

// fileWriter writes one file row group by row group.
type fileWriter struct {
	*Layout
	out       Output
	meta      *metadata.FileMetaDataBuilder
	rowGroup  *metadata.RowGroupMetaDataBuilder
	pager     pager
	rowGroups int16
	rows      int64
}

// encoder encodes consecutive leaf columns of a row group.
type encoder struct {
	*Layout
	*scratch
	workers int // for the pages of a column
	first   int // index of the first leaf in the schema
	chunks  []*encodedChunk
}

// scratch is memory to encode one column.
type scratch struct {
	levels     stack[uint8]
	rows       stack[int32] // for adding rows to a piece
	dictionary dictionary
	lengths    []int32
	scalars    map[scalarType]*column.Column // for joining pieces

	// Values that were converted or gathered.
	bytes    []byte
	int32s   []int32
	int64s   []int64
	float64s []float64
}

func newScratch() *scratch { return &scratch{scalars: map[scalarType]*column.Column{}} }

// encode returns the leaves that f encodes, beginning with the one at index first.
func (l *Layout) encode(p *pools, first, workers int, f func(*encoder) error) ([]*encodedChunk, error) {
	e := &encoder{Layout: l, scratch: p.scratch.Get().(*scratch), workers: workers, first: first}
	err := f(e)
	p.scratch.Put(e.scratch)
	return e.chunks, err
}

func newFileWriter(l *Layout, out Output) *fileWriter {
	out.Write([]byte(magic))
	return &fileWriter{Layout: l, out: out,
		meta: metadata.NewFileMetadataBuilder(l.schema, l.props, metadata.NewKeyValueMetadata())}
}

// chunkMetadataSize is roughly the memory that the footer entry of one column chunk takes.
const chunkMetadataSize = 800

// memory estimates the memory of the footer so far. With many columns, it can exceed that of the rows.
func (w *fileWriter) memory() int64 {
	return int64(uint16(w.rowGroups)) * int64(w.schema.NumColumns()) * chunkMetadataSize
}

// write appends g as a row group. It fails only through a bug, since the output never returns an
// error.
func (w *fileWriter) write(g *group, workers int) error {
	used, _ := g.size()
	workers = workersFor(int(min(int64(workers), g.rows)), used)
	return w.appendGroup(g.rows, func() error {
		return encodeInOrder(workers, w.parts, func(p part) ([]*encodedChunk, error) {
			return w.encode(g.pools, p.leaf, workers, func(e *encoder) error { return e.part(g, p) })
		}, func(_ part, chunks []*encodedChunk) error { return w.store(chunks) })
	})
}

// appendGroup appends a row group whose columns are written by a function.
func (w *fileWriter) appendGroup(rows int64, columns func() error) (err error) {
	defer recoverAs(&err)
	if w.rowGroups < 0 {
		return errors.New("write a row group: limit of 32768 row groups per file reached")
	}
	w.rowGroup = w.meta.AppendRowGroup()
	if err := columns(); err != nil {
		return err
	}
	w.rowGroup.SetNumRows(int(rows))
	if err := w.rowGroup.Finish(0, w.rowGroups); err != nil {
		return fmt.Errorf("finish a row group: %w", err)
	}
	w.rowGroups++
	w.rows += rows
	return nil
}

// part writes one part of g.
func (w *encoder) part(g *group, p part) (err error) {
	switch {
	case p.decoded:
		return w.field(g, p.index)
	case p.index != ColValue:
		err = w.column(g, p.index)
	case w.shape != nil:
		err = w.tombstones(&g.decoded)
	default:
		err = w.collected(&g.values, nil, 1)
	}
	if err != nil {
		return fmt.Errorf("write metadata column %d: %w", p.index, err)
	}
	return nil
}

// column writes a column of metadata.
func (w *encoder) column(g *group, i int) error {
	switch i {
	case ColID:
		return w.collected(&g.ids, nil, 0)
	case ColHeaderKey:
		return w.collected(&g.headerKeys, g.reps, 1)
	case ColHeaderValue:
		return w.collected(&g.headerValues, g.reps, 2)
	case ColKey:
		return w.collected(&g.keys, nil, 1)
	}
	l := levels{size: int(g.rows)}
	if i == ColTimestamp {
		l.most, l.defs = 1, join(&w.bytes, g.blocks, func(b *block) []uint8 { return b.timestampDef[:b.rows] })
	}
	c := w.chunk(l)
	switch i {
	case ColTopic:
		return c.topics(g.origins)
	case ColPartition:
		return c.partitions(g.origins)
	case ColOffset:
		return integers(c, join(&w.int64s, g.blocks, func(b *block) []int64 { return b.offset[:b.rows] }))
	case ColTimestamp:
		return integers(c, join(&w.int64s, g.blocks, func(b *block) []int64 { return b.timestamp[:b.timestamps] }))
	case ColProducerID:
		return numbers(c, join(&w.int64s, g.blocks, func(b *block) []int64 { return b.producerID[:b.rows] }))
	}
	return numbers(c, join(&w.int32s, g.blocks, func(b *block) []int32 { return b.int32s(i) }))
}

func (c *chunkWriter) topics(origins []origin) error {
	if !slices.ContainsFunc(origins, func(o origin) bool { return o.topic != origins[0].topic }) {
		return c.constant([]byte(origins[0].topic), 0)
	}
	c.bytes, c.int32s = c.bytes[:0], append(c.int32s[:0], 0)
	for _, o := range origins {
		for range o.rows {
			c.bytes = append(c.bytes, o.topic...)
			c.int32s = append(c.int32s, int32(len(c.bytes)))
		}
	}
	return c.strings(byteValues{data: c.bytes, offsets: c.int32s})
}

func (c *chunkWriter) partitions(origins []origin) error {
	if len(origins) == 1 {
		return c.constant(binary.LittleEndian.AppendUint32(nil, uint32(origins[0].number)), 4)
	}
	c.int32s = c.int32s[:0]
	for _, o := range origins {
		for range o.rows {
			c.int32s = append(c.int32s, o.number)
		}
	}
	return numbers(c, c.int32s)
}

// join returns a column of all blocks in the memory of keep.
func join[T any](keep *[]T, blocks []*block, column func(*block) []T) []T {
	out := (*keep)[:0]
	for _, b := range blocks {
		out = append(out, column(b)...)
	}
	*keep = out
	return out
}

func (b *block) int32s(i int) []int32 {
	switch i {
	case ColTimestampType:
		return b.timestampType[:b.rows]
	case ColLeaderEpoch:
		return b.leaderEpoch[:b.rows]
	}
	return b.producerEpoch[:b.rows]
}

// finish writes the footer with these keys and values, followed by those of the layout.
func (w *fileWriter) finish(keyValues [][2]string) (*metadata.FileMetaData, error) {
	if w.types != Native { // which Spark cannot read
		keyValues = slices.Concat(keyValues, Proleptic.KeyValues())
	}
	for _, kv := range slices.Concat(keyValues, w.fieldNames) {
		if err := w.meta.AppendKeyValueMetadata(kv[0], kv[1]); err != nil {
			return nil, fmt.Errorf("write the file metadata: %w", err)
		}
	}
	meta, err := w.meta.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("build the footer: %w", err)
	}
	before := w.out.Tell()
	if _, err := meta.WriteTo(w.out, nil); err != nil {
		return nil, fmt.Errorf("write the footer: %w", err)
	}
	tail := binary.LittleEndian.AppendUint32(nil, uint32(w.out.Tell()-before))
	w.out.Write(append(tail, magic...))
	return meta, nil
}

// keyField, followed by a field id, is the key of a field's name in the footer.
const keyField = "twgd.field."
