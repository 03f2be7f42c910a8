package sql

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/advice"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/jsonb"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/scalar"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

var float32Type = column.Type{Kind: column.Float32}

var typeNames = map[string]column.Type{
	"boolean": boolean, "bool": boolean, "integer": integer, "int": integer, "int4": integer, "smallint": integer, "int2": integer,
	"bigint": bigint, "int8": bigint,
	"real": float32Type, "float4": float32Type, "double": double, "float8": double, "float": double, "numeric": anyNumeric, "decimal": anyNumeric,
	"text": text, "varchar": text, "bytea": bytea, "uuid": uuid, "date": date, "time": clock, "timestamp": timestamp, "timestamptz": timestamptz,
	"interval": interval, "inet": inet, "cidr": cidr, "json": jsonText,
	"jsonb": normalJSON,
}

var kindNames = map[column.Kind]string{0: "a string literal", column.Bool: "boolean", column.Int32: "integer", column.Int64: "bigint", column.Float32: "real",
	column.Float64: "double precision", column.Decimal: "numeric", column.Bytes: "bytea", column.LocalTimestamp: "timestamp", column.Timestamp: "timestamptz",
	interval.Kind: "interval", inet.Kind: "inet", cidr.Kind: "cidr", secretName.Kind: "a secret"}

// TypeName returns the SQL name of a type.
func TypeName(t column.Type) string {
	if t.Precision > 0 {
		return fmt.Sprintf("numeric(%d,%d)", t.Precision, t.Scale)
	}
	if isJSONB(t) {
		return "jsonb"
	}
	if name, ok := kindNames[kindOf(t)]; ok {
		return name
	}
	return t.Kind.String()
}

// ParseType returns the type of a column that has values of a SQL type.
func ParseType(name string) (t column.Type, err error) {
	n, err := syntax.ParseType(name)
	if err != nil {
		return t, err
	}
	defer syntax.Catch(&err)
	if t = typeOf(n); t.Kind >= firstTransient {
		syntax.Fail(n.Pos, "a function cannot have the type %s; use text", name)
	} else if n.List || isSmallint(n) || len(n.Args) > 0 && t.Kind != column.Decimal {
		syntax.Fail(n.Pos, "a function cannot have the type %s; use %s", name, TypeName(t))
	}
	return stored(t), nil
}

func typeOf(n syntax.TypeName) column.Type {
	t, ok := typeNames[n.Name]
	switch {
	case advice.Types[n.Name] != "":
		syntax.Fail(n.Pos, "there is no type %s; use %s", n.Name, advice.Types[n.Name])
	case !ok:
		syntax.Fail(n.Pos, "unknown type %s%s", syntax.Quote(n.Name), advice.Suggest(n.Name, slices.Sorted(maps.Keys(typeNames))))
	case len(n.Args) == 0:
	case hasFraction(t) && len(n.Args) == 1:
	case n.Name == "varchar":
		if len(n.Args) > 1 || n.Args[0] < 1 {
			syntax.Fail(n.Pos, "varchar takes one length, of at least 1")
		}
	case t.Kind != column.Decimal:
		syntax.Fail(n.Pos, "%s takes no length or precision", n.Name)
	default:
		t.Precision, t.Scale = n.Args[0], append(n.Args, 0)[1]
		if len(n.Args) > 2 || t.Precision < 1 || t.Precision > column.MaxPrecision || t.Scale > t.Precision {
			syntax.Fail(n.Pos, "numeric takes a precision from 1 to %d, and a scale from 0 to the precision", column.MaxPrecision)
		}
	}
	return t
}

// cast converts explicitly. With try, a value that cannot be converted becomes null.
func (c *compiler) cast(e *expr, name syntax.TypeName, try bool) *expr {
	to, original := typeOf(name), e.name
	if name.List {
		return c.castList(e, name, try)
	}
	convert := func(x *expr) *expr { return c.limited(c.convert(x, to), name) }
	if e = c.value(e); try {
		e = c.tolerate(e, convert)
	} else {
		e = convert(e)
	}
	named := *e
	named.name = original
	return &named
}

func isSmallint(n syntax.TypeName) bool { return n.Name == "smallint" || n.Name == "int2" }

func hasFraction(t column.Type) bool {
	return t.Kind == column.Time || t.Kind == column.Timestamp || t.Kind == column.LocalTimestamp
}

var errSmallint = errors.New("smallint out of range")

// limited applies what a type's name says beyond the type of its column.
func (c *compiler) limited(e *expr, name syntax.TypeName) *expr {
	switch {
	case isSmallint(name):
		return apply1(c, e.typ, e, func(_ *frame, n int64) (int64, error) {
			if int64(int16(n)) != n {
				return 0, errSmallint
			}
			return n, nil
		})
	case hasFraction(e.typ) && len(name.Args) > 0:
		return c.toFraction(e, name.Args[0])
	case name.Name == "varchar" && len(name.Args) > 0:
		return apply1(c, e.typ, e, func(f *frame, s string) (string, error) { return scalar.Left(f, s, int64(name.Args[0])) })
	}
	return e
}

