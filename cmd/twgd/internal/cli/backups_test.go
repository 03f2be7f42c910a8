package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

func TestValidateTriesTheBackups(t *testing.T) {
	l := newLab(t)
	dir := t.TempDir()
	f := func(backup string, code int, want ...string) {
		t.Helper()
		file := filepath.Join(dir, "twgd.yaml")
		l.must(os.WriteFile(file, []byte("node: {id: n1, data_dir: "+dir+"}\ncluster: {name: prod, size: 1, backup: {"+backup+"}}\n"), 0o600))
		l.wants(code, want, "validate", "-c", file, "--connect")
	}
	f(`every: 1m`, exit.Done, "valid")
	f(`to: "file://`+dir+`/backups"`, exit.Done, "cluster: backup: ok", "valid")
	f(`to: "file://`+dir+`/backups", identity_file: `+dir+`/none`, exit.Failed, "cluster: backup: ", "/none: no such file")
	f(`to: "file:///proc/none/backups"`, exit.Failed, "cluster: backup: ")
	f(`to: "file://`+dir+`/backups", encrypt_to: [age1nothing]`, exit.Usage, "encrypt_to[0]", "age1")
}
