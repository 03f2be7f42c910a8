package wasm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/wasm/wasmtest"
)

var (
	integer = column.Type{Kind: column.Int32}
	bigint  = column.Type{Kind: column.Int64}
	double  = column.Type{Kind: column.Float64}
	text    = column.Type{Kind: column.Text}
	code    = wasmtest.Code
)

func options(takes, returns column.Type) Options {
	return Options{Export: "f", Takes: []column.Type{takes}, Returns: returns, Fuel: 1e6, Memory: 1 << 20}
}

func open(t testing.TB, module []byte, o Options) *Function {
	t.Helper()
	f, err := Load(t.Context(), module, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	})
	return f
}

func single(f wasmtest.Function, data string) []byte {
	f.Name = "f"
	return wasmtest.Module{Functions: []wasmtest.Function{f}, Data: data}.Binary()
}

func batchOf[T any](t column.Type, add func(*column.Column, T), values ...T) *column.Batch {
	b := column.NewBatch(&column.Shape{Fields: []column.Field{{ID: 1, Name: "arg1", Type: t}}})
	for _, v := range values {
		add(b.Column(0), v)
	}
	b.EndRows(len(values))
	return b
}

func ints(values ...int32) *column.Batch {
	return batchOf(integer, (*column.Column).AppendInt32, values...)
}

func texts(values ...string) *column.Batch {
	return batchOf(text, func(c *column.Column, s string) { c.AppendBytes([]byte(s)) }, values...)
}

// outcomes returns each row's result as JSON, or the cause of its failure.
func outcomes(t testing.TB, f *Function, args *column.Batch) (out []string) {
	t.Helper()
	results := column.New(f.Returns)
	failed, err := f.Call(t.Context(), args, results)
	if err != nil || results.Rows() != args.Rows() {
		t.Errorf("%d results for %d rows: %v", results.Rows(), args.Rows(), err)
	}
	for i := range results.Rows() {
		if cause, ok := failed[i]; ok {
			out = append(out, cause)
		} else {
			out = append(out, string(results.Value(i).AppendJSON(nil)))
		}
	}
	return out
}

func expect(t testing.TB, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got  %.200q\nwant %.200q", got, want)
	}
}

const (
	noFuel      = "it ran out of fuel (1000000 units)"
	outOfBounds = "it trapped: out of bounds memory access"
	tooDeep     = "its calls are nested too deeply"
)

