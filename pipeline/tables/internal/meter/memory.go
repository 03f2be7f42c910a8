package meter

// bulkBody returns the function that replaces memory.copy or memory.fill. It costs one unit for 8 bytes.
func (w *rewriter) bulkBody(op byte) (out code) {
	const to, from, size = 0, 1, 2 // from is the value of a fill
	out.uint(0).op(opLocalGet, to).i32(PageSize).raw(opI32Add).op(opLocalGet, from)
	if op == memoryCopy {
		out.i32(PageSize).raw(opI32Add)
	}
	// Adding a page to a huge address would wrap around into the map. Such a call gets the largest size, and traps.
	out.op(opLocalGet, size).op(opLocalGet, to)
	if op == memoryCopy {
		out.op(opLocalGet, from).raw(opI32Or)
	}
	out.i32(31).raw(opI32ShrS, opI32Or, opPrefix, op, 0)
	if op == memoryCopy {
		out.raw(0)
	}

	w.block(out.op(opLocalGet, to)).i32(1)
	w.block(out.op(opLocalGet, to).op(opLocalGet, size).raw(opI32Add))
	w.block(out.op(opLocalGet, to)).raw(opI32Sub).i32(1).raw(opI32Add, opPrefix, memoryFill, 0)

	w.charge(out.op(opGlobalGet, w.addedGlobal(fuelGlobal)).op(opLocalGet, size).i32(3).raw(opI32ShrU, opI64ExtendU))
	return *out.raw(opEnd)
}

// growBody returns the function that replaces memory.grow.
func (w *rewriter) growBody() (out code) {
	const delta = 0
	pages := w.addedGlobal(pagesGlobal)
	out.uint(0).op(opLocalGet, delta).op(opGlobalGet, w.addedGlobal(limitGlobal)).op(opGlobalGet, pages).raw(opI32Sub, opI32GtU, opIf, emptyBlock)
	out.i32(GrowFailed).op(opGlobalSet, w.addedGlobal(statusGlobal)).i32(-1).raw(opReturn, opEnd)
	out.op(opGlobalGet, pages).op(opGlobalGet, pages).op(opLocalGet, delta).raw(opI32Add).op(opGlobalSet, pages)
	return *out.raw(opEnd)
}
