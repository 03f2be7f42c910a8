package parquetfile

import (
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// piece holds the decoded values of consecutive rows of a row group. Unlike a column.Batch, it has no
// placeholder for a null, so that its memory depends on the values and not on the number of absent fields.
type piece struct {
	rows    presence      // a row that is null itself is a tombstone
	fields  []heldField   // by plan.index
	scalars *column.Batch // owns the values of all scalar fields, so its columns differ in length
	cells   int64         // at least the number of entries that the decoded leaves will have in the file

	borrows bool // scalars without nulls refer to the caller's columns instead of copying them
}

// heldField is a field of a piece, at any depth. It has a slot for each row, for each value of its struct
// that is not null, or for each element of its list or map.
type heldField struct {
	slots   presence
	lengths []int32        // of the lists or maps that are not null
	values  *column.Column // the scalars that are not null
}

func newPiece(l *Layout) *piece {
	p := &piece{fields: make([]heldField, len(l.plans)), scalars: column.NewBatch(l.scalars)}
	next := 0
	for i, f := range l.plans {
		if f.isScalar() {
			p.fields[i].values = p.scalars.Column(next)
			next++
		}
	}
	return p
}

// add appends these rows of b.
func (p *piece) add(l *Layout, b *column.Batch, rows []int32, memory *stack[int32]) {
	p.cells += int64(len(rows)) * int64(l.schema.NumColumns())
	defer memory.release(memory.mark())
	p.rows.add(b.Root(), rows, memory)
	for i := range l.fields { // a row that is null can have values, such as its key
		p.addField(&l.fields[i], b.Column(i), rows, memory)
	}
}

// addField appends a slot for each of these rows of c, and their values.
func (p *piece) addField(f *plan, c *column.Column, rows []int32, memory *stack[int32]) {
	if f.omit {
		return
	}
	defer memory.release(memory.mark())
	held := &p.fields[f.index]
	if !f.required {
		rows = held.slots.add(c, rows, memory)
	}
	if len(rows) == 0 {
		return
	}
	switch {
	case f.isScalar() && p.borrows && len(rows) == c.Rows():
		held.values = c
	case f.isScalar():
		held.values.Take(c, rows)
	case f.kind != column.Struct:
		rows = held.addLengths(c.Offsets(), rows, memory)
		p.cells += int64(len(rows)) * int64(f.leaves())
	}
	for i := range f.children {
		p.addField(&f.children[i], c.Child(i), rows, memory)
	}
}

// addLengths appends the lengths of the lists at these rows, and returns the rows of their elements.
func (h *heldField) addLengths(offsets, rows []int32, memory *stack[int32]) []int32 {
	total := 0
	for _, row := range rows {
		length := offsets[row+1] - offsets[row]
		h.lengths = append(h.lengths, length)
		total += int(length)
	}
	elements := memory.take(total)[:0]
	for _, row := range rows {
		for e := offsets[row]; e < offsets[row+1]; e++ {
			elements = append(elements, e)
		}
	}
	return elements
}

// size returns how many bytes the rows take, and how many the buffers that hold them.
func (p *piece) size() (used, held int64) {
	used, held = p.scalars.Size()
	used += int64(len(p.rows.runs))
	held += int64(cap(p.rows.runs))
	for i := range p.fields {
		f := &p.fields[i]
		used += int64(len(f.slots.runs) + 4*len(f.lengths))
		held += int64(cap(f.slots.runs) + 4*cap(f.lengths))
	}
	return used, held
}

// reset removes all rows, and keeps the buffers.
func (p *piece) reset() {
	p.rows.reset()
	p.scalars.Truncate(0)
	p.cells = 0
	for i := range p.fields {
		f := &p.fields[i]
		f.slots.reset()
		f.lengths = f.lengths[:0]
	}
}

// presence records which slots are null. A run is some nulls followed by some values, and takes the
// same few bytes whatever its length.
type presence struct {
	runs          []byte // all runs but the last, each as two varints
	nulls, values int    // the last run
	slots         int    // in all runs
}

// add appends a slot for each of these rows of c, and returns the rows that are not null.
func (p *presence) add(c *column.Column, rows []int32, memory *stack[int32]) []int32 {
	p.slots += len(rows)
	switch c.Nulls() {
	case 0:
		p.values += len(rows)
		return rows
	case c.Rows():
		p.addNulls(len(rows))
		return nil
	}
	valid := c.Valid()
	present := memory.take(len(rows))[:0]
	next := 0 // index of the first row that is not recorded yet
	for i, row := range rows {
		if valid[row] != 0 {
			p.addNulls(i - next)
			p.values++
			next = i + 1
			present = append(present, row)
		}
	}
	p.addNulls(len(rows) - next)
	return present
}

func (p *presence) addNulls(n int) {
	if n > 0 && p.values > 0 {
		p.runs = binary.AppendUvarint(p.runs, uint64(p.nulls))
		p.runs = binary.AppendUvarint(p.runs, uint64(p.values))
		p.nulls = 0
		p.values = 0
	}
	p.nulls += n
}

func (p *presence) hasNulls() bool { return p.nulls > 0 || len(p.runs) > 0 }

// appendValid appends a byte for each slot: 0 for a null, and 1 for a value.
func (p *presence) appendValid(dst []uint8) []uint8 {
	at := len(dst)
	dst = slices.Grow(dst, p.slots)[:at+p.slots]
	clear(dst[at:])
	expand := func(nulls, values int) {
		at += nulls
		for end := at + values; at < end; at++ {
			dst[at] = 1
		}
	}
	for rest := p.runs; len(rest) > 0; {
		nulls, n := binary.Uvarint(rest)
		values, m := binary.Uvarint(rest[n:])
		expand(int(nulls), int(values))
		rest = rest[n+m:]
	}
	expand(p.nulls, p.values)
	return dst
}

func (p *presence) reset() { *p = presence{runs: p.runs[:0]} }
