package syntax

import (
	"regexp"
	"strings"
)

var (
	emptyList = regexp.MustCompile(`^\s*\{\s*\}\s*$`)
	element   = regexp.MustCompile(`^(?s)\s*(?:"((?:[^"\\]|\\.)*)"|((?:[^"\\{},\s]|\\.)(?:[^"\\{},]|\\.)*?))\s*(,|\}\s*$)`)
	backslash = regexp.MustCompile(`(?s)\\(.)`)
)

// Elements returns the elements of a list constant such as {a,"b c",null}. A null is nil.
func Elements(pos Pos, constant string) (all []*string) {
	if emptyList.MatchString(constant) {
		return nil
	}
	rest, ok := strings.CutPrefix(strings.TrimLeft(constant, " \t\r\n"), "{")
	for {
		m := element.FindStringSubmatch(rest)
		if !ok || m == nil || len(all) == MaxTerms {
			Fail(pos, `write a list as array['a', 'b'] or '{a,b}', with one dimension and at most %d elements`, MaxTerms)
		}
		if rest = rest[len(m[0]):]; strings.EqualFold(m[2], "null") {
			all = append(all, nil)
		} else {
			all = append(all, new(backslash.ReplaceAllString(m[1]+m[2], "$1")))
		}
		if m[3] != "," {
			return all
		}
	}
}
