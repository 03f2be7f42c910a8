package structure

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Go's test cache does not see the files that a child process reads, so such a test could pass without having run.
func TestTestsThatRunProgramsAreNotCached(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	uncached := strings.Fields(string(regexp.MustCompile(`(?m)^UNCACHED :=.*`).Find(makefile)))
	selfContained := []string{"./backup", "./cmd/twgd/internal/simulation", "./test/netlab", "./test/tools/check"} // their children read nothing from the tree
	out, err := exec.Command("git", "-C", "../..", "grep", "--untracked", "-lE", `exec\.Command|harness\.(Main|Build)`, "--", "*_test.go", ":!deploy").Output()
	if err != nil {
		t.Fatal("git grep: ", err)
	}
	for file := range strings.FieldsSeq(string(out)) {
		source, err := os.ReadFile(filepath.Join("../..", file))
		if err != nil {
			t.Fatal(err)
		}
		pkg, tagged := "./"+filepath.Dir(file), regexp.MustCompile(`(?m)^//go:build.*e2e`).Match(source)
		switch {
		case slices.Contains(selfContained, pkg):
		case tagged && !strings.HasPrefix(file, "test/"):
			t.Errorf("%s runs a program, but make e2e-libs caches its result; move the test to test/e2e", file)
		case !tagged && !slices.Contains(uncached, pkg):
			t.Errorf("%s runs a program; add %s to UNCACHED in the Makefile", file, pkg)
		}
	}
}
