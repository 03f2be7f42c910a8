package sql

import (
	"errors"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// The functions in this file work on several types, for queries that are written without knowing the schema.

func (c *compiler) zeroLike(args []*expr) *expr {
	e := c.value(args[0])
	switch e.typ.Kind {
	case 0, column.UUID:
		e = c.convert(e, text)
	case column.JSON:
		return apply1(c, e.typ, e, func(_ *frame, doc string) (string, error) {
			zeros := map[string]string{"{": "{}", "[": "[]", `"`: `""`, "t": "false", "f": "false", "n": "null"}
			if zero, ok := zeros[strings.TrimLeft(doc, " \t\r\n")[:1]]; ok {
				return zero, nil
			}
			return "0", nil
		})
	}
	if e.typ.Kind > column.Map {
		c.fail("zero_like does not take %s", TypeName(e.typ))
	}
	return byCell(e.typ, zeroOf[int64], zeroOf[float64], zeroOf[numeric.Value], zeroOf[string])(c, e)
}

func zeroOf[T cell](c *compiler, e *expr) *expr {
	return apply1(c, e.typ, e, func(*frame, T) (zero T, _ error) { return zero, nil })
}

// unitsPerSecond has the units of as_timestamptz.
var unitsPerSecond = map[string]int64{"seconds": 1, "milliseconds": 1e3, "microseconds": 1e6, "nanoseconds": 1e9}

var errEpoch = errors.New("the number is not a time in the years 1 to 9999; check its unit")

func (c *compiler) asTimestamp(args []*expr) *expr {
	e, perSecond := c.value(args[0]), unitsPerSecond[c.fixed(c.coerce(args[1], text), "the unit")]
	switch kind := e.typ.Kind; {
	case perSecond == 0:
		c.fail("the unit must be seconds, milliseconds, microseconds or nanoseconds")
	case isInt(kind) || isFloat(kind) || kind == column.Decimal:
		return apply1(c, timestamptz, c.convert(e, bigint), func(_ *frame, n int64) (int64, error) {
			const first, end = -62135596800, 253402300800
			if seconds := n / perSecond; seconds <= first || seconds >= end {
				return 0, errEpoch
			}
			return n/perSecond*1e6 + n%perSecond*1e6/perSecond, nil
		})
	case (kind == 0 || kind == column.Text) && len(args) == 3:
		return c.overloaded("to_timestamp", overloads["to_timestamp"], []*expr{e, args[2]})
	}
	return c.convert(e, timestamptz)
}

// flattened returns the columns of flatten(x, separator).*, in which the fields of each struct take its place.
func (c *compiler) flattened(call *syntax.Node) (all []starred) {
	if len(call.Args) != 2 {
		syntax.Fail(call.Pos, "flatten takes a table or a struct, and a separator")
	}
	separator := c.fixed(c.coerce(c.compile(call.Args[1]), text), "the separator")
	var add func(starred)
	add = func(s starred) {
		if s.Type.Kind != column.Struct || s.Name == column.Key {
			all = append(all, s)
			return
		}
		children := sync.OnceValue(func() []starred { return c.children(s.build()) })
		for i, f := range s.Type.Fields {
			add(starred{column.Field{Name: s.Name + separator + f.Name, Type: f.Type}, func() *expr { return children()[i].build() }})
		}
	}
	for _, s := range c.starred(&syntax.Node{Kind: syntax.Star, Pos: call.Pos, Args: call.Args[:1]}) {
		add(s)
	}
	return all
}
