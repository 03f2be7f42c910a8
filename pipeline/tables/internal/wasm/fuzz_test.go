package wasm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tetratelabs/wazero"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/wasm/wasmtest"
)

// loadFuzzed returns nil for a module that is refused.
func loadFuzzed(t *testing.T, module []byte) *Function {
	o := options(integer, integer)
	o.Fuel = 1e4
	f, err := load(t.Context(), module, o, o.Fuel)
	if errors.Is(err, ErrInvalid) {
		return nil
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// repeatable returns the outcome for an argument, which an earlier row must not change.
func repeatable(t *testing.T, f *Function, arg int32) string {
	got := outcomes(t, f, ints(arg, arg+1, arg))
	if len(got) != 3 || got[0] != got[2] {
		t.Fatalf("the same argument gives %q", got)
	}
	return got[0]
}

func FuzzModule(f *testing.F) {
	for _, c := range unaryCases {
		f.Add(wasmtest.Unary(c.code), c.args[0])
	}
	f.Fuzz(func(t *testing.T, module []byte, arg int32) {
		if f := loadFuzzed(t, module); f != nil {
			repeatable(t, f, arg)
		}
	})
}

// FuzzBody compares a rewritten function with the original, as wazero's interpreter runs it.
func FuzzBody(f *testing.F) {
	for _, c := range unaryCases {
		f.Add(code(c.code), c.args[0])
	}
	f.Fuzz(func(t *testing.T, body []byte, arg int32) {
		module := single(wasmtest.Function{Params: "i32", Results: "i32", Locals: "i32 i64 f32 f64", Body: body}, "some data")
		f := loadFuzzed(t, module)
		if f == nil {
			return
		}
		got := repeatable(t, f, arg)
		const showNaNBits = "\x38\x39\x98\xa6\xbc\xbd" // stores, copysign and reinterpret
		if strings.Contains(got, "fuel") || got == tooDeep || slices.ContainsFunc(body, func(b byte) bool { return strings.IndexByte(showNaNBits, b) >= 0 }) {
			return
		}
		r := wazero.NewRuntimeWithConfig(t.Context(), wazero.NewRuntimeConfigInterpreter())
		defer r.Close(t.Context())
		original, err := r.Instantiate(t.Context(), module)
		if err != nil {
			t.Fatalf("the rewrite made an invalid module valid: %v", err)
		}
		want, err := original.ExportedFunction("f").Call(t.Context(), uint64(uint32(arg)))
		switch {
		case err != nil && strings.Contains(err.Error(), "out of bounds memory"): // ours ends at the limit, whatever memory.size says
		case err != nil && strings.HasPrefix(got, "it "):
		case err != nil || got != fmt.Sprint(int32(want[0])):
			t.Fatalf("got %s, and the original %v, %v", got, want, err)
		}
	})
}
