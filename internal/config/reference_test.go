package config

import (
	"strings"
	"testing"
)

func TestReferenceDescribesSharedKeysOnce(t *testing.T) {
	key := func(name, doc string) *field { return &field{name: name, doc: doc, enum: []string{"x"}} }
	block := func(name string, keys ...*field) *field { return &field{name: name, shape: mapping, fields: keys} }
	var b strings.Builder
	(&referrer{b: &b}).section(block("",
		block("first", key("a", "A."), key("b", "B."), key("c", "C.")),
		block("second", key("a", "A."), key("b", "B."), key("c", "Another meaning.")),
		block("third", key("a", "A."), key("d", "D.")),
	), "", "Top level")
	_, second, _ := strings.Cut(b.String(), "## `second`")
	second, third, _ := strings.Cut(second, "## `third`")
	if !strings.Contains(second, "As in [`first`](#first): `a`, `b`.") || strings.Contains(second, "| `a` |") || !strings.Contains(second, "Another meaning.") {
		t.Errorf("the second section is\n%s", second)
	}
	if !strings.Contains(third, "| `a` |") || strings.Contains(third, "As in") {
		t.Errorf("a single shared key is not repeated:\n%s", third)
	}
}
