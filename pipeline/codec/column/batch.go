package column

import (
	"bytes"
	"errors"
	"slices"
)

// ErrFull says that a column has no room for a value: it would hold more than 2 GiB, or 2^31
// elements. The batch is as it was before; the value fits into an empty one.
var ErrFull = errors.New("the batch is full")

// Batch is rows of one shape. It is not for use by several goroutines while one of them appends.
type Batch struct {
	shape *Shape
	root  *Column
}

// NewBatch returns a batch without rows.
func NewBatch(s *Shape) *Batch {
	return &Batch{s, New(Type{Kind: Struct, Fields: s.Fields})}
}

// Shape returns what the batch was made for.
func (b *Batch) Shape() *Shape { return b.shape }

// Rows returns the number of rows.
func (b *Batch) Rows() int { return b.root.rows }

// Root returns the rows as a Struct, whose children are the columns. To end a row takes EndRow.
func (b *Batch) Root() *Column { return b.root }

// Column returns the column of a field of the shape.
func (b *Batch) Column(i int) *Column { return b.root.children[i] }

// EndRow ends a row for which each column got one value.
func (b *Batch) EndRow() error {
	if b.root.room.full {
		b.Truncate(b.root.rows)
		return ErrFull
	}
	b.root.added()
	return nil
}

// AppendNull appends a row that is null itself, not only in each of its columns. It stands for a
// value that is not there or could not be decoded, so that rows keep the numbers of their values.
func (b *Batch) AppendNull() { b.root.AppendNull() }

// Truncate takes back all but the first n rows, and what was appended since the last of them. The
// buffers stay for the rows to come.
func (b *Batch) Truncate(n int) {
	b.root.Truncate(n)
	b.root.room.full = false
}

// Append appends the rows of another batch of the same shape, column by column.
func (b *Batch) Append(from *Batch) error { return b.AppendRows(from, 0, from.Rows()) }

// AppendRows appends the rows from i up to j of another batch of the same shape, column by column.
func (b *Batch) AppendRows(from *Batch, i, j int) error {
	if b.shape != from.shape {
		return errors.New("the batches have different shapes")
	}
	if !b.root.hasRoom(from.root, i, j) {
		return ErrFull
	}
	b.root.append(from.root, i, j)
	return nil
}

// Join appends all values of other columns of the same type. It allocates each buffer once at most.
func (c *Column) Join(parts []*Column) error {
	c.grow(parts)
	for _, p := range parts {
		if !c.hasRoom(p, 0, p.rows) {
			return ErrFull
		}
		c.append(p, 0, p.rows)
	}
	return nil
}

// grow makes room for the values of other columns of the same type.
func (c *Column) grow(parts []*Column) {
	var rows, data, nulls int
	for _, p := range parts {
		rows, data, nulls = rows+p.rows, data+len(p.data), nulls+p.nulls
	}
	if nulls > 0 {
		c.valid = slices.Grow(c.valid, rows)
	}
	c.data = slices.Grow(c.data, data)
	switch c.typ.Kind {
	case Int32, Date:
		c.int32s = slices.Grow(c.int32s, rows)
	case Int64, Time, Timestamp, LocalTimestamp:
		c.int64s = slices.Grow(c.int64s, rows)
	case Float32:
		c.float32s = slices.Grow(c.float32s, rows)
	case Float64:
		c.float64s = slices.Grow(c.float64s, rows)
	case Decimal:
		c.decimals = slices.Grow(c.decimals, rows)
	case Text, Bytes, JSON, List, Map:
		c.offsets = slices.Grow(c.offsets, rows)
	}
	for k, child := range c.children {
		below := make([]*Column, len(parts))
		for i, p := range parts {
			below[i] = p.children[k]
		}
		child.grow(below)
	}
}

// Without returns the batch without the rows at indices, which must ascend. If there are none, it
// returns b itself.
func (b *Batch) Without(indices []int) *Batch {
	if len(indices) == 0 {
		return b
	}
	out, next := NewBatch(b.shape), 0
	for _, i := range indices {
		out.root.append(b.root, next, i)
		next = i + 1
	}
	out.root.append(b.root, next, b.Rows())
	return out
}

// Row returns a view of row i. It is valid until the row is taken back.
func (b *Batch) Row(i int) Value { return Value{b.root, i} }

func (c *Column) hasRoom(from *Column, i, j int) bool {
	below, to := from.span(i, j)
	if c.offsets != nil && int(c.offsets[c.rows])+to-below > c.room.limit {
		return false
	}
	for k, child := range c.children {
		if !child.hasRoom(from.children[k], below, to) {
			return false
		}
	}
	return true
}

// span returns where the elements or the bytes of the rows from i up to j lie; for a column without
// offsets the rows themselves.
func (c *Column) span(i, j int) (from, to int) {
	if c.offsets == nil {
		return i, j
	}
	return int(c.offsets[i]), int(c.offsets[j])
}

func (c *Column) append(from *Column, i, j int) {
	if nulls := from.nullsIn(i, j); c.nulls+nulls > 0 {
		if c.nulls == 0 {
			c.valid = c.appendValid(c.valid[:0], 0, c.rows)
		}
		c.valid = from.appendValid(c.valid, i, j)
		c.nulls += nulls
	}
	below, to := from.span(i, j)
	if c.offsets != nil {
		moved := c.offsets[c.rows] - int32(below)
		c.offsets = append(c.offsets, from.offsets[i+1:j+1]...)
		for k := range c.offsets[c.rows+1:] {
			c.offsets[c.rows+1+k] += moved
		}
	}
	c.copyShortened(c.rows, from, i, j)
	c.rows += j - i
	switch c.typ.Kind {
	case Int32, Date:
		c.int32s = append(c.int32s, from.int32s[i:j]...)
	case Int64, Time, Timestamp, LocalTimestamp:
		c.int64s = append(c.int64s, from.int64s[i:j]...)
	case Float32:
		c.float32s = append(c.float32s, from.float32s[i:j]...)
	case Float64:
		c.float64s = append(c.float64s, from.float64s[i:j]...)
	case Decimal:
		c.decimals = append(c.decimals, from.decimals[i:j]...)
	case UUID:
		c.data = append(c.data, from.data[16*i:16*j]...)
	case Bool, Bytes, Text, JSON:
		c.data = append(c.data, from.data[below:to]...)
	default:
		for k, child := range c.children {
			child.append(from.children[k], below, to)
		}
	}
}

// nullsIn counts the nulls from row i up to j.
func (c *Column) nullsIn(i, j int) (n int) {
	if c.nulls > 0 {
		n = bytes.Count(c.valid[i:j], []byte{0})
	}
	return n
}

// appendValid appends a byte for each row from i up to j.
func (c *Column) appendValid(dst []byte, i, j int) []byte {
	if c.nulls > 0 {
		return append(dst, c.valid[i:j]...)
	}
	for range j - i {
		dst = append(dst, 1)
	}
	return dst
}
