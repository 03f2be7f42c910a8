package rowfile

import (
	"sync"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
)

// chunkBytes is the memory at which collected rows are written: as an Arrow batch, an Avro block, or a run of lines.
const chunkBytes = 1 << 20

// chunk holds the rows that have not been written yet.
type chunk struct {
	metadata *column.Batch
	values   *column.Batch // nil for rows of bytes
}

func (c *chunk) rows() int { return c.metadata.Rows() }

func (c *chunk) column(of *fileColumn) *column.Column {
	if of.metadata {
		return c.metadata.Column(of.index)
	}
	return c.values.Column(of.index)
}

func (c *chunk) size() (used, held int64) {
	used, held = c.metadata.Size()
	if c.values != nil {
		u, h := c.values.Size()
		used, held = used+u, held+h
	}
	return used, held
}

// encoder implements filesink.Encoder.
type encoder struct {
	layout   *layout
	out      *filesink.Spool
	chunk    chunk
	writer   chunkWriter // nil before the first chunk, and after Finish
	rows     int64
	finished bool
	fault    error
}

func (l *layout) NewEncoder(out *filesink.Spool) filesink.Encoder {
	return &encoder{layout: l, out: out, chunk: l.newChunk()}
}

func (l *layout) newChunk() chunk {
	c := chunk{metadata: column.NewBatch(l.metadata)}
	if l.shape != nil {
		c.values = column.NewBatch(l.shape)
	}
	return c
}

func (e *encoder) Add(b *sinks.Batch, from, to int) {
	perRow := e.layout.valueBytes(b) / int64(max(1, len(b.Records)))
	for from < to && e.fault == nil {
		next := from
		for size := int64(0); next < to && size < chunkBytes/4 && e.fault == nil; next++ {
			if size += b.Records[next].Size() + perRow; perRow*int64(len(b.Records)) > 8*chunkBytes { // rows may differ greatly
				size += rowBytes(b.Values, next)
			}
			e.fault = e.layout.appendMetadata(e.chunk.metadata, b, next)
		}
		if e.chunk.values != nil && e.fault == nil {
			e.fault = e.chunk.values.AppendRows(b.Values, from, next)
		}
		e.rows, from = e.rows+int64(next-from), next
		if used, _ := e.chunk.size(); used >= chunkBytes {
			e.flush()
		}
	}
}

// flush writes the collected rows, after the start of the file if that is missing.
func (e *encoder) flush() {
	if e.writer == nil && e.fault == nil {
		e.writer, e.fault = e.layout.format.codec.newWriter(e.layout, e.out)
	}
	if e.fault != nil || e.chunk.rows() == 0 {
		return
	}
	used, held := e.chunk.size()
	before := e.out.Tell()
	e.fault = e.writer.write(&e.chunk)
	e.layout.format.ratio.Store(1 + (e.out.Tell()-before)*ratioUnit/used)
	if held > 4*chunkBytes {
		e.chunk = e.layout.newChunk()
		return
	}
	if e.chunk.metadata.Truncate(0); e.chunk.values != nil {
		e.chunk.values.Truncate(0)
	}
}

func (e *encoder) Buffered() (used, held int64) { return e.chunk.size() }

func (e *encoder) Flush() {
	e.flush()
	e.chunk = e.layout.newChunk()
}

func (e *encoder) Rows() int64 { return e.rows }

func (e *encoder) Err() error { return e.fault }

func (e *encoder) Size() sinks.Size {
	used, held := e.chunk.size()
	if e.chunk.rows() == 0 {
		used = 0
	}
	if e.writer != nil {
		held += e.writer.memory()
	}
	return sinks.Size{Rows: e.rows, Held: held, Out: e.out.Tell() + (used*e.layout.format.ratio.Load()+ratioUnit-1)/ratioUnit}
}

func (e *encoder) Finish(filesink.Footer) error {
	if !e.finished {
		if e.flush(); e.fault == nil {
			e.fault = e.writer.close()
		}
		e.finished = true
		e.Discard()
	}
	return e.fault
}

func (e *encoder) Discard() { e.chunk, e.writer = e.layout.newChunk(), nil }

// scratch is the memory in which a chunk is encoded and compressed. Files share it, so that an open one holds none.
type scratch struct{ plain, packed []byte }

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func borrow() *scratch {
	s := scratches.Get().(*scratch)
	s.plain, s.packed = s.plain[:0], s.packed[:0]
	return s
}

func (s *scratch) giveBack() {
	if cap(s.plain)+cap(s.packed) <= 16*chunkBytes {
		scratches.Put(s)
	}
}
