//go:build e2e

package e2e

import (
	"bytes"
	_ "embed"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed parquet_source.py
var parquetSourceScript string

// parquetReader returns a node that reads a file from a function of the script.
func parquetReader(t *testing.T, function, onError string) (n *harness.Node, path string) {
	path = harness.Dir(t) + "/a.parquet"
	harness.Must(t, servers.PythonJSON(t.Context(), parquetSourceScript, nil, new(struct{}), function, path))
	sink := harness.ToParquet("lake", "file://"+harness.Dir(t))
	sink.Parquet.Rows = "typed"
	c := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + harness.Dir(t)}, Sinks: []harness.Sink{sink}}
	c.Source.Other = map[string]any{"files": map[string]any{"from": "file://" + path, "poll": "200ms", "settle": "200ms", "on_error": onError}}
	return suite.Node(t, "n0", c), path
}

func TestParquetSourceVerifiesChecksums_Long(t *testing.T) {
	t.Parallel()
	n, path := parquetReader(t, "checksums", "stop")
	good, err := os.ReadFile(path)
	harness.Must(t, err)
	for _, c := range []struct {
		data []byte
		want string
	}{
		{bytes.Replace(good, []byte{0x55, 0x44, 0x33}, []byte{0x56, 0x44, 0x33}, 1), "at byte 4 does not match its checksum"},
		{good, "loaded 2 new records"},
	} {
		harness.Must(t, os.WriteFile(path, c.data, 0o644))
		out, err := n.Command("run", "--once", "-c", n.Config()).CombinedOutput()
		if (err == nil) != bytes.Equal(c.data, good) || !strings.Contains(string(out), c.want) {
			t.Fatalf("want %q: %v\n%s", c.want, err, out)
		}
	}
}

func TestParquetSourceStaysInTheMemoryLimit_Long(t *testing.T) {
	const limit, patience = 256 << 20, 3 * time.Minute
	staysBelow := func(n *harness.Node, limit int64) {
		t.Helper()
		if usage, running := n.Usage(); !running || usage.PeakRSS > limit {
			t.Fatalf("the peak is %d MiB with a limit of %d MiB; running: %t", usage.PeakRSS>>20, limit>>20, running)
		}
		n.Stop()
	}
	loads := func(n *harness.Node, limit int64) {
		t.Helper()
		n.MemoryLimit = strconv.FormatInt(limit>>20, 10) + "MiB"
		n.Start().WaitUntil("all rows are in raw", patience, func(s harness.StreamStatus) bool { return s.Raw() >= 2000 })
		staysBelow(n, limit)
	}
	n, _ := parquetReader(t, "large_rows_in_small_pages", "stop")
	loads(n, limit)

	n, _ = parquetReader(t, "large_rows", "skip") // the file is valid, so it must not be skipped
	n.MemoryLimit = "256MiB"
	n.Start().Says(patience, "raise the limit")
	staysBelow(n, limit)
	advised, err := strconv.ParseInt(regexp.MustCompile(`memory_limit\) to (\d+) MiB`).FindStringSubmatch(n.Log())[1], 10, 64)
	harness.Must(t, err)
	loads(n, advised<<20)
}
