package node

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/process/flow"
	"github.com/stream-arrow/twgd/pipeline"
)

func TestMemoryLimitOfTheCgroup(t *testing.T) {
	cfg := &nodeconfig.Config{}
	f := func(what string, files map[string]string, want int64) {
		t.Helper()
		root := t.TempDir()
		for name, text := range files {
			path := filepath.Join(root, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := memoryLimit(&cfg.Node, root); got != want {
			t.Errorf("%s: %d, want %d", what, got, want)
		}
	}
	defer func(was int64) { goMemLimit = was }(goMemLimit)
	goMemLimit = math.MaxInt64
	f("no cgroup", nil, 0)
	f("version 2", map[string]string{"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "1000\n"}, 1000)
	f("version 2, the group above is tighter", map[string]string{"proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "1000\n", "sys/fs/cgroup/a/memory.max": "500\n"}, 500)
	f("version 2, no limit", map[string]string{"proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "max\n"}, 0)
	f("version 2, seen from inside", map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "2000\n"}, 2000)
	f("version 1", map[string]string{"proc/self/cgroup": "5:cpu:/x\n9:memory:/x\n", "sys/fs/cgroup/memory/x/memory.limit_in_bytes": "1000\n"}, 1000)
	f("version 1, no limit", map[string]string{"proc/self/cgroup": "9:memory:/\n", "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, 0)
	cfg.Cluster.Size = 1
	cfg.Streams = []pipeline.Config{{Dedup: pipeline.DedupConfig{Mode: "measure", MaxEntries: 5_000_000}}}
	outside := cfg.Demand().Dedup
	one := func(bytes int64) map[string]string {
		return map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": fmt.Sprintln(bytes)}
	}
	cfg.Node.MemoryLimit = 700
	f("configured", nil, 700)
	f("configured below the cgroup", one(1000), 700)
	f("configured above the cgroup", one(600), 600)
	goMemLimit = 650
	f("GOMEMLIMIT", one(1000), 650)
	for limit, want := range map[int64]int64{0: math.MaxInt64, 2*outside + uncounted: outside / 10 * 9, outside + 100: (outside + 100) / 4 / 10 * 9} {
		if got := newHeapLimit(cfg.Demand().Fit(limit)).most; got != want {
			t.Errorf("heap ceiling for a limit of %d: %d, want %d", limit, got, want)
		}
	}
}

// TestMemoryLimitFollowsTheHeap checks that a limit below what is in use is raised, up to that of
// the cgroup, and lowered again.
func TestMemoryLimitFollowsTheHeap(t *testing.T) {
	const mib = 1 << 20
	cfg := &nodeconfig.Config{Streams: []pipeline.Config{{Budget: 64 * mib, Sinks: []pipeline.SinkConfig{{Queue: 10 * mib}, {Queue: 20 * mib}}}, {Budget: mib}}}
	if l := newHeapLimit(cfg.Demand().Fit(0)); l.planned != unplanned+cfg.Demand().Overhead()+95*mib {
		t.Errorf("%d bytes are planned", l.planned)
	}
	l := heapLimit{planned: 300, most: 900}
	for live, want := range map[int64]int64{0: 300, 240: 300, 244: 305, 480: 600, 720: 900, 5000: 900} {
		if got := l.at(live, 0); got != want {
			t.Errorf("%d bytes in use: a limit of %d, want %d", live, got, want)
		}
	}

	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	if got := l.at(400, 150); got != 650 {
		t.Errorf("with 400 bytes in use and an overhead of 150, the limit is %d", got)
	}
	l = heapLimit{planned: 1 * mib, most: math.MaxInt64}
	held := make([]byte, 100*mib)
	runtime.GC()
	l.set()
	if got := debug.SetMemoryLimit(-1); got < 125*mib {
		t.Errorf("the limit is %d while %d are in use", got, len(held))
	}
	runtime.KeepAlive(held)
	held = nil
	runtime.GC()
	l.set()
	if got := debug.SetMemoryLimit(-1); got > 100*mib {
		t.Errorf("the limit is still %d", got)
	}

	const ceiling = (4040*mib - uncounted) / 10 * 9
	followHeap(4040*mib, func() flow.Plan { return cfg.Demand().Fit(4040 * mib) })()
	if got := debug.SetMemoryLimit(-1); got != ceiling {
		t.Errorf("a GOMEMLIMIT far above the plan gives the limit %d, want %d", got, ceiling)
	}
	followHeap(math.MaxInt64, func() flow.Plan { return cfg.Demand().Fit(0) })()
	if got := debug.SetMemoryLimit(-1); got == ceiling {
		t.Error("no limit is set at the start")
	}
}

func TestOnlyABucketGetsMoreRoomForGarbage(t *testing.T) {
	limit := func(raw pipeline.RawConfig, nodeLimit int64) int64 {
		cfg := &nodeconfig.Config{Streams: []pipeline.Config{{Budget: 64 << 20, Raw: raw}}}
		return newHeapLimit(cfg.Demand().Fit(nodeLimit)).at(0, 0)
	}
	local, bucket := pipeline.RawConfig{To: "file:///raw"}, pipeline.RawConfig{To: "s3://lake/raw"}
	if more := limit(bucket, 0) - limit(local, 0); more != bucketRoom {
		t.Errorf("a bucket gets %d bytes more than a directory, want %d", more, bucketRoom)
	}
	if got := limit(bucket, 256<<20); got > 256<<20-uncounted {
		t.Errorf("under a node limit of 256 MiB, the heap may take %d MiB", got>>20)
	}
}
