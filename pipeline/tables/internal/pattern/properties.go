package pattern

import (
	"regexp"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/unicode15"
)

// ignoresCaseInline finds a flag group that may turn case folding on, such as (?i) or (?si:x).
var ignoresCaseInline = regexp.MustCompile(`\(\?[a-zA-Z]*i`)

// freezeProperties replaces the classes such as \p{Greek} and \PL in a valid RE2 pattern by their ranges in
// Unicode 15.0. Package regexp would take them from a later version, which has more letters and emoji.
//
// The pattern must not ignore case, because folding the ranges of a negated class would change its meaning.
func freezeProperties(pattern string) string {
	return replaceTokens(pattern, func(token string, inBrackets bool) string {
		if !strings.HasPrefix(token, `\p`) && !strings.HasPrefix(token, `\P`) {
			return ""
		}
		ranges := propertyRanges(token)
		if ranges == "" || inBrackets { // an empty class cannot be written as ranges, so it stays as it is
			return ranges
		}
		return "[" + ranges + "]"
	})
}

// knownRanges caches propertyRanges, which takes milliseconds to test every character.
var knownRanges = struct {
	sync.Mutex
	byEscape map[string]string
}{byEscape: map[string]string{}}

// propertyRanges returns the ranges of a valid escape such as \p{Greek}, as they are written between brackets.
func propertyRanges(escape string) string {
	knownRanges.Lock()
	defer knownRanges.Unlock()
	ranges, known := knownRanges.byEscape[escape]
	if !known {
		current := regexp.MustCompile(escape)
		ranges, _ = classOf(func(r rune) bool { return current.MatchString(string(unicode15.StandIn(r))) })()
		knownRanges.byEscape[escape] = ranges
	}
	return ranges
}
