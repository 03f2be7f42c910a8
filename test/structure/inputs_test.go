package structure

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// make ci-full keeps the pass of a package when a folder changes that only other packages declare. A package that reads
// such a folder without declaring it could therefore pass without having run.
func TestPackagesDeclareTheFoldersThatTheyName(t *testing.T) {
	const inputsFile = "test/tools/check/inputs.txt"
	text, err := os.ReadFile("../../" + inputsFile)
	if err != nil {
		t.Fatal(err)
	}
	byPackage := map[string][]string{}
	var declared []string
	for _, line := range regexp.MustCompile(`(?m)^([^#:\n]+):(.*)$`).FindAllStringSubmatch(string(text), -1) {
		byPackage[line[1]] = strings.Fields(line[2])
		declared = append(declared, byPackage[line[1]]...)
		for _, dir := range append([]string{line[1]}, byPackage[line[1]]...) {
			if _, err := os.Stat("../../" + dir); err != nil {
				t.Errorf("%s: %v", inputsFile, err)
			}
		}
	}

	literals, err := exec.Command("git", "-C", "../..", "grep", "--untracked", "-oE", `"(\.\./|test/|deploy/|docs/)[^"]*"`, "--", "*.go").Output()
	if err != nil {
		t.Fatal("git grep: ", err)
	}
	for line := range strings.Lines(string(literals)) {
		file, literal, _ := strings.Cut(strings.TrimSpace(line), ":")
		dir := path.Dir(file)
		named := strings.Trim(literal, `"`)
		if strings.HasPrefix(named, "../") {
			named = path.Join(dir, named)
		}
		contains := func(folder string) bool { return strings.HasPrefix(named+"/", folder+"/") }
		_, err := os.Stat("../../" + named)
		if err != nil || named == "." || !slices.ContainsFunc(declared, contains) { // tests name the root to build the product
			continue
		}
		if !slices.Contains(byPackage[dir], ".") && !slices.ContainsFunc(byPackage[dir], contains) {
			t.Errorf("%s names %s; add that folder to the line of %s in %s", file, named, dir, inputsFile)
		}
	}
}
