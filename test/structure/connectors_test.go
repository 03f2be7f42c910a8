package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// An exported interface is optional unless it is listed here: every connector implements it, twgd
// implements it, or a method of an optional interface returns it.
var notOptional = map[string][]string{
	"sources": {"Config", "Source", "Event", "Lease", "Leases", "Store", "TablePosition"},
	"sinks":   {"Config", "Sink", "Writer", "Dated", "FileRanges", "Notes", "Raw", "Replacement", "Snapshot"},
}

func TestPackageDocumentationListsEveryOptionalInterface(t *testing.T) {
	row := regexp.MustCompile(`(?m)^\t(\w+) {2,}(?:Source|Sink|Writer|Snapshot|Config|both) {2,}\S.* {2,}\S.*$`)
	for name, required := range notOptional {
		doc, optional := exportedInterfaces(t, name)
		optional = slices.DeleteFunc(optional, func(i string) bool { return slices.Contains(required, i) })
		_, table, _ := strings.Cut(doc, "# Optional interfaces")
		var listed []string
		for _, m := range row.FindAllStringSubmatch(table, -1) {
			if listed = append(listed, m[1]); !slices.Contains(optional, m[1]) {
				t.Errorf("%s/doc.go lists %s, which is not an optional interface", name, m[1])
			}
		}
		for _, i := range optional {
			if !slices.Contains(listed, i) {
				t.Errorf("the table in %s/doc.go has no row for %s", name, i)
			}
		}
	}
}

// exportedInterfaces returns the package comment of a directory, and the interfaces that it exports.
func exportedInterfaces(t *testing.T, dir string) (doc string, names []string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join("../..", dir, "*.go"))
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		doc += file.Doc.Text()
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.TypeSpec); ok && spec.Name.IsExported() {
				if _, ok := spec.Type.(*ast.InterfaceType); ok {
					names = append(names, spec.Name.Name)
				}
			}
		}
	}
	if len(names) == 0 {
		t.Fatalf("%s exports no interface", dir)
	}
	return doc, names
}
