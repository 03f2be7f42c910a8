package pipeline_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
)

// onFleets runs f for a table and for files.
func onFleets(t *testing.T, nodes int, f func(c *countedFleet, nodes int)) {
	for _, sink := range []string{"table", "files"} {
		t.Run(sink, func(t *testing.T) {
			onFleet(t, sink == "files", func(c *countedFleet) { f(c, nodes) })
		})
	}
}

// settle waits until new nodes have watched the partitions for long enough.
func (c *countedFleet) settle() { c.pass(fleetMargin + 40*time.Second) }

// scanning returns the numbers of the nodes that list each log of another node at least four times in the next
// minute. The node that deletes old logs lists them less often.
func (c *countedFleet) scanning() (nodes []int) {
	all := c.measure(time.Minute)
	c.Logf("requests and listings of logs in a minute: %v", all)
	for i, n := range all {
		if n.listings >= 4*int64(len(all)-1) {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

func (c *countedFleet) onlyScans(node int) {
	c.Helper()
	if got := c.scanning(); len(got) != 1 || got[0] != node {
		c.Errorf("nodes %v scan, want only %d", got, node)
	}
}

func (c *countedFleet) allScan() {
	c.Helper()
	if got := c.scanning(); len(got) != len(c.nodes) {
		c.Errorf("only nodes %v scan", got)
	}
}

// awaitRows returns how long it takes until the sink has each record of a node's partitions before an offset once.
func (c *countedFleet) awaitRows(n *fleetNode, next int64) time.Duration {
	c.Helper()
	complete := func() bool {
		for _, p := range n.partitions {
			rows := c.table.Rows(p)
			for offset := range next {
				if pipetest.Present(offset) && rows[offset] != 1 {
					return false
				}
			}
		}
		return true
	}
	began := time.Now()
	for !complete() {
		if time.Since(began) > 10*time.Minute {
			c.Fatalf("the sink lacks rows of %v before offset %d", n.partitions, next)
		}
		c.pass(time.Second)
	}
	c.Logf("the rows arrived after %v", time.Since(began))
	return time.Since(began)
}

func TestRequestsPerNodeDoNotGrowWithTheFleet_Slow(t *testing.T) {
	for _, files := range []bool{false, true} {
		mean := map[int]float64{}
		for _, nodes := range []int{3, 12} {
			onFleet(t, files, func(c *countedFleet) {
				c.grow(nodes)
				c.settle()
				all := c.measure(time.Minute)
				t.Logf("files %v: requests and listings of logs in a minute: %v", files, all)
				for _, n := range all {
					mean[nodes] += float64(n.requests) / float64(nodes)
				}
				c.onlyScans(0)
			})
		}
		if mean[12] > 1.5*mean[3] {
			t.Errorf("files %v: the requests per node, by the number of nodes, are %v", files, mean)
		}
	}
}

func TestNodeThatJoinsAHealthyFleetDoesNotScan(t *testing.T) {
	onFleets(t, 2, func(c *countedFleet, nodes int) {
		c.grow(nodes)
		c.pass(10 * time.Second)
		n := c.join()
		c.join() // the newest node lists the logs to delete old ones
		c.pass(fleetMargin)
		c.Logf("%d requests, %d listings of logs", n.requests.Load(), n.listings.Load())
		if got := n.listings.Load(); got > 3 {
			c.Errorf("the new node has listed logs %d times", got)
		}
	})
}

func TestAllNodesScanUnderAnOlderReporter_Slow(t *testing.T) {
	onFleets(t, 3, allNodesScanUnderAnOlderReporter)
}

func allNodesScanUnderAnOlderReporter(c *countedFleet, nodes int) {
	older, err := c.leaseClient("older", new(atomic.Bool)).Acquire(c.Context(), "backlog/stream/s", 10*time.Second)
	c.must(err)
	c.grow(nodes)
	c.settle()
	c.allScan()
	c.must(older.Release(c.Context()))
	c.pass(10 * time.Second)
	c.onlyScans(0)
}

func TestAllNodesScanWithoutAQuorum_Slow(t *testing.T) {
	onFleets(t, 3, allNodesScanWithoutAQuorum)
}

func allNodesScanWithoutAQuorum(c *countedFleet, nodes int) {
	c.grow(nodes)
	c.pass(10 * time.Second)
	for _, n := range c.nodes {
		n.noQuorum.Store(true)
	}
	c.settle()
	c.allScan()
	for _, n := range c.nodes {
		n.noQuorum.Store(false)
	}
	c.pass(30 * time.Second)
	if got := c.scanning(); len(got) != 1 {
		c.Errorf("with a quorum again, nodes %v scan", got)
	}
}

func TestOthersScanIfTheReporterCannotListTheBucket(t *testing.T) {
	onFleets(t, 3, func(c *countedFleet, nodes int) {
		c.grow(nodes)
		c.pass(10 * time.Second)
		c.nodes[0].idle.Store(true)
		c.nodes[0].noBucket.Store(true)
		c.pass(time.Minute)
		if got := c.scanning(); !slices.Contains(got, 1) || !slices.Contains(got, 2) {
			c.Errorf("only nodes %v scan", got)
		}
		c.nodes[0].noBucket.Store(false)
	})
}

func onlyIngests(o *pipeline.Options) { o.Recover = false }

func TestOthersFillTheBacklogThatTheReporterFinds_Slow(t *testing.T) {
	onFleets(t, 3, othersFillTheBacklogThatTheReporterFinds)
}

// The reporter fills nothing, so the rows arrive only if it makes the other nodes scan.
func othersFillTheBacklogThatTheReporterFinds(c *countedFleet, nodes int) {
	c.join(onlyIngests)
	c.grow(nodes - 1)
	c.settle()
	stuck := c.nodes[nodes-1]
	stuck.noSink.Store(true)
	c.pass(5 * time.Second)
	if took := c.awaitRows(stuck, stuck.next.Load()); took > fleetMargin+30*time.Second {
		c.Errorf("the backlog was filled after %v", took)
	}
	stuck.noSink.Store(false)
	c.pass(3 * time.Minute)
	c.onlyScans(0)
}

func TestOthersFillThePartitionsOfAVanishedNode_Slow(t *testing.T) {
	onFleets(t, 3, othersFillThePartitionsOfAVanishedNode)
}

// The cluster has no verdict on the node, and no source reassigns its partitions.
func othersFillThePartitionsOfAVanishedNode(c *countedFleet, nodes int) {
	c.join(onlyIngests)
	c.grow(nodes - 1)
	c.settle()
	gone := c.nodes[nodes-1]
	gone.noSink.Store(true)
	c.pass(7 * time.Second)
	gone.idle.Store(true)
	go gone.stop()
	limit := fleetMargin + 30*time.Second
	if c.table.Files { // the owner must also have been quiet
		limit += fleetMargin
	}
	if took := c.awaitRows(gone, gone.next.Load()); took > limit {
		c.Errorf("the partitions were filled after %v", took)
	}
}

func TestOwnerFillsItsBacklogWithoutWaitingForTheReporter(t *testing.T) {
	onFleets(t, 1, func(c *countedFleet, _ int) {
		reporter := c.leaseClient("unaware", new(atomic.Bool))
		for _, name := range []string{"backlog/stream/s", "backlog/idle/s"} {
			_, err := reporter.Acquire(c.Context(), name, 10*time.Second)
			c.must(err)
		}
		owner := c.join()
		owner.noSink.Store(true)
		c.pass(3 * fleetDeadline)
		owner.noSink.Store(false)
		if took := c.awaitRows(owner, owner.next.Load()); took > time.Minute {
			c.Errorf("the backlog was filled after %v", took)
		}
	})
}

func TestNodeThatDoesNotScanReplaysAllPartitions(t *testing.T) {
	onFleet(t, false, func(c *countedFleet) {
		c.grow(3)
		c.pass(time.Minute)
		for _, n := range c.nodes {
			for _, p := range n.partitions {
				c.table.Forget(p, record.Span{To: 7})
			}
		}
		result, err := c.nodes[2].Replay(c.Context(), pipeline.ReplayRequest{Sink: "t", To: 7}, func(pipeline.ReplayProgress) {})
		if err != nil || result.Partitions != 6 || result.Rows != 6*6 {
			t.Errorf("the replay has written %+v, %v, want 6 rows of each of 6 partitions", result, err)
		}
	})
}

func TestNoNodeScansForASinkThatOnlyOwnersWrite(t *testing.T) {
	onFleet(t, false, func(c *countedFleet) {
		c.ordered = true
		c.grow(3)
		c.settle()
		if got := c.scanning(); len(got) > 0 {
			t.Errorf("nodes %v scan", got)
		}
	})
}
