package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/scalar"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// cell is how a value is held during evaluation. Booleans, dates and times are int64; all kinds of
// text and bytes are string.
type cell interface {
	int64 | float64 | numeric.Value | string
}

// vector has a value for each row of a frame. Only the rows that were asked for are set.
type vector struct {
	null    []bool
	ints    []int64
	floats  []float64
	numbers []numeric.Value
	texts   []string

	// The vector of a reference has rows of a column instead of values, and -1 for null.
	column *column.Column
	rows   []int32
}

func cells[T cell](v *vector) *[]T {
	for _, slice := range [...]any{&v.ints, &v.floats, &v.texts, &v.numbers} {
		if p, ok := slice.(*[]T); ok {
			return p
		}
	}
	panic("unreachable")
}

func resize[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// fill prepares v for n rows and returns its cells.
func fill[T cell](v *vector, n int) []T {
	p := cells[T](v)
	v.null, *p = resize(v.null, n), resize(*p, n)
	return *p
}

// expr is a compiled expression. It owns the vector that it returns, which is valid until its next call.
type expr struct {
	typ  column.Type // Kind 0 is a literal that takes the type its context asks for
	pos  syntax.Pos
	name string // of the column that it is, if any
	eval func(f *frame, rows []int32) *vector

	reference bool         // its vector points into a column
	constant  *vector      // its value, if that is the same for all rows
	items     []*expr      // not nil if it is a list that the query spells out
	ofElement bool         // it may differ between the elements of the last unnest
	padded    bool         // see isPadded
	absent    *syntax.Node // set if it is the null that stands for an absent field
	isInput   bool         // it is the whole row of the input
	use       *columnUse   // set if it is a column of the input
}

// frame is the rows that expressions are evaluated on.
type frame struct {
	Options
	ctx     context.Context
	in      Rows
	n       int
	sources []source
	origin  []int32 // each row's record
	index   []int32 // each row's _twg_index
	parents []int32 // each row's row before the last unnest
	misfits Misfits // of source 0

	place    Failure // what is being evaluated
	failed   []bool  // by record
	failures []Failure
	tolerant bool // failures only yield null
	arena    []byte
	scratch  []byte // for a value whose size is not known in advance
	spent    int64
	misreads map[Misread]bool
	worked   []int64   // by record, if there is a budget
	unpolled int64     // work since the context was checked
	progress *progress // may be nil
	err      error     // ends the run
}

// source is a table or an unnested list, with its row for each row of the frame.
type source struct {
	column   *column.Column
	rows     []int32
	ordinals []int32
}

// fail is reject, except inside try_cast.
func (f *frame) fail(row int32, err error) {
	if !f.tolerant {
		f.reject(row, err)
	}
}

// reject rejects the record of a row, unless it is rejected already. err must not quote a value.
func (f *frame) reject(row int32, err error) {
	if record := f.origin[row]; !f.failed[record] {
		failure := f.place
		failure.Record, failure.Cause, failure.Index = int(record), err.Error(), -1
		if f.index != nil {
			failure.Index = int(f.index[row])
		}
		f.failed[record], f.failures = true, append(f.failures, failure)
	}
}

// Limits of evaluation. They apply to each record alone, so a record's neighbors never cause its rejection.
const (
	MaxElements = 100_000         // rows that unnest makes of one record
	MaxValue    = scalar.MaxValue // bytes of a computed value
	MaxMemory   = 64 << 20        // bytes of one run
)

// ErrTooLarge means that a run needs more than MaxMemory. The caller retries with fewer records.
var ErrTooLarge = fmt.Errorf("computing the rows needs more than %d MiB", MaxMemory>>20)

var errTooLong = fmt.Errorf("a value would exceed %d MiB", MaxValue>>20)

// spend counts memory before it is taken.
func (f *frame) spend(bytes int64) error {
	if f.spent += bytes; f.spent > MaxMemory && f.err == nil {
		f.err = ErrTooLarge
	}
	return f.err
}

// The arena's chunks grow, so that the last one, which the next run reuses, soon holds all values of a run.
const (
	firstChunk   = 4 << 10
	largestChunk = 1 << 20
)

// Buffer returns an empty slice with room for a value of size bytes.
func (f *frame) Buffer(size int64) ([]byte, error) {
	if size > MaxValue {
		return nil, errTooLong
	}
	if err := f.spend(size); err != nil {
		return nil, err
	}
	if int64(cap(f.arena)-len(f.arena)) < size {
		f.arena = make([]byte, 0, max(size, firstChunk, min(2*int64(cap(f.arena)), largestChunk)))
	}
	n := len(f.arena)
	f.arena = f.arena[:n+int(size)]
	return f.arena[n : n : n+int(size)], nil
}

// view returns b as a string without copying it. Columns and the arena do not change during a run.
func view(b []byte) string { return scalar.View(b) }

// bytesOf is the reverse of view. The result must not be modified.
func bytesOf(s string) []byte { return scalar.Bytes(s) }

// build makes a value of at most size bytes.
func (f *frame) build(size int, write func([]byte) []byte) (string, error) {
	b, err := f.Buffer(int64(size))
	if err != nil {
		return "", err
	}
	return view(write(b)), nil
}

// errNull is returned by a function whose result is null.
var errNull = errors.New("null")

// settle stores the outcome of a function for one row.
func (f *frame) settle(out *vector, row int32, err error) {
	if out.null[row] = err != nil; err != nil && err != errNull {
		f.fail(row, err)
	} else if out.numbers != nil && err == nil {
		_ = f.spend(out.numbers[row].Allocated()) // sets f.err
	}
}

// apply1, apply2 and apply3 make expressions that are null if an argument is. Their work is the length of
// their text arguments; costing1 and costing2 take another measure.
func apply1[A, R cell](c *compiler, t column.Type, a *expr, fn func(*frame, A) (R, error)) *expr {
	return costing1(c, scanning, t, a, fn)
}

func costing1[A, R cell](c *compiler, cost costOf, t column.Type, a *expr, fn func(*frame, A) (R, error)) *expr {
	out := new(vector)
	return c.made(t, func(f *frame, rows []int32) *vector {
		x, result := a.eval(f, rows), fill[R](out, f.n)
		xs, xt := *cells[A](x), textsOf[A](x)
		for _, i := range rows {
			err := errNull
			if !x.null[i] && f.afford(i, cost(length(xt, i), 0)) {
				result[i], err = fn(f, xs[i])
			}
			f.settle(out, i, err)
		}
		return out
	}, a)
}

func apply2[A, B, R cell](c *compiler, t column.Type, a, b *expr, fn func(*frame, A, B) (R, error)) *expr {
	return costing2(c, scanning, t, a, b, fn)
}

func costing2[A, B, R cell](c *compiler, cost costOf, t column.Type, a, b *expr, fn func(*frame, A, B) (R, error)) *expr {
	out := new(vector)
	return c.made(t, func(f *frame, rows []int32) *vector {
		x, y, result := a.eval(f, rows), b.eval(f, rows), fill[R](out, f.n)
		xs, ys, xt, yt := *cells[A](x), *cells[B](y), textsOf[A](x), textsOf[B](y)
		for _, i := range rows {
			err := errNull
			if !x.null[i] && !y.null[i] && f.afford(i, cost(length(xt, i), length(yt, i))) {
				result[i], err = fn(f, xs[i], ys[i])
			}
			f.settle(out, i, err)
		}
		return out
	}, a, b)
}

func apply3[A, B, C, R cell](c *compiler, t column.Type, args []*expr, fn func(*frame, A, B, C) (R, error)) *expr {
	out := new(vector)
	return c.made(t, func(f *frame, rows []int32) *vector {
		x, y, z, result := args[0].eval(f, rows), args[1].eval(f, rows), args[2].eval(f, rows), fill[R](out, f.n)
		xs, ys, zs := *cells[A](x), *cells[B](y), *cells[C](z)
		xt, yt, zt := textsOf[A](x), textsOf[B](y), textsOf[C](z)
		for _, i := range rows {
			err := errNull
			if !x.null[i] && !y.null[i] && !z.null[i] && f.afford(i, length(xt, i)+length(yt, i)+length(zt, i)) {
				result[i], err = fn(f, xs[i], ys[i], zs[i])
			}
			f.settle(out, i, err)
		}
		return out
	}, args...)
}

// applyAll is like apply3, for any number of arguments. fn finds them at a row of their vectors.
func applyAll[R cell](c *compiler, t column.Type, args []*expr, fn func(f *frame, args []*vector, row int32) (R, error)) *expr {
	out, values := new(vector), make([]*vector, len(args))
	return c.made(t, func(f *frame, rows []int32) *vector {
		for n, a := range args {
			values[n] = a.eval(f, rows)
		}
		result := fill[R](out, f.n)
		for _, i := range rows {
			err, work := errNull, int64(0)
			for n, v := range values {
				if args[n].typ.Kind == column.Text {
					work += int64(len(v.textOrEmpty(i)))
				}
			}
			if complete(values, i) && f.afford(i, work) {
				result[i], err = fn(f, values, i)
			}
			f.settle(out, i, err)
		}
		return out
	}, args...)
}

// byCell selects the instance of a generic function for the cells of a type.
func byCell[F any](t column.Type, ints, floats, numbers, texts F) F {
	switch t.Kind {
	case column.Float32, column.Float64:
		return floats
	case column.Decimal:
		return numbers
	case 0, column.Text, column.Bytes, column.JSON, column.UUID, interval.Kind, inet.Kind, cidr.Kind:
		return texts
	}
	return ints
}

// copier returns a function that sets these rows of a vector for n rows to those of another.
func copier(t column.Type) func(to, from *vector, n int, rows []int32) {
	return byCell(t, copyRows[int64], copyRows[float64], copyRows[numeric.Value], copyRows[string])
}

func copyRows[T cell](to, from *vector, n int, rows []int32) {
	dst, src := fill[T](to, n), *cells[T](from)
	for _, i := range rows {
		dst[i], to.null[i] = src[i], from.null[i]
	}
}

// repeat makes v repeat its first value n times.
func repeat[T cell](v *vector, n int) {
	for p := cells[T](v); len(*p) < n; {
		*p, v.null = append(*p, (*p)[0]), append(v.null, v.null[0])
	}
}

func fromBool(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// count returns the numbers below n, in buffer if that is large enough.
func count(buffer []int32, n int) []int32 {
	buffer = resize(buffer, n)
	for i := range buffer {
		buffer[i] = int32(i)
	}
	return buffer
}
