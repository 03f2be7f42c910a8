package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// releaseList is the page whose table maps releases to commits.
const releaseList = "docs/reference/compatibility.md"

// Release returns the path of a released twgd, such as 0.2.0. On first use it is built from the git
// history of the checkout that contains the working directory.
func Release(ctx context.Context, version string) (program string, err error) {
	dir, err := installed(ctx, "twgd-"+version, func(ctx context.Context, dir string) error { return buildRelease(ctx, version, dir) })
	return filepath.Join(dir, "twgd"), err
}

// ReleaseCommit returns the commit of a release, as listed in the checkout at root.
func ReleaseCommit(root, version string) (string, error) {
	page, err := os.ReadFile(filepath.Join(root, releaseList))
	if err != nil {
		return "", err
	}
	row := regexp.MustCompile(`(?m)^\| ` + regexp.QuoteMeta(version) + ` \| ([0-9a-f]{7,40}) \|$`).FindSubmatch(page)
	if row == nil {
		return "", fmt.Errorf("release %s is not in the table of %s; add it with its commit", version, releaseList)
	}
	return string(row[1]), nil
}

func buildRelease(ctx context.Context, version, dir string) (err error) {
	git, err := need("building twgd "+version, "git", "apt-get install git")
	if err != nil {
		return err
	}
	module, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return fmt.Errorf("locate the checkout with go env GOMOD: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(module)))
	commit, err := ReleaseCommit(root, version)
	if err != nil {
		return err
	}
	source := filepath.Join(dir, "source")
	if err := os.Mkdir(source, 0o755); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(source)) }()
	archive := filepath.Join(source, "source.tar")
	if err := runTool(ctx, nil, git, "-C", root, "archive", "--output", archive, commit); err != nil {
		return fmt.Errorf("cannot read commit %s from the git history of %s; use a full clone, or run git fetch --unshallow: %w", commit, root, err)
	}
	if err := runTool(ctx, nil, "tar", "-x", "-f", archive, "-C", source); err != nil {
		return err
	}
	return runTool(ctx, []string{"GOWORK=off", "CGO_ENABLED=0"}, "go", "build", "-C", source, "-trimpath", "-buildvcs=false",
		"-ldflags=-s -w -X main.version="+version, "-o", filepath.Join(dir, "twgd"), "./cmd/twgd")
}
