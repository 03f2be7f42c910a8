//go:build e2e

package dist

import (
	"debug/buildinfo"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

func TestReleaseIsBuiltWithTheToolchainOfTheInstallPage(t *testing.T) {
	page, err := os.ReadFile("../../docs/start/install.md")
	if err != nil {
		t.Fatal(err)
	}
	advised := regexp.MustCompile(`GOTOOLCHAIN=(go\S+) make build`).FindSubmatch(page)
	if advised == nil {
		t.Fatal("the install page names no toolchain")
	}
	dir := t.TempDir()
	output(t, "tar", "-xzf", file(t, "twgd_*_linux_amd64.tar.gz"), "-C", dir, "--strip-components=1")
	built, err := buildinfo.ReadFile(filepath.Join(dir, "twgd"))
	if err != nil {
		t.Fatal(err)
	}
	if built.GoVersion != string(advised[1]) {
		t.Errorf("the release is built with %s, but the install page advises %s", built.GoVersion, advised[1])
	}
}
