package meter

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Type is a WebAssembly value type.
type Type byte

// The supported value types.
const (
	I32 Type = 0x7f
	I64 Type = 0x7e
	F32 Type = 0x7d
	F64 Type = 0x7c
)

func (t Type) String() string { return [...]string{"i32", "i64", "f32", "f64"}[I32-t] }

// Opcodes that the rewriter writes or treats specially.
const (
	opUnreachable  = 0x00
	opBlock        = 0x02
	opLoop         = 0x03
	opIf           = 0x04
	opElse         = 0x05
	opEnd          = 0x0b
	opBr           = 0x0c
	opBrIf         = 0x0d
	opBrTable      = 0x0e
	opReturn       = 0x0f
	opCall         = 0x10
	opCallIndirect = 0x11
	opDrop         = 0x1a
	opSelect       = 0x1b
	opSelectTyped  = 0x1c
	opLocalGet     = 0x20
	opLocalSet     = 0x21
	opLocalTee     = 0x22
	opGlobalGet    = 0x23
	opGlobalSet    = 0x24
	opFirstLoad    = 0x28
	opI32Load      = 0x28
	opFirstStore   = 0x36
	opI32Store     = 0x36
	opI64Store     = 0x37
	opI32Store8    = 0x3a
	opLastStore    = 0x3e
	opMemorySize   = 0x3f
	opMemoryGrow   = 0x40
	opI32Const     = 0x41
	opI64Const     = 0x42
	opF32Const     = 0x43
	opF64Const     = 0x44
	opFirstNumeric = 0x45
	opI32GtU       = 0x4b
	opI64LtS       = 0x53
	opF32Eq        = 0x5b
	opF64Eq        = 0x61
	opI32Add       = 0x6a
	opI32Sub       = 0x6b
	opI32Or        = 0x72
	opI32ShrS      = 0x75
	opI32ShrU      = 0x76
	opI64Sub       = 0x7d
	opI64ExtendU   = 0xad
	opLastNumeric  = 0xc4
	opPrefix       = 0xfc
	opVector       = 0xfd

	lastSaturating = 7 // after opPrefix, as are the next two
	memoryCopy     = 10
	memoryFill     = 11

	emptyBlock = 0x40
)

// refusal is the panic that ends a rewrite.
type refusal struct{ error }

func refuse(format string, args ...any) { panic(refusal{fmt.Errorf(format, args...)}) }

// reader reads a part of a module.
type reader struct {
	data []byte // the module up to the end of the part
	at   int
}

func (r *reader) corrupt(what string) { refuse("the module is corrupt: %s at byte %d", what, r.at) }

func (r *reader) done() bool { return r.at == len(r.data) }

func (r *reader) end() {
	if !r.done() {
		r.corrupt("unexpected data")
	}
}

func (r *reader) take(n uint32) []byte {
	if int64(n) > int64(len(r.data)-r.at) {
		r.corrupt("unexpected end")
	}
	r.at += int(n)
	return r.data[r.at-int(n) : r.at]
}

func (r *reader) byte() byte { return r.take(1)[0] }

// number returns the encoding of an integer of at most size bytes.
func (r *reader) number(size int) []byte {
	from := r.at
	for r.byte()&0x80 != 0 {
		if r.at-from == size {
			r.corrupt("an oversized integer")
		}
	}
	return r.data[from:r.at]
}

func (r *reader) uint() uint32 {
	n, _ := binary.Uvarint(r.number(5))
	if n > math.MaxUint32 {
		r.corrupt("an oversized integer")
	}
	return uint32(n)
}

// index reads an index below n. The runtime cannot check it, since the rewritten module has more items.
func (r *reader) index(n int) uint32 {
	i := r.uint()
	if int64(i) >= int64(n) {
		r.corrupt("an index out of range")
	}
	return i
}

// count reads the length of a vector whose elements take at least a byte each.
func (r *reader) count() int {
	n := r.uint()
	if int64(n) > int64(len(r.data)-r.at) {
		r.corrupt("a count beyond the end")
	}
	return int(n)
}

func (r *reader) bytes() []byte { return r.take(r.uint()) }

// part returns a reader for the data that follows a size.
func (r *reader) part() *reader {
	n := len(r.bytes())
	return &reader{r.data[:r.at], r.at - n}
}

func (r *reader) valueType() Type {
	t := Type(r.byte())
	if t < F64 || t > I32 {
		refuse("the value type %#x at byte %d is not supported; build the module without SIMD and without references as values", byte(t), r.at-1)
	}
	return t
}

// code is encoded instructions or the content of a section.
type code []byte

func (c *code) raw(b ...byte) *code { *c = append(*c, b...); return c }

func (c *code) uint(n uint32) *code { *c = binary.AppendUvarint(*c, uint64(n)); return c }

func (c *code) bytes(b []byte) *code { return c.uint(uint32(len(b))).raw(b...) }

// op appends an instruction that has an index.
func (c *code) op(opcode byte, index uint32) *code { return c.raw(opcode).uint(index) }

func (c *code) i32(n int32) *code {
	for c.raw(opI32Const); n < -64 || n > 63; n >>= 7 {
		c.raw(byte(n) | 0x80)
	}
	return c.raw(byte(n) & 0x7f)
}
