package parquetfile

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/parquet"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// decodedRows are the values of a row group. They are collected in pieces, which are used again by
// all loads, so that a load holds hardly more memory than its rows take.
type decodedRows struct {
	pieces     []*piece
	used, held int64 // bytes of all pieces
	cells      int64 // of all pieces

	lastUsed, lastHeld int64 // bytes of the last piece
}

// pieceSize is how many bytes a piece has when the next one begins.
// It grows with the number of columns, so that their overhead stays a small share.
func (l *Layout) pieceSize() int64 { return max(64<<10, 6*l.pieceOverhead()) }

// pieceOverhead is roughly the memory of a piece without rows.
func (l *Layout) pieceOverhead() int64 { return int64(l.schema.NumColumns()) * 420 }

// add appends these rows of b.
func (d *decodedRows) add(l *Layout, b *column.Batch, rows []int32, memory *stack[int32]) {
	if len(d.pieces) == 0 || d.lastUsed >= l.pieceSize() {
		d.pieces = append(d.pieces, l.pieces.Get().(*piece))
		d.held += l.pieceOverhead()
		d.lastUsed = 0
		d.lastHeld = 0
	}
	last := d.pieces[len(d.pieces)-1]
	before := last.cells
	last.add(l, b, rows, memory)
	d.cells += last.cells - before

	used, held := last.size()
	d.used += used - d.lastUsed
	d.held += held - d.lastHeld
	d.lastUsed = used
	d.lastHeld = held
}

// borrow is like add for the only row of b, but refers to its values until the next reset. d must be empty.
func (d *decodedRows) borrow(l *Layout, b *column.Batch) {
	p := newPiece(l)
	p.borrows = true
	p.add(l, b, []int32{0}, new(stack[int32]))
	d.pieces = append(d.pieces, p)
	d.used, d.held = b.Size()
}

// size returns how many bytes the values take, and how many the memory that they are in.
func (d *decodedRows) size() (used, held int64) { return d.used, d.held }

func (d *decodedRows) reset(l *Layout) {
	for i, p := range d.pieces {
		if _, held := p.size(); !p.borrows && held <= 4*l.pieceSize() {
			p.reset()
			l.pieces.Put(p)
		}
		d.pieces[i] = nil
	}
	*d = decodedRows{pieces: d.pieces[:0]}
}

// tombstones writes the column that typed files have instead of __kafka_value.
func (w *encoder) tombstones(d *decodedRows) error {
	w.bytes = w.bytes[:0]
	for _, p := range d.pieces {
		w.bytes = p.rows.appendValid(w.bytes)
	}
	for i, valid := range w.bytes {
		w.bytes[i] = 1 - valid
	}
	c := w.chunk(levels{size: len(w.bytes)})
	return c.bools(w.bytes)
}

// field writes the leaves of decoded field i.
func (w *encoder) field(g *group, i int) error {
	if err := w.nested(&g.decoded, &w.fields[i], levels{size: int(g.rows)}); err != nil {
		return fmt.Errorf("write column %s: %w", w.shape.Fields[i].Name, err)
	}
	return nil
}

// nested writes a field at any depth, and all fields below it. l is the place of its parent.
func (w *encoder) nested(d *decodedRows, f *plan, l levels) error {
	if f.omit {
		return nil
	}
	defer w.levels.release(w.levels.mark())
	if !f.required {
		l = l.optional(d.valid(f, &w.levels), &w.levels)
	}
	switch {
	case f.isScalar():
		values, err := w.joinValues(d, f)
		if err != nil {
			return err
		}
		return w.leaf(values, f.stored, l)
	case f.kind != column.Struct:
		w.int32s = d.appendLengths(w.int32s[:0], f)
		l = l.repeated(w.int32s, &w.levels)
	case len(f.children) == 0:
		return w.present(l.optional(nil, &w.levels))
	}
	for i := range f.children {
		if err := w.nested(d, &f.children[i], l); err != nil {
			return err
		}
	}
	return nil
}

