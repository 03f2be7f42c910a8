package parquetfile

import (
	"encoding/binary"
	"sync"
)

// The chunks of a column grow from firstChunk to chunkSize, because a load may hold a few rows of one of a thousand
// tables or partitions.
const (
	firstChunk = 256
	chunkSize  = 16 << 10
)

// pools are shared by the loads of all sinks.
type pools struct{ chunks, blocks, scratch sync.Pool }

var sharedPools = newPools()

func newPools() *pools {
	return &pools{
		chunks:  sync.Pool{New: func() any { return new([chunkSize]byte) }},
		blocks:  sync.Pool{New: func() any { return new(block) }},
		scratch: sync.Pool{New: func() any { return newScratch() }},
	}
}

// bytesColumn collects a column of byte strings in plain encoding, so that a page is made by
// copying a few dozen chunks.
//
// Invariant: each value is in one chunk. The levels of the chunks add up to len(defs), or to the
// number of values if the column has no levels.
type bytesColumn struct {
	pools    *pools
	prefixed bool // four bytes of length before each value
	chunks   []chunk
	defs     []uint8
	values   int
	held     int64 // bytes of memory in chunks
	raw      int64 // bytes used in them
}

type chunk struct {
	data   []byte
	pooled *[chunkSize]byte // nil for the first chunks, and if a large value has its own memory
	levels int
	row    bool // the first level begins a row
}

// put appends a value. begins is true for the first value of a row.
func (c *bytesColumn) put(v []byte, def uint8, begins bool) {
	at := c.room(len(v)+4, begins)
	if c.prefixed {
		at.data = binary.LittleEndian.AppendUint32(at.data, uint32(len(v)))
	}
	before := len(at.data)
	at.data = append(at.data, v...)
	at.levels++
	c.raw += int64(len(at.data) - before + 4)
	c.values++
	c.defs = append(c.defs, def)
}

// null appends a level without a value: a null, or an empty list.
func (c *bytesColumn) null(def uint8, begins bool) {
	c.room(0, begins).levels++
	c.defs = append(c.defs, def)
}

// room returns a chunk with n free bytes.
func (c *bytesColumn) room(n int, begins bool) *chunk {
	if last := len(c.chunks) - 1; last >= 0 && cap(c.chunks[last].data)-len(c.chunks[last].data) >= n {
		return &c.chunks[last]
	}
	next := chunk{row: begins}
	if n > chunkSize/2 {
		next.data = make([]byte, 0, n)
	} else if small := max(firstChunk, 2*int(c.held), 2*n); small < chunkSize/2 {
		next.data = make([]byte, 0, small)
	} else {
		next.pooled = c.pools.chunks.Get().(*[chunkSize]byte)
		next.data = next.pooled[:0]
	}
	c.held += int64(cap(next.data))
	c.chunks = append(c.chunks, next)
	return &c.chunks[len(c.chunks)-1]
}

// memory returns the bytes of memory that the column holds.
func (c *bytesColumn) memory() int64 { return c.held + int64(cap(c.defs)) + int64(cap(c.chunks))*48 }

// reset returns the chunks to the pool.
func (c *bytesColumn) reset() {
	for i := range c.chunks {
		if c.chunks[i].pooled != nil {
			c.pools.chunks.Put(c.chunks[i].pooled)
		}
		c.chunks[i] = chunk{}
	}
	c.chunks, c.defs = c.chunks[:0], c.defs[:0]
	c.values, c.held, c.raw = 0, 0, 0
}

// blockRows is the number of rows in a block.
const blockRows = 256

// block holds the numbers of up to blockRows rows in the types of their columns.
type block struct {
	rows          int
	timestamps    int // number of rows with a timestamp
	offset        [blockRows]int64
	timestamp     [blockRows]int64
	producerID    [blockRows]int64
	timestampDef  [blockRows]uint8
	timestampType [blockRows]int32
	leaderEpoch   [blockRows]int32
	producerEpoch [blockRows]int32
}

const blockSize = blockRows*(3*8+1+3*4) + 16
