package structure

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestInvariantsNameTestsThatExist(t *testing.T) {
	doc, err := os.ReadFile("../../docs/internals/invariants.md")
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("git", "grep", "--untracked", "-hoE", "^func Test[A-Za-z0-9_]+", "--", "../../*_test.go").Output()
	if err != nil {
		t.Fatal("listing the tests: ", err)
	}
	exists, numbers := map[string]bool{}, map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^\| (\d+) \|`).FindAllStringSubmatch(string(doc), -1) {
		if numbers[m[1]] {
			t.Errorf("docs/internals/invariants.md has number %s twice", m[1])
		}
		numbers[m[1]] = true
	}
	for _, m := range regexp.MustCompile("`([a-z0-9_/]+\\.go)`").FindAllStringSubmatch(string(doc), -1) {
		if _, err := os.Stat("../../" + m[1]); err != nil {
			t.Errorf("docs/internals/invariants.md: %v", err)
		}
	}
	for line := range strings.Lines(string(out)) {
		exists[strings.TrimSpace(strings.TrimPrefix(line, "func "))] = true
	}
	named := regexp.MustCompile("`(Test[A-Za-z0-9_]+)`").FindAllStringSubmatch(string(doc), -1)
	if len(named) == 0 {
		t.Fatal("docs/internals/invariants.md names no test")
	}
	for _, m := range named {
		if !exists[m[1]] {
			t.Errorf("docs/internals/invariants.md names %s, which does not exist", m[1])
		}
	}
}
