package structure

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestArchitectureNamesWhatExists(t *testing.T) {
	doc, err := os.ReadFile("../../docs/internals/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	places := regexp.MustCompile("`([\\w/.]+)`").FindAllStringSubmatch(string(doc), -1)
	if len(places) == 0 {
		t.Fatal("docs/internals/architecture.md names no place")
	}
	for _, m := range places {
		if _, err := os.Stat(filepath.Join("../..", m[1])); err != nil {
			t.Errorf("docs/internals/architecture.md names %s, which does not exist", m[1])
		}
	}
}

// The architecture page names only the main packages, and leaves the rest to their comments.
func TestEveryPackageHasAComment(t *testing.T) {
	list := exec.Command("go", "list", "-f", `{{if and .GoFiles (not .Doc)}}{{.ImportPath}}{{end}}`, "./...")
	list.Dir = "../.."
	out, err := list.Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}
	for name := range strings.FieldsSeq(string(out)) {
		t.Errorf("%s has no package comment", name)
	}
}
