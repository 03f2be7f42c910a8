package lane

import (
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// Fill makes the lane write a partition from raw into its sink, now and as it grows. A process calls it at each
// assignment, because another owner may have written meanwhile. The lane asks the sink for its coverage first.
func (l *Lane) Fill(p record.Partition, raw record.Span) {
	if l.opt.Table != nil {
		l.opt.Table.Forget(p)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.coverageOf(p)
	c.live = true
	c.known = false
	c.overtake()
	l.mu.assigned = true
	needsCoverage := l.opt.Ranges != nil || l.InOrder() || l.opt.Admit != nil || l.opt.Reconcile != nil
	l.mu.progress[p] = newProgress(raw, l.independentTable(p.Topic), needsCoverage)
	wake(l.wake)
}

// Partitions returns those that the lane fills.
func (l *Lane) Partitions() []record.Partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.mu.progress))
}

// fills reports whether the lane fills p. The mutex is held.
func (l *Lane) fills(p record.Partition) bool { return l.mu.progress[p] != nil }

// Extend reports that raw has grown in a partition that this process does not read. The lane starts to fill the
// partition if necessary.
func (l *Lane) Extend(p record.Partition, raw record.Span) {
	l.mu.Lock()
	g := l.mu.progress[p]
	if g != nil && raw.To > g.raw.To {
		g.raw.To, g.taken = raw.To, raw.To
		l.review(p)
	}
	l.mu.Unlock()
	if g == nil {
		l.Fill(p, raw)
	}
}

// Adopt makes the lane track the coverage of a partition that it does not fill. Recovery needs that.
func (l *Lane) Adopt(p record.Partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.coverageOf(p); !c.live {
		c.live, l.mu.assigned = true, true
		wake(l.wake)
	}
}

// DropAdopted undoes Adopt for all partitions that the lane does not fill, except for those in keep. Their coverage
// is no longer polled, and is read again if they are adopted later.
func (l *Lane) DropAdopted(keep map[record.Partition]record.Span) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, c := range l.mu.coverage {
		if _, kept := keep[p]; kept || !c.live || l.fills(p) {
			continue
		}
		c.live = false
		c.known = false
		c.overtake()
	}
	l.wakePutters() // Await tracks its partition again
}

// Revoked ends the work on a partition. Loads with its rows are closed early, so that its next owner
// finds them in the sink.
func (l *Lane) Revoked(p record.Partition) {
	if l.values.first != nil {
		l.values.first.Release(p)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.coverage[p]; c != nil {
		c.live = false
	}
	delete(l.mu.progress, p)
	l.mu.flush[p] = l.mu.offered
	wake(l.wake)
	l.reads.notify()
}
