package structure

import (
	"os"
	"strings"
	"testing"
)

// TestEveryFormatIsInTheIndex holds docs/internals/formats/README.md against the pages beside it.
func TestEveryFormatIsInTheIndex(t *testing.T) {
	index, err := os.ReadFile("../../docs/internals/formats/README.md")
	if err != nil {
		t.Fatal(err)
	}
	pages, err := os.ReadDir("../../docs/internals/formats")
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range pages {
		if name := p.Name(); name != "README.md" && !strings.Contains(string(index), "]("+name+")") {
			t.Errorf("docs/internals/formats/README.md does not name %s", name)
		}
	}
}
