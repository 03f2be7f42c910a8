package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
)

// sinkLevels has all optional interfaces of package sinks. They are released, so none can be removed.
var sinkLevels = map[string]string{
	"Level 1: write": `Completer Relaxable Deriving VolatileChecker Spot Expirer PerTopic Selective Typer Linked Inventory Maintainer
		Warner Inspectable AccessChecker RowChecker ColumnNamer PartlyProbed`,
	"Level 2: audit":            `RowReader ParallelReader Divider RowScanner`,
	"Level 3: repair and erase": `Eraser TableRewriter FileRewriter Sweeper CopyFinder VersionReporter BulkEraser BulkRewriter`,
	"Level 4: replica": `Folder Snapshotter ValueKeyed Keyed KeyChecker TopicBlocker Rereader RejectNoter RepeatedRewriter Waiter
		TableIdentifier UnorderedSnapshot ForeignRowCounter`,
}

func TestOptionalSinkInterfacesAreAClosedSetInFourLevels(t *testing.T) {
	doc, declared := exportedInterfaces(t, "sinks")
	known := slices.Clone(notOptional["sinks"])
	for level, names := range sinkLevels {
		_, section, _ := strings.Cut(doc, "\n# "+level+"\n")
		section, _, _ = strings.Cut(section, "\n# ")
		for name := range strings.FieldsSeq(names) {
			known = append(known, name)
			if !slices.Contains(declared, name) {
				t.Errorf("sinks.%s is released, and must stay", name)
			}
			if !strings.Contains(section, "\n\t"+name+" ") {
				t.Errorf("sinks/doc.go does not list %s under %q", name, level)
			}
		}
	}
	for _, name := range declared {
		if !slices.Contains(known, name) {
			t.Errorf("sinks.%s is a new public interface; declare it in internal/ability", name)
		}
	}
}

func TestOnlyPackageAbilityAssertsSinkInterfaces(t *testing.T) {
	reserved := map[string]bool{}
	for name, dir := range map[string]string{"sinks": "sinks", "ability": "internal/ability"} {
		_, interfaces := exportedInterfaces(t, dir)
		for _, i := range interfaces {
			reserved[name+"."+i] = i != "Raw" && i != "Config" // these are not abilities
		}
	}
	files := token.NewFileSet()
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "internal/ability/") {
			return err
		}
		file, err := parser.ParseFile(files, "../../"+path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, asserted := range assertedTypes(file) {
			if name := types.ExprString(asserted); reserved[name] {
				t.Errorf("%s:%d asserts %s; get it from internal/ability", path, files.Position(asserted.Pos()).Line, name)
			}
		}
		return nil
	}
	for _, root := range []string{"pipeline", "cmd", "internal"} {
		if err := fs.WalkDir(os.DirFS("../.."), root, check); err != nil {
			t.Fatal(err)
		}
	}
}

// assertedTypes returns the types in a file's type assertions and type switches.
func assertedTypes(file *ast.File) (asserted []ast.Expr) {
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.TypeAssertExpr:
			if node.Type != nil {
				asserted = append(asserted, node.Type)
			}
		case *ast.TypeSwitchStmt:
			for _, clause := range node.Body.List {
				asserted = append(asserted, clause.(*ast.CaseClause).List...)
			}
		}
	}
	return asserted
}
