package backlog

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// This file decides which nodes scan the partitions of other nodes. A scan polls the log of every node, so only
// the reporter scans a healthy stream. It holds the idle lease while it finds no backlog, and the other nodes
// scan whenever they do not see that lease. Their agents keep running meanwhile, for their own partitions.

const (
	idleCheckInterval = time.Second     // at which the reporter decides whether to hold the idle lease
	idlePollInterval  = 2 * time.Second // at which other nodes look that lease up
	leaseCallTimeout  = 3 * time.Second
)

func (c *Coordinator) idleLease() string { return "backlog/idle/" + c.opt.Stream }

// Resting reports whether this node has stopped scanning, because the reporter finds no backlog.
func (c *Coordinator) Resting() bool { return c.resting.Load() }

// scan watches the chains in raw until ctx ends.
func (c *Coordinator) scan(ctx context.Context) {
	if c.opt.Scanner != nil {
		c.opt.Scanner.Run(raw.Polling(ctx))
	}
}

// scanWhenNeeded starts and stops the scan of a node that reads a source, until ctx ends.
func (c *Coordinator) scanWhenNeeded(ctx context.Context) {
	for ctx.Err() == nil {
		if c.checkScanNeeded(ctx) {
			c.scanWhileNeeded(ctx)
		}
		_ = retry.Sleep(ctx, idlePollInterval) // the loop ends with ctx
	}
}

// scanWhileNeeded scans until that is no longer needed. The lanes then stop polling the coverage of other nodes'
// partitions.
func (c *Coordinator) scanWhileNeeded(ctx context.Context) {
	scanning, stop := context.WithCancel(ctx)
	defer stop()
	var running sync.WaitGroup
	guard.Go(ctx, &running, func() { c.scan(scanning) })
	for retry.Sleep(ctx, idlePollInterval) == nil {
		if !c.checkScanNeeded(ctx) {
			break
		}
	}
	stop()
	running.Wait()
	owned := c.opt.Raw.Owned() // erasure and retention need their coverage
	for _, k := range c.opt.Sinks {
		k.Lane.DropAdopted(owned)
	}
}

// checkScanNeeded reports whether this node must scan now, and updates c.resting.
func (c *Coordinator) checkScanNeeded(ctx context.Context) bool {
	reports := c.reports.Load()
	helps := c.opt.Recover && !reports && c.sharesAny()
	resting := helps && c.reporterIsIdle(ctx)
	c.resting.Store(resting)
	return reports || helps && !resting
}

// reporterIsIdle reports whether the cluster confirms that the idle lease is held.
func (c *Coordinator) reporterIsIdle(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, leaseCallTimeout)
	defer cancel()
	info, err := c.opt.Leases.Observe(ctx, c.idleLease())
	return err == nil && info.Held
}

// idle reports whether this node knows that no sink has a backlog that other nodes could write.
func (c *Coordinator) idle() bool {
	busy := slices.ContainsFunc(c.opt.Sinks, func(k Sink) bool { return k.Shares && !k.Agent.Idle() })
	return !busy && c.opt.Scanner.Current()
}

// announceIdle holds the idle lease whenever the stream is idle, until ctx ends. Only the reporter calls it.
func (c *Coordinator) announceIdle(ctx context.Context) {
	for retry.Sleep(ctx, idleCheckInterval) == nil {
		if c.idle() {
			c.holdIdleLease(ctx)
		}
	}
}

// holdIdleLease returns when the stream is no longer idle, or the lease is lost or unavailable. Errors need no
// handling, because without the lease all nodes scan.
func (c *Coordinator) holdIdleLease(ctx context.Context) {
	asking, cancel := context.WithTimeout(ctx, leaseCallTimeout)
	defer cancel()
	held, ok, err := c.opt.Leases.Try(asking, c.idleLease(), reporterTTL)
	if err != nil || !ok {
		return
	}
	for held.Context().Err() == nil && c.idle() {
		if retry.Sleep(ctx, idleCheckInterval) != nil {
			break
		}
	}
	releasing, stop := context.WithTimeout(context.WithoutCancel(ctx), leaseCallTimeout)
	defer stop()
	_ = held.Release(releasing) // if this fails, the lease expires
}
