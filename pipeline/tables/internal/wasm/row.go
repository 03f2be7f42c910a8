package wasm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/meter"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/result"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// Statuses that a function returns.
const (
	statusValue = iota
	statusNull
	statusError
)

// resultSize is the size of the place for a result: a number, or the address and the length of some bytes.
const resultSize = 8

// scalar returns how a value is passed, or false if it is passed as an address and a length.
func scalar(t column.Type) (meter.Type, bool) {
	switch t.Kind {
	case column.Bool, column.Int32, column.Date:
		return meter.I32, true
	case column.Int64, column.Time, column.Timestamp, column.LocalTimestamp:
		return meter.I64, true
	case column.Float32:
		return meter.F32, true
	case column.Float64:
		return meter.F64, true
	}
	return 0, false
}

// convention checks a function's signature, and reports whether it returns its value directly.
func convention(o Options, actual meter.Signature) (direct bool, err error) {
	var params []meter.Type
	for _, t := range o.Takes {
		if number, ok := scalar(t); ok {
			params = append(params, number)
		} else {
			params = append(params, meter.I32, meter.I32)
		}
	}
	expected := meter.Signature{Params: append(slices.Clip(params), meter.I32), Results: []meter.Type{meter.I32}}.String()
	if actual.String() == expected {
		return false, nil
	}
	if number, ok := scalar(o.Returns); ok {
		short := meter.Signature{Params: params, Results: []meter.Type{number}}.String()
		if actual.String() == short {
			return true, nil
		}
		expected = short + " or " + expected
	}
	return false, fmt.Errorf("the module's function %q has the type %v, but takes and returns require %s", o.Export, actual, expected)
}

func (in *instance) callRows(args *column.Batch, to *column.Column) (failed map[int]string, err error) {
	for row := range args.Rows() {
		if row%64 == 0 {
			if err := in.interrupted(); err != nil {
				return nil, err
			}
		}
		cause, err := in.callRow(args, row, to)
		in.restore()
		switch {
		case err != nil:
			return nil, err
		case len(to.Data()) > sql.MaxMemory:
			return nil, sql.ErrTooLarge
		case cause != nil:
			if to.AppendNull(); failed == nil {
				failed = map[int]string{}
			}
			failed[row] = cause.Error()
		}
	}
	return failed, nil
}

// callRow appends the result of a row, unless there is a cause or an error.
func (in *instance) callRow(args *column.Batch, row int, to *column.Column) (cause, err error) {
	if !in.pass(args, row) {
		return fmt.Errorf("its arguments do not fit its memory (%d KiB)", in.Memory>>10), nil
	}
	if cause, err = in.run(in.export, in.stack, in.Fuel); cause != nil || err != nil {
		return cause, err
	}
	if in.direct {
		return in.appendResult(to, in.stack[0]), nil
	}
	value := binary.LittleEndian.Uint64(in.memory[len(in.memory)-resultSize:])
	switch uint32(in.stack[0]) {
	case statusValue:
		return in.appendResult(to, value), nil
	case statusNull:
		to.AppendNull()
		return nil, nil
	case statusError:
		return in.message(value), nil
	}
	return errors.New("it returned a status other than 0, 1 or 2"), nil
}

// pass puts a row's arguments on the stack, or returns false if there is no room for them. Bytes go to the
// end of the memory, which memory.grow is kept from reaching, so a module needs no allocator for them.
func (in *instance) pass(args *column.Batch, row int) bool {
	top, floor := len(in.memory)-resultSize, int(in.initial.pages)*meter.PageSize
	in.stack = in.stack[:0]
	var digits [column.MaxPrecision + 3]byte
	for i := range in.Takes {
		v := args.Column(i).Value(row)
		var data []byte
		switch t := &in.Takes[i]; t.Kind {
		case column.Decimal:
			data = v.Decimal().Append(digits[:0], t.Scale)
		case column.Text, column.Bytes, column.JSON, column.UUID:
			data = v.Bytes()
		default:
			in.stack = append(in.stack, encode(t.Kind, v))
			continue
		}
		at := (top - len(data)) &^ 7
		if at < floor {
			in.mark(top)
			return false
		}
		top, in.stack = at, append(in.stack, uint64(at), uint64(copy(in.memory[at:], data)))
	}
	in.mark(top)
	in.limit.Set(uint64(min(in.initial.limit, int64(top/meter.PageSize))))
	in.stack = append(in.stack, uint64(len(in.memory)-resultSize)) // a direct function ignores it
	return top >= floor
}

func encode(kind column.Kind, v column.Value) uint64 {
	switch kind {
	case column.Bool:
		if v.Bool() {
			return 1
		}
		return 0
	case column.Int32, column.Date:
		return uint64(uint32(v.Int()))
	case column.Float32:
		return uint64(math.Float32bits(float32(v.Float())))
	case column.Float64:
		return math.Float64bits(v.Float())
	}
	return uint64(v.Int())
}

func (in *instance) appendResult(to *column.Column, value uint64) error {
	switch number, _ := scalar(in.Returns); number {
	case meter.I32:
		return result.Int(to, int64(int32(value)))
	case meter.I64:
		return result.Int(to, int64(value))
	case meter.F32:
		result.Float(to, float64(math.Float32frombits(uint32(value))))
	case meter.F64:
		result.Float(to, math.Float64frombits(value))
	default:
		data, ok := span(in.memory, value)
		if !ok {
			return errors.New("the result is outside its memory")
		}
		return result.Bytes(to, data)
	}
	return nil
}

// span returns the bytes at an address and a length.
func span(memory []byte, value uint64) ([]byte, bool) {
	from := uint64(uint32(value))
	if to := from + value>>32; to <= uint64(len(memory)) {
		return memory[from:to], true
	}
	return nil, false
}

// message returns a function's own error. It must be a constant of the module: the reject log outlives
// erasure, so it may not hold a value.
func (in *instance) message(value uint64) error {
	now, _ := span(in.memory, value)
	if constant, ok := span(in.initial.memory, value); ok && bytes.Equal(constant, now) {
		return errors.New(result.Message(constant))
	}
	return errors.New("it failed with a message that is not a constant")
}
