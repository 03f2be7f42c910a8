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
	pieces     []*column.Batch
	used, held int64 // bytes of all pieces but the last one
	borrowed   bool  // the only piece belongs to the caller of Add
}

// pieceSize is how many bytes a piece has when the next one begins.
// It grows with the number of columns, so that their overhead stays a small share.
func (l *Layout) pieceSize() int64 { return max(64<<10, 8*l.pieceOverhead()) }

// pieceOverhead is roughly the memory of a piece without rows.
func (l *Layout) pieceOverhead() int64 { return int64(l.schema.NumColumns()) * 320 }

// borrow makes b the only piece until the next reset. d must be empty.
func (d *decodedRows) borrow(b *column.Batch) { d.pieces, d.borrowed = append(d.pieces, b), true }

// open returns the piece that takes the next rows.
func (d *decodedRows) open(l *Layout) *column.Batch {
	if used, held := d.last(); used >= l.pieceSize() || len(d.pieces) == 0 {
		d.used, d.held = d.used+used, d.held+held+l.pieceOverhead()
		d.pieces = append(d.pieces, l.pieces.Get().(*column.Batch))
	}
	return d.pieces[len(d.pieces)-1]
}

// last returns the size of the last piece.
func (d *decodedRows) last() (used, held int64) {
	if len(d.pieces) == 0 {
		return 0, 0
	}
	return d.pieces[len(d.pieces)-1].Size()
}

// size returns how many bytes the values take, and how many the memory that they are in.
func (d *decodedRows) size() (used, held int64) {
	used, held = d.last()
	return d.used + used, d.held + held
}

func (d *decodedRows) reset(l *Layout) {
	for i, p := range d.pieces {
		if _, held := p.Size(); !d.borrowed && held <= 4*l.pieceSize() {
			p.Truncate(0)
			l.pieces.Put(p)
		}
		d.pieces[i] = nil
	}
	*d = decodedRows{pieces: d.pieces[:0]}
}

// tombstones writes the column that typed files have instead of __kafka_value.
func (w *encoder) tombstones(d *decodedRows) error {
	var tombstones []uint8
	for _, p := range d.pieces {
		n := len(tombstones)
		tombstones = append(tombstones, make([]uint8, p.Rows())...)
		for i, v := range p.Root().Valid() {
			tombstones[n+i] = 1 - v
		}
	}
	c := w.chunk(levels{size: len(tombstones)})
	return c.bools(tombstones)
}

// field writes the leaves of decoded field i. own is memory for it.
func (w *encoder) field(g *group, i int, own *column.Column) error {
	name, parts := w.shape.Fields[i].Name, make([]*column.Column, len(g.decoded.pieces))
	for k, p := range g.decoded.pieces {
		parts[k] = p.Column(i)
	}
	w.levels.reset()
	whole, err := w.joinParts(parts, own)
	if err != nil {
		return fmt.Errorf("join column %s: %w", name, err)
	}
	if err := w.nullable(whole, &w.fields[i], levels{size: int(g.rows)}); err != nil {
		return fmt.Errorf("write column %s: %w", name, err)
	}
	return nil
}

// scalarType identifies a column type without children.
type scalarType struct {
	kind             column.Kind
	precision, scale int
}

// joinParts returns the parts as one column, which is valid until the next call. Scalar columns of one
// type share their memory; a nested column uses own.
func (s *scratch) joinParts(parts []*column.Column, own *column.Column) (*column.Column, error) {
	if len(parts) == 1 {
		return parts[0], nil
	}
	whole := own
	if t := own.Type(); len(t.Fields) == 0 {
		key := scalarType{t.Kind, t.Precision, t.Scale}
		if s.scalars[key] == nil {
			s.scalars[key] = column.New(t)
		}
		whole = s.scalars[key]
	}
	whole.Truncate(0)
	return whole, whole.Join(parts)
}

// nullable writes a column whose values may be null, and all below it. l is where it stands.
func (w *encoder) nullable(c *column.Column, p *plan, l levels) error {
	if p.omit {
		return nil
	}
	if !p.required {
		l = l.optional(c.Valid(), &w.levels)
	}
	switch c.Type().Kind {
	case column.Struct:
		if len(p.children) == 0 {
			return w.present(l.optional(nil, &w.levels))
		}
		for i := range c.Type().Fields {
			if err := w.nullable(c.Child(i), &p.children[i], l); err != nil {
				return err
			}
		}
		return nil
	case column.List:
		return w.nullable(c.Child(0), &p.children[0], l.repeated(c.Offsets(), &w.levels))
	case column.Map:
		l = l.repeated(c.Offsets(), &w.levels)
		if err := w.leaf(c.Child(0), p.children[0].stored, l); err != nil {
			return err
		}
		return w.nullable(c.Child(1), &p.children[1], l)
	}
	return w.leaf(c, p.stored, l)
}

// present writes the presence column of a struct without fields.
func (w *encoder) present(l levels) error {
	out := w.chunk(l)
	return out.bools(slices.Repeat([]uint8{1}, l.values(0, l.size)))
}

// leaf writes a column that has no others below it.
func (w *encoder) leaf(c *column.Column, stored column.Type, l levels) error {
	out := w.chunk(l)
	slots := l.slots(&w.slots)
	switch c.Type().Kind {
	case column.Bool:
		return out.bools(pick(&w.bytes, c.Data(), slots))
	case column.Int32, column.Date:
		v := pick(&w.int32s, c.Int32s(), slots)
		if stored.Kind == column.Int64 {
			return integers(out, widen(&w.int64s, v))
		}
		return integers(out, v)
	case column.Int64, column.Time, column.Timestamp, column.LocalTimestamp:
		return integers(out, pick(&w.int64s, c.Int64s(), slots))
	case column.Float32:
		v := pick(&w.float32s, c.Float32s(), slots)
		if stored.Kind == column.Float64 {
			return numbers(out, widen(&w.float64s, v))
		}
		return numbers(out, v)
	case column.Float64:
		return numbers(out, pick(&w.float64s, c.Float64s(), slots))
	case column.Decimal:
		return out.anyDecimals(pick(&w.decimals, c.Decimals(), slots))
	case column.UUID:
		if stored.Kind == column.Text {
			return out.strings(w.uuidTexts(c))
		}
		v := byteValues{data: c.Data(), width: 16}
		if slots != nil {
			w.bytes = w.bytes[:0]
			for _, s := range slots {
				w.bytes = append(w.bytes, v.at(int(s))...)
			}
			v.data = w.bytes
		}
		return out.strings(v)
	}
	if stored.Length > 0 { // a null has no bytes
		return out.strings(byteValues{data: c.Data(), width: stored.Length})
	}
	offsets := pick(&w.int32s, c.Offsets(), slots)
	if slots != nil { // a null has no bytes, so each value ends where the next one begins
		offsets = append(offsets, c.Offsets()[c.Rows()])
	}
	return out.strings(byteValues{data: c.Data(), offsets: offsets})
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

// pick returns the values at slots in the memory of keep, or all values if slots is nil.
func pick[T any](keep *[]T, values []T, slots []int32) []T {
	if slots == nil {
		return values
	}
	out := slices.Grow((*keep)[:0], len(slots)+1)
	for _, s := range slots {
		out = append(out, values[s])
	}
	*keep = out
	return out
}

// narrowDecimal is how many digits fit into 64 bits.
const narrowDecimal = 18
