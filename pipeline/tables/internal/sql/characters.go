package sql

import (
	"errors"
	"strconv"
	"unicode"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/pattern"
)

// characterFunctions work on the characters of a text one by one.
func characterFunctions() map[string][]overload {
	return map[string][]overload{
		"initcap":   {fn1(text, text, initcap)},
		"translate": {with((*compiler).translate, text, text, text)},
		"reverse":   {fn1(text, text, reverse)},
		"ascii":     {fn1(text, integer, firstCodePoint)},
		"chr":       {fn1(bigint, text, chr)},
		"to_hex":    {fn1(bigint, text, toHex)},
		"overlay":   {with((*compiler).overlay, text, text, bigint), with((*compiler).overlay, text, text, bigint, bigint)},
	}
}

// mapped replaces each character, and drops those for which change returns -1.
func mapped(f *frame, s string, change func(rune) rune) (string, error) {
	f.scratch = f.scratch[:0]
	for _, r := range s {
		if r = change(r); r >= 0 {
			f.scratch = utf8.AppendRune(f.scratch, r)
		}
		if len(f.scratch) > MaxValue {
			return "", errTooLong
		}
	}
	return join(f, view(f.scratch), "")
}

func initcap(f *frame, s string) (string, error) {
	inWord := false
	return mapped(f, s, func(r rune) rune {
		change := unicode.ToUpper
		if inWord {
			change = unicode.ToLower
		}
		inWord = pattern.IsAlnum(r)
		return change(r)
	})
}

func (c *compiler) translate(args []*expr) *expr {
	var table map[rune]rune
	var lastFrom, lastTo string
	return apply3(c, text, args, func(f *frame, s, from, to string) (string, error) {
		if len(from) > maxPattern || len(to) > maxPattern {
			return "", errPatternLength
		}
		if table == nil || from != lastFrom || to != lastTo {
			sources, targets := []rune(from), []rune(to)
			table, lastFrom, lastTo = map[rune]rune{}, string(sources), string(targets)
			for i := len(sources) - 1; i >= 0; i-- { // the first occurrence counts
				if table[sources[i]] = -1; i < len(targets) {
					table[sources[i]] = targets[i]
				}
			}
		}
		return mapped(f, s, func(r rune) rune {
			if other, ok := table[r]; ok {
				return other
			}
			return r
		})
	})
}

func reverse(f *frame, s string) (string, error) {
	return f.build(len(s), func(b []byte) []byte {
		for s != "" {
			_, size := utf8.DecodeLastRuneInString(s)
			b, s = append(b, s[len(s)-size:]...), s[:len(s)-size]
		}
		return b
	})
}

func firstCodePoint(_ *frame, s string) (int64, error) {
	for _, r := range s {
		return int64(r), nil
	}
	return 0, nil
}

func toHex(f *frame, n int64) (string, error) {
	return f.build(shortText, func(b []byte) []byte { return strconv.AppendUint(b, uint64(n), 16) })
}

var errCodePoint = errors.New("the number is not that of a character")

func chr(f *frame, n int64) (string, error) {
	if n < 1 || n > unicode.MaxRune || !utf8.ValidRune(rune(n)) {
		return "", errCodePoint
	}
	return f.build(utf8.UTFMax, func(b []byte) []byte { return utf8.AppendRune(b, rune(n)) })
}

// overlay replaces characters from a position on: as many as the new text has, unless a count is given.
func (c *compiler) overlay(args []*expr) *expr {
	out, values := new(vector), make([]*vector, len(args))
	return c.made(text, func(f *frame, rows []int32) *vector {
		for n, a := range args {
			values[n] = a.eval(f, rows)
		}
		result := fill[string](out, f.n)
		for _, i := range rows {
			err := errNull
			if complete(values, i) && f.afford(i, length(values[0].texts, i)+length(values[1].texts, i)) {
				count := int64(utf8.RuneCountInString(values[1].texts[i]))
				if len(values) > 3 {
					count = values[3].ints[i]
				}
				result[i], err = overlaid(f, values[0].texts[i], values[1].texts[i], values[2].ints[i], count)
			}
			f.settle(out, i, err)
		}
		return out
	}, args...)
}

func overlaid(f *frame, s, placed string, from, count int64) (string, error) {
	if from < 1 {
		return "", errSubstring
	}
	end, err := addInts(f, from-1, count)
	if err != nil {
		return "", err
	}
	before, after := s[:skip(s, from-1)], s[skip(s, end):]
	return f.build(len(before)+len(placed)+len(after), func(b []byte) []byte { return append(append(append(b, before...), placed...), after...) })
}
