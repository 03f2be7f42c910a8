//go:build e2e

package e2e

import (
	"flag"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var shortRuns = flag.Int("short-runs", 100, "number of runs in TestShortRunsLeaveFewObjects_Long")

// Each run loads one row, with the intervals of days shortened to seconds.
func TestShortRunsLeaveFewObjects_Long(t *testing.T) {
	t.Parallel()
	lake := newLakehouse(t, servers.IcebergOptions{})
	b := lay(t, 1, func(s *harness.Stream) {
		s.Source.Kafka.Group, s.Source.Kafka.Partitions = "", map[string][]int32{s.Source.Kafka.Topics[0]: {0}}
		s.Source.Kafka.Topics = nil
		s.Raw = harness.Raw{To: suite.Bucket(t, "raw"), Fold: "10s", Retain: "30s"}
		s.Sinks, s.Quarantine = lake.sink(map[string]any{"snapshots": map[string]int{"keep": 10}}), map[string]any{"to": "file://" + harness.Dir(t)}
	})
	most := map[string]int{}
	var recent []time.Time // when the runs ended whose owner entries may be too young to delete
	for run := range *shortRuns {
		recent = slices.DeleteFunc(recent, func(ended time.Time) bool { return time.Since(ended) > 61*time.Second })
		b.sendNumbered(1)
		if code, out := b.node.Ask("run", "--once"); code != 0 {
			t.Fatalf("run %d exits with code %d: %s", run, code, out)
		}
		recent = append(recent, time.Now())
		counts := map[string]int{}
		for key := range suite.Objects(t, b.raw) {
			counts["raw/"+strings.Split(strings.Replace(key, b.topic.Path(0), "segments", 1), "/")[2]]++
		}
		table := strings.TrimPrefix(lake.catalog.Warehouse, "file://") + "/sales/orders/"
		for name, dir := range map[string]string{"table/data": table + "data", "table/metadata": table + "metadata", "local": filepath.Join(filepath.Dir(b.node.Config()), "data")} {
			harness.Must(t, filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
				if err == nil && !e.IsDir() && !strings.HasSuffix(e.Name(), ".crc") { // the catalog's Hadoop client adds checksums
					counts[name]++
				}
				return err
			}))
		}
		if n, limit := counts["raw/owners"], 2*max(len(recent), 10)+4; n > limit { // the newest 16 always stay
			t.Fatalf("after %d runs, raw has %d owner entries, want at most %d", run+1, n, limit)
		}
		for name, n := range counts {
			most[name] = max(most[name], n)
		}
		if run%100 == 99 {
			t.Logf("after %d runs: %v", run+1, counts)
		}
	}
	t.Logf("the most after any of %d runs: %v", *shortRuns, most)

	// Logs stay for at most 31 s and owner entries for a minute, and a run takes more than half a second.
	// _changes has the settings of the stream, those of the sink, and the sink's location. _gaps has only the marker "surveyed".
	// _source has the stream's one subscription.
	limits := map[string]int{"raw/logs": 260, "raw/owners": 260, "raw/segments": 8, "raw/_runs": 1, "raw/_stream": 1, "raw/_changes": 3, "raw/_audit": 1,
		"raw/_gaps": 1, "raw/_source": 1, "table/data": 35, "table/metadata": 70, "local": 4}
	for name, n := range most {
		if n > limits[name] {
			t.Errorf("%s had %d objects, want at most %d", name, n, limits[name])
		}
	}
	lake.holds(fmt.Sprintf("after %d runs", *shortRuns), b.Acked())
	if code, report := b.node.Audit("--values"); code != 0 {
		t.Errorf("audit --values exits with code %d: %+v", code, report.Findings)
	}
}
