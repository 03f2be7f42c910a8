package sql

import (
	"net/netip"
	"strings"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/advice"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/scalar"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/unicode15"
)

func textFunctions() map[string][]overload {
	characters := fn1(text, integer, func(_ *frame, s string) (int64, error) { return int64(utf8.RuneCountInString(s)), nil })
	size := func(_ *frame, s string) (int64, error) { return int64(len(s)), nil }
	return map[string][]overload{
		"upper":  {fn1(text, text, changeCase('a', 'z', unicode15.ToUpper))},
		"lower":  {fn1(text, text, changeCase('A', 'Z', unicode15.ToLower))},
		"length": {characters, fn1(bytea, integer, size)}, "char_length": {characters}, "character_length": {characters},
		"octet_length": {fn1(text, integer, size), fn1(bytea, integer, size)},
		"trim":         trimming(strings.Trim), "btrim": trimming(strings.Trim), "ltrim": trimming(strings.TrimLeft), "rtrim": trimming(strings.TrimRight),
		"substr":      {scalar3(text, bigint, bigint, text, scalar.Substr), scalar2(text, bigint, text, scalar.From)},
		"left":        {scalar2(text, bigint, text, scalar.Left)},
		"right":       {scalar2(text, bigint, text, scalar.Right)},
		"replace":     {scalar3(text, text, text, text, scalar.Replace)},
		"overlay":     {with((*compiler).overlay, text, text, bigint), with((*compiler).overlay, text, text, bigint, bigint)},
		"split_part":  {scalar3(text, text, bigint, text, scalar.SplitPart)},
		"starts_with": {with((*compiler).startsWith, text, text)},
		"strpos":      {scalar2(text, text, integer, scalar.Strpos)},
		"repeat":      {scalar2(text, bigint, text, scalar.Repeat)},
		"lpad":        padding(true), "rpad": padding(false),
		"initcap":   {scalar1(text, text, scalar.Initcap)},
		"translate": {with((*compiler).translate, text, text, text)},
		"reverse":   {scalar1(text, text, scalar.Reverse)},
		"ascii":     {scalar1(text, integer, scalar.ASCII)},
		"chr":       {scalar1(bigint, text, scalar.Chr)},
		"to_hex":    {scalar1(bigint, text, scalar.ToHex)},
		"md5":       {scalar1(text, text, scalar.MD5), scalar1(bytea, text, scalar.MD5)},
		"sha256":    digest("sha256"), "sha384": digest("sha384"), "sha512": digest("sha512"),
		"hashtext":     {scalar1(text, integer, scalar.HashText)},
		"encode":       {byFormat(bytea, text, formats{"hex": scalar.EncodeHex, "base64": scalar.EncodeBase64})},
		"decode":       {byFormat(text, bytea, formats{"hex": scalar.DecodeHex, "base64": scalar.DecodeBase64})},
		"convert_to":   {byFormat(text, bytea, formats{"utf8": func(_ scalar.Memory, s string) (string, error) { return s, nil }})},
		"convert_from": {byFormat(bytea, text, formats{"utf8": scalar.ValidText})},
	}
}

func digest(name string) []overload {
	build := func(c *compiler, args []*expr) *expr {
		return applyScalar(c, bytea, args[0], scalar.Digest(scalar.Hashes[name]()))
	}
	return []overload{with(build, text), with(build, bytea)}
}

func padding(left bool) []overload {
	return []overload{
		fn3(text, bigint, text, text, func(f *frame, s string, n int64, with string) (string, error) { return scalar.Pad(f, s, n, with, left) }),
		fn2(text, bigint, text, func(f *frame, s string, n int64) (string, error) { return scalar.Pad(f, s, n, " ", left) }),
	}
}

func (c *compiler) translate(args []*expr) *expr {
	var t scalar.Translator
	return apply3(c, text, args, func(f *frame, s, from, to string) (string, error) {
		if len(from) > maxPattern || len(to) > maxPattern {
			return "", errPatternLength
		}
		return t.Translate(f, s, from, to)
	})
}

// overlay replaces as many characters as the new text has, unless a count is given.
func (c *compiler) overlay(args []*expr) *expr {
	return applyAll(c, text, args, func(f *frame, v []*vector, i int32) (string, error) {
		count := int64(utf8.RuneCountInString(v[1].texts[i]))
		if len(v) > 3 {
			count = v[3].ints[i]
		}
		return scalar.Overlay(f, v[0].texts[i], v[1].texts[i], v[2].ints[i], count)
	})
}

// changeCase maps each character on its own, as PostgreSQL does: ß stays ß.
func changeCase(from, to byte, change func(rune) rune) func(*frame, string) (string, error) {
	return func(f *frame, s string) (string, error) {
		b, err := f.Buffer(int64(len(s)))
		for i := 0; i < len(s) && err == nil; i++ {
			switch c := s[i]; {
			case c >= utf8.RuneSelf:
				mapped := strings.Map(change, s)
				return f.build(len(mapped), func(b []byte) []byte { return append(b, mapped...) })
			case from <= c && c <= to:
				b = append(b, c^0x20)
			default:
				b = append(b, c)
			}
		}
		return view(b), err
	}
}

func trimming(trim func(s, set string) string) []overload {
	return []overload{
		fn1(text, text, func(_ *frame, s string) (string, error) { return trim(s, " "), nil }),
		fn2(text, text, text, func(_ *frame, s, set string) (string, error) {
			if len(set) > maxPattern {
				return "", errPatternLength
			}
			return trim(s, set), nil
		}),
	}
}

