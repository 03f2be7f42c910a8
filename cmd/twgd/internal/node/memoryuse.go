package node

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// memoryMeter measures the memory that the process cannot give back. Resident memory would not do:
// the garbage collector lets it grow to the limit even if little is in use.
type memoryMeter struct {
	limit int64 // 0 is unlimited
	used  atomic.Int64
}

const (
	measureEvery = 500 * time.Millisecond
	staleAfter   = 5 * time.Second // age at which a high measurement of the heap is repeated
)

// fraction returns the part of the limit in use, or 0 without a limit.
func (m *memoryMeter) fraction() float64 {
	if m.limit == 0 {
		return 0
	}
	return float64(m.used.Load()) / float64(m.limit)
}

// run measures until ctx ends. The live heap is known only after a collection, and a throttled node may
// not allocate enough to cause one, so run forces it while the fraction is at least high.
func (m *memoryMeter) run(ctx context.Context, high float64) {
	tick := time.NewTicker(measureEvery)
	defer tick.Stop()
	for seen, collected := int64(0), time.Now(); ; {
		used, cycles := memoryInUse()
		m.used.Store(used)
		if cycles != seen {
			seen, collected = cycles, time.Now()
		} else if m.fraction() >= high && time.Since(collected) >= staleAfter {
			runtime.GC()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// memoryInUse returns the live heap plus all memory outside the heap, and the number of collections.
func memoryInUse() (bytes, cycles int64) {
	s := []metrics.Sample{{Name: "/gc/cycles/total:gc-cycles"}, {Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/unused:bytes"}}
	metrics.Read(s)
	v := func(i int) int64 { return int64(s[i].Value.Uint64()) }
	cycles, live, mapped, heap := v(0), v(1), v(2)-v(3), v(4)+v(5)+v(6)
	return live + max(resident(), mapped) - heap, cycles
}

// resident returns the resident set size, or 0 on systems without /proc.
func resident() int64 {
	var size, pages int64
	statm, _ := os.ReadFile("/proc/self/statm")
	if _, err := fmt.Sscan(string(statm), &size, &pages); err != nil {
		return 0
	}
	return pages * int64(os.Getpagesize())
}

func (n *Node) memoryStatus() *MemoryStatus {
	plan := n.plan.Load()
	if plan == nil || plan.Limit == 0 || n.options.Embedded {
		return nil
	}
	return &MemoryStatus{n.memory.used.Load(), plan.Limit, plan.Scale, plan.Growth}
}

func (m *memoryMeter) register(r prometheus.Registerer) {
	r.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "twg_memory_limit_bytes", Help: "Memory limit of the node; 0 if there is none."},
			func() float64 { return float64(m.limit) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "twg_memory_used_bytes", Help: "Memory in use, excluding garbage."},
			func() float64 { return float64(m.used.Load()) }))
}
