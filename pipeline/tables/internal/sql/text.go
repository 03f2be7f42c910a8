package sql

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

func textFunctions() map[string][]overload {
	characters := fn1(text, integer, func(_ *frame, s string) (int64, error) { return int64(utf8.RuneCountInString(s)), nil })
	size := func(_ *frame, s string) (int64, error) { return int64(len(s)), nil }
	substring := []overload{fn3(text, bigint, bigint, text, substr),
		fn2(text, bigint, text, func(_ *frame, s string, from int64) (string, error) { return s[skip(s, max(from, 1)-1):], nil })}
	return map[string][]overload{
		"upper":  {fn1(text, text, changeCase('a', 'z', unicode.ToUpper))},
		"lower":  {fn1(text, text, changeCase('A', 'Z', unicode.ToLower))},
		"length": {characters, fn1(bytea, integer, size)}, "char_length": {characters}, "character_length": {characters},
		"octet_length": {fn1(text, integer, size), fn1(bytea, integer, size)},
		"trim":         trimming(strings.Trim), "btrim": trimming(strings.Trim), "ltrim": trimming(strings.TrimLeft), "rtrim": trimming(strings.TrimRight),
		"substr":      substring,
		"left":        {fn2(text, bigint, text, func(_ *frame, s string, n int64) (string, error) { return s[:cut(s, n, n < 0)], nil })},
		"right":       {fn2(text, bigint, text, func(_ *frame, s string, n int64) (string, error) { return s[cut(s, n, n >= 0):], nil })},
		"replace":     {fn3(text, text, text, text, replace)},
		"split_part":  {fn3(text, text, bigint, text, splitPart)},
		"starts_with": {with((*compiler).startsWith, text, text)},
		"strpos":      {fn2(text, text, integer, strpos)},
		"repeat":      {fn2(text, bigint, text, repeatText)},
		"lpad":        padding(true), "rpad": padding(false),
		"md5":    {fn1(text, text, md5Hex), fn1(bytea, text, md5Hex)},
		"sha256": {fn1(text, bytea, sha256Of), fn1(bytea, bytea, sha256Of)},
		"encode": {byFormat(bytea, text, map[string]func(*frame, string) (string, error){"hex": encodeHex, "base64": encodeBase64})},
		"decode": {byFormat(text, bytea, map[string]func(*frame, string) (string, error){"hex": decodeHex, "base64": decodeBase64})},
		"convert_to": {byFormat(text, bytea, map[string]func(*frame, string) (string, error){
			"utf8": func(_ *frame, s string) (string, error) { return s, nil }})},
		"convert_from": {byFormat(bytea, text, map[string]func(*frame, string) (string, error){"utf8": validText})},
	}
}

