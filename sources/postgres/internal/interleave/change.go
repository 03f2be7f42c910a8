package interleave

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// Row has a value for each column, or for each column of the key.
type Row = []pgoutput.Value

// Change is an insert, update, delete or truncate.
type Change struct {
	Kind   byte // as in pgoutput.Message
	Commit pgoutput.LSN
	XID    uint32
	// Old has at least the key of an updated or deleted row. New is nil for a delete.
	Old, New Row
}

// Snapshot has the lower 32 bits of a pg_snapshot's ids, as the changes do.
type Snapshot struct {
	Next    uint32 // xmax
	Running []uint32
}

// Sees reports whether a committed transaction is visible. Ids wrap around, and a slot keeps those of its changes within 2^31.
func (s *Snapshot) Sees(xid uint32) bool {
	return int32(xid-s.Next) < 0 && !slices.Contains(s.Running, xid)
}

// Roughly the memory besides the text.
const rowOverhead, valueOverhead = 100, 40

func (c *Change) size() int { return sizeOf(c.Old) + sizeOf(c.New) }

func sizeOf(row Row) int {
	size := rowOverhead
	for _, v := range row {
		size += valueOverhead + len(v.Text)
	}
	return size
}

func clone(row Row) Row {
	row = slices.Clone(row)
	for i := range row {
		row[i].Text = bytes.Clone(row[i].Text)
	}
	return row
}

// IsPartial reports whether a row has an unchanged value.
func IsPartial(row Row) bool {
	return slices.ContainsFunc(row, func(v pgoutput.Value) bool { return v.Kind == pgoutput.Unchanged })
}

// appendIdentity appends the values of a row's key, or all its values if key is nil.
func appendIdentity(out []byte, row Row, key []int) []byte {
	for i := 0; key == nil && i < len(row); i++ {
		out = appendValue(out, row[i])
	}
	for _, i := range key {
		out = appendValue(out, row[i])
	}
	return out
}

func appendValue(out []byte, v pgoutput.Value) []byte {
	return append(binary.AppendUvarint(append(out, v.Kind), uint64(len(v.Text))), v.Text...)
}
