package meter

import "encoding/binary"

// The locals that follow a function's own. The first four hold a value of each type, in the order of I32 - type.
const (
	addressLocal = 4 + iota
	stackLocal
)

// region is a function or a loop. It is charged at its start for all of its instructions outside nested
// loops, each of which runs at most once before the next charge.
//
// Go compiles each function to one loop that every jump passes through, so a jump would cost the whole
// function. In a module that imports WASI, each block's end and each else therefore starts another region.
type region struct {
	at   int // of its cost in the code
	cost uint32
}

// function is the state of the rewrite of one function.
type function struct {
	*rewriter
	in      *reader
	out     code
	locals  int
	regions []region // the open ones
	blocks  []bool   // the open ones; true for a region
	calls   bool
}

func (w *rewriter) body(r *reader, signature Signature) (out code) {
	f := &function{rewriter: w, in: r, locals: len(signature.Params)}
	frame := frameCost + (len(r.data)-r.at)/frameBytes
	groups := r.count()
	out.uint(uint32(groups + 5))
	for range groups {
		n := r.uint()
		if f.locals += int(n); f.locals > maxLocals {
			refuse("the function at byte %d has more than %d locals", r.at, maxLocals)
		}
		out.uint(n).raw(byte(r.valueType()))
	}
	out.raw(1, byte(I32), 1, byte(I64), 1, byte(F32), 1, byte(F64), 2, byte(I32))
	for f.openRegion(); len(f.blocks) > 0; {
		op := r.byte()
		if op != opBlock || !f.chargesBlocks() { // Go's loop opens a block for each target
			f.regions[len(f.regions)-1].cost++
		}
		f.instruction(op)
	}
	r.end()
	if f.calls {
		out.op(opGlobalGet, w.addedGlobal(stackGlobal)).i32(int32(frame+f.locals)).raw(opI32Add).op(opLocalTee, f.added(stackLocal))
		out.i32(maxStack).raw(opI32GtU, opIf, emptyBlock).i32(StackOverflow).op(opGlobalSet, w.addedGlobal(statusGlobal)).raw(opUnreachable, opEnd)
	}
	return *out.raw(f.out...)
}

func (f *function) added(local int) uint32 { return uint32(f.locals + local) }

func (f *function) scratch(t Type) uint32 { return f.added(int(I32 - t)) }

// costSize is the room for a cost, which is below MaxModule.
const costSize = 4

func (w *rewriter) chargesBlocks() bool { return len(w.imports) > 0 }

// pushCost starts a region, and puts the fuel and the region's cost on the operand stack.
func (f *function) pushCost() *code {
	f.out.op(opGlobalGet, f.addedGlobal(fuelGlobal)).raw(opI64Const)
	f.regions = append(f.regions, region{at: len(f.out)})
	return f.out.raw(make([]byte, costSize)...)
}

func (f *function) openRegion() {
	f.blocks = append(f.blocks, true)
	f.charge(f.pushCost())
}

func (f *function) closeRegion() {
	r := f.regions[len(f.regions)-1]
	copy(f.out[r.at:], []byte{byte(r.cost) | 0x80, byte(r.cost>>7) | 0x80, byte(r.cost>>14) | 0x80, byte(r.cost >> 21)})
	f.regions = f.regions[:len(f.regions)-1]
}

// splitRegion charges the following instructions only if they are reached. The next call or loop iteration
// checks the fuel.
func (f *function) splitRegion() {
	if f.chargesBlocks() && len(f.blocks) > 0 {
		f.closeRegion()
		f.pushCost().raw(opI64Sub).op(opGlobalSet, f.addedGlobal(fuelGlobal))
	}
}

func (f *function) closeBlock() {
	if f.blocks[len(f.blocks)-1] {
		f.closeRegion()
	}
	f.blocks = f.blocks[:len(f.blocks)-1]
	f.splitRegion()
}

// charge takes the fuel and a cost from the operand stack.
func (w *rewriter) charge(out *code) {
	fuel := w.addedGlobal(fuelGlobal)
	out.raw(opI64Sub).op(opGlobalSet, fuel).op(opGlobalGet, fuel).raw(opI64Const, 0, opI64LtS, opIf, emptyBlock)
	out.op(opGlobalGet, fuel).op(opCall, refuelFunction).op(opGlobalSet, fuel).raw(opEnd)
}

func (f *function) instruction(op byte) {
	in, out := f.in, &f.out
	switch {
	case constant(in, op, out):
	case op >= opFirstNumeric && op <= opLastNumeric:
		out.raw(op)
		f.canonicalize(op)
	case op >= opLocalGet && op <= opLocalTee:
		out.op(op, in.index(f.locals))
	case op == opGlobalGet || op == opGlobalSet:
		out.op(op, in.index(f.globals))
	case op >= opFirstLoad && op <= opLastStore:
		f.access(op)
	case op == opMemorySize:
		in.index(1)
		out.op(opGlobalGet, f.addedGlobal(pagesGlobal))
	case op == opMemoryGrow:
		in.index(1)
		out.op(opCall, f.addedFunction(growFunction))
	case op == opPrefix:
		f.prefixed(in.uint())
	case op == opSelectTyped:
		out.raw(op, in.byte(), byte(in.valueType()))
		if (*out)[len(*out)-2] != 1 {
			in.corrupt("a select without exactly one type")
		}
	default:
		f.control(op)
	}
}

