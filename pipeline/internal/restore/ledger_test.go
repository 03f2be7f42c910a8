package restore

import (
	"strings"
	"testing"
)

const example = `{"version":1,"noticed":1767323045678,"end":70,"lost":[{"from":60,"to":70}],"unchecked":{"db":{"from":80,"token":"K7QZ"}},` +
	`"clashes":[{"sink":"copy","rows":{"from":50,"to":60},"records":{"from":50,"to":60},"copy":{"from":70,"to":80}}]}`

func TestStoredLedgerKeepsItsMeaning(t *testing.T) {
	l, err := parse(example)
	if err != nil || l.encode() != example {
		t.Fatalf("got %s, %v", l.encode(), err)
	}
	if own, other := l.Unrelated("copy").String(), l.Unrelated("db").String(); own != "[50, 70)" || other != "[60, 80)" {
		t.Errorf("the unrelated offsets are %s and %s", own, other)
	}
	if _, err := parse(`{"version":2}`); err == nil {
		t.Error("a later version is accepted")
	}
}

func FuzzLedger(f *testing.F) {
	f.Add(example)
	f.Fuzz(func(t *testing.T, text string) {
		l, err := parse(text)
		if err != nil {
			return
		}
		l.Unrelated("copy")
		if again, err := parse(l.encode()); err != nil || again.encode() != l.encode() || strings.Contains(l.encode(), "\n") {
			t.Errorf("%q is stored as %q: %v", text, l.encode(), err)
		}
	})
}
