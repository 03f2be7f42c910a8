package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
)

func TestOnlyPackageRowstateAsksForErasedOffsets(t *testing.T) {
	files := token.NewFileSet()
	allowed := 0
	check := func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, "../../"+name, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			selector, ok := node.(*ast.SelectorExpr)
			switch {
			case !ok || selector.Sel.Name != "ErasedIn":
			case path.Dir(name) == "pipeline/internal/rowstate":
				allowed++
			default:
				t.Errorf("%s:%d uses %s; use rowstate.Erasures", name, files.Position(node.Pos()).Line, types.ExprString(selector))
			}
		}
		return nil
	}
	for _, root := range []string{"pipeline", "cmd"} {
		if err := fs.WalkDir(os.DirFS("../.."), root, check); err != nil {
			t.Fatal(err)
		}
	}
	if allowed == 0 {
		t.Error("package rowstate no longer calls forget.ErasedIn, so this test checks nothing")
	}
}