func (f *function) control(op byte) {
	in, out := f.in, &f.out
	switch op {
	case opUnreachable, opUnreachable + 1, opReturn, opDrop, opSelect:
		out.raw(op)
	case opElse:
		out.raw(op)
		f.splitRegion()
	case opBlock, opIf:
		out.raw(op).raw(f.blockType()...)
		f.blocks = append(f.blocks, false)
	case opLoop:
		out.raw(op).raw(f.blockType()...)
		f.openRegion()
	case opEnd:
		out.raw(op)
		f.closeBlock()
	case opBr, opBrIf:
		out.op(op, in.index(len(f.blocks)))
	case opBrTable:
		n := in.count()
		out.op(op, uint32(n))
		for range n + 1 {
			out.uint(in.index(len(f.blocks)))
		}
	case opCall:
		f.beforeCall().op(op, f.function(in))
	case opCallIndirect:
		f.beforeCall().op(op, in.index(len(f.types))).uint(in.index(1))
	case opVector:
		refuse("the SIMD instruction at byte %d is not supported; build the module without simd128", in.at-1)
	default:
		f.unsupported(uint32(op))
	}
}

func (f *function) unsupported(opcode uint32) {
	refuse("the instruction %#x before byte %d is not supported; build the module without threads, exceptions, tail calls and table instructions", opcode, f.in.at)
}

func (f *function) blockType() []byte {
	encoded := f.in.number(5)
	last := encoded[len(encoded)-1]
	index, _ := binary.Uvarint(encoded)
	if len(encoded) == 1 && (last == emptyBlock || Type(last) >= F64) || last&0x40 == 0 && index < uint64(len(f.types)) {
		return encoded
	}
	f.in.corrupt("an unsupported block type")
	return nil
}

// beforeCall passes the depth of this function to the next one.
func (f *function) beforeCall() *code {
	f.calls = true
	return f.out.op(opLocalGet, f.added(stackLocal)).op(opGlobalSet, f.addedGlobal(stackGlobal))
}

func (f *function) prefixed(op uint32) {
	switch {
	case op <= lastSaturating:
		f.out.op(opPrefix, op)
	case op == memoryCopy:
		f.in.index(1)
		f.in.index(1)
		f.out.op(opCall, f.addedFunction(copyFunction))
	case op == memoryFill:
		f.in.index(1)
		f.out.op(opCall, f.addedFunction(fillFunction))
	default:
		f.unsupported(opPrefix<<8 | op)
	}
}

// storedTypes has the operand of each store instruction.
var storedTypes = [...]Type{I32, I64, F32, F64, I32, I32, I64, I64, I64}

// access rewrites a load or a store. An address and its offset are added without wrapping around, so the
// sum is never in the first page. A store marks its block afterwards, when the address is known to be valid.
func (f *function) access(op byte) {
	align, offset := f.in.index(4), min(f.in.uint(), MaxPages*PageSize) // any larger offset traps just the same
	if op < opFirstStore {
		f.out.op(op, align).uint(offset + PageSize)
		return
	}
	value, address := f.scratch(storedTypes[op-opFirstStore]), f.added(addressLocal)
	f.out.op(opLocalSet, value).op(opLocalTee, address).op(opLocalGet, value).op(op, align).uint(offset + PageSize)
	f.block(f.out.op(opLocalGet, address).i32(int32(offset)).raw(opI32Add)).i32(1).raw(opI32Store8, 0, 0)
}

// block turns the address on the operand stack into its place in the map.
func (w *rewriter) block(out *code) *code { return out.i32(int32(w.BlockBits)).raw(opI32ShrU) }

// canonicalize follows each instruction for which processors differ in the bits of a NaN.
func (f *function) canonicalize(op byte) {
	const f32Ceil, f32Max, f32Demote, f64Ceil, f64Max, f64Promote = 0x8d, 0x97, 0xb6, 0x9b, 0xa5, 0xbb
	t, nan, equal := F32, []byte{opF32Const, 0, 0, 0xc0, 0x7f}, byte(opF32Eq)
	switch {
	case op >= f32Ceil && op <= f32Max || op == f32Demote:
	case op >= f64Ceil && op <= f64Max || op == f64Promote:
		t, nan, equal = F64, []byte{opF64Const, 0, 0, 0, 0, 0, 0, 0xf8, 0x7f}, opF64Eq
	default:
		return
	}
	x := f.scratch(t)
	f.out.op(opLocalTee, x).raw(nan...).op(opLocalGet, x).op(opLocalGet, x).raw(equal, opSelect)
}
