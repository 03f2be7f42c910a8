package adoption

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/process/liveness"
	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Adopted is a partition that this node owns and no source reads.
type Adopted struct {
	Partition record.Partition
	Raw       record.Span
	Pending   bool // a sink lacks some of it, or has not answered yet
}

// Adopted lists the adopted partitions in order. It does no I/O.
func (w *Watcher) Adopted() (out []Adopted) {
	w.mu.Lock()
	adopted := w.adopted
	w.mu.Unlock()
	if len(adopted) == 0 {
		return nil
	}
	owned := w.opt.Raw.Owned()
	for _, p := range slices.SortedFunc(maps.Keys(adopted), record.Partition.Compare) {
		span, ours := owned[p]
		a := Adopted{Partition: p, Raw: span}
		for _, l := range w.opt.Lanes {
			_, filled := l.Filled(p) // not after the source has read it and given it up again
			missing, known := l.Lacks(p, span)
			ours, a.Pending = ours && filled, a.Pending || !known || len(missing) > 0
		}
		if ours {
			out = append(out, a)
		}
	}
	return out
}

// Unexamined reports whether nobody may be counting the backlog of some partitions, because this node has just started and
// waits to see whether their owners are quiet. Those are its earlier processes or, without a cluster, any others. It does no I/O.
func (w *Watcher) Unexamined() bool {
	w.mu.Lock()
	examined := w.examined
	w.mu.Unlock()
	if examined || !w.opt.Ingest || w.opt.Once {
		return false
	}
	holders, _ := w.opt.Raw.Holders()
	return slices.ContainsFunc(holders, func(h raw.Holder) bool { return !h.Ours && (h.Node == w.opt.Node || w.opt.Readable != nil) })
}

// firstFill limits AwaitExamined.
const firstFill = time.Minute

// AwaitExamined waits while Unexamined is true, and then until the partitions that were adopted meanwhile are filled.
// An audit before that would take their missing rows for damage, or for a backlog that the status reports.
func (w *Watcher) AwaitExamined(ctx context.Context) {
	if !w.Unexamined() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, firstFill)
	defer cancel()
	isPending := func(a Adopted) bool { return a.Pending }
	for ctx.Err() == nil && (w.Unexamined() || slices.ContainsFunc(w.Adopted(), isPending)) {
		_ = retry.Sleep(ctx, time.Second) // the loop sees the error
	}
}

// Orphan is a partition whose owner does not account for it.
type Orphan struct {
	Partition record.Partition
	Node      string    // of its owner
	Since     time.Time // the verdict on that node, or its later claim of the partition; zero if unknown
}

// Orphans lists the partitions for whose holder orphaned returns true, by the owner table as it was last
// read. gone says whether the cluster counts the holder as failed or left.
func (w *Watcher) Orphans(orphaned func(h raw.Holder, gone bool) bool) (out []Orphan) {
	holders, _ := w.opt.Raw.Holders()
	w.mu.Lock()
	looked, comebacks := w.entry, w.comebacks
	w.mu.Unlock()
	for _, h := range holders {
		v := w.opt.Peers.Of(h.Node)
		since := v.Since
		if c, ok := comebacks.of(h, v); ok {
			since = c.seen
		} else if h.Entry > looked { // the claim may be later than the verdict
			since = time.Time{}
		}
		if orphaned(h, v.Gone() && h.Node != w.opt.Node) {
			out = append(out, Orphan{h.Partition, h.Node, since})
		}
	}
	slices.SortFunc(out, func(a, b Orphan) int { return a.Partition.Compare(b.Partition) })
	return out
}

// Current reports whether the owner table was read after the cluster's latest verdict, so that it has
// all partitions of the nodes that are gone.
func (w *Watcher) Current() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-w.unchecked:
		return false
	default:
		return w.unchecked != nil && w.opt.Peers.Of(w.opt.Node).State == liveness.Alive
	}
}
