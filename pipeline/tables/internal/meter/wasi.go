package meter

// The runtimes of Go and of other languages import WASI even if a function uses none of it. Each such import
// becomes a stub inside the module, so it is metered and restored like any other code, and never reaches the host.
const wasiModule = "wasi_snapshot_preview1"

// Error numbers of WASI.
const (
	success       = 0
	badDescriptor = 8 // also ends the search for preopened directories
	notSupported  = 58
)

// frozenTime is the reading of every clock, in nanoseconds. Go's runtime does not start if it is 0.
const frozenTime = 1

// stub returns the body of the function that replaces an import.
func stub(name string, s Signature) (out code) {
	const twoAddresses = "(i32, i32) -> i32"
	result := int32(success)
	out.uint(1).raw(1, byte(I32)) // one local, after the parameters
	switch name + s.String() {
	case "proc_exit(i32) -> ()":
		return *out.raw(opUnreachable, opEnd)
	case "args_sizes_get" + twoAddresses, "environ_sizes_get" + twoAddresses:
		out.op(opLocalGet, 0).i32(0).raw(opI32Store, 0, 0).op(opLocalGet, 1).i32(0).raw(opI32Store, 0, 0)
	case "args_get" + twoAddresses, "environ_get" + twoAddresses, "sched_yield() -> i32":
	case "clock_res_get" + twoAddresses, "clock_time_get(i32, i64, i32) -> i32":
		out.op(opLocalGet, uint32(len(s.Params)-1)).raw(opI64Const, frozenTime, opI64Store, 0, 0)
	case "random_get" + twoAddresses:
		out.op(opLocalGet, 0).i32(1).op(opLocalGet, 1).raw(opPrefix, memoryFill, 0)
	case "fd_write(i32, i32, i32, i32) -> i32":
		discardOutput(&out)
	case "fd_prestat_get" + twoAddresses, "fd_fdstat_get" + twoAddresses:
		result = badDescriptor
	default:
		if len(s.Results) != 1 || s.Results[0] != I32 {
			refuse("the module imports %.80q with the type %v, which WASI does not have", name, s)
		}
		result = notSupported
	}
	return *out.i32(result).raw(opEnd)
}

// discardOutput reports all bytes as written if they are for standard output or standard error.
func discardOutput(out *code) {
	const descriptor, vectors, count, written, total = 0, 1, 2, 3, 4
	const vectorSize, lengthOffset = 8, 4
	out.op(opLocalGet, descriptor).i32(1).raw(opI32Sub).i32(1).raw(opI32GtU, opIf, emptyBlock).i32(badDescriptor).raw(opReturn, opEnd)
	out.raw(opLoop, emptyBlock).op(opLocalGet, count).raw(opIf, emptyBlock)
	out.op(opLocalGet, total).op(opLocalGet, vectors).raw(opI32Load, 0, lengthOffset, opI32Add).op(opLocalSet, total)
	out.op(opLocalGet, vectors).i32(vectorSize).raw(opI32Add).op(opLocalSet, vectors)
	out.op(opLocalGet, count).i32(1).raw(opI32Sub).op(opLocalSet, count).op(opBr, 1).raw(opEnd, opEnd)
	out.op(opLocalGet, written).op(opLocalGet, total).raw(opI32Store, 0, 0)
}
