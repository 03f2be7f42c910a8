package node

import (
	"math"
	"runtime/debug"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/process/readmem"
)

// goMemLimit is GOMEMLIMIT as the runtime parsed it, or math.MaxInt64.
var goMemLimit = debug.SetMemoryLimit(-1)

// memoryLimit returns the lowest of node.memory_limit, the cgroup's limit and GOMEMLIMIT, or 0 if none
// is set. root is the root of the file system.
func memoryLimit(n *nodeconfig.Node, root string) (least int64) {
	for _, limit := range []int64{int64(n.MemoryLimit), cgroupLimit(root), goMemLimit} {
		if limit > 0 && limit < math.MaxInt64 && (least == 0 || limit < least) {
			least = limit
		}
	}
	return least
}

// planMemory divides the node's memory limit among the streams of cfg.
func (n *Node) planMemory(cfg *nodeconfig.Config) {
	plan := cfg.Demand().Fit(n.memory.limit)
	if was := n.plan.Swap(&plan); plan.Warning() != "" && (was == nil || *was != plan) {
		n.log.Warn("configured sizes do not fit the memory limit", "reason", plan.Warning())
	}
	n.streams.setScale(plan.Scale * plan.Growth)
	if !n.options.Embedded {
		readmem.SetProcess(plan.Limit, plan.Spare())
	}
}
