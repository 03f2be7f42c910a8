package cli

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/internal/flow"
	"github.com/stream-arrow/twgd/pipeline"
)

// contract are the metrics of a single node that dashboards rely on.
const contract = `source_records_total source_bytes_total source_position source_lag_records source_lag_seconds source_paused
raw_records_total raw_bytes_total raw_commit_seconds raw_failures_total
lane_queue_bytes sink_behind_records sink_behind_seconds sink_retries_total sink_records_total sink_rows_total sink_write_seconds sink_backoff_seconds sink_state
quarantine_records_total
budget_used_bytes budget_wait_seconds
build_info`

// seldom are metrics without a series until their event has happened, or without a cluster.
const seldom = `recovery_backlog_windows recovery_backlog_records recovery_backlog_bytes recovery_backlog_oldest_seconds
source_gap_records_total recovery_windows_total drops_total quarantine_shed_total`

func TestMetricsOfTheContract(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.produce("1", strings.Repeat("x", 1000))
	l.start(l.config("one", "", ", max_record: 100B"))
	l.covered(2)
	l.until("the position is told, and the trail counted", func() bool {
		_, body := l.get("/metrics")
		return strings.Contains(body, "twg_source_position{") && strings.Contains(body, "twg_quarantine_records_total{")
	})
	_, body := l.get("/metrics")
	for _, name := range strings.Fields(contract) {
		if !strings.Contains(body, "\ntwg_"+name+"{") && !strings.Contains(body, "\ntwg_"+name+"_bucket{") {
			t.Errorf("/metrics has no twg_%s", name)
		}
	}
	known := descriptions()
	for _, name := range strings.Fields(seldom) {
		if !strings.Contains(known, `fqName: "twg_`+name+`"`) {
			t.Errorf("nothing would count twg_%s", name)
		}
	}
	for line := range strings.Lines(body) {
		if strings.HasPrefix(line, "twg_") && strings.Contains(line, "xxx") {
			t.Errorf("a label holds a value of a user: %s", line)
		}
	}
}

// noted is a registry that records what is registered.
type noted struct{ b strings.Builder }

func (n *noted) Register(c prometheus.Collector) error {
	ch := make(chan *prometheus.Desc)
	go func() { c.Describe(ch); close(ch) }()
	for d := range ch {
		n.b.WriteString(d.String())
	}
	return nil
}

func (n *noted) MustRegister(all ...prometheus.Collector) {
	for _, c := range all {
		n.Register(c)
	}
}

func (n *noted) Unregister(prometheus.Collector) bool { return false }

// descriptions returns the descriptions of all metrics that a node registers.
func descriptions() string {
	var n noted
	n.MustRegister(&pipeline.Gauges{})
	pipeline.NewMetrics(&n)
	return n.b.String()
}

func TestLiveWithoutABroker(t *testing.T) {
	l := newLab(t)
	l.start(l.config("one", "", ""))
	l.until("it answers", func() bool { code, _ := l.get("/live"); return code == 200 })
	l.broker.Close()
	if code, body := l.get("/live"); code != 200 {
		t.Errorf("a broker that is away is no reason to replace the process: %d %s", code, body)
	}
}

