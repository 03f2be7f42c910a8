package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// identify reads the version from the source tree, and commit and time from git. SOURCE_DATE_EPOCH replaces the time.
func (r *release) identify(ctx context.Context) (err error) {
	if r.commit, err = r.git(ctx, "rev-parse", "HEAD"); err != nil {
		return err
	}
	if r.version, err = r.readVersion(ctx); err != nil {
		return err
	}
	epoch := os.Getenv("SOURCE_DATE_EPOCH")
	if epoch == "" {
		if epoch, err = r.git(ctx, "log", "-1", "--format=%ct"); err != nil {
			return err
		}
	}
	seconds, err := strconv.ParseInt(epoch, 10, 64)
	if err != nil {
		return fmt.Errorf("SOURCE_DATE_EPOCH is not a number of seconds: %w", err)
	}
	r.time = time.Unix(seconds, 0).UTC()
	licences, err := filepath.Glob(filepath.Join(r.root, "LICEN[CS]E*"))
	if len(licences) > 0 {
		r.licence = filepath.Base(licences[0])
	}
	return err
}

func (r *release) readVersion(ctx context.Context) (string, error) {
	source, err := os.ReadFile(filepath.Join(r.root, "cmd/twgd/app/VERSION"))
	if err != nil {
		return "", fmt.Errorf("reading the version: %w", err)
	}
	count, err := r.git(ctx, "rev-list", "--count", "HEAD")
	if err != nil {
		return "", err
	}
	name, err := r.git(ctx, "describe", "--always", "--dirty", "--exclude=*")
	return versionOf(strings.TrimSpace(string(source)), count, name), err
}

func (r *release) git(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"-C", r.root}, args...)...)
	out, err := cmd.Output()
	if e, ok := errors.AsType[*exec.ExitError](err); ok {
		err = errors.New(string(bytes.TrimSpace(e.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("reading the version with git %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}

// versionOf returns the source tree's version for an unchanged release. Any other build sorts before that release,
// by its count of commits. name is the short commit, followed by -dirty if files have changed.
func versionOf(source, count, name string) string {
	next, unreleased := strings.CutSuffix(source, "-dev")
	if !unreleased && !strings.HasSuffix(name, "-dirty") {
		return source
	}
	return fmt.Sprintf("%s-dev.%s.g%s", next, count, strings.ReplaceAll(name, "-", "."))
}