// tolerate makes the failures of body, but not those of e, yield null.
func (c *compiler) tolerate(e *expr, body func(*expr) *expr) *expr {
	variable := *e
	variable.constant = nil
	return c.share(&variable, func(x *expr) *expr {
		inner := body(x)
		return &expr{typ: inner.typ, pos: inner.pos, eval: func(f *frame, rows []int32) *vector {
			f.tolerant = true
			defer func() { f.tolerant = false }()
			return inner.eval(f, rows)
		}}
	})
}

func retyped(e *expr, t column.Type) *expr {
	out := *e
	out.typ = t
	return &out
}

func isInt(k column.Kind) bool   { return k == column.Int32 || k == column.Int64 }
func isFloat(k column.Kind) bool { return k == column.Float32 || k == column.Float64 }

// convert casts a value, and fails if PostgreSQL has no such cast.
func (c *compiler) convert(e *expr, to column.Type) *expr {
	from := e.typ.Kind
	switch {
	case to.Precision > 0:
		return c.toPrecision(c.convert(e, anyNumeric), to)
	case isJSONB(to):
		if from == column.Text {
			e = c.convert(e, jsonText)
		}
		return c.toJSONB(e)
	case from == column.JSON && to.Kind == column.JSON:
		return retyped(e, to)
	case from == to.Kind:
		return e
	case from == 0 && e.constant != nil && e.constant.null[0]:
		if to.Kind == column.Decimal {
			to = scaled(0)
		}
		return c.null(to)
	case to.Kind == column.Text:
		return c.toText(e)
	case from == 0 || from == column.Text:
		return c.fromText(e, to)
	case from == column.JSON:
		return c.fromJSON(e, to)
	case to.Kind == cidr.Kind && from == inet.Kind:
		return applyScalar(c, to, e, scalar.Network)
	case to.Kind == column.Int32 && from == column.Bool, to.Kind == inet.Kind && from == cidr.Kind:
		return retyped(e, to)
	case to.Kind == column.Bool && isInt(from):
		return apply1(c, to, e, func(_ *frame, n int64) (int64, error) { return fromBool(n != 0), nil })
	}
	if out := c.convertNumber(e, to); out != nil {
		return out
	}
	if out := c.convertTime(e, to); out != nil {
		return out
	}
	instead := ""
	if isInt(from) && to.Kind == column.Timestamp {
		instead = "; to_timestamp converts seconds since 1970"
	}
	c.fail("cannot convert %s to %s%s", TypeName(e.typ), TypeName(to), instead)
	return nil
}

func (c *compiler) convertNumber(e *expr, to column.Type) *expr {
	switch from := e.typ.Kind; {
	case distance(from, column.Float64) < 0 || distance(to.Kind, column.Float64) < 0:
		return nil
	case to.Kind == column.Int32:
		return c.narrow(c.convert(e, bigint))
	case to.Kind == column.Float32:
		return apply1(c, to, c.convert(e, double), func(_ *frame, x float64) (float64, error) { return inRange(float64(float32(x)), x, 0, x == 0) })
	case isInt(from) && to.Kind == column.Int64, isFloat(from) && to.Kind == column.Float64:
		return retyped(e, to)
	case isInt(from) && to.Kind == column.Float64:
		return apply1(c, to, e, func(_ *frame, n int64) (float64, error) { return float64(n), nil })
	case isInt(from):
		return apply1(c, scaled(0), e, func(_ *frame, n int64) (numeric.Value, error) { return numeric.FromInt(n), nil })
	case isFloat(from) && to.Kind == column.Int64:
		return apply1(c, to, e, func(_ *frame, x float64) (int64, error) {
			x = math.RoundToEven(x)
			return checked(int64(x), x >= -1<<63 && x < 1<<63)
		})
	case isFloat(from):
		return apply1(c, anyNumeric, e, func(_ *frame, x float64) (numeric.Value, error) { return numeric.FromFloat(x) })
	case to.Kind == column.Int64:
		return apply1(c, to, e, func(_ *frame, v numeric.Value) (int64, error) { return checked(v.Int()) })
	}
	return apply1(c, to, e, func(_ *frame, v numeric.Value) (float64, error) { return v.Float() })
}

var errInteger = errors.New("integer out of range")

func (c *compiler) narrow(e *expr) *expr {
	return apply1(c, integer, e, func(_ *frame, n int64) (int64, error) {
		if int64(int32(n)) != n {
			return 0, errInteger
		}
		return n, nil
	})
}

func (c *compiler) toPrecision(e *expr, to column.Type) *expr {
	tooLarge := fmt.Errorf("the value is too large for %s", TypeName(to))
	return apply1(c, to, e, func(_ *frame, v numeric.Value) (numeric.Value, error) {
		v, err := v.Round(int64(to.Scale), numeric.Nearest)
		if _, ok := v.Decimal(to.Precision, to.Scale); !ok || err != nil {
			return v, tooLarge
		}
		return v, nil
	})
}

