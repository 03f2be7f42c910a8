package pattern

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func compile(source string, original bool) (*Pattern, error) {
	return Compile(source, Options{Original: original, Reserve: func(int64) {}})
}

func TestWordBoundariesKnowAllScripts(t *testing.T) {
	f := func(source string, original bool, text, want string) {
		t.Helper()
		p, err := compile(source, original)
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		find, _ := p.All()
		got, at := "", 0
		for _, m := range find(text) {
			got, at = got+text[at:m[0]]+string(Expand(nil, `<\1>`, text, m, 100)), m[1]
		}
		if got += text[at:]; got != want || Revised(source) == (source == `\x41`) {
			t.Errorf("%s makes %s of %s, want %s", source, got, text, want)
		}
	}
	f(`\b(\w)\w*\b`, false, "Émile José, 山田", "<É> <J>, <山>")
	f(`\b(\w)\w*\b`, true, "Émile José, 山田", "É<m> <J>é, 山田")
	f(`\m(.)`, false, "éa ñ-b", "<é>a <ñ>-<b>")
	f(`\m\w(\w)\M`, false, "éa ñbc dé", "<a> ñbc <é>")
	f(`\y`, false, "é b", "<>é<> <>b<>")
	f(`\Y\w`, false, "José", "J<><><>")
	f(`\Q\m\E|\\M\y`, false, `\m\M`, "<><>")
	f(`\x41B|\x9`, false, "ЛAB\t", "<>AB<>")
	f(`\x41B`, true, "ЛAB", "Л<>")
	f(`\x41`, false, "A", "<>")
}

func TestInvalidEscapesAreRefused(t *testing.T) {
	for _, source := range []string{`\x7fffffff`, `[\y]`, `\x`, `\m` + strings.Repeat("(a)", maxGroups+1)} {
		if _, err := compile(source, false); err == nil {
			t.Errorf("%s is accepted", source)
		}
	}
}

// FuzzWordBoundaries checks that the machine agrees with package regexp on ASCII text.
func FuzzWordBoundaries(f *testing.F) {
	f.Add(`\b(a|ab)(c|bcd)?\B|^$|(?m:^x*)`, "abcde ab\nxx abc")
	f.Add(`(?i)\b(.+?)\b\s*`, "One two,  three")
	f.Add(`\b|,`, "a,b c,")
	f.Add(`\b(a)|`, "ab")
	same := func(a, b []int) bool { return slices.Equal(a, b) || a[0] == a[1] && slices.Equal(a[:2], b) }
	f.Fuzz(func(t *testing.T, source, text string) {
		if len(source) > 100 || len(text) > 1000 || strings.ContainsFunc(text, func(r rune) bool { return r > '~' }) {
			return
		}
		want, err := compile(source, true)
		if err != nil || regexp.MustCompile(wordStart+"|"+wordEnd).MatchString(source) {
			return
		}
		got := &Pattern{}
		if got.words, err = newMachine("(?s)"+source, !lazyQuantifier.MatchString(source)); err != nil {
			t.Fatal(err)
		}
		all, err := want.All()
		if err != nil {
			return
		}
		gotParts, _ := got.Split(text)
		wantParts, _ := want.Split(text)
		if !slices.Equal(got.First(text), want.First(text)) || !slices.EqualFunc(got.words.all(text), all(text), same) || !slices.Equal(gotParts, wantParts) {
			t.Errorf("%q on %q: got %v and %q, want %v and %q", source, text, got.words.all(text), gotParts, all(text), wantParts)
		}
	})
}
