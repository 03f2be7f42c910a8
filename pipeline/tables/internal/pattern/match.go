package pattern

import (
	"regexp"
	resyntax "regexp/syntax"
	"strings"
	"unicode/utf8"
)

// instructions estimates the size of a compiled pattern.
func instructions(re *resyntax.Regexp) int64 {
	n := int64(1)
	if re.Op == resyntax.OpLiteral {
		n = int64(len(re.Rune))
	}
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	return n * int64(max(re.Min, re.Max, 1))
}

// matchParts reports whether s consists of the parts with anything between them.
func matchParts(s string, parts []string) bool {
	s, ok := strings.CutPrefix(s, parts[0])
	last := len(parts) - 1
	if last == 0 {
		return ok && s == ""
	}
	for i := 1; i < last && ok; i++ {
		_, s, ok = strings.Cut(s, parts[i])
	}
	return ok && strings.HasSuffix(s, parts[last])
}

// Expand appends a replacement, in which \1 to \9 stand for groups and \& for the whole match. It stops
// when out is longer than limit.
func Expand(out []byte, template, s string, match []int, limit int) []byte {
	for i := 0; i < len(template) && len(out) <= limit; i++ {
		group := -1
		if template[i] == '\\' && i+1 < len(template) {
			if group = strings.IndexByte("&123456789", template[i+1]); group >= 0 || template[i+1] == '\\' {
				i++
			}
		}
		if group < 0 {
			out = append(out, template[i])
		} else if 2*group < len(match) && match[2*group] >= 0 {
			out = append(out, s[match[2*group]:match[2*group+1]]...)
		}
	}
	return out
}

// all is Pattern.All for a pattern without word boundaries.
func all(re *regexp.Regexp) (func(string) [][]int, error) {
	tree, _ := resyntax.Parse(re.String(), resyntax.Perl) // it has been compiled
	afterOne, err := regexp.Compile(`^(?s:.)(?:` + tree.String() + `)`)
	return func(s string) (all [][]int) {
		found := re.FindAllStringSubmatchIndex(s, MaxMatches+1)
		for n, m := range found {
			all = append(all, m)
			if m[0] == m[1] || n+1 < len(found) && found[n+1][0] == m[1] {
				continue
			}
			if _, size := utf8.DecodeLastRuneInString(s[:m[1]]); afterOne.MatchString(s[m[1]-size:]) {
				all = append(all, []int{m[1], m[1]})
			}
		}
		return all
	}, err
}
