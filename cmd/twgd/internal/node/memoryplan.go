package cli

import (
	"math"
	"runtime/debug"

	"github.com/stream-arrow/twgd/internal/flow"
	"github.com/stream-arrow/twgd/internal/readmem"
)

// goMemLimit is GOMEMLIMIT as the runtime parsed it, or math.MaxInt64.
var goMemLimit = debug.SetMemoryLimit(-1)

// memoryLimit returns the lowest of node.memory_limit, the cgroup's limit and GOMEMLIMIT, or 0 if none
// is set. root is the root of the file system.
func memoryLimit(n *Node, root string) (least int64) {
	for _, limit := range []int64{int64(n.MemoryLimit), cgroupLimit(root), goMemLimit} {
		if limit > 0 && limit < math.MaxInt64 && (least == 0 || limit < least) {
			least = limit
		}
	}
	return least
}

// demand sums the configured sizes.
func (c *Config) demand() flow.Demand {
	d := flow.Demand{Streams: len(c.Streams), Dedup: remembering(c)}
	for i := range c.Streams {
		s := &c.Streams[i]
		if c.Node.Mode != modeRecovery {
			d.Budgets += int64(s.Budget)
		}
		if len(s.Sinks) > 0 {
			d.Quarantines += int64(s.Quarantine.Budget)
		}
		if len(s.Sinks) > 0 && s.Quarantine.Options != nil { // the topic has a queue of its own
			d.Quarantines += int64(s.Quarantine.Budget)
		}
		for j := range s.Sinks {
			d.Sinks++
			d.Queues += int64(s.Sinks[j].Queue)
		}
	}
	return d
}

// planMemory divides the node's memory limit among the streams of cfg.
func (n *node) planMemory(cfg *Config) {
	plan := cfg.demand().Fit(n.memory.limit)
	if was := n.plan.Swap(&plan); plan.Warning() != "" && (was == nil || *was != plan) {
		n.log.Warn("configured sizes do not fit the memory limit", "reason", plan.Warning())
	}
	n.streams.setScale(plan.Scale)
	readmem.SetProcess(plan.Limit, plan.Spare())
}
