package column

// Take appends the values of another column of the same type at these rows. A negative row is a null.
// The caller has checked with SizeOf that the column has room.
func (c *Column) Take(from *Column, rows []int32) {
	for i := 0; i < len(rows); {
		first, n := int(rows[i]), 1
		if first < 0 {
			c.AppendNull()
		} else {
			for i+n < len(rows) && int(rows[i+n]) == first+n {
				n++
			}
			c.takeRun(from, first, first+n)
		}
		i += n
	}
}

// takeRun is append, with shortcuts for the single values that a filter leaves.
func (c *Column) takeRun(from *Column, i, j int) {
	v := from.Value(i)
	switch k := c.typ.Kind; {
	case j > i+1 || v.Null():
		c.append(from, i, j)
	case k == Text:
		c.AppendBytes(v.Bytes())
	case k == Int64 || k == Timestamp:
		c.AppendInt64(from.int64s[i])
	case k == Float64:
		c.AppendFloat64(from.float64s[i])
	default:
		c.append(from, i, j)
	}
}

// SizeOf returns an upper bound of the bytes that the values at these rows take.
func (c *Column) SizeOf(rows []int32) (bytes int64) {
	if c.offsets == nil && c.children == nil {
		return widestCell * int64(len(rows))
	}
	for _, row := range rows {
		if row >= 0 {
			bytes += c.sizeOfRun(int(row), int(row)+1)
		} else {
			bytes += widestCell * int64(c.typ.Width())
		}
	}
	return bytes
}

// widestCell is a decimal and its null flag.
const widestCell = 17

func (c *Column) sizeOfRun(i, j int) int64 {
	bytes := widestCell * int64(j-i)
	from, to := c.span(i, j)
	if c.children == nil && c.offsets != nil {
		bytes += int64(to - from)
	}
	for _, child := range c.children {
		bytes += child.sizeOfRun(from, to)
	}
	return bytes
}

// EndRows ends n rows, for which each column got n values.
func (b *Batch) EndRows(n int) {
	for range n {
		b.root.added()
	}
}

// RowIndex is the last column of a table that has several rows for a record. It is an Int32 that counts
// the record's elements from 0. The record id and this column identify a row.
const RowIndex = "_twg_index"
