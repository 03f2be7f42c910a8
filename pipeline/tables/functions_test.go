package tables

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/wasm/wasmtest"
	"github.com/stream-arrow/twgd/sinks"
)

// functionBed is a stream whose table "t" calls the function f, across restarts.
type functionBed struct {
	*testing.T
	dir      string
	function FunctionConfig
}

func newFunctionBed(t *testing.T) *functionBed {
	return &functionBed{t, t.TempDir(), FunctionConfig{Name: "f", Takes: []string{"integer"}, Returns: "integer", Wasm: filepath.Join(t.TempDir(), "f.wasm"), Fuel: 1000, Memory: 1 << 20}}
}

func (b *functionBed) must(err error) {
	if b.Helper(); err != nil {
		b.Fatal(err)
	}
}

func (b *functionBed) compile(code string) []byte {
	b.must(os.WriteFile(b.function.Wasm, wasmtest.Unary(code), 0o600))
	return wasmtest.Unary(code)
}

func (b *functionBed) graph() *Graph {
	bucket, err := objstore.Open(b.Context(), "file://"+b.dir, objstore.Options{})
	b.must(err)
	g := New(Definitions{Stream: "orders", Functions: []FunctionConfig{b.function}, Tables: []Config{
		{Name: "ints", SQL: "select n::integer as n from orders"},
		{Name: "t", SQL: "select f(n) as n from ints"},
	}}, bucket, false)
	b.Cleanup(func() { b.must(g.Close()); bucket.Close() })
	return g
}

func (b *functionBed) tap(g *Graph, table string) *Tap {
	tap, err := g.Tap("to-"+table, table, func(context.Context, record.Partition) (bool, error) { return false, nil })
	b.must(err)
	return tap
}

// start makes the configured plan apply from an offset on.
func (b *functionBed) start(from int64) *Tap {
	tap := b.tap(b.graph(), "t")
	_, err := tap.Begin(b.Context(), offsetBatch(0).Partition, from, func() error { return nil })
	b.must(err)
	return tap
}

// outcomesOf returns the row or the reject of each record of a batch, and then the error that ended it.
func outcomesOf(ctx context.Context, w *Worker, b *sinks.Batch) []string {
	out := make([]string, len(b.Records))
	d := Decoding{Decode: new(offsetDecoder).decode, Reject: func(b *sinks.Batch, i int, reason, detail string) sinks.Reject {
		return sinks.Reject{Offset: b.Records[i].Offset, Detail: reason + ": " + detail}
	}}
	for b != nil {
		s, ok := w.Derive(ctx, b, d)
		if !ok {
			if _, err := w.Prepare(ctx); err != nil {
				return append(out[:b.Span.From], fmt.Sprintf("blocked %v: %v", sinks.KindOf(err) == sinks.Blocked, err))
			}
			continue
		}
		for i, r := range s.Rows.Records {
			out[r.Offset] = string(s.Rows.Values.Column(0).Value(i).AppendJSON(nil))
		}
		for _, r := range s.Rejects {
			out[r.Offset] = r.Detail
		}
		b = s.Rest
	}
	return out
}

func (b *functionBed) expect(w *Worker, batch *sinks.Batch, want ...string) {
	b.Helper()
	if got := outcomesOf(b.Context(), w, batch); !slices.EqualFunc(got, want, func(got, want string) bool { return got == want || len(want) > 9 && strings.Contains(got, want) }) {
		b.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestOldRangesKeepTheirModuleAndFuel(t *testing.T) {
	b := newFunctionBed(t)
	// It returns its argument, after 600 instructions for each unit of it.
	const slow = "local.get 0 if local.get 0 i32.const 100 i32.mul local.set 1 loop local.get 1 i32.const 1 i32.sub local.tee 1 br_if 0 end end local.get 0"
	first := b.compile(slow)
	b.start(0)
	b.function.Fuel = 1e6
	b.start(3)
	b.compile("i32.const -1")
	const exhausted = "dq: table t, column n: function f: it ran out of fuel (1000 units)"
	b.expect(b.start(5).Worker(false), offsetBatch(7), "0", "1", exhausted, "3", "4", "-1", "-1")

	stored := filepath.Join(b.dir, "orders/_plans/modules", contentHash(first)+".wasm")
	b.must(os.WriteFile(stored, first[1:], 0o600))
	b.expect(b.start(5).Worker(false), offsetBatch(7), "blocked true: function f: orders/_plans/modules/"+contentHash(first)+".wasm is corrupt")
	b.must(os.Remove(stored))
	w := b.start(5).Worker(false)
	b.expect(w, offsetBatch(7), ".wasm is missing; restore it")
	b.must(os.WriteFile(stored, first, 0o600))
	b.expect(w, offsetBatch(3), "0", "1", exhausted)
}

func TestAnInvalidModuleIsNeverRecorded(t *testing.T) {
	b := newFunctionBed(t)
	for _, want := range []string{"no such file", "f.wasm: the module is invalid"} {
		if _, err := b.graph().Tap("sink", "t", nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		b.compile("i64.const 0")
	}
}

func TestAHangingSidecarDelaysOnlyItsOwnTables(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	b := newFunctionBed(t)
	b.must(err)
	defer listener.Close()
	b.function.Wasm, b.function.Flight = "", SidecarConfig{To: "grpc://" + listener.Addr().String(), Timeout: config.Duration(10 * time.Minute), MaxRows: 10}
	g, batch := b.graph(), offsetBatch(3)
	below, above := b.tap(g, "t"), b.tap(g, "ints")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan []string)
	go func() { done <- outcomesOf(ctx, below.Worker(true), batch) }()
	conn, err := listener.Accept() // the call is under way, and has computed the shared table
	b.must(err)
	defer conn.Close()
	b.expect(above.Worker(true), batch, "0", "1", "2")
	if cancel(); !strings.HasPrefix((<-done)[0], "blocked false: table t: function f: ") {
		t.Error("the interrupted call gave rows or rejects, or blocked the sink")
	}

	b.function = newFunctionBed(t).function
	b.compile("local.get 0")
	b.expect(b.start(2).Worker(false), batch, "blocked true: function f: earlier records need the sidecar of f")
}

func TestFunctionMistakes(t *testing.T) {
	for want, change := range map[string]func(*FunctionConfig){
		"":                                         func(*FunctionConfig) {},
		"functions[0].name: another function":      func(f *FunctionConfig) { f.Name = "upper" },
		"functions[0].takes: a function takes 1":   func(f *FunctionConfig) { f.Takes = []string{} },
		"functions[0].takes[0]: ":                  func(f *FunctionConfig) { f.Takes[0] = "txt" },
		"functions[0].returns: only a sidecar":     func(f *FunctionConfig) { f.Returns = "real[]" },
		"functions[0].wasm: set either wasm or":    func(f *FunctionConfig) { f.Flight.To = "grpc://localhost:1" },
		"functions[0].wasm: set either":            func(f *FunctionConfig) { f.Wasm = "" },
		"functions[0].flight.to: the tls keys":     func(f *FunctionConfig) { f.Wasm, f.Flight.To, f.Flight.TLS.ServerName = "", "grpc://localhost:1", "x" },
		"functions[0].flight.to: expected grpc://": func(f *FunctionConfig) { f.Wasm, f.Flight.To = "", "localhost:1" },
	} {
		f, got := newFunctionBed(t).function, ""
		change(&f)
		Definitions{Functions: []FunctionConfig{f}}.Check(func(key, _, problem string) { got += key + ": " + problem })
		if !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
