//go:build e2e

// Package owner runs commands as root beside a node that runs as another user.
package owner

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

const config = `
version: 2
node: {id: one, data_dir: %[1]s/data, http: "127.0.0.1:0"}
streams:
  - name: orders
    source: {files: {from: "file://%[1]s/in", key: name}}
    raw: {to: "file://%[1]s/data/raw"}
    sinks: [{name: lake, parquet: {to: "file://%[1]s/data/lake", rows: typed}}]
`

// Only root can change its user. For anybody else, this checks that the commands leave the owner alone.
func TestCommandsCreateFilesAsTheNodesUser_Long(t *testing.T) {
	user := syscall.Credential{Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid()), NoSetGroups: true}
	if user.Uid == 0 {
		user = syscall.Credential{Uid: 54321, Gid: 54322}
	}
	dir := install(t, &user)
	twgd := func(as *syscall.Credential, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), dir+"/twgd", append(args, "-c", dir+"/node.yaml")...)
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: as}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("twgd %v: %v\n%s", args, err, out)
		}
		if err := ownedBy(dir+"/data", &user); err != nil {
			t.Fatalf("after twgd %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	twgd(nil, "validate", "--connect")
	twgd(&user, "run", "--once")
	twgd(nil, "sink", "pause", "orders/lake")
	twgd(&user, "sink", "resume", "orders/lake")
	twgd(nil, "sink", "rebuild", "orders/lake")
	harness.Must(t, os.WriteFile(dir+"/keys", []byte("ann\n"), 0o600)) // the node's user cannot read it
	twgd(nil, "forget", "--keys", dir+"/keys", "--yes", "--no-wait")
	twgd(nil, "run", "--once")
	twgd(&user, "run", "--once")
	twgd(&user, "audit")
	if out := twgd(&user, "raw", "cat"); strings.Contains(out, `"ann"`) || !strings.Contains(out, `"bob"`) {
		t.Errorf("want only bob in raw:\n%s", out)
	}
}

// install returns a directory with the program, its configuration and input, and an empty data directory of the user.
func install(t *testing.T, user *syscall.Credential) string {
	defer syscall.Umask(syscall.Umask(0o022))
	dir := harness.Dir(t)
	harness.Must(t, os.Chmod(dir, 0o755))
	program, err := harness.Build(t.Context(), t.TempDir())
	harness.Must(t, err)
	binary, err := os.ReadFile(program)
	harness.Must(t, err)
	harness.Must(t, os.WriteFile(dir+"/twgd", binary, 0o755))
	harness.Must(t, os.WriteFile(dir+"/node.yaml", fmt.Appendf(nil, config, dir), 0o644))
	harness.Must(t, os.Mkdir(dir+"/in", 0o755))
	harness.Must(t, os.WriteFile(dir+"/in/orders.csv", []byte("name,total\nann,1\nbob,2\n"), 0o644))
	harness.Must(t, os.Chtimes(dir+"/in/orders.csv", time.Time{}, time.Now().Add(-time.Hour)))
	harness.Must(t, os.Mkdir(dir+"/data", 0o750))
	harness.Must(t, os.Chown(dir+"/data", int(user.Uid), int(user.Gid)))
	return dir
}

func ownedBy(dir string, user *syscall.Credential) error {
	return filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if stat := info.Sys().(*syscall.Stat_t); stat.Uid != user.Uid || stat.Gid != user.Gid {
			return fmt.Errorf("%s belongs to %d:%d", path, stat.Uid, stat.Gid)
		}
		return nil
	})
}
