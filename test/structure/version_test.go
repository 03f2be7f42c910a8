package structure

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// captures returns the first group of each line of a file that matches a pattern.
func captures(t *testing.T, file, pattern string) (out []string) {
	t.Helper()
	text, err := os.ReadFile("../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?m)^"+pattern+"$").FindAllSubmatch(text, -1) {
		out = append(out, string(m[1]))
	}
	if out == nil {
		t.Fatalf("no line of %s matches %s", file, pattern)
	}
	return out
}

func TestVersionAgreesWithChangelogAndChart(t *testing.T) {
	numbers := func(version string) []int {
		n := make([]int, 3)
		if _, err := fmt.Sscanf(version, "%d.%d.%d", &n[0], &n[1], &n[2]); err != nil {
			t.Fatalf("%s: %v", version, err)
		}
		return n
	}
	version := captures(t, "cmd/twgd/app/VERSION", `(\d+\.\d+\.\d+(-dev)?)`)[0]
	switch headings := captures(t, "CHANGELOG.md", `## (.+)`); {
	case headings[0] != "Unreleased" && headings[0] != version:
		t.Errorf("cmd/twgd/app/VERSION is %s, but the changelog starts with %s", version, headings[0])
	case headings[0] == "Unreleased" && (!strings.HasSuffix(version, "-dev") || slices.Compare(numbers(version), numbers(headings[1])) <= 0):
		t.Errorf("cmd/twgd/app/VERSION is %s; want a version after %s, with the suffix -dev", version, headings[1])
	}
	if got := captures(t, "deploy/chart/Chart.yaml", `(?:version|appVersion): (.+)`); !slices.Equal(got, []string{version, version}) {
		t.Errorf("deploy/chart/Chart.yaml has the versions %q, want %s", got, version)
	}
}

// The first heading is exempt, because a release cannot contain its own commit.
func TestEveryEarlierReleaseIsRecorded(t *testing.T) {
	listed := captures(t, "docs/reference/compatibility.md", `\| (\S+) \| [0-9a-f]{7,40} \|`)
	for _, release := range captures(t, "CHANGELOG.md", `## (.+)`)[1:] {
		if _, err := os.Stat("../compat/testdata/releases/" + release); err != nil || !slices.Contains(listed, release) {
			t.Errorf("release %s is not recorded; see docs/internals/compatibility.md", release)
		}
	}
}

func TestReadersUseThePythonOfTheProject(t *testing.T) {
	want := captures(t, ".python-version", `(\d+\.\d+)`)
	if got := captures(t, "test/servers/python_install.go", `const pythonRelease = "(.+)"`); !slices.Equal(got, want) {
		t.Errorf("test/servers/python_install.go installs for Python %s, but .python-version has %s", got, want)
	}
}
