package pattern

import (
	"regexp"
	"strings"
)

// HasClasses reports whether Translate changes a pattern.
func HasClasses(pattern string) (found bool) {
	replaceClasses(pattern, func(string, bool) string { found = true; return "" })
	return found
}

// Translate replaces the classes of a valid RE2 pattern by Unicode ranges. If the pattern ignores case, the
// classes upper and lower match all letters.
func Translate(pattern string, ignoresCase bool) string {
	return replaceClasses(pattern, func(name string, negated bool) string {
		if ignoresCase && (name == "upper" || name == "lower") {
			name = "alpha"
		}
		in, out := classes[name]()
		if negated {
			return out
		}
		return in
	})
}

var (
	shorthands = map[string]string{`\w`: "word", `\W`: "word", `\s`: "space", `\S`: "space"}
	posixClass = regexp.MustCompile(`^\[:(\^?)([a-z]+):\]`)
	opening    = regexp.MustCompile(`^\[\^?\]?`) // a closing bracket in first place is a member
	quotation  = regexp.MustCompile(`^(?s)\\Q.*?(?:\\E|$)`)
)

// replaceClasses replaces each class by what ranges returns for it.
func replaceClasses(rest string, ranges func(name string, negated bool) string) string {
	var out strings.Builder
	for inBrackets := false; rest != ""; {
		taken, replacement := rest[:1], ""
		switch posix := posixClass.FindStringSubmatch(rest); {
		case !inBrackets && strings.HasPrefix(rest, `\Q`):
			taken = quotation.FindString(rest)
		case taken == `\`:
			if taken = rest[:min(2, len(rest))]; shorthands[taken] == "" {
				break
			}
			if replacement = ranges(shorthands[taken], taken[1] < 'a'); !inBrackets {
				replacement = "(?-i:[" + replacement + "])" // both cases are in the class, and folding it is slow
			}
		case inBrackets && posix != nil:
			if taken = posix[0]; classes[posix[2]] != nil {
				replacement = ranges(posix[2], posix[1] != "")
			}
		case inBrackets:
			inBrackets = taken != "]"
		case taken == "[":
			taken, inBrackets = opening.FindString(rest), true
		}
		if rest = rest[len(taken):]; replacement == "" {
			replacement = taken
		}
		out.WriteString(replacement)
	}
	return out.String()
}
