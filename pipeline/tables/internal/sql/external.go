package sql

import (
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/scalar"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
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

// UsesSecret reports whether the query or one of its rules names a secret.
func (q *Query) UsesSecret(name string) bool {
	return q.has(func(n *syntax.Node) bool {
		return n.Kind == syntax.Call && n.Text == "secret" && len(n.Args) == 1 && n.Args[0].Kind == syntax.String && n.Args[0].Text == name
	})
}

// WithSecrets returns a query that has these keys, by name.
func (q *Query) WithSecrets(keys map[string]string) *Query {
	out := *q
	out.secrets = keys
	return &out
}

func (c *compiler) secret(args []*expr) *expr {
	name := c.fixed(c.coerce(args[0], text), "the name of a secret")
	if _, ok := c.secrets[name]; !ok { // the argument is not quoted, because it may be a key by mistake
		syntax.Fail(args[0].pos, "the stream has no secret of this name; declare it: secrets: [{name: NAME, value: \"${VARIABLE}\"}]")
	}
	return literal(c, secretName, name)
}

// hmac is that of PostgreSQL's pgcrypto. Its key cannot be a literal, because the query is stored in the plan.
func (c *compiler) hmac(args []*expr) *expr {
	if args[1].typ.Kind != secretName.Kind {
		syntax.Fail(args[1].pos, "the key of hmac must not be in the query, which is stored and shown; declare it in the stream's secrets, and write secret('NAME')")
	}
	name := strings.ToLower(c.fixed(c.coerce(args[2], text), "the hash function"))
	if scalar.Hashes[name] == nil {
		syntax.Fail(args[2].pos, "unknown hash function; there are %q", sortedKeys(scalar.Hashes))
	}
	build := func(c *compiler, data []*expr) *expr {
		return applyScalar(c, bytea, data[0], scalar.Digest(hmac.New(scalar.Hashes[name], []byte(c.secrets[args[1].constant.texts[0]]))))
	}
	return c.overloaded("hmac", []overload{with(build, text), with(build, bytea)}, args[:1])
}
