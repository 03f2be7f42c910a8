package pattern

import (
	"regexp"
	"strings"
	"testing"
)

func TestClassesMatchAllScripts(t *testing.T) {
	f := func(pattern, text, want string) {
		t.Helper()
		if got := regexp.MustCompile(Translate(pattern, false)).ReplaceAllString(text, "*"); got != want {
			t.Errorf("%s masks %s as %s, want %s", pattern, text, got, want)
		}
	}
	f(`\w`, "José Müller, 山田_٣", "**** ******, ****")
	f(`\W`, "José M.", "José*M*")
	f(`[^\W\d]`, "é1_-", "*1*-")
	f(`[\w-.]`, "é-.,/", "***,/")
	f(`[]\s]`, "a]\u3000\u00a0", "a**\u00a0")
	f(`[[:^alpha:][:upper:]]`, "éÉ1", "é**")
	f(`\\w|\Q\w\E|[\\]s`, `é\w\s`, "é**")
	f(`[:alpha:]`, "éa:", "é**")
}

// FuzzTranslate checks that a translated pattern matches the same ASCII text.
func FuzzTranslate(f *testing.F) {
	f.Add(`(?i)[^]\w-]+\S\Q[\E[[:punct:]a-z]`, "!a[.")
	f.Fuzz(func(t *testing.T, pattern, text string) {
		before, err := regexp.Compile(pattern)
		if err != nil || len(pattern) > 100 || strings.ContainsFunc(text, func(r rune) bool { return r > '~' || r == '\v' }) {
			return
		}
		translated := Translate(pattern, false)
		after, err := regexp.Compile(translated)
		if err != nil || before.FindString(text) != after.FindString(text) || translated != pattern && !Revised(pattern) {
			t.Errorf("%q on %q: %.200v", pattern, text, err)
		}
	})
}