// changeCase maps each character on its own, as PostgreSQL does: ß stays ß.
func changeCase(from, to byte, change func(rune) rune) func(*frame, string) (string, error) {
	return func(f *frame, s string) (string, error) {
		b, err := f.buffer(int64(len(s)))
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

// skip returns the number of bytes in the first n characters of s.
func skip(s string, n int64) int {
	for i := range s {
		if n--; n < 0 {
			return i
		}
	}
	return len(s)
}

// cut returns the byte position |n| characters from the start of s, or from its end.
func cut(s string, n int64, fromEnd bool) int {
	n = min(max(n, -math.MaxInt32), math.MaxInt32)
	if n = max(n, -n); fromEnd {
		n = int64(utf8.RuneCountInString(s)) - n
	}
	return skip(s, n)
}

var errSubstring = errors.New("negative substring length not allowed")

func substr(_ *frame, s string, from, length int64) (string, error) {
	if length < 0 {
		return "", errSubstring
	}
	if from < 1 {
		from, length = 1, max(length+from, 1)-1
	}
	s = s[skip(s, from-1):]
	return s[:skip(s, length)], nil
}

func replace(f *frame, s, from, to string) (string, error) {
	n := strings.Count(s, from)
	if from == "" || n == 0 {
		return s, nil
	}
	return f.build(len(s)+n*(len(to)-len(from)), func(b []byte) []byte {
		for range n {
			before, after, _ := strings.Cut(s, from)
			b, s = append(append(b, before...), to...), after
		}
		return append(b, s...)
	})
}

var errFieldPosition = errors.New("field position must not be zero")

func splitPart(_ *frame, s, separator string, n int64) (string, error) {
	switch {
	case n == 0:
		return "", errFieldPosition
	case separator == "" && (n == 1 || n == -1):
		return s, nil
	case separator == "":
		return "", nil
	case n < 0:
		n = max(0, n+int64(strings.Count(s, separator))+2)
	}
	for part := range strings.SplitSeq(s, separator) {
		if n--; n == 0 {
			return part, nil
		}
	}
	return "", nil
}

func (c *compiler) startsWith(args []*expr) *expr {
	return costing2(c, comparing, boolean, args[0], args[1], func(_ *frame, s, prefix string) (int64, error) { return fromBool(strings.HasPrefix(s, prefix)), nil })
}

func strpos(_ *frame, s, part string) (int64, error) {
	i := strings.Index(s, part)
	if i < 0 {
		return 0, nil
	}
	return int64(utf8.RuneCountInString(s[:i])) + 1, nil
}

// appendRepeated appends s until b has size bytes.
func appendRepeated(b []byte, s string, size int) []byte {
	start := len(b)
	for b = append(b, s[:min(len(s), size-start)]...); len(b) < size; {
		b = append(b, b[start:min(len(b), start+size-len(b))]...)
	}
	return b
}

func repeatText(f *frame, s string, n int64) (string, error) {
	size := len(s) * int(min(max(n, 0), MaxValue+1))
	return f.build(size, func(b []byte) []byte { return appendRepeated(b, s, size) })
}

func padding(left bool) []overload {
	pad := func(f *frame, s string, length int64, with string) (string, error) {
		length = min(max(length, 0), MaxValue+1)
		s = s[:skip(s, length)]
		missing, each := length-int64(utf8.RuneCountInString(s)), int64(utf8.RuneCountInString(with))
		if each == 0 {
			return s, nil
		}
		size := int(missing/each)*len(with) + skip(with, missing%each)
		return f.build(size+len(s), func(b []byte) []byte {
			if left {
				return append(appendRepeated(b, with, size), s...)
			}
			return appendRepeated(append(b, s...), with, size+len(s))
		})
	}
	return []overload{fn3(text, bigint, text, text, pad), fn2(text, bigint, text, func(f *frame, s string, n int64) (string, error) { return pad(f, s, n, " ") })}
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

func md5Hex(f *frame, s string) (string, error) {
	sum := md5.Sum(bytesOf(s))
	return encodeHex(f, view(sum[:]))
}

func sha256Of(f *frame, s string) (string, error) {
	sum := sha256.Sum256(bytesOf(s))
	return f.build(len(sum), func(b []byte) []byte { return append(b, sum[:]...) })
}

// byFormat is a function whose second argument, a constant, selects what it does.
func byFormat(from, to column.Type, formats map[string]func(*frame, string) (string, error)) overload {
	return with(func(c *compiler, args []*expr) *expr {
		name := c.fixed(args[1], "the format")
		fn := formats[strings.ReplaceAll(strings.ToLower(name), "-", "")]
		if fn == nil {
			syntax.Fail(args[1].pos, "unknown format %s%s", syntax.Quote(name), suggest(name, sortedKeys(formats)))
		}
		return apply1(c, to, args[0], fn)
	}, from, text)
}

func encodeHex(f *frame, s string) (string, error) {
	return f.build(2*len(s), func(b []byte) []byte { return hex.AppendEncode(b, bytesOf(s)) })
}

// encodeBase64 ends each full line of 76 characters with a newline, as PostgreSQL does.
func encodeBase64(f *frame, s string) (string, error) {
	const line = 57
	return f.build(base64.StdEncoding.EncodedLen(len(s))+len(s)/line, func(b []byte) []byte {
		for ; len(s) >= line; s = s[line:] {
			b = append(base64.StdEncoding.AppendEncode(b, bytesOf(s[:line])), '\n')
		}
		return base64.StdEncoding.AppendEncode(b, bytesOf(s))
	})
}

var (
	decodeHex    = decoding(errors.New("invalid hexadecimal data"), appendUnhexed)
	decodeBase64 = decoding(errors.New("invalid base64 data"), func(dst, src []byte) ([]byte, error) {
		if bytes.ContainsAny(src, " \t") { // package base64 skips only line breaks
			src = slices.DeleteFunc(slices.Clone(src), func(c byte) bool { return c == ' ' || c == '\t' })
		}
		return base64.StdEncoding.AppendDecode(dst, src)
	})
	errUTF8 = errors.New("invalid byte sequence for UTF8")
)

// appendUnhexed allows white space between pairs of digits.
func appendUnhexed(dst, src []byte) (_ []byte, err error) {
	for pairs := range bytes.FieldsFuncSeq(src, func(r rune) bool { return r == ' ' || r == '\t' || r == '\n' || r == '\r' }) {
		if dst, err = hex.AppendDecode(dst, pairs); err != nil {
			break
		}
	}
	return dst, err
}

func decoding(invalid error, decode func(dst, src []byte) ([]byte, error)) func(*frame, string) (string, error) {
	return func(f *frame, s string) (string, error) {
		b, err := f.buffer(int64(len(s)))
		if err != nil {
			return "", err
		}
		if b, err = decode(b, bytesOf(s)); err != nil {
			return "", invalid
		}
		return view(b), nil
	}
}

func validText(_ *frame, s string) (string, error) {
	if !utf8.ValidString(s) || strings.Contains(s, "\x00") {
		return "", errUTF8
	}
	return s, nil
}
