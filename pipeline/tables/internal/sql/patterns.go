package sql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/pattern"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/unicode15"
)

// Patterns are constants and run on RE2, so matching takes time linear in the text.

const maxPattern = 4096 // bytes

var errPatternLength = fmt.Errorf("a pattern, a replacement or a set of characters may have %d bytes", maxPattern)

func patternFunctions() map[string][]overload {
	matches := func(flags string, want bool) []overload {
		return []overload{with(func(c *compiler, args []*expr) *expr { return c.matches(args[0], c.regexp(args[1], flags), want) }, text, text)}
	}
	return map[string][]overload{
		"~": matches("", true), "~*": matches("i", true), "!~": matches("", false), "!~*": matches("i", false),
		"like":                  {with(func(c *compiler, args []*expr) *expr { return c.like(args[0], args[1]) }, text, text)},
		"ilike":                 {with(func(c *compiler, args []*expr) *expr { return c.like(c.lower(args[0]), c.lower(args[1])) }, text, text)},
		"regexp_match":          {with((*compiler).regexpMatch, text, text), with((*compiler).regexpMatch, text, text, text)},
		"regexp_replace":        {with((*compiler).regexpReplace, text, text, text), with((*compiler).regexpReplace, text, text, text, text)},
		"regexp_like":           {with((*compiler).regexpLike, text, text), with((*compiler).regexpLike, text, text, text)},
		"regexp_count":          {with((*compiler).regexpCount, text, text)},
		"regexp_substr":         {with(func(c *compiler, args []*expr) *expr { return c.matched(args[0], c.regexp(args[1], ""), 0) }, text, text)},
		"regexp_split_to_array": {with((*compiler).regexpSplit, text, text), with((*compiler).regexpSplit, text, text, text)},
	}
}

func (c *compiler) matches(e *expr, re *pattern.Pattern, want bool) *expr {
	return costing1(c, matching, boolean, e, func(_ *frame, s string) (int64, error) { return fromBool(re.Match(s) == want), nil })
}

func (c *compiler) regexpLike(args []*expr) *expr {
	flags, _ := c.flags(args, 2, "i")
	return c.matches(args[0], c.regexp(args[1], flags), true)
}

// matched returns a group of the first match. Group 0 is the whole match.
func (c *compiler) matched(e *expr, re *pattern.Pattern, group int) *expr {
	return costing1(c, matching, text, e, func(_ *frame, s string) (string, error) {
		found := re.First(s)
		if found == nil || found[2*group] < 0 {
			return "", errNull
		}
		return s[found[2*group]:found[2*group+1]], nil
	})
}

// substring takes text in second place for a pattern. The first version of the dialect takes a literal for a position.
func (c *compiler) substring(args []*expr) *expr {
	if len(args) == 2 && !c.original && (args[1].typ.Kind == column.Text || args[1].typ.Kind == 0 && !isNullConstant(args[1])) {
		re := c.regexp(args[1], "")
		return c.matched(c.coerce(args[0], text), re, min(re.Groups(), 1))
	}
	return c.overloaded("substring", overloads["substr"], args)
}

func isNullConstant(e *expr) bool { return e.constant != nil && e.constant.null[0] }

func (c *compiler) regexpCount(args []*expr) *expr {
	find := c.allMatches(c.regexp(args[1], ""))
	return costing1(c, matching, integer, args[0], func(_ *frame, s string) (int64, error) {
		if n := len(find(s)); n <= pattern.MaxMatches {
			return int64(n), nil
		}
		return 0, pattern.ErrMatches
	})
}

func (c *compiler) regexpSplit(args []*expr) *expr {
	flags, _ := c.flags(args, 2, "i")
	re := c.regexp(args[1], flags)
	return c.computedList(text, func(f *frame, rows []int32) appender {
		v := args[0].eval(f, rows)
		return func(i int32, elements *column.Column) error {
			if v.null[i] || !f.afford(i, matching(length(v.texts, i), 0)) {
				return errNull
			}
			parts, err := re.Split(v.texts[i])
			if err != nil {
				return err
			}
			return appendParts(f, elements, slices.Values(parts), nil)
		}
	})
}

