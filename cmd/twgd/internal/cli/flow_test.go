package cli

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/pipeline"
)

func TestSizesFollowTheMemoryLimit(t *testing.T) {
	l := newLab(t)
	file := l.config("one", "", ", queue: 4GiB")
	l.edited(file, "id: one", "id: one, memory_limit: 1GiB, flow: {warm_up: 0s}")
	const sum = "budgets 64 MiB + sink queues 4096 MiB + quarantine 64 MiB + dedup 0 MiB = 4224 MiB"
	l.wants(exit.Done, []string{sum, "limit of 1024 MiB"}, "validate", "-c", file)
	l.start(file)
	l.until("the budget is scaled", func() bool { return l.status().Budget>>20 == 6 })
	l.wants(exit.Done, []string{"of 1024 MiB; budgets and queues are scaled to 10.", "configured sizes do not fit", "bottleneck: none; flow control: normal"}, "status", "--all", "-c", file)
	_, metrics := l.get("/metrics")
	for _, want := range []string{"twg_memory_limit_bytes 1.073741824e+09", `twg_bottleneck{sink="",stage="source",stream="orders"} 1`, `twg_ingest_pressure{stream="orders"} 0`} {
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("/metrics lacks %s", want)
		}
	}
	l.edited(file, "queue: 4GiB", "queue: 4MiB")
	l.wants(exit.Done, nil, "reload", "-c", file)
	l.until("the budget is restored", func() bool { return l.status().Budget == 64<<20 })
}

func TestInvalidFlowSettings(t *testing.T) {
	l := newLab(t)
	for setting, want := range map[string]string{
		"memory_limit: 512KiB":         "at least 128MiB",
		"flow: {memory_critical: 0.5}": "at most memory_critical (0.5)",
		"flow: {buffers_empty: 0.8}":   "at most buffers_degraded (0.7)",
		"flow: {memory_degraded: 80}":  "node.flow.memory_degraded",
		"flow: {stuck_after: 0s}":      "node.flow.stuck_after",
	} {
		file := l.config("one", "", "")
		l.edited(file, "id: one", "id: one, "+setting)
		if _, err := standard.loadConfig(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", setting, err, want)
		}
	}
}

func TestStuckStreamFailsTheNode(t *testing.T) {
	l := newLab(t)
	cfg, err := standard.loadConfig(l.config("one", "", ""))
	l.must(err)
	var exitStuck func(error)
	n, err := node.New(cfg, node.Options{Log: l.log, AdjustStreams: func(o *pipeline.Options) { exitStuck = o.Flow.Exit }})
	l.must(err)
	stuck := errors.New("stuck")
	exitStuck(stuck)
	if err := n.Run(t.Context()); !errors.Is(err, stuck) || report(io.Discard, err) != exit.Failed {
		t.Errorf("the node ended with %v", err)
	}
}
