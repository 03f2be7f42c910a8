package structure

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// isReporter reports whether a file tells users how a table is.
func isReporter(name string) bool {
	return strings.HasPrefix(name, "cmd/twgd/internal/cli/") || strings.HasPrefix(name, "cmd/twgd/internal/node/") ||
		path.Dir(name) == "pipeline" && (strings.HasPrefix(path.Base(name), "status") || path.Base(name) == "stream_once.go")
}

func TestReportersReadFindingsOnlyThroughTheStanding(t *testing.T) {
	stores := []string{`"` + module + `/internal/change/standing"`, `"` + module + `/pipeline/internal/gaps"`}
	checked := 0
	check := func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || !isReporter(name) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), "../../"+name, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		checked++
		for _, imported := range file.Imports {
			if slices.Contains(stores, imported.Path.Value) {
				t.Errorf("%s imports %s; use findings.Standing", name, imported.Path.Value)
			}
		}
		return nil
	}
	for _, root := range []string{"pipeline", "cmd"} {
		if err := fs.WalkDir(os.DirFS("../.."), root, check); err != nil {
			t.Fatal(err)
		}
	}
	if checked == 0 {
		t.Error("no file counts as a reporter, so this test checks nothing")
	}
}
