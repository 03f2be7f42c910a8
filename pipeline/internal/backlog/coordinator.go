// Package backlog decides what one node does for the backlog of a stream: which recovery agents it runs, whether it
// reports the backlog, and when it scans raw for the partitions of other nodes. Package recovery has the agents and the
// scanner.
package backlog

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/internal/rejectlog"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Options has the dependencies of a Coordinator.
type Options struct {
	Stream  string
	Raw     *raw.Store
	Scanner *recovery.Scanner // nil if recovery covers only the assigned partitions
	Sinks   []Sink
	Leases  *lease.Client // elects the reporter, and has the idle lease
	Metrics *recovery.Metrics

	Shared      bool // other nodes recover too, under leases that they share
	Ingest      bool // this node reads the source
	Recover     bool // this node may write the backlog of other nodes
	HideRejects bool // the rejects that the agents find stay out of the quarantine
}

// Sink is the lane and the recovery agent of one sink. Unless Shares or Lends is set, only the owner of a partition
// writes its backlog.
type Sink struct {
	Lane   *lane.Lane
	Agent  *recovery.Agent
	Shares bool // all nodes write windows of the backlog
	Lends  bool // recovery nodes may borrow whole partitions from their owners
}

// Coordinator runs the scanner and the agents of one stream on one node. Run may be called once, and Resting at any time.
type Coordinator struct {
	opt     Options
	reports atomic.Bool // this node is elected to report the backlog
	resting atomic.Bool // this node does not scan, because the reporter finds no backlog
}

// New does no I/O.
func New(opt Options) *Coordinator { return &Coordinator{opt: opt} }

// ReporterLease returns the name of the lease that elects the node which reports a stream's backlog.
func ReporterLease(stream string) string { return "backlog/stream/" + stream }

// reporterTTL is how long the node that reports the backlog keeps this role after it has stopped
// answering.
const reporterTTL = 10 * time.Second

// Run runs the agents until ctx ends, if this node recovers. While the node is elected, it also
// reports the stream's backlog. A node that is alone has no agents: its lanes fill everything.
func (c *Coordinator) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	if !c.opt.Shared || !c.opt.Ingest { // a recovery node has no partitions other than those that it scans
		guard.Go(ctx, &running, func() { c.scan(ctx) })
	} else if c.usesRecovery() {
		guard.Go(ctx, &running, func() { c.scanWhenNeeded(ctx) })
	}
	if !c.opt.Shared {
		return
	}
	for _, k := range c.opt.Sinks {
		if c.recovers(k) {
			guard.Go(ctx, &running, func() { k.Agent.Run(rejectlog.WithReplay(ctx, rejectlog.Replay{Hide: c.opt.HideRejects})) })
		}
	}
	election := c.opt.Leases.Elect(ReporterLease(c.opt.Stream), reporterTTL)
	_ = election.Run(ctx, func(ctx context.Context, _ uint64) { c.reportBacklog(ctx) })
}

// usesRecovery reports whether other nodes than a partition's owner may write some sink.
func (c *Coordinator) usesRecovery() bool {
	return slices.ContainsFunc(c.opt.Sinks, func(k Sink) bool { return k.Shares || k.Lends })
}

// sharesAny reports whether all nodes write the backlog of some sink.
func (c *Coordinator) sharesAny() bool {
	return slices.ContainsFunc(c.opt.Sinks, func(k Sink) bool { return k.Shares })
}

// recovers reports whether this node writes windows of a sink. A node that reads a source borrows no partitions,
// because it has its own.
func (c *Coordinator) recovers(k Sink) bool {
	return c.opt.Recover && (k.Shares || k.Lends && !c.opt.Ingest)
}

// reportBacklog reports the stream's backlog. Only the elected node does. It looks for gaps even if it does
// not recover, because an autoscaler starts recovery nodes only when it sees a backlog.
func (c *Coordinator) reportBacklog(ctx context.Context) {
	c.reports.Store(true)
	defer c.reports.Store(false)
	var reporting sync.WaitGroup
	defer reporting.Wait()
	for _, k := range c.opt.Sinks {
		if !k.Shares && !k.Lends {
			guard.Go(ctx, &reporting, func() { c.opt.Metrics.ReportEmpty(ctx, c.opt.Stream, k.Lane.Name()) })
			continue
		}
		guard.Go(ctx, &reporting, func() { k.Agent.ReportBacklog(ctx) })
		if !c.recovers(k) {
			guard.Go(ctx, &reporting, func() { k.Agent.Watch(ctx) })
		}
	}
	if c.sharesAny() {
		c.announceIdle(ctx)
	}
	<-ctx.Done() // even without agents, or the nodes would hand the role around
}