var unaryCases = []struct {
	name, code string
	args       []int32
	want       []string
}{
	{"endless loop", "local.get 0 if loop br 0 end end i32.const 7", []int32{0, 1, 0}, []string{"7", noFuel, "7"}},
	{"endless loop by table", "block loop local.get 0 br_table 1 1 0 end end i32.const 7", []int32{1, 0}, []string{noFuel, "7"}},
	// An iteration has 6 instructions, and the rest of the function 3.
	{"exact fuel", "loop local.get 0 i32.const 1 i32.sub local.tee 0 br_if 0 end i32.const 7", []int32{166666, 166667, 166666}, []string{"7", noFuel, "7"}},
	{"exponential recursion", "local.get 0 if local.get 0 i32.const 1 i32.sub local.tee 0 call 0 local.get 0 call 0 drop drop end i32.const 7", []int32{10, 60}, []string{"7", noFuel}},
	// A call takes 19 of 262144 units of stack.
	{"depth", "local.get 0 if local.get 0 i32.const 1 i32.sub call 0 drop end i32.const 7", []int32{13796, 13797, 13796}, []string{"7", tooDeep, "7"}},
	{"indirect depth", "local.get 0 if local.get 0 i32.const 0 call_indirect 0 0 drop end i32.const 7", []int32{1, 0}, []string{tooDeep, "7"}},
	{"many shallow calls", "local.get 0 if loop i32.const 0 call 0 drop local.get 0 i32.const 1 i32.sub local.tee 0 br_if 0 end end i32.const 7", []int32{20000}, []string{"7"}},
	{"division", "i32.const 12 local.get 0 i32.div_s", []int32{3, 0, -4}, []string{"4", "it trapped: integer divide by zero", "-3"}},
	{"fill by length", "loop i32.const 0 i32.const 1 i32.const 64000 memory.fill local.get 0 i32.const 1 i32.sub local.tee 0 br_if 0 end i32.const 7", []int32{120, 130}, []string{"7", noFuel}},
	{"copy by length", "loop i32.const 0 i32.const 1 i32.const 64000 memory.copy local.get 0 i32.const 1 i32.sub local.tee 0 br_if 0 end i32.const 7", []int32{120, 130}, []string{"7", noFuel}},

	{"state in a global", "global.get 0 local.get 0 i32.add global.set 0 global.get 0", []int32{1, 2, 3}, []string{"1", "2", "3"}},
	{"state in memory", "local.get 0 i32.load 100 local.get 0 i32.const 9 i32.store 100", []int32{0, 0, 60000, 60000, 900000, 900000}, slices.Repeat([]string{"0"}, 6)},
	{"state across blocks", "local.get 0 i32.load 4 local.get 0 i64.const -1 i64.store 0", []int32{4095, 4095}, []string{"0", "0"}},
	{"state by fill", "i32.const 5999 i32.load8_u 0 i32.const 1000 i32.const 1 i32.const 5000 memory.fill", []int32{0, 0}, []string{"0", "0"}},
	{"state by copy", "i32.const 9000 i32.load8_u 0 i32.const 3000 i32.const 5 i32.store8 0 i32.const 6000 i32.const 0 i32.const 3001 memory.copy i32.const 9000 i32.load8_u 0 i32.add", []int32{0, 0}, []string{"5", "5"}},
	{"state before a trap", "i32.const 8 i32.load 0 i32.const 8 i32.const 9 i32.store 0 local.get 0 if unreachable end", []int32{1, 0}, []string{"it trapped: unreachable", "0"}},
	{"leak", "local.get 0 memory.grow drop memory.size", []int32{7, 7, 8, 0, -1}, []string{"8", "8", "1", "1", "1"}},
	{"exhausted memory", "loop i32.const 1 memory.grow i32.const -1 i32.eq if unreachable end local.get 0 br_if 0 end i32.const 7", []int32{1, 0}, []string{"it ran out of memory (1024 KiB)", "7"}},

	// None of these may reach the page before the module's memory.
	{"load", "local.get 0 i32.load 0", []int32{1<<20 - 4, 1<<20 - 3, -65536, -1}, []string{"0", outOfBounds, outOfBounds, outOfBounds}},
	{"store", "local.get 0 i32.const 1 i32.store8 0 i32.const 7", []int32{1<<20 - 1, 1 << 20, -65536}, []string{"7", outOfBounds, outOfBounds}},
	{"offset", "local.get 0 i32.load 0xffff0000", []int32{0, 65536}, []string{outOfBounds, outOfBounds}},
	{"fill", "local.get 0 i32.const 1 i32.const 16 memory.fill i32.const 7", []int32{1<<20 - 16, 1<<20 - 15, -65536}, []string{"7", outOfBounds, outOfBounds}},
	{"copy to", "local.get 0 i32.const 0 i32.const 16 memory.copy i32.const 7", []int32{-65536}, []string{outOfBounds}},
	{"copy from", "i32.const 0 local.get 0 i32.const 16 memory.copy i32.const 7", []int32{-65536}, []string{outOfBounds}},
}

func TestRowsAreLimitedAndIndependent(t *testing.T) {
	for _, c := range unaryCases {
		t.Run(c.name, func(t *testing.T) {
			f := open(t, wasmtest.Unary(c.code), options(integer, integer))
			expect(t, outcomes(t, f, ints(c.args...)), c.want...)
			for i, arg := range slices.Backward(c.args) {
				expect(t, outcomes(t, f, ints(arg)), c.want[i])
			}
		})
	}
}

func TestEveryInstanceStartsFromTheInitializedState(t *testing.T) {
	f := open(t, wasmtest.Module{Data: "\x01\x00\x00\x00\x09", Functions: []wasmtest.Function{
		{Name: "_initialize", Body: code("i32.const 20 global.set 0 i32.const 3 memory.grow drop i32.const 200000 i32.const 300 i32.store 0 i32.const 4 i32.const 0 i32.store 0")},
		{Name: "f", Params: "i32", Results: "i32", Body: code(`i32.const 0 i32.load 0 i32.const 4 i32.load 0 i32.add global.get 0 i32.add i32.const 200000 i32.load 0 i32.add
			memory.size i32.const 1000 i32.mul i32.add
			i32.const 0 i32.const 5 local.get 0 memory.fill i32.const 0 global.set 0`)},
	}}.Binary(), Options{Export: "f", Takes: []column.Type{integer}, Returns: integer, Fuel: 1e7, Memory: 2 * maxKept})
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for _, size := range []int32{300000, maxKept + 1, 8} { // the second one replaces the instance
				expect(t, outcomes(t, f, ints(size, size)), "4321", "4321")
			}
		})
	}
	callers.Wait()
}

