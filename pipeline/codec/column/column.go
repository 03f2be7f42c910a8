package column

import "math"

// Column is the values of one field. Any of them may be null.
//
// Whoever appends to a Struct, a List or a Map appends to its children first, and then calls End.
// The length of every buffer follows from the number of rows, so that Truncate can take back what
// was appended for half a row. A null has no bytes, no elements, and nulls below it.
type Column struct {
	typ      Type
	rows     int
	nulls    int
	valid    []byte // one byte a row, 1 where it is no null; of use only while nulls > 0
	int32s   []int32
	int64s   []int64
	float32s []float32
	float64s []float64
	decimals []Int128
	offsets  []int32 // one more than rows
	data     []byte
	children []*Column
	room     *room

	shortened []int // the rows that MarkShortened has marked, ascending
}

// room is shared by the columns of a batch. Offsets have 32 bits, which bounds what a column holds.
type room struct {
	limit int
	full  bool // a value was left out, since the column had no room for it
}

func newColumn(t Type, r *room) *Column {
	c := &Column{typ: t, room: r}
	switch t.Kind {
	case Text, Bytes, JSON, List, Map:
		c.offsets = []int32{0}
	}
	for _, f := range t.Fields {
		c.children = append(c.children, newColumn(f.Type, r))
	}
	return c
}

// New returns a column that belongs to no batch.
func New(t Type) *Column { return newColumn(t, &room{limit: math.MaxInt32}) }

// Child returns a field's column in a Struct, the elements of a List at 0, and the keys and the
// values of a Map at 0 and 1.
func (c *Column) Child(i int) *Column { return c.children[i] }

// added counts a value that is no null.
func (c *Column) added() {
	c.rows++
	if c.nulls > 0 {
		c.valid = append(c.valid, 1)
	}
}

// AppendBool appends to a column of Bool.
func (c *Column) AppendBool(v bool) {
	var b byte
	if v {
		b = 1
	}
	c.data = append(c.data, b)
	c.added()
}

// AppendInt32 appends to a column of Int32 or Date.
func (c *Column) AppendInt32(v int32) {
	c.int32s = append(c.int32s, v)
	c.added()
}

// AppendInt64 appends to a column of Int64, Time, Timestamp or LocalTimestamp.
func (c *Column) AppendInt64(v int64) {
	c.int64s = append(c.int64s, v)
	c.added()
}

// AppendFloat32 appends to a column of Float32.
func (c *Column) AppendFloat32(v float32) {
	c.float32s = append(c.float32s, v)
	c.added()
}

// AppendFloat64 appends to a column of Float64.
func (c *Column) AppendFloat64(v float64) {
	c.float64s = append(c.float64s, v)
	c.added()
}

// AppendDecimal appends to a column of Decimal. The caller has checked that v has no more digits
// than the column's precision.
func (c *Column) AppendDecimal(v Int128) {
	c.decimals = append(c.decimals, v)
	c.added()
}

// AppendUUID appends to a column of UUID.
func (c *Column) AppendUUID(v [16]byte) {
	c.data = append(c.data, v[:]...)
	c.added()
}

// AppendBytes appends a copy of v to a column of Bytes, Text or JSON. The caller has checked that
// it is UTF-8, or JSON.
func (c *Column) AppendBytes(v []byte) {
	if len(v) > c.room.limit-len(c.data) {
		c.room.full, v = true, nil
	}
	c.data = append(c.data, v...)
	c.offsets = append(c.offsets, int32(len(c.data)))
	c.added()
}

// End ends a value of a Struct, a List or a Map.
func (c *Column) End() {
	if c.typ.Kind != Struct {
		c.endElements()
	}
	c.added()
}

func (c *Column) endElements() {
	n := c.children[0].rows
	if n > c.room.limit {
		c.room.full, n = true, int(c.offsets[c.rows])
	}
	c.offsets = append(c.offsets, int32(n))
}

// AppendNull appends a null.
func (c *Column) AppendNull() {
	if c.nulls == 0 {
		c.valid = c.valid[:0]
		for range c.rows {
			c.valid = append(c.valid, 1)
		}
	}
	c.valid = append(c.valid, 0)
	c.nulls++
	c.rows++
	switch c.typ.Kind {
	case Bool:
		c.data = append(c.data, 0)
	case Int32, Date:
		c.int32s = append(c.int32s, 0)
	case Int64, Time, Timestamp, LocalTimestamp:
		c.int64s = append(c.int64s, 0)
	case Float32:
		c.float32s = append(c.float32s, 0)
	case Float64:
		c.float64s = append(c.float64s, 0)
	case Decimal:
		c.decimals = append(c.decimals, Int128{})
	case UUID:
		c.data = append(c.data, make([]byte, 16)...)
	case Struct:
		for _, child := range c.children {
			child.AppendNull()
		}
	default:
		c.offsets = append(c.offsets, c.offsets[len(c.offsets)-1])
	}
}

// AppendNulls appends n nulls. It is faster than n calls of AppendNull.
func (c *Column) AppendNulls(n int) {
	if n == 0 {
		return
	}
	if c.nulls == 0 {
		c.valid = c.appendValid(c.valid[:0], 0, c.rows)
	}
	c.valid = appendZeros(c.valid, n)
	c.nulls += n
	c.rows += n
	switch c.typ.Kind {
	case Bool:
		c.data = appendZeros(c.data, n)
	case Int32, Date:
		c.int32s = appendZeros(c.int32s, n)
	case Int64, Time, Timestamp, LocalTimestamp:
		c.int64s = appendZeros(c.int64s, n)
	case Float32:
		c.float32s = appendZeros(c.float32s, n)
	case Float64:
		c.float64s = appendZeros(c.float64s, n)
	case Decimal:
		c.decimals = appendZeros(c.decimals, n)
	case UUID:
		c.data = appendZeros(c.data, 16*n)
	case Struct:
		for _, child := range c.children {
			child.AppendNulls(n)
		}
	default:
		offsets := c.offsets
		end := offsets[len(offsets)-1]
		for range n {
			offsets = append(offsets, end)
		}
		c.offsets = offsets
	}
}

func appendZeros[T any](to []T, n int) []T { return append(to, make([]T, n)...) }

// Truncate takes back all but the first n rows, and what was appended to children without End.
func (c *Column) Truncate(n int) {
	if n < c.rows {
		c.forget(n)
	}
	switch c.typ.Kind {
	case Struct:
		for _, child := range c.children {
			child.Truncate(n)
		}
	case List, Map:
		for _, child := range c.children {
			child.Truncate(int(c.offsets[c.rows]))
		}
	}
}

func (c *Column) forget(n int) {
	if c.nulls > 0 {
		c.nulls -= c.nullsIn(n, len(c.valid))
		c.valid = c.valid[:n]
	}
	c.rows, c.shortened = n, c.shortenedIn(0, n)
	switch c.typ.Kind {
	case Bool:
		c.data = c.data[:n]
	case Int32, Date:
		c.int32s = c.int32s[:n]
	case Int64, Time, Timestamp, LocalTimestamp:
		c.int64s = c.int64s[:n]
	case Float32:
		c.float32s = c.float32s[:n]
	case Float64:
		c.float64s = c.float64s[:n]
	case Decimal:
		c.decimals = c.decimals[:n]
	case UUID:
		c.data = c.data[:16*n]
	case Text, Bytes, JSON:
		c.offsets = c.offsets[:n+1]
		c.data = c.data[:c.offsets[n]]
	case List, Map:
		c.offsets = c.offsets[:n+1]
	}
}
