package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// This file has what differs for an ordered sink, which takes the offsets of a partition only in sequence. Agents cannot
// share a partition then, so each borrows a whole one from its owner, under one lease, and writes its windows in order.
// The owner's lane skips a partition while it is borrowed. The lease only avoids duplicate work: the sink drops offsets
// that it has, and refuses a load that starts after its own offset.

// Borrowed reports whether an agent is writing the backlog of a partition. It is false if the cluster does not answer.
func (a *Agent) Borrowed(ctx context.Context, p record.Partition) bool {
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	info, err := a.opt.Leases.Observe(ctx, windowLeasePrefix+a.partitionClaim(p))
	return err == nil && info.Held
}

func (a *Agent) partitionClaim(p record.Partition) string {
	return fmt.Sprintf("recovery/%s/%s/%s", a.opt.Stream, a.opt.Lane.Name(), p.Path())
}

// inSequence returns the windows that agents may write, a partition after the other. It starts with the partition that
// this agent has written last, and orders the others differently for each agent.
func (a *Agent) inSequence(f found, chains map[record.Partition]record.Span) (due, supposed []window) {
	lendable := lendable(firsts(slices.Concat(f.due, f.supposed)), a.opt.Owners())
	leftToOwner := func(w window) bool {
		// Only the owner's lane can start a partition after offsets that raw no longer has.
		covered, known := a.opt.Lane.Coverage(w.p)
		return !lendable[w.p] || known && covered.ContiguousFrom(0) < chains[w.p].From
	}
	rank := map[record.Partition]uint64{}
	for p := range lendable {
		rank[p] = weight(p.Path(), a.opt.Node) | 1
	}
	rank[a.borrowed] = 0
	due = slices.DeleteFunc(f.due, leftToOwner)
	slices.SortFunc(due, func(v, w window) int {
		return cmp.Or(cmp.Compare(rank[v.p], rank[w.p]), v.p.Compare(w.p), cmp.Compare(v.s.From, w.s.From))
	})
	return due, slices.DeleteFunc(f.supposed, leftToOwner)
}

// lendable returns the partitions of some windows, except the lowest of each owner. That one stays with the owner's
// lane, which would otherwise be left without work.
func lendable(behind []window, owners map[record.Partition]string) map[record.Partition]bool {
	slices.SortFunc(behind, func(v, w window) int { return v.p.Compare(w.p) })
	out, busy := map[record.Partition]bool{}, map[string]bool{}
	for _, w := range behind {
		owner := owners[w.p]
		if busy[owner] {
			out[w.p] = true
		}
		busy[owner] = true
	}
	return out
}
