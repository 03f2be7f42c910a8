// Package structure holds the source tree against the documents that describe it.
package structure

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

const module = "github.com/stream-arrow/twgd"

// rule is a row of the table "Who may import what" in docs/ARCHITECTURE.md.
type rule struct{ packages, allowed []string }

func rules(t *testing.T) (out []rule) {
	t.Helper()
	doc, err := os.ReadFile("../../docs/ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(doc), "## Who may import what")
	section, _, _ = strings.Cut(section, "\n## ")
	quoted := regexp.MustCompile("`([^`]+)`")
	names := func(cell string) (out []string) {
		for _, m := range quoted.FindAllStringSubmatch(cell, -1) {
			out = append(out, m[1])
		}
		return out
	}
	for _, row := range regexp.MustCompile(`(?m)^\| (.*) \| (.*) \|$`).FindAllStringSubmatch(section, -1) {
		if packages := names(row[1]); len(packages) > 0 {
			out = append(out, rule{packages, names(row[2])})
		}
	}
	if len(out) == 0 {
		t.Fatal("docs/ARCHITECTURE.md has no table of imports")
	}
	return out
}

// matches tells whether one of the patterns names the package. "a/**" is a and all packages below it.
func matches(patterns []string, name string) bool {
	for _, p := range patterns {
		if below, ok := strings.CutSuffix(p, "/**"); ok && (name == below || strings.HasPrefix(name, below+"/")) || p == name {
			return true
		}
	}
	return false
}

// forTests tells whether a package belongs to the tests: below test, or a suite such as sinks/sinktest.
func forTests(name string) bool {
	return strings.HasPrefix(name, "test/") || strings.HasSuffix(name, "test")
}

// TestImports checks what each package of the program needs, directly or through others.
func TestImports(t *testing.T) {
	list := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./...")
	list.Dir = "../.."
	out, err := list.Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}
	rules, seen := rules(t), map[int]bool{}
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		name := strings.TrimPrefix(fields[0], module+"/")
		if forTests(name) {
			continue
		}
		found := false
		for i, r := range rules {
			if !matches(r.packages, name) {
				continue
			}
			seen[i], found = true, true
			for _, dep := range fields[1:] {
				dep, ours := strings.CutPrefix(dep, module+"/")
				if ours && (forTests(dep) || !matches(r.allowed, dep)) {
					t.Errorf("%s needs %s, which the table in docs/ARCHITECTURE.md does not allow", name, dep)
				}
			}
			break
		}
		if !found {
			t.Errorf("docs/ARCHITECTURE.md does not say what %s may import", name)
		}
	}
	for i, r := range rules {
		if !seen[i] {
			t.Errorf("docs/ARCHITECTURE.md names packages that do not exist: %v", r.packages)
		}
	}
}

// The node runs inside other programs, so flags and commands stay in one package.
func TestOnlyTheCommandLineImportsCobra(t *testing.T) {
	list := exec.Command("go", "list", "-f", `{{range .Imports}}{{if eq . "github.com/spf13/cobra"}}{{$.ImportPath}}{{end}}{{end}}`, "./...")
	list.Dir = "../.."
	out, err := list.Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}
	if got, want := strings.TrimSpace(string(out)), module+"/cmd/twgd/internal/cli"; got != want {
		t.Errorf("cobra is imported by\n%s\nwant only %s", got, want)
	}
}
