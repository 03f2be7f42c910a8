package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// binaryPath is where the program for a platform lies while the others are made.
func (r *release) binaryPath(p platform) string {
	return filepath.Join(r.work, p.os+"_"+p.arch, "twgd")
}

// environment is what the go command compiles with for a platform, whatever the caller has set.
func (r *release) environment(p platform) []string {
	return append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.os, "GOARCH="+p.arch, "GOAMD64=v1", "GOARM64=v8.0", "GOFLAGS=", "GOWORK=off", "GOEXPERIMENT=")
}

// binary compiles the program for a platform and packs it with what its reader needs.
func (r *release) binary(ctx context.Context, p platform) error {
	// The binary is stripped, so the compiler need not write DWARF. With the Makefile's flags, it also shares its build cache.
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-gcflags=all=-dwarf=false", "-o", r.binaryPath(p),
		"-ldflags", "-s -w -buildid= -X main.version="+r.version+" -X main.commit="+r.commit, "./cmd/twgd")
	cmd.Dir = r.root
	cmd.Env = r.environment(p)
	if out, err := cmd.CombinedOutput(); err != nil {
		return errors.Join(err, errors.New(string(out)))
	}
	if err := r.components(ctx, p); err != nil {
		return err
	}
	if err := r.licences(ctx, p); err != nil {
		return err
	}
	folder := fmt.Sprintf("twgd_%s_%s_%s", r.version, p.os, p.arch)
	entries := []entry{
		{name: folder + "/", mode: 0o755},
		{name: folder + "/CHANGELOG.md", mode: 0o644, from: filepath.Join(r.root, "CHANGELOG.md")},
	}
	if r.licence != "" {
		entries = append(entries, entry{name: folder + "/" + r.licence, mode: 0o644, from: filepath.Join(r.root, r.licence)})
	}
	entries = append(entries, entry{name: folder + "/README.md", mode: 0o644, from: filepath.Join(r.root, "README.md")},
		entry{name: folder + "/" + thirdParty, mode: 0o644, from: r.thirdPartyPath(p)},
		entry{name: folder + "/twgd", mode: 0o755, from: r.binaryPath(p)})
	if p.os == "linux" {
		entries = append(entries, entry{name: folder + "/twgd.service", mode: 0o644, from: filepath.Join(r.root, "deploy/systemd/twgd.service")})
	}
	return r.archive(folder+".tar.gz", entries)
}
