package wasm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/meter"
)

// instance is a module with its memory. One goroutine uses it at a time.
type instance struct {
	*Function
	module  api.Module
	export  api.Function
	mapping mapping
	marks   []byte // for each block of memory, 1 if it has been written
	memory  []byte // as the module addresses it
	bloated bool   // a call has left much memory or stack resident

	globals             []api.MutableGlobal
	fuel, limit, status api.MutableGlobal

	self    context.Context // leads refuel to the instance
	caller  context.Context
	reserve int64 // fuel that the module has not been given yet
	stopped error // why refuel has ended the call
	stack   []uint64
}

// snapshot is the state of an instance. Memory after its end is zero.
type snapshot struct {
	memory  []byte
	globals []uint64
	pages   int64
	limit   int64
}

// mapping is a memory outside the Go heap, whose pages take no space until they are written.
type mapping []byte

func (m mapping) Allocate(_, _ uint64) experimental.LinearMemory { return m }
func (m mapping) Reallocate(size uint64) []byte                  { return m[:size] }
func (m mapping) Free()                                          {}

type instanceKey struct{}

func (f *Function) instantiate() (*instance, error) {
	m, err := syscall.Mmap(-1, 0, int(meter.PageSize+f.Memory), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE)
	if err != nil {
		return nil, fmt.Errorf("reserving the module's memory: %w", err)
	}
	in := &instance{Function: f, mapping: m, marks: m[:f.Memory>>f.metered.BlockBits+1], memory: m[meter.PageSize:]}
	in.self = context.WithValue(context.Background(), instanceKey{}, in)
	in.module, err = f.runtime.InstantiateModule(experimental.WithMemoryAllocator(in.self, in.mapping), f.compiled,
		wazero.NewModuleConfig().WithName("").WithStartFunctions())
	if err != nil {
		return nil, errors.Join(invalidError{fmt.Errorf("the module is invalid: %w", err)}, syscall.Munmap(m))
	}
	global := func(name string) api.MutableGlobal { return in.module.ExportedGlobal(name).(api.MutableGlobal) }
	for _, name := range f.metered.Globals {
		in.globals = append(in.globals, global(name))
	}
	in.export, in.fuel, in.limit, in.status = in.module.ExportedFunction(meter.Function), global(meter.Fuel), global(meter.Limit), global(meter.Status)
	return in, nil
}

func (in *instance) close() error {
	return errors.Join(in.module.Close(context.Background()), syscall.Munmap(in.mapping))
}

func (in *instance) snapshot() snapshot {
	s := snapshot{pages: int64(in.module.ExportedGlobal(meter.Pages).Get()), limit: int64(in.limit.Get())}
	end := max(int(s.pages)*meter.PageSize, (bytes.LastIndexByte(in.marks, 1)+1)<<in.metered.BlockBits+meter.Overhang)
	s.memory = slices.Clone(in.memory[:min(end, len(in.memory))])
	clear(in.marks)
	in.status.Set(0)
	in.module.ExportedGlobal(meter.Stack).(api.MutableGlobal).Set(0)
	for _, g := range in.globals {
		s.globals = append(s.globals, g.Get())
	}
	return s
}

// adopt gives a new instance the initial state, without touching the pages that already have it.
func (in *instance) adopt() {
	at := 0
	for page := range slices.Chunk(in.initial.memory, 4096) {
		if !bytes.Equal(page, in.memory[at:at+len(page)]) {
			copy(in.memory[at:], page)
		}
		at += len(page)
	}
	in.restore()
}

// mark notes that the host has written all memory from an address on.
func (in *instance) mark(from int) {
	marks := in.marks[from>>in.metered.BlockBits : len(in.marks)-1]
	for i := range marks {
		marks[i] = 1
	}
}

// restore returns to the initial state.
func (in *instance) restore() {
	bits, initial, written := in.metered.BlockBits, in.initial.memory, 0
	for block := 0; ; block++ {
		skipped := bytes.IndexByte(in.marks[block:], 1)
		if skipped < 0 {
			break
		}
		block += skipped
		in.marks[block] = 0
		from := block << bits
		part := in.memory[from:min(from+1<<bits+meter.Overhang, len(in.memory))]
		clear(part[copy(part, initial[min(from, len(initial)):]):])
		written += len(part)
	}
	in.bloated = in.bloated || written > maxKept
	for i, g := range in.globals {
		g.Set(in.initial.globals[i])
	}
}

// portion is the fuel between two returns to Go. Compiled code cannot be preempted, so the garbage collector,
// and with it the whole process, may have to wait that long.
const portion = 1 << 18

var errFuel = errors.New("out of fuel")

// refuel is the function that a rewritten module imports.
func refuel(ctx context.Context, stack []uint64) {
	in := ctx.Value(instanceKey{}).(*instance)
	if in.reserve += int64(stack[0]); in.reserve < 0 {
		in.stopped = errFuel
	} else {
		in.stopped = in.interrupted()
	}
	if in.stopped != nil {
		panic(in.stopped) // wazero's way to end a call from the host
	}
	stack[0] = in.nextPortion()
}

func (in *instance) nextPortion() uint64 {
	n := min(in.reserve, portion)
	in.reserve -= n
	return uint64(n)
}

func (in *instance) interrupted() error {
	if in.closed.Load() {
		return errClosed
	}
	return in.caller.Err()
}

// run calls a function of the module. cause is the module's own failure, which is the same every time.
func (in *instance) run(function api.Function, stack []uint64, fuel int64) (cause, err error) {
	in.reserve, in.stopped = fuel, nil
	in.fuel.Set(in.nextPortion())
	if err = function.CallWithStack(in.self, stack); err == nil {
		return nil, nil
	}
	first, _, _ := strings.Cut(err.Error(), "\n")
	trap, trapped := strings.CutPrefix(first, "wasm error: ")
	switch status := in.status.Get(); {
	case in.stopped == errFuel:
		return fmt.Errorf("it ran out of fuel (%d units)", fuel), nil
	case in.stopped != nil:
		return nil, in.stopped
	case status == meter.StackOverflow || first == "stack overflow":
		in.bloated = true
		return errors.New("its calls are nested too deeply"), nil
	case !trapped:
		return nil, err
	case status == meter.GrowFailed:
		return fmt.Errorf("it ran out of memory (%d KiB)", in.Memory>>10), nil
	}
	return errors.New("it trapped: " + trap), nil
}
