package sql

import (
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Function is a function that the configuration adds. It is not called for a row with a null argument;
// the result is then null.
type Function struct {
	Name    string
	Takes   []column.Type
	Returns column.Type
	Caller  Caller
}

// Caller computes a Function. It must be safe for concurrent use.
type Caller interface {
	// Call appends one value to result for each row of args, whose columns have no nulls. For a row that
	// fails it appends a null, and returns the cause by the row's number; a cause must not quote a value.
	// Text and JSON results must be valid, and a value may have MaxValue bytes.
	//
	// An error is no verdict on any row: the same call is made again later, or with fewer rows after
	// ErrTooLarge. Call keeps no reference to its arguments.
	Call(ctx context.Context, args *column.Batch, result *column.Column) (failed map[int]string, err error)
}

func (fn Function) compile(c *compiler, args []*expr) *expr {
	shape := &column.Shape{}
	for i, t := range fn.Takes {
		if t.Numeric {
			t = anyNumeric
		}
		args[i] = c.convert(args[i], t)
		shape.Fields = append(shape.Fields, column.Field{ID: i + 1, Name: fmt.Sprint("arg", i+1), Type: fn.Takes[i]})
	}
	batch, values, out := column.NewBatch(shape), make([]*vector, len(args)), &vector{column: column.New(fn.Returns)}
	var called []int32
	e := c.made(fn.Returns, func(f *frame, rows []int32) *vector {
		for n, a := range args {
			values[n] = a.eval(f, rows)
		}
		batch.Truncate(0)
		out.column.Truncate(0)
		out.rows, called = resize(out.rows, f.n), called[:0]
		for _, i := range rows {
			if out.rows[i] = -1; !f.failed[f.origin[i]] && complete(values, i) {
				called = append(called, i)
			}
		}
		for n, v := range values {
			if f.spend(sizeOfValues(fn.Takes[n], v, called)) == nil {
				appendValues(batch.Column(n), v, called)
			}
		}
		if len(called) > 0 && f.err == nil {
			batch.EndRows(len(called))
			fn.call(f, batch, called, out)
		}
		return out
	})
	e.reference = true
	return e
}

func complete(values []*vector, row int32) bool {
	for _, v := range values {
		if v.null[row] {
			return false
		}
	}
	return true
}

func (fn Function) call(f *frame, args *column.Batch, rows []int32, out *vector) {
	f.poll(rows[0], rows[len(rows)-1])
	failed, err := fn.Caller.Call(f.ctx, args, out.column)
	if err == nil && out.column.Rows() != len(rows) {
		err = fmt.Errorf("it returned %d values for %d rows", out.column.Rows(), len(rows))
	}
	if err != nil {
		f.err = fmt.Errorf("function %s: %w", fn.Name, err)
		return
	}
	_ = f.spend(int64(len(out.column.Data()))) // ends the run if it is too much
	for n, i := range rows {
		out.rows[i] = int32(n)
		if cause, ok := failed[n]; ok {
			f.fail(i, errors.New("function "+fn.Name+": "+cause))
		}
	}
}
