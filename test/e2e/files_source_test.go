//go:build e2e

package e2e

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

//go:embed files_source.py
var filesScript string

func writeFiles(ctx context.Context, args ...string) error {
	return servers.PythonJSON(ctx, filesScript, nil, new(struct{}), args...)
}

func filesSource(from string) map[string]any {
	return map[string]any{"files": map[string]any{"from": from, "topic": "orders", "key": "id", "poll": "200ms", "settle": "200ms"}}
}

func filesRig(t *testing.T) *sourceRig {
	dir := harness.Dir(t)
	return &sourceRig{t: t,
		source: func(int) map[string]any { return filesSource("file://" + dir) },
		send: func(ctx context.Context, _, from, to int) error {
			return writeFiles(ctx, "rows", dir, fmt.Sprint(from), fmt.Sprint(to))
		},
	}
}

func TestFilesSource_Long(t *testing.T) {
	t.Parallel()
	filesRig(t).works()
}

func TestFilesKeepTheirTypes(t *testing.T) {
	t.Parallel()
	dir, lake := harness.Dir(t), harness.Dir(t)
	harness.Must(t, writeFiles(t.Context(), "typed", dir))
	sink := harness.ToParquet("lake", "file://"+lake)
	sink.Parquet.Rows = "typed"
	c := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + harness.Dir(t)}, Sinks: []harness.Sink{sink}}
	c.Source.Other = map[string]any{"files": map[string]any{"from": "file://" + dir}}
	n := suite.Node(t, "n0", c)
	for _, want := range []string{"loaded 8 new records", "loaded 0 new records"} {
		if out, err := n.Command("run", "--once", "-c", n.Config()).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("want %q: %v\n%s", want, err, out)
		}
	}
	harness.Must(t, writeFiles(t.Context(), "check", dir, lake))
}

func TestFilesSourceSurvivesKills_Long(t *testing.T) {
	t.Parallel()
	filesRig(t).survivesKills(100_000)
}

func TestFilesSourceOnThreeNodes_Long(t *testing.T) {
	t.Parallel()
	filesRig(t).runsOnThreeNodes(30_000)
}

func TestFilesSourceInABucket_Long(t *testing.T) {
	t.Parallel()
	from := suite.Bucket(t, "in")
	bucket, err := objstore.Open(t.Context(), from, objstore.Options{})
	harness.Must(t, err)
	defer bucket.Close()
	rig := &sourceRig{t: t,
		source: func(int) map[string]any { return filesSource(from) },
		send: func(ctx context.Context, _, first, end int) error {
			dir := t.TempDir()
			if err := writeFiles(ctx, "rows", dir, fmt.Sprint(first), fmt.Sprint(end)); err != nil {
				return err
			}
			return uploadFiles(ctx, dir, bucket)
		},
	}
	rig.survivesKills(10_000)
}

func uploadFiles(ctx context.Context, dir string, bucket objstore.Bucket) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		body, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err == nil {
			err = bucket.Create(ctx, e.Name(), body)
		}
		if err != nil {
			return err
		}
	}
	return err
}
