package pattern

import (
	"cmp"
	"regexp"
	"strings"
)

// Revised reports whether a pattern may have another meaning with Options.Original.
func Revised(pattern string) (found bool) {
	replaceClasses(pattern, func(string, bool) string { found = true; return "" })
	rewritten, hasBoundaries := rewriteEscapes(pattern)
	return found || hasBoundaries || rewritten != pattern
}

// boundaries has the escapes for word boundaries. In PostgreSQL, \b is a backspace and \B a backslash. They keep
// the meaning that they have in RE2, because a mask that uses them would otherwise stop matching.
var boundaries = map[string]string{`\y`: `\b`, `\Y`: `\B`, `\b`: `\b`, `\B`: `\B`, `\m`: "(?P<" + wordStart + ">)", `\M`: "(?P<" + wordEnd + ">)"}

// rewriteEscapes writes PostgreSQL's word boundaries for RE2, and its hexadecimal escapes, which have any length.
func rewriteEscapes(pattern string) (_ string, hasBoundaries bool) {
	rewritten := replaceTokens(pattern, func(token string, inBrackets bool) string {
		if digits, ok := strings.CutPrefix(token, `\x`); ok && len(digits) != 0 && len(digits) != 2 {
			return `\x{` + digits + "}"
		} else if inBrackets || boundaries[token] == "" {
			return ""
		}
		hasBoundaries = true
		return boundaries[token]
	})
	return rewritten, hasBoundaries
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
	escape     = regexp.MustCompile(`^\\(?:x[[:xdigit:]]+|[pP](?:\{[^}]*\}|[a-zA-Z])|(?s:.)?)`)
)

// replaceClasses replaces each class by what ranges returns for it.
func replaceClasses(pattern string, ranges func(name string, negated bool) string) string {
	return replaceTokens(pattern, func(token string, inBrackets bool) string {
		if posix := posixClass.FindStringSubmatch(token); inBrackets && posix != nil && classes[posix[2]] != nil {
			return ranges(posix[2], posix[1] != "")
		} else if shorthands[token] == "" {
			return ""
		} else if inBrackets {
			return ranges(shorthands[token], token[1] < 'a')
		}
		return "(?-i:[" + ranges(shorthands[token], token[1] < 'a') + "])" // both cases are in the class, and folding it is slow
	})
}

// replaceTokens replaces each escape, POSIX class or other byte for which replacement returns some text.
func replaceTokens(rest string, replacement func(token string, inBrackets bool) string) string {
	var out strings.Builder
	for inBrackets := false; rest != ""; {
		token := rest[:1]
		switch {
		case !inBrackets && strings.HasPrefix(rest, `\Q`):
			token = quotation.FindString(rest)
		case token == `\`:
			token = escape.FindString(rest)
		case inBrackets && posixClass.MatchString(rest):
			token = posixClass.FindString(rest)
		case inBrackets:
			inBrackets = token != "]"
		case token == "[":
			token, inBrackets = opening.FindString(rest), true
		}
		out.WriteString(cmp.Or(replacement(token, inBrackets), token))
		rest = rest[len(token):]
	}
	return out.String()
}