// valid returns a byte for each slot of a field, which is 0 for a null. It returns nil if there is no null.
func (d *decodedRows) valid(f *plan, memory *stack[uint8]) []uint8 {
	slots := 0
	hasNulls := false
	for _, p := range d.pieces {
		held := &p.fields[f.index].slots
		slots += held.slots
		hasNulls = hasNulls || held.hasNulls()
	}
	if !hasNulls {
		return nil
	}
	valid := memory.take(slots)[:0]
	for _, p := range d.pieces {
		valid = p.fields[f.index].slots.appendValid(valid)
	}
	return valid
}

// appendLengths appends the length of each list or map of a field that is not null.
func (d *decodedRows) appendLengths(dst []int32, f *plan) []int32 {
	for _, p := range d.pieces {
		dst = append(dst, p.fields[f.index].lengths...)
	}
	return dst
}

// scalarType identifies a column type without children.
type scalarType struct {
	kind             column.Kind
	precision, scale int
}

// joinValues returns the values of a scalar field as one column, which is valid until the next call.
func (s *scratch) joinValues(d *decodedRows, f *plan) (*column.Column, error) {
	parts := make([]*column.Column, len(d.pieces))
	for i, p := range d.pieces {
		parts[i] = p.fields[f.index].values
	}
	if len(parts) == 1 {
		return parts[0], nil
	}
	t := parts[0].Type()
	key := scalarType{t.Kind, t.Precision, t.Scale}
	if s.scalars[key] == nil {
		s.scalars[key] = column.New(t)
	}
	whole := s.scalars[key]
	whole.Truncate(0)
	return whole, whole.Join(parts)
}

// present writes the presence column of a struct without fields.
func (w *encoder) present(l levels) error {
	out := w.chunk(l)
	return out.bools(slices.Repeat([]uint8{1}, l.values(0, l.size)))
}

// leaf writes a scalar column. c has a row for each entry of l that has a value.
func (w *encoder) leaf(c *column.Column, stored column.Type, l levels) error {
	out := w.chunk(l)
	switch c.Type().Kind {
	case column.Bool:
		return out.bools(c.Data())
	case column.Int32, column.Date:
		if stored.Kind == column.Int64 {
			return integers(out, widen(&w.int64s, c.Int32s()))
		}
		return integers(out, c.Int32s())
	case column.Int64, column.Time, column.Timestamp, column.LocalTimestamp:
		return integers(out, c.Int64s())
	case column.Float32:
		if stored.Kind == column.Float64 {
			return numbers(out, widen(&w.float64s, c.Float32s()))
		}
		return numbers(out, c.Float32s())
	case column.Float64:
		return numbers(out, c.Float64s())
	case column.Decimal:
		return out.anyDecimals(c.Decimals())
	case column.UUID:
		if stored.Kind == column.Text {
			return out.strings(w.uuidTexts(c))
		}
		return out.strings(byteValues{data: c.Data(), width: 16})
	}
	if stored.Length > 0 {
		return out.strings(byteValues{data: c.Data(), width: stored.Length})
	}
	return out.strings(byteValues{data: c.Data(), offsets: c.Offsets()})
}

// anyDecimals writes decimals in the physical type of their column.
func (c *chunkWriter) anyDecimals(values []column.Int128) error {
	switch c.descr.PhysicalType() {
	case parquet.Types.Int32:
		return integers(c, narrow(&c.int32s, values))
	case parquet.Types.Int64:
		return integers(c, narrow(&c.int64s, values))
	}
	return c.decimals(values)
}

// narrow returns the low bits of values in the memory of keep.
func narrow[T int32 | int64](keep *[]T, values []column.Int128) []T {
	out := (*keep)[:0]
	for i := range values {
		out = append(out, T(values[i].Low))
	}
	*keep = out
	return out
}

// narrowDecimal is how many digits fit into 64 bits.
const narrowDecimal = 18
