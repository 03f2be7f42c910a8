package pattern

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/unicode15"
)

// FuzzFreezeProperties checks that a pattern keeps its matches in text whose characters have not changed.
func FuzzFreezeProperties(f *testing.F) {
	for _, pattern := range []string{`\pL+`, `\P{Lu}{2}`, `[^\p{Greek}\PN-]+`, `\p{^Han}+`, `[\P{Any}a]|\P{Any}`, `\\pL|\Q\pL\E`, `\p{Any}+`, `\pC`} {
		f.Add(pattern, "Éa-1 βγ 山\\pL\x01")
	}
	f.Fuzz(func(t *testing.T, pattern, text string) {
		before, err := regexp.Compile(pattern)
		changed := strings.ContainsFunc(text, func(r rune) bool { return unicode15.StandIn(r) != r })
		if err != nil || len(pattern) > 100 || ignoresCaseInline.MatchString(pattern) || changed {
			return
		}
		after, err := regexp.Compile(freezeProperties(pattern))
		if err != nil {
			t.Fatalf("%q: %.200v", pattern, err)
		}
		if got, want := after.ReplaceAllString(text, "*"), before.ReplaceAllString(text, "*"); got != want {
			t.Errorf("%q masks %q as %q, want %q", pattern, text, got, want)
		}
	})
}
