package column

import "slices"

// Take appends the values of another column of the same type at these rows. A negative row is a null.
// The caller has checked with SizeOf that the column has room.
func (c *Column) Take(from *Column, rows []int32) {
	if consecutive(rows) {
		c.append(from, int(rows[0]), int(rows[0])+len(rows))
		return
	}
	for n := 0; len(from.shortened) > 0 && n < len(rows); n++ {
		c.copyShortened(c.rows+n, from, int(rows[n]), int(rows[n])+1)
	}
	switch c.typ.Kind {
	case Bool:
		c.data = take(c.data, from.data, rows)
	case Int32, Date:
		c.int32s = take(c.int32s, from.int32s, rows)
	case Int64, Time, Timestamp, LocalTimestamp:
		c.int64s = take(c.int64s, from.int64s, rows)
	case Float32:
		c.float32s = take(c.float32s, from.float32s, rows)
	case Float64:
		c.float64s = take(c.float64s, from.float64s, rows)
	case Decimal:
		c.decimals = take(c.decimals, from.decimals, rows)
	case UUID:
		c.takeUUIDs(from, rows)
	case Text, Bytes, JSON:
		c.takeBytes(from, rows)
	case Struct:
		c.takeChildren(from, rows)
	case List, Map:
		c.takeElements(from, rows)
	}
	c.takeNulls(from, rows)
}

func consecutive(rows []int32) bool {
	for i := 1; i < len(rows); i++ {
		if rows[i] != rows[i-1]+1 {
			return false
		}
	}
	return len(rows) > 0 && rows[0] >= 0
}

func take[T any](to, from []T, rows []int32) []T {
	n := len(to)
	to = append(to, make([]T, len(rows))...)
	for i, row := range rows {
		if row >= 0 {
			to[n+i] = from[row]
		}
	}
	return to
}

func (c *Column) takeUUIDs(from *Column, rows []int32) {
	for _, row := range rows {
		var id [16]byte
		if row >= 0 {
			id = [16]byte(from.data[16*int(row):])
		}
		c.data = append(c.data, id[:]...)
	}
}

func (c *Column) takeBytes(from *Column, rows []int32) {
	data, offsets := c.data, slices.Grow(c.offsets, len(rows))
	for _, row := range rows {
		if row >= 0 {
			data = append(data, from.data[from.offsets[row]:from.offsets[row+1]]...)
		}
		offsets = append(offsets, int32(len(data)))
	}
	c.data, c.offsets = data, offsets
}

func (c *Column) takeChildren(from *Column, rows []int32) {
	for k, child := range c.children {
		child.Take(from.children[k], rows)
	}
}

func (c *Column) takeElements(from *Column, rows []int32) {
	elements, before := make([]int32, 0, len(rows)), c.offsets[c.rows]
	for _, row := range rows {
		if row >= 0 {
			for e := from.offsets[row]; e < from.offsets[row+1]; e++ {
				elements = append(elements, e)
			}
		}
		c.offsets = append(c.offsets, before+int32(len(elements)))
	}
	c.takeChildren(from, elements)
}

// takeNulls counts the rows whose values have been appended.
func (c *Column) takeNulls(from *Column, rows []int32) {
	isNull := func(row int32) bool { return row < 0 || from.nulls > 0 && from.valid[row] == 0 }
	if c.nulls > 0 || slices.ContainsFunc(rows, isNull) {
		if c.nulls == 0 {
			c.valid = c.appendValid(c.valid[:0], 0, c.rows)
		}
		for _, row := range rows {
			valid := byte(1)
			if row < 0 {
				valid = 0
			} else if from.nulls > 0 {
				valid = from.valid[row]
			}
			c.valid, c.nulls = append(c.valid, valid), c.nulls+int(1-valid)
		}
	}
	c.rows += len(rows)
}

// widestCell is a decimal and its null flag.
const widestCell = 17

// SizeOf returns an upper bound of the bytes that the values at these rows take. It is the sum of the
// bounds for each row alone.
func (c *Column) SizeOf(rows []int32) int64 {
	bytes := widestCell * int64(len(rows))
	if c.offsets == nil {
		for _, child := range c.children {
			bytes += child.SizeOf(rows)
		}
		return bytes
	}
	for _, row := range rows {
		if row >= 0 {
			bytes += c.sizeBelow(int(row), int(row)+1)
		}
	}
	return bytes
}

// sizeBelow returns the size of the bytes, elements or fields of the rows from i up to j.
func (c *Column) sizeBelow(i, j int) (bytes int64) {
	from, to := c.span(i, j)
	if c.children == nil && c.offsets != nil {
		return int64(to - from)
	}
	for _, child := range c.children {
		bytes += widestCell*int64(to-from) + child.sizeBelow(from, to)
	}
	return bytes
}

// EndRows ends n rows, for which each column got n values.
func (b *Batch) EndRows(n int) {
	for range n {
		b.root.added()
	}
}

// EndRowsLike is EndRows for values that were derived from these rows of another batch. A row is null
// itself, as with EndNullRow, if the one that it comes from is.
func (b *Batch) EndRowsLike(from *Batch, rows []int32) { b.root.takeNulls(from.root, rows) }

// RowIndex is the last column of a table that has several rows for a record. It is an Int32 that counts
// the record's elements from 0. The record id and this column identify a row.
const RowIndex = "_twg_index"
