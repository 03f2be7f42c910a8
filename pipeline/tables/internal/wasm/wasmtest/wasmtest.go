// Package wasmtest assembles small WebAssembly modules for tests that run without a compiler.
package wasmtest

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Module has a memory of 1 to 8 pages, one mutable i32 global, and a table of its functions.
type Module struct {
	Imports   []Function // of WASI, without a body; they come before the other functions
	Functions []Function
	Data      string // at address 0
}

// Function is exported if it has a name. Its type has the same index as itself.
type Function struct {
	Name                    string
	Params, Results, Locals string // as in "i32 f64"
	Body                    []byte
}

var types = map[string]byte{"i32": 0x7f, "i64": 0x7e, "f32": 0x7d, "f64": 0x7c}

// instructions includes the immediates that tests do not vary. A load or a store is followed by its offset.
var instructions = map[string]string{
	"unreachable": "\x00", "block": "\x02\x40", "loop": "\x03\x40", "if": "\x04\x40", "else": "\x05", "end": "\x0b", "br": "\x0c", "br_if": "\x0d",
	"br_table": "\x0e", "return": "\x0f", "call": "\x10", "call_indirect": "\x11", "drop": "\x1a", "select": "\x1b",
	"local.get": "\x20", "local.set": "\x21", "local.tee": "\x22", "global.get": "\x23", "global.set": "\x24", "table.set": "\x26\x00",
	"i32.load": "\x28\x00", "i64.load": "\x29\x00", "i32.load8_u": "\x2d\x00", "i32.store": "\x36\x00", "i64.store": "\x37\x00", "f64.store": "\x39\x00",
	"i32.store8": "\x3a\x00", "memory.size": "\x3f\x00", "memory.grow": "\x40\x00", "memory.copy": "\xfc\x0a\x00\x00", "memory.fill": "\xfc\x0b\x00",
	"i32.const": "\x41", "i64.const": "\x42", "f64.const": "\x44", "i32.eqz": "\x45", "i32.eq": "\x46", "i32.lt_s": "\x48",
	"i32.add": "\x6a", "i32.sub": "\x6b", "i32.mul": "\x6c", "i32.div_s": "\x6d", "i32.and": "\x71", "i64.add": "\x7c",
	"f32.sqrt": "\x91", "f64.neg": "\x9a", "f64.mul": "\xa2", "f64.div": "\xa3", "i32.wrap_i64": "\xa7", "i64.extend_i32_u": "\xad",
	"i32.reinterpret_f32": "\xbc", "i64.reinterpret_f64": "\xbd", "v128.const": "\xfd\x0c",
}

// Code assembles instructions and their immediates, which are separated by white space.
func Code(text string) (out []byte) {
	previous := ""
	for word := range strings.FieldsSeq(text) {
		n, err := strconv.ParseInt(word, 0, 64)
		switch {
		case instructions[word] != "":
			out = append(out, instructions[word]...)
		case err != nil:
			panic("unknown instruction " + word)
		case previous == "f64.const":
			out = binary.LittleEndian.AppendUint64(out, math.Float64bits(float64(n)))
		case strings.HasSuffix(previous, ".const"):
			for ; n < -64 || n > 63; n >>= 7 {
				out = append(out, byte(n)|0x80)
			}
			out = append(out, byte(n)&0x7f)
		default:
			out = binary.AppendUvarint(out, uint64(n))
		}
		previous = word
	}
	return out
}

func number(n int) string { return string(binary.AppendUvarint(nil, uint64(n))) }

func sized(s string) string { return number(len(s)) + s }

func vector(items ...string) string { return number(len(items)) + strings.Join(items, "") }

func typeVector(names, prefix string) string {
	var items []string
	for name := range strings.FieldsSeq(names) {
		items = append(items, prefix+string([]byte{types[name]}))
	}
	return vector(items...)
}

// Binary returns the module in the binary format.
func (m Module) Binary() []byte {
	var signatures, imports, indexes, exports, bodies []string
	for i, f := range slices.Concat(m.Imports, m.Functions) {
		signatures = append(signatures, "\x60"+typeVector(f.Params, "")+typeVector(f.Results, ""))
		if i < len(m.Imports) {
			imports = append(imports, sized("wasi_snapshot_preview1")+sized(f.Name)+"\x00"+number(i))
			continue
		}
		indexes, bodies = append(indexes, number(i)), append(bodies, sized(typeVector(f.Locals, "\x01")+string(f.Body)+"\x0b"))
		if f.Name != "" {
			exports = append(exports, sized(f.Name)+"\x00"+number(i))
		}
	}
	const zero = "\x41\x00\x0b"
	out := "\x00asm\x01\x00\x00\x00"
	for id, items := range [][]string{1: signatures, 2: imports, 3: indexes, 4: {"\x70\x00" + number(len(indexes))}, 5: {"\x01\x01\x08"}, 6: {"\x7f\x01" + zero},
		7: exports, 9: {"\x00" + zero + vector(indexes...)}, 10: bodies, 11: {"\x00" + zero + sized(m.Data)}} {
		if items != nil {
			out += number(id) + sized(vector(items...))
		}
	}
	return []byte(out)
}

// Unary returns a module whose function f takes and returns an i32, and has one more local.
func Unary(code string) []byte {
	return Module{Functions: []Function{{Name: "f", Params: "i32", Results: "i32", Locals: "i32", Body: Code(code)}}}.Binary()
}
