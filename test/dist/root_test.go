//go:build e2e

package dist

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// root is a copy of this machine's file system, made of an overlay, to install packages in. It is
// mounted only while a command runs, and in the namespace of that command.
type root struct {
	t   *testing.T
	dir string
}

// hidden are the folders that twgd may have left on this machine. A copy starts without them.
var hidden = []string{"/etc/twgd", "/var/lib/twgd"}

func newRoot(t *testing.T) root {
	r := root{t, t.TempDir()}
	for _, name := range []string{"changed/etc", "changed/var/lib", "work", "root"} {
		if err := os.MkdirAll(filepath.Join(r.dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range hidden {
		// In an overlay, the character device 0/0 marks a name as removed.
		if err := syscall.Mknod(filepath.Join(r.dir, "changed", name), syscall.S_IFCHR, 0); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

// path is where commands see the copy.
func (r root) path() string { return filepath.Join(r.dir, "root") }

// run runs a command and returns what it printed.
func (r root) run(args ...string) (string, error) {
	const mounted = `cd "$0" && mount -t overlay -o lowerdir=/,upperdir=changed,workdir=work overlay root && mount --bind /dev root/dev && exec "$@"`
	cmd := exec.CommandContext(r.t.Context(), "unshare", append([]string{"--mount", "sh", "-c", mounted, r.dir}, args...)...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// must runs a command that has to succeed.
func (r root) must(args ...string) string {
	r.t.Helper()
	out, err := r.run(args...)
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// inside runs a command in the copy, which has to succeed.
func (r root) inside(args ...string) string {
	r.t.Helper()
	return r.must(append([]string{"chroot", r.path()}, args...)...)
}

// ownedByTools are files that dpkg, rpm, useradd, userdel and systemd-analyze write for themselves.
var ownedByTools = []string{"/var/lib/dpkg", "/var/lib/rpm", "/root/.rpmdb", "/usr/lib/sysimage/rpm", "/var/log", "/var/cache/ldconfig",
	"/etc/passwd-", "/etc/group-", "/etc/shadow-", "/etc/gshadow-", "/etc/subuid-", "/etc/subgid-", "/etc/.pwd.lock", "/run/systemd/systemd-units-load"}

// left lists what differs from this machine's file system in content or existence.
func (r root) left() (names []string) {
	changed := filepath.Join(r.dir, "changed")
	err := filepath.WalkDir(changed, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(path, changed)
		if slices.ContainsFunc(ownedByTools, func(own string) bool { return name == own || strings.HasPrefix(name, own+"/") }) {
			return nil
		}
		before, err := os.Lstat("/" + name)
		if slices.Contains(hidden, name) {
			err = fs.ErrNotExist
		}
		switch {
		case err != nil && d.Type()&fs.ModeDevice != 0: // what never was there is marked as removed
		case err != nil || before.IsDir() != d.IsDir():
			names = append(names, name)
		case d.Type().IsRegular():
			a, _ := os.ReadFile(path)
			b, _ := os.ReadFile("/" + name)
			if !bytes.Equal(a, b) {
				names = append(names, name)
			}
		}
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return names
}