func TestMemoryLimitOfTheCgroup(t *testing.T) {
	cfg := &Config{}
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
	outside := remembering(cfg)
	one := func(bytes int64) map[string]string {
		return map[string]string{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": fmt.Sprintln(bytes)}
	}
	cfg.Node.MemoryLimit = 700
	f("configured", nil, 700)
	f("configured below the cgroup", one(1000), 700)
	f("configured above the cgroup", one(600), 600)
	goMemLimit = 650
	f("GOMEMLIMIT", one(1000), 650)
	for limit, want := range map[int64]int64{0: math.MaxInt64, 2*outside + binaryBytes: outside / 10 * 9, outside + 100: (outside + 100) / 4 / 10 * 9} {
		if got := newHeapLimit(cfg.demand().Fit(limit)).most; got != want {
			t.Errorf("heap ceiling for a limit of %d: %d, want %d", limit, got, want)
		}
	}
}

// TestMemoryLimitFollowsTheHeap checks that a limit below what is in use is raised, up to that of
// the cgroup, and lowered again.
func TestMemoryLimitFollowsTheHeap(t *testing.T) {
	const mib = 1 << 20
	cfg := &Config{Streams: []pipeline.Config{{Budget: 64 * mib, Sinks: []pipeline.SinkConfig{{Queue: 10 * mib}, {Queue: 20 * mib}}}, {Budget: mib}}}
	if l := newHeapLimit(cfg.demand().Fit(0)); l.planned != unplanned+cfg.demand().Overhead()+95*mib {
		t.Errorf("%d bytes are planned", l.planned)
	}
	l := heapLimit{planned: 300, most: 900}
	for live, want := range map[int64]int64{0: 300, 200: 300, 202: 303, 400: 600, 600: 900, 5000: 900} {
		if got := l.at(live); got != want {
			t.Errorf("%d bytes in use: a limit of %d, want %d", live, got, want)
		}
	}

	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	l = heapLimit{planned: 1 * mib, most: math.MaxInt64}
	held := make([]byte, 100*mib)
	runtime.GC()
	l.set()
	if got := debug.SetMemoryLimit(-1); got < 150*mib {
		t.Errorf("the limit is %d while %d are in use", got, len(held))
	}
	runtime.KeepAlive(held)
	held = nil
	runtime.GC()
	l.set()
	if got := debug.SetMemoryLimit(-1); got > 100*mib {
		t.Errorf("the limit is still %d", got)
	}

	debug.SetMemoryLimit(123456789)
	followHeap(123456789, func() flow.Plan { return cfg.demand().Fit(123456789) })()
	if got := debug.SetMemoryLimit(-1); got != 123456789 {
		t.Errorf("GOMEMLIMIT is overruled by %d", got)
	}
	followHeap(math.MaxInt64, func() flow.Plan { return cfg.demand().Fit(0) })()
	if got := debug.SetMemoryLimit(-1); got == 123456789 {
		t.Error("no limit is set at the start")
	}
}

func TestDemo(t *testing.T) {
	l := newLab(t)
	dir := filepath.Join(l.dir, "demo")
	sum := decode[demoSummary](l, exitDone, "demo", "--seconds", "3", "--dir", dir)
	if sum.Produced < 1000 || sum.Raw != sum.Produced || sum.Rows != sum.Produced || sum.Files < 3 || sum.Audit.Verdict != "accounted" {
		t.Errorf("%+v", fmt.Sprint(sum.Produced, sum.Raw, sum.Rows, sum.Files, sum.Audit))
	}
	sales := decode[sqlResult](l, exitDone, "sql", "-c", filepath.Join(dir, "twgd.yaml"), "--table", "sales", "--last", "100000")
	if sum.Sales < 100 || sum.Sales != sales.Tables[0].Written || sales.Records != sum.Produced {
		t.Errorf("the files of sales have %d rows, and its query makes %+v of %d records", sum.Sales, sales.Tables, sales.Records)
	}
	l.wants(exitIncomplete, []string{"INCOMPLETE", "not checked: the source"}, "audit", "-c", filepath.Join(dir, "twgd.yaml"), "--rows") // the broker has stopped
	l.wants(exitDone, []string{"every offset is accounted for", "(source skipped)"}, "audit", "-c", filepath.Join(dir, "twgd.yaml"), "--rows", "--skip-source")
	l.wants(exitRefused, []string{"is not empty"}, "demo", "--seconds", "1", "--dir", dir)
}

func TestDemoWithRepetitions(t *testing.T) {
	l := newLab(t)
	sum := decode[demoSummary](l, exitDone, "demo", "--seconds", "2", "--repeat", "20", "--dir", filepath.Join(l.dir, "demo"))
	if sum.Repeated < 100 || sum.Dropped > sum.Repeated || sum.Dropped < sum.Repeated/2 || sum.Raw != sum.Produced || sum.Rows != sum.Produced-sum.Dropped {
		t.Errorf("%+v", fmt.Sprint(sum.Produced, sum.Repeated, sum.Dropped, sum.Raw, sum.Rows))
	}
}
