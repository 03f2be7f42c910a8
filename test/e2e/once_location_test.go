//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestLoadFailsAfterTheLakeHasMoved_Long(t *testing.T) {
	t.Parallel()
	in, first, second := harness.Dir(t), harness.Dir(t), harness.Dir(t)
	harness.Must(t, os.WriteFile(filepath.Join(in, "a.csv"), []byte("id\n1\n2\n"), 0o600))
	sink := harness.ToParquet("lake", "file://"+first)
	c := harness.Stream{Name: "s", Raw: harness.Raw{To: "file://" + harness.Dir(t)}, Sinks: []harness.Sink{sink}}
	c.Source.Other = filesSource("file://" + in)
	n := suite.Node(t, "n", c)
	load := func(wantCode int, want string) {
		t.Helper()
		if code, out := n.Ask("run", "--once"); code != wantCode || !strings.Contains(out, want) {
			t.Fatalf("run exits with code %d, want %d and %q:\n%s", code, wantCode, want, out)
		}
	}
	load(0, "loaded 2 new records")

	sink.Parquet.To = "file://" + second
	for range 2 { // the first failure must not mark the location as used
		load(1, "its location has nothing in the folder s/")
	}
	sink.Parquet.To = "file://" + first
	load(0, "all sinks are up to date")

	sink.Parquet.To = "file://" + second
	harness.Must(t, os.Rename(filepath.Join(first, "s"), filepath.Join(second, "s")))
	load(0, "all sinks are up to date")

	sink.Parquet.To, n.Streams[0].Sinks[0].Name = "file://"+harness.Dir(t), "renamed"
	load(0, "all sinks are up to date")
	if ids := suite.LakeIDs(t, sink.Parquet.To, "s"); len(ids) != 2 {
		t.Errorf("the renamed sink has %d rows, want 2", len(ids))
	}
}