func (c *compiler) startsWith(args []*expr) *expr {
	return costing2(c, comparing, boolean, args[0], args[1], func(_ *frame, s, prefix string) (int64, error) { return fromBool(strings.HasPrefix(s, prefix)), nil })
}

func join(f *frame, a, b string) (string, error) {
	return f.build(len(a)+len(b), func(out []byte) []byte { return append(append(out, a...), b...) })
}

// concatenate is ||, which converts one operand to text if the other is text.
func (c *compiler) concatenate(args []*expr) *expr {
	a, b, t := c.value(args[0]), c.value(args[1]), text
	is := func(e *expr, k column.Kind) bool { return e.typ.Kind == 0 || e.typ.Kind == k }
	if is(a, column.Bytes) && is(b, column.Bytes) && a.typ.Kind+b.typ.Kind > 0 {
		t = bytea
	} else if !is(a, column.Text) && !is(b, column.Text) {
		c.fail("|| needs text on one side, found %s and %s; convert one with ::text", TypeName(a.typ), TypeName(b.typ))
	}
	return apply2(c, t, c.convert(a, t), c.convert(b, t), join)
}

// printed converts a value to text as concat does, which writes booleans as t and f.
func (c *compiler) printed(e *expr) *expr {
	if e = c.value(e); e.typ.Kind == column.Bool {
		return apply1(c, text, e, func(_ *frame, b int64) (string, error) { return "ft"[b : b+1], nil })
	} else if e.typ.Kind == inet.Kind {
		return applyScalar(c, text, e, scalar.InetText)
	}
	return c.convert(e, text)
}

// concatWith is concat_ws, whose first argument is the separator. It ignores nulls among the others.
func (c *compiler) concatWith(args []*expr) *expr {
	for i, a := range args {
		args[i] = c.printed(a)
	}
	out, parts := new(vector), make([]*vector, len(args))
	return c.made(text, func(f *frame, rows []int32) *vector {
		for n, a := range args {
			parts[n] = a.eval(f, rows)
		}
		result := fill[string](out, f.n)
		for _, i := range rows {
			err := errNull
			if !parts[0].null[i] {
				result[i], err = joinRow(f, parts[1:], i, parts[0].texts[i])
			}
			f.settle(out, i, err)
		}
		return out
	}, args...)
}

func joinRow(f *frame, parts []*vector, i int32, separator string) (string, error) {
	size := -len(separator)
	for _, p := range parts {
		if !p.null[i] {
			size += len(separator) + len(p.texts[i])
		}
	}
	return f.build(max(size, 0), func(b []byte) []byte {
		before := ""
		for _, p := range parts {
			if !p.null[i] {
				b, before = append(append(b, before...), p.texts[i]...), separator
			}
		}
		return b
	})
}

// concat ignores nulls.
func (c *compiler) concat(args []*expr) *expr {
	e := c.concatWith(append([]*expr{literal(c, text, "")}, args...))
	if e.constant == nil {
		c.vectors-- // the empty separator does not count against the memory of a record
	}
	return e
}

func (v *vector) textOrEmpty(i int32) string {
	if v.null[i] {
		return ""
	}
	return v.texts[i]
}

type formats map[string]func(scalar.Memory, string) (string, error)

// byFormat is a function whose second argument, a constant, selects what it does.
func byFormat(from, to column.Type, formats formats) overload {
	return with(func(c *compiler, args []*expr) *expr {
		name := c.fixed(args[1], "the format")
		fn := formats[strings.ReplaceAll(strings.ToLower(name), "-", "")]
		if fn == nil {
			syntax.Fail(args[1].pos, "unknown format %s%s", syntax.Quote(name), advice.Suggest(name, sortedKeys(formats)))
		}
		return applyScalar(c, to, args[0], fn)
	}, from, text)
}

func inetFunctions() map[string][]overload {
	relation := func(holds func(a, b netip.Prefix) bool) []overload {
		return []overload{fn2(inet, inet, boolean, func(_ *frame, a, b string) (int64, error) {
			return fromBool(holds(scalar.Prefix(a), scalar.Prefix(b))), nil
		})}
	}
	number := func(of func(netip.Prefix) int) []overload {
		return []overload{fn1(inet, integer, func(_ *frame, s string) (int64, error) { return int64(of(scalar.Prefix(s))), nil })}
	}
	setMask := scalar2(inet, bigint, inet, scalar.SetMask)
	return map[string][]overload{
		"<<":      relation(func(a, b netip.Prefix) bool { return a.Bits() > b.Bits() && a.Overlaps(b) }),
		"<<=":     relation(func(a, b netip.Prefix) bool { return a.Bits() >= b.Bits() && a.Overlaps(b) }),
		">>":      relation(func(a, b netip.Prefix) bool { return a.Bits() < b.Bits() && a.Overlaps(b) }),
		">>=":     relation(func(a, b netip.Prefix) bool { return a.Bits() <= b.Bits() && a.Overlaps(b) }),
		"&&":      relation(netip.Prefix.Overlaps),
		"masklen": number(netip.Prefix.Bits),
		"family":  number(func(p netip.Prefix) int { return 4 + 2*(p.Addr().BitLen()/128) }),
		"host":    {scalar1(inet, text, scalar.Host)},
		"network": {scalar1(inet, cidr, scalar.Network)},
		"set_masklen": {setMask, with(func(c *compiler, args []*expr) *expr {
			return c.convert(setMask.build(c, args), cidr)
		}, cidr, bigint)},
	}
}

func isInet(t column.Type) bool { return t.Kind == inet.Kind || t.Kind == cidr.Kind }
