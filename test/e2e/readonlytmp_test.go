//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// readOnlyTmp runs its arguments as a pod would: without TMPDIR, and with a read-only /tmp. Only $0 stays writable there.
const readOnlyTmp = `set -e; mount --bind "$0" "$0"; mount --rbind /tmp /tmp; mount -o remount,bind,ro /tmp
test ! -w /tmp; unset TMPDIR; exec "$@"`

func TestCommandsWorkWithAReadOnlyTmp_Long(t *testing.T) {
	t.Parallel()
	dir := harness.Dir(t)
	bucket, err := suite.S3.NewBucket(t.Context())
	harness.Must(t, err)
	input, file := filepath.Join(dir, "in", "people.csv"), filepath.Join(dir, "twgd.yaml")
	harness.Must(t, os.Mkdir(filepath.Dir(input), 0o755))
	harness.Must(t, os.WriteFile(input, []byte("id,name\n1,one\n2,two\n3,three\n"), 0o644))
	harness.Must(t, os.Chtimes(input, time.Time{}, time.Now().Add(-time.Hour)))
	harness.Must(t, os.WriteFile(file, fmt.Appendf(nil, `
version: 2
node: {data_dir: %[1]s/node}
streams:
  - name: s
    source: {files: {from: "file://%[1]s/in", key: id}}
    raw: {to: "file://%[1]s/raw"}
    decode: {value: {format: json, columns: {id: bigint, name: text}}}
    sinks:
      - {name: lake, parquet: {to: %[2]q, rows: typed}}
      - {name: latest, delta: {to: %[3]q, keep: latest, key: [id], key_from: value, deletes: ignore}}
`, dir, suite.S3.URL(bucket, "lake"), suite.S3.URL(bucket, "latest")), 0o644))
	twgd := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "unshare", slices.Concat([]string{"-rm", "sh", "-c", readOnlyTmp, dir, suite.Program}, args, []string{"-c", file})...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("twgd %q: %v\n%s", args, err, out)
		}
	}
	spooled := func() []string {
		top, _ := filepath.Glob(dir + "/node/spool/*")
		keys, _ := filepath.Glob(dir + "/node/spool/keys/*/*")
		return append(top, keys...)
	}

	twgd("run", "--once")
	before := spooled()
	twgd("audit", "--end-to-end")
	twgd("sink", "rebuild", "s/lake")
	twgd("sink", "rebuild", "s/latest")
	if after := spooled(); len(before) == 0 || !slices.Equal(before, after) {
		t.Errorf("the commands have changed the node's files from %q to %q", before, after)
	}
	twgd("forget", "--key", "2", "--yes", "--no-wait")
	twgd("run", "--once")
	twgd("audit", "--values")

	var names []string
	harness.Must(t, servers.PythonJSON(t.Context(), `
import json, pyarrow.fs as fs, pyarrow.parquet as pq
s3 = fs.S3FileSystem(endpoint_override=sys.argv[1], access_key=sys.argv[2], secret_key=sys.argv[3], region="us-east-1")
files = [f.path for f in s3.get_file_info(fs.FileSelector(sys.argv[4], recursive=True)) if f.extension == "parquet"]
print(json.dumps(pq.read_table(files, filesystem=s3).sort_by("id")["name"].to_pylist()))
`, nil, &names, suite.S3.Endpoint(), suite.S3.AccessKey(), suite.S3.SecretKey(), bucket+"/lake"))
	if !slices.Equal(names, []string{"one", "three"}) {
		t.Errorf("pyarrow reads %q", names)
	}
}
