// Package rowspill sorts rows into groups in bounded memory, using one temporary file. A sink that
// writes a file per group can then encode the groups one after another.
package rowspill

import (
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/stream-arrow/twgd/internal/process/scratch"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// segmentSize is the size at which a group's rows are written to the file, and at which Read passes
// decoded rows on. One large row may exceed it.
const segmentSize = 256 << 10

// Estimates of the memory that the index takes.
const (
	perGroup   = 96
	perSegment = 48
)

// Spill holds the rows of any number of groups. It is used by one goroutine at a time.
type Spill struct {
	dir    string
	limit  int64
	shape  *column.Shape
	groups map[int64]*group
	rows   int64

	buffered int64 // capacity of the groups' buffers
	index    int64 // memory of groups and segments
	packed   int64 // bytes in segments

	file    *os.File
	size    int64
	err     error
	scratch []byte
	values  *column.Batch // for Read
}

type group struct {
	rows     int64
	segments []segment
	buffer   []byte // rows after those of the segments
}

// segment is a compressed run of rows.
type segment struct {
	at   int64
	size int
	sum  uint32
	kept []byte // instead of at, if the file could not be written
}

// New returns a spill that buffers about limit bytes, and then creates its file in dir. An empty dir
// is the system's temporary directory. If shape is not nil, rows keep their decoded values instead of
// their bytes.
func New(dir string, limit int64, shape *column.Shape) *Spill {
	return &Spill{dir: dir, limit: limit, shape: shape, groups: map[int64]*group{}}
}

// Add copies row i of b to a group. If the file cannot be written, rows stay in memory; see Err.
func (s *Spill) Add(key int64, b *sinks.Batch, i int) {
	g := s.groups[key]
	if g == nil {
		g = new(group)
		s.groups[key], s.index = g, s.index+perGroup
	}
	before := cap(g.buffer)
	g.buffer = appendRow(g.buffer, b, i, s.shape != nil)
	g.rows, s.rows, s.buffered = g.rows+1, s.rows+1, s.buffered+int64(cap(g.buffer)-before)
	if s.buffered >= s.limit {
		for _, g := range s.groups {
			s.write(g)
			g.buffer = nil
		}
		s.buffered = 0
	} else if len(g.buffer) >= segmentSize {
		s.write(g)
	}
}

// write turns a group's buffer into a segment.
func (s *Spill) write(g *group) {
	if len(g.buffer) == 0 {
		return
	}
	data := s2.EncodeSnappy(s.scratch[:cap(s.scratch)], g.buffer)
	if cap(data) <= 2*segmentSize {
		s.scratch = data
	}
	next := segment{at: s.size, size: len(data), sum: crc32.ChecksumIEEE(data)}
	if s.err == nil {
		s.err = s.append(data)
	}
	if s.err != nil {
		next.kept = slices.Clone(data)
	}
	g.segments, g.buffer = append(g.segments, next), g.buffer[:0]
	s.packed, s.index = s.packed+int64(len(data)), s.index+perSegment+int64(len(next.kept))
}

func (s *Spill) append(data []byte) (err error) {
	if s.file == nil {
		if s.file, err = scratch.File(s.dir); err != nil {
			return err
		}
	}
	n, err := s.file.WriteAt(data, s.size)
	s.size += int64(n)
	return err
}

// Err returns the reason why rows are kept in memory, if any. No row is lost because of it.
func (s *Spill) Err() error { return s.err }

// Size returns the number of rows, their memory, and a rough size of files with these rows.
func (s *Spill) Size() sinks.Size {
	return sinks.Size{Rows: s.rows, Held: s.buffered + s.index + int64(cap(s.scratch)), Out: s.packed + s.buffered/2}
}

// Keys returns the keys of the groups in ascending order.
func (s *Spill) Keys() []int64 { return slices.Sorted(maps.Keys(s.groups)) }

// Read calls f with the rows of a group, in the order in which they were added. A batch has no
// partition or span, and is valid until f returns. A group can be read any number of times.
func (s *Spill) Read(key int64, f func(*sinks.Batch)) error {
	g := s.groups[key]
	if g == nil {
		return nil
	}
	if s.values == nil && s.shape != nil {
		s.values = column.NewBatch(s.shape)
	}
	batch := &sinks.Batch{Values: s.values}
	var packed, plain []byte
	for _, seg := range g.segments {
		data, err := seg.kept, error(nil)
		if data == nil {
			packed = slices.Grow(packed[:0], seg.size)[:seg.size]
			data = packed
			_, err = s.file.ReadAt(data, seg.at)
		}
		if err == nil && crc32.ChecksumIEEE(data) != seg.sum {
			err = errors.New("checksum mismatch")
		}
		if err == nil {
			plain, err = s2.Decode(plain[:cap(plain)], data)
		}
		if err == nil {
			err = decodeRows(plain, batch, f)
		}
		if err != nil {
			return fmt.Errorf("read the temporary file of rows: %w", err)
		}
	}
	return decodeRows(g.buffer, batch, f)
}

// Close frees the memory and the file.
func (s *Spill) Close() {
	if s.file != nil {
		s.file.Close()
	}
	*s = Spill{}
}