// shortText is the most bytes in the text of a value of fixed size.
const shortText = 40

func (c *compiler) toText(e *expr) *expr {
	ofInt := func(write func([]byte, int64) []byte) *expr {
		return apply1(c, text, e, func(f *frame, n int64) (string, error) {
			return f.build(shortText, func(b []byte) []byte { return write(b, n) })
		})
	}
	switch e.typ.Kind {
	case column.Bool:
		return ofInt(func(b []byte, n int64) []byte { return strconv.AppendBool(b, n != 0) })
	case column.Int32, column.Int64:
		return ofInt(func(b []byte, n int64) []byte { return strconv.AppendInt(b, n, 10) })
	case column.Float32, column.Float64:
		return apply1(c, text, e, func(f *frame, x float64) (string, error) {
			return f.build(shortText, func(b []byte) []byte { return scalar.AppendFloat(b, x) })
		})
	case column.Decimal:
		return apply1(c, text, e, func(f *frame, v numeric.Value) (string, error) { return f.build(v.MaxLength(), v.Append) })
	case column.Bytes:
		return apply1(c, text, e, func(f *frame, s string) (string, error) {
			return f.build(2+2*len(s), func(b []byte) []byte { return hex.AppendEncode(append(b, `\x`...), bytesOf(s)) })
		})
	case column.UUID:
		return apply1(c, text, e, func(f *frame, s string) (string, error) {
			return f.build(shortText, func(b []byte) []byte { return fmt.Appendf(b, "%x-%x-%x-%x-%x", s[:4], s[4:6], s[6:8], s[8:10], s[10:]) })
		})
	case column.Date, column.Time, column.LocalTimestamp, column.Timestamp:
		return c.timeToText(e)
	case interval.Kind:
		return c.intervalToText(e)
	case inet.Kind, cidr.Kind:
		return applyScalar(c, text, e, scalar.WithMask)
	}
	return retyped(e, text)
}

const spaces = " \t\n\r\v\f"

func (c *compiler) fromText(e *expr, to column.Type) *expr {
	switch to.Kind {
	case column.Bool:
		return parsing(c, e, to, scalar.ParseBool)
	case column.Int32:
		return parsingNumber(c, e, to, func(s string) (int64, error) { return strconv.ParseInt(s, 10, 32) })
	case column.Int64:
		return parsingNumber(c, e, to, func(s string) (int64, error) { return strconv.ParseInt(s, 10, 64) })
	case column.Float32:
		return parsingNumber(c, e, to, func(s string) (float64, error) { return scalar.ParseFloat(s, 32) })
	case column.Float64:
		return parsingNumber(c, e, to, func(s string) (float64, error) { return scalar.ParseFloat(s, 64) })
	case column.Decimal:
		out := parsingNumber(c, e, anyNumeric, numeric.Parse)
		if out.constant != nil {
			out.typ = scaled(out.constant.numbers[0].Scale())
		}
		return out
	case column.Bytes:
		return applyScalar(c, to, e, scalar.ParseBytes)
	case column.UUID:
		return parsing(c, e, to, scalar.ParseUUID)
	case interval.Kind:
		return c.intervalFromText(e)
	case inet.Kind:
		return applyScalar(c, to, e, scalar.ParseInet)
	case cidr.Kind:
		return applyScalar(c, to, e, scalar.ParseCIDR)
	case column.JSON:
		return apply1(c, to, e, func(_ *frame, s string) (string, error) {
			if !jsonb.Valid(s) {
				return "", errJSON
			}
			return s, nil
		})
	}
	return c.timeFromText(e, to)
}

var errJSON = errors.New("invalid input for type json")

func parsing[R cell](c *compiler, e *expr, to column.Type, parse func(string) (R, bool)) *expr {
	invalid := errors.New("invalid input for type " + TypeName(to))
	return apply1(c, to, e, func(_ *frame, s string) (R, error) {
		v, ok := parse(strings.Trim(s, spaces))
		if !ok {
			return v, invalid
		}
		return v, nil
	})
}

// parsingNumber replaces the errors of parse, which may quote the value.
func parsingNumber[R cell](c *compiler, e *expr, to column.Type, parse func(string) (R, error)) *expr {
	invalid, tooLarge := errors.New("invalid input for type "+TypeName(to)), errors.New(TypeName(to)+" out of range")
	return apply1(c, to, e, func(_ *frame, s string) (R, error) {
		v, err := parse(strings.Trim(s, spaces))
		switch {
		case err == nil:
			return v, nil
		case errors.Is(err, strconv.ErrRange), errors.Is(err, numeric.ErrOverflow):
			return v, tooLarge
		}
		return v, invalid
	})
}