// watched is a context that tells when it has been checked more often than between rows.
type watched struct {
	context.Context
	checks  int
	running chan struct{}
}

func (w *watched) Err() error {
	if w.checks++; w.checks == 3 {
		close(w.running)
	}
	return w.Context.Err()
}

// The loop has fuel for centuries. The collector must stop its goroutine, which it cannot in compiled code.
func TestEndlessCallStallsNeitherTheCollectorNorShutdown(t *testing.T) {
	for _, want := range []error{context.Canceled, errClosed} {
		o := options(integer, integer)
		o.Fuel = math.MaxInt64
		f := open(t, wasmtest.Unary("loop br 0 end i32.const 0"), o)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		w, done := &watched{Context: ctx, running: make(chan struct{})}, make(chan error, 1)
		go func() {
			_, err := f.Call(w, ints(1), column.New(integer))
			done <- err
		}()
		<-w.running
		if runtime.GC(); len(done) > 0 {
			t.Fatalf("the call ended before the collection: %v", <-done)
		}
		if want == context.Canceled {
			cancel()
		} else if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if err := <-done; !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestNaNHasTheSameBitsEverywhere(t *testing.T) {
	floats := batchOf(double, (*column.Column).AppendFloat64, 0)
	inside := open(t, single(wasmtest.Function{Params: "f64", Results: "i64", Body: code("local.get 0 local.get 0 f64.div i64.reinterpret_f64")}, ""), options(double, bigint))
	expect(t, outcomes(t, inside, floats), fmt.Sprint(0x7ff8<<48))

	real := column.Type{Kind: column.Float32}
	narrow := open(t, single(wasmtest.Function{Params: "f32", Results: "i32", Body: code("local.get 0 f32.sqrt i32.reinterpret_f32")}, ""), options(real, integer))
	expect(t, outcomes(t, narrow, batchOf(real, (*column.Column).AppendFloat32, -1, 4)), fmt.Sprint(0x7fc00000), fmt.Sprint(math.Float32bits(2)))

	negated, results := open(t, single(wasmtest.Function{Params: "f64", Results: "f64", Body: code("local.get 0 local.get 0 f64.div f64.neg")}, ""), options(double, double)), column.New(double)
	if _, err := negated.Call(t.Context(), floats, results); err != nil || math.Float64bits(results.Float64s()[0]) != math.Float64bits(math.NaN()) {
		t.Errorf("the result is %x: %v", math.Float64bits(results.Float64s()[0]), err)
	}
}

var echo = single(wasmtest.Function{Params: "i32 i32 i32", Results: "i32", Body: code("local.get 2 local.get 0 i32.store 0 local.get 2 local.get 1 i32.store 4 i32.const 0")}, "")

func TestBytesAreCheckedByType(t *testing.T) {
	for name, c := range map[string]struct{ args, want []string }{
		"text":         {[]string{"größe", "", "\xff", "a\x00", strings.Repeat("x", 1<<20), "b"}, []string{`"größe"`, `""`, "the result is not UTF-8, or contains a zero byte", "the result is not UTF-8, or contains a zero byte", "its arguments do not fit its memory (1024 KiB)", `"b"`}},
		"json":         {[]string{`{"a":1}`, `{`}, []string{`{"a":1}`, "the result is not valid JSON"}},
		"uuid":         {[]string{"0123456789abcdef", "0"}, []string{`"30313233-3435-3637-3839-616263646566"`, "the result does not have the 16 bytes of a uuid"}},
		"numeric(4,2)": {[]string{"-12.345", "100", "x"}, []string{"-12.35", "the result is out of range for type numeric(4,2)", "the result is not a valid numeric"}},
	} {
		returns, err := sql.ParseType(name)
		if err != nil {
			t.Fatal(err)
		}
		expect(t, outcomes(t, open(t, echo, options(text, returns)), texts(c.args...)), c.want...)
	}
	money := column.Type{Kind: column.Decimal, Precision: 10, Scale: 2}
	expect(t, outcomes(t, open(t, echo, options(money, text)), batchOf(money, (*column.Column).AppendDecimal, column.Int128From(-1250))), `"-12.50"`)
	date := column.Type{Kind: column.Date}
	expect(t, outcomes(t, open(t, wasmtest.Unary("local.get 0"), options(integer, date)), ints(-1, 3e6)), `"1969-12-31"`, "the result is outside the years 1 to 9999")
}

func TestArgumentsOfEarlierRowsAreGone(t *testing.T) {
	before := single(wasmtest.Function{Params: "i32 i32", Results: "i32", Body: code("local.get 0 i32.const 4000 i32.sub i32.load 0")}, "")
	expect(t, outcomes(t, open(t, before, options(text, integer)), texts(strings.Repeat("x", 9000), "y")), "0", "0")
}

func TestStatuses(t *testing.T) {
	// The argument is the status. The result is the 6 bytes at the address in the argument's upper half.
	f := open(t, single(wasmtest.Function{Params: "i32 i32", Results: "i32", Body: code(`i32.const 100 i32.const 0x41414141 i32.store 0
		local.get 1 local.get 0 i32.const 0xffff00 i32.and i32.const 256 i32.div_s local.get 0 i32.const 0 i32.lt_s i32.const -1000 i32.mul i32.add i32.store 0
		local.get 1 i32.const 6 i32.store 4 local.get 0 i32.const 255 i32.and`)}, "no key"), options(integer, text))
	expect(t, outcomes(t, f, ints(0, 1, 2, 3, 100<<8|2, math.MinInt32)), `"no key"`, "null", "no key", "it returned a status other than 0, 1 or 2",
		"it failed with a message that is not a constant", "the result is outside its memory")
}

func TestLargeResultsAskForFewerRows(t *testing.T) {
	o := options(integer, column.Type{Kind: column.Bytes})
	o.Memory = 32 << 20
	f := open(t, single(wasmtest.Function{Params: "i32 i32", Results: "i32", Body: code("local.get 1 local.get 0 i32.store 4 i32.const 0")}, ""), o)
	expect(t, outcomes(t, f, ints(sql.MaxValue+1)), "the result exceeds 16 MiB")
	if _, err := f.Call(t.Context(), ints(slices.Repeat([]int32{sql.MaxValue}, 9)...), column.New(o.Returns)); !errors.Is(err, sql.ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

func TestInvalidModulesAreRefused(t *testing.T) {
	valid := wasmtest.Unary("i32.const 0")
	withStart := func(body string) []byte {
		return wasmtest.Module{Functions: []wasmtest.Function{{Name: "f", Params: "i32", Results: "i32", Body: code("i32.const 0")}, {Name: "_initialize", Body: code(body)}}}.Binary()
	}
	for _, c := range []struct {
		module []byte
		want   string
	}{
		{[]byte("(module)"), "not a WebAssembly module"},
		{valid[:len(valid)-1], "unexpected end at byte"},
		{append(slices.Clone(valid), "\x02\x0b\x01\x03env\x03now\x00\x00"...), `imports "env.now"`},
		{bytes.Replace(valid, []byte("\x01f\x00"), []byte("\x01g\x00"), 1), `exports no function "f"; its functions are ["g"]`},
		{bytes.Replace(valid, []byte("\x01\x01\x08"), []byte("\x01\x10\x20"), 1), "starts with 1024 KiB of memory"},
		{bytes.Replace(valid, []byte("\x01\x01\x08"), []byte("\x03\x01\x08"), 1), "shared memory"},
		{echo, "has the type (i32, i32, i32) -> i32, but takes and returns require (i32) -> i32 or (i32, i32) -> i32"},
		{wasmtest.Unary("i64.const 0"), "the module is invalid"},
		{wasmtest.Unary("v128.const"), "SIMD"},
		{wasmtest.Unary("table.set"), "instruction 0x26"},
		// These would be valid after the rewrite, and could change the counters.
		{wasmtest.Unary("i64.const 1000 global.set 1 i32.const 0"), "index out of range"},
		{wasmtest.Unary("local.get 2"), "index out of range"},
		{wasmtest.Unary("i32.const 1 call 3"), "index out of range"},
		{withStart("unreachable"), "initialization failed: it trapped: unreachable"},
		{withStart("loop br 0 end"), "initialization failed: it ran out of fuel"},
	} {
		if _, err := load(t.Context(), c.module, options(integer, integer), 1e6); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

func BenchmarkRow(b *testing.B) {
	o := options(text, text)
	o.Memory = 16 << 20
	f, args, results := open(b, echo, o), texts(slices.Repeat([]string{"user17@example.com"}, 1000)...), column.New(text)
	for b.Loop() {
		results.Truncate(0)
		if _, err := f.Call(b.Context(), args, results); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*args.Rows()), "ns/row")
}
