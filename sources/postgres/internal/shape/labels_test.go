package shape

import (
	"strings"
	"testing"
)

func enumOf(labels ...string) Enum {
	return (&Shape{Columns: []Column{{Name: "e", Labels: labels}}}).enum("e")
}

func TestEnumHasItsValuesAndArraysOfThem(t *testing.T) {
	e := enumOf("1=a", "2=b=c", `3={x", y`)
	for text, want := range map[string]bool{
		"a": true, "b=c": true, `{x", y`: true, "{}": true, "{a,NULL}": true, `[0:1]={{a},{"{x\", y"}}`: true,
		"": false, "b": false, "NULL": false, "{a,b}": false, `{"NULL"}`: false, `{""}`: false, "{b": false,
	} {
		if got := e.Has([]byte(text)); got != want {
			t.Errorf("Has(%q) = %v", text, got)
		}
	}
}

func FuzzEnumHasOnlyItsOwnQuotedElement(f *testing.F) {
	f.Add(`a"\{,`, "NULL")
	f.Fuzz(func(t *testing.T, label, element string) {
		array := `{"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(element) + `"}`
		if got := enumOf("1=" + label).Has([]byte(array)); got != (label == element || label == array) {
			t.Errorf("with the value %q, Has(%q) = %v", label, array, got)
		}
	})
}