func (c *compiler) lower(e *expr) *expr {
	return apply1(c, text, e, changeCase('A', 'Z', unicode15.ToLower))
}

// pattern returns a constant of limited length.
func (c *compiler) pattern(e *expr) string {
	source := c.fixed(e, "a pattern")
	if len(source) > maxPattern {
		syntax.Fail(e.pos, "%v", errPatternLength)
	}
	return source
}

func (c *compiler) regexp(e *expr, flags string) *pattern.Pattern {
	p, err := pattern.Compile(c.pattern(e), pattern.Options{IgnoreCase: flags != "", Original: c.original, Reserve: c.reserve})
	if err != nil {
		syntax.Fail(e.pos, "%v", err)
	}
	return p
}

// flags returns the optional last argument of a function: i for RE2, and whether g is set.
func (c *compiler) flags(args []*expr, at int, allowed string) (flags string, global bool) {
	if len(args) <= at {
		return "", false
	}
	given := c.fixed(args[at], "the flags")
	if strings.Trim(given, allowed) != "" {
		syntax.Fail(args[at].pos, "the supported flags are %q", allowed)
	}
	if strings.Contains(given, "i") {
		flags = "i"
	}
	return flags, strings.Contains(given, "g")
}

func (c *compiler) like(e, like *expr) *expr {
	match, plain, err := pattern.Like(c.pattern(like))
	cost := matching
	if err != nil {
		syntax.Fail(like.pos, "%v", err)
	} else if plain {
		cost = scanning
	}
	return costing1(c, cost, boolean, e, func(_ *frame, s string) (int64, error) { return fromBool(match(s)), nil })
}

// regexpMatch returns the groups of the first match, or the match itself if the pattern has none.
func (c *compiler) regexpMatch(args []*expr) *expr {
	flags, _ := c.flags(args, 2, "i")
	re, t := c.regexp(args[1], flags), column.ListOf(text)
	out := &vector{column: column.New(t)}
	e := c.made(t, func(f *frame, rows []int32) *vector {
		v, list := args[0].eval(f, rows), out.column
		list.Truncate(0)
		out.rows = resize(out.rows, f.n)
		for _, i := range rows {
			out.rows[i] = -1
			if v.null[i] || !f.afford(i, matching(length(v.texts, i), 0)) {
				continue
			}
			found := re.First(v.texts[i])
			if len(found) > 2 {
				found = found[2:]
			}
			size := 0
			for n := 0; n < len(found); n += 2 {
				size += cellSize + found[n+1] - found[n]
			}
			if found == nil || f.spend(int64(size)) != nil {
				continue
			}
			for ; len(found) > 0; found = found[2:] {
				if found[0] < 0 {
					list.Child(0).AppendNull()
				} else {
					list.Child(0).AppendBytes(bytesOf(v.texts[i][found[0]:found[1]]))
				}
			}
			out.rows[i] = int32(list.Rows())
			list.End()
		}
		return out
	})
	e.reference = true
	return e
}

func (c *compiler) regexpReplace(args []*expr) *expr {
	flags, global := c.flags(args, 3, "gi")
	re := c.regexp(args[1], flags)
	find := func(s string) [][]int {
		if first := re.First(s); first != nil {
			return [][]int{first}
		}
		return nil
	}
	if global {
		find = c.allMatches(re)
	}
	return costing2(c, matching, text, args[0], args[2], func(f *frame, s, template string) (string, error) {
		matches, at := find(s), 0
		switch f.scratch = f.scratch[:0]; {
		case len(matches) == 0:
			return s, nil
		case len(matches) > pattern.MaxMatches:
			return "", pattern.ErrMatches
		case len(template) > maxPattern:
			return "", errPatternLength
		}
		for _, m := range matches {
			if f.scratch = pattern.Expand(append(f.scratch, s[at:m[0]]...), template, s, m, MaxValue); len(f.scratch) > MaxValue {
				return "", errTooLong
			}
			at = m[1]
		}
		return join(f, view(f.scratch), s[at:])
	})
}

func (c *compiler) allMatches(re *pattern.Pattern) func(string) [][]int {
	find, err := re.All()
	if err != nil {
		c.fail("the pattern is nested too deeply")
	}
	return find
}
