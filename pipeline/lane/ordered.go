package lane

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// WriteOnly reports whether the sink's coverage exists only as notes beside raw.
func (l *Lane) WriteOnly() bool { return l.opt.WriteOnly }

// InOrder reports whether the sink gets each partition in offset order, and only from the partition's owner.
func (l *Lane) InOrder() bool { return l.opt.WriteOnly || l.opt.Ordered }

// overtakes reports whether a sink that is fed in order must not get an entry yet, because earlier rows of
// its partition were released after it was queued. All entries of the partition are then dropped, and the
// reader fetches them again in order.
func (l *Lane) overtakes(e *entry, now time.Time) bool {
	if !l.InOrder() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p := e.Batch.Partition
	if g := l.mu.progress[p]; g == nil || g == e.progress && g.era == e.era {
		return false
	}
	l.dropEntries(func(queued *entry) bool { return queued.Batch.Partition == p })
	l.rewind(p, false, now)
	return true
}

// extendToZero makes a slice at raw's first offset start at 0, because the coverage of an ordered sink has
// no holes and raw will never have the earlier offsets. It does not claim offsets that the sink is known to have, so
// that a table which was dropped since then refuses the commit, and its loss is noticed.
func (l *Lane) extendToZero(j *job) {
	if !l.opt.Ordered {
		return
	}
	p, from := j.rows.Partition, j.rows.Span.From
	l.mu.Lock()
	first := j.entry.progress != nil && from <= j.entry.progress.raw.From
	next := l.coverageOf(p).set.ContiguousFrom(0)
	l.mu.Unlock()
	if !first || next >= from {
		return
	}
	if next > 0 {
		l.opt.Log.Warn("the sink continues after offsets that are no longer in "+l.origin(), "sink", l.opt.Name, "partition", p.String(),
			"offsets", record.Span{From: next, To: from}.String())
	}
	extended := *j.rows // other lanes share the batch
	extended.Span.From = 0
	j.rows = &extended
}

// end is where a load's rows of one partition end.
type end struct {
	next     int64     // the offset that must follow
	progress *progress // remains valid after the partition is revoked
}

// follows reports whether a load may take offsets of p that start at from. A sink that is fed in order
// sees only the load's spans, so it could not detect rows that are out of order inside them.
func (ld *load) follows(p record.Partition, from int64) bool {
	last, has := ld.ends[p]
	return !has || last.next == from
}

// checkSequence refuses a load of a sequenced sink that lacks earlier offsets of raw. Unlike an ordered sink,
// it would take the load, and then drop the earlier rows as repeats.
func (l *Lane) checkSequence(ld *load) error {
	if !l.opt.WriteOnly || !l.opt.Sink.Traits().Sequenced {
		return nil
	}
	spans := ld.sink.Spans()
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, last := range ld.ends {
		var needed record.SpanSet
		if g := cmp.Or(l.mu.progress[p], last.progress); g != nil && g.raw.From < last.next {
			needed.Add(record.Span{From: g.raw.From, To: last.next})
		}
		needed = needed.Difference(l.coverageOf(p).set)
		if needed = needed.Difference(spans[p]); needed.Len() > 0 {
			return &sinks.Error{Kind: sinks.Fenced, Reason: fmt.Sprintf("the sink must get offsets %v of %v first", needed, p)}
		}
	}
	return nil
}

// withInherited adds what sinks.Inherited returns for the partitions of a load.
func (l *Lane) withInherited(ctx context.Context, ld *load) context.Context {
	if !l.opt.WriteOnly || !l.opt.Sink.Traits().Sequenced {
		return ctx
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	ends := map[record.Partition]int64{}
	for p, last := range ld.ends {
		if last.progress != nil {
			ends[p] = last.progress.taken
		}
	}
	return sinks.WithInherited(ctx, ends)
}

// reorder handles a load that a sink which is fed in order has refused as Fenced. Later loads are dropped
// with it, so that they cannot overtake its rows. An ordered sink is asked again where to continue.
func (l *Lane) reorder(ld *load, now time.Time) {
	if l.opt.Ordered {
		l.mu.Lock()
		for p := range ld.sink.Spans() {
			if g := l.mu.progress[p]; g != nil {
				c := l.coverageOf(p)
				c.overtake()
				c.known, g.behind, l.mu.assigned = false, true, true
			}
		}
		l.mu.Unlock()
	}
	l.requeue(ld)
	l.returnToRaw(ld.unit, now)
}

// CheckReplay returns why an operator cannot have offsets written to the sink again, or nil.
func (l *Lane) CheckReplay() error {
	if l.opt.Ordered && !l.opt.Sink.Traits().Replays {
		return fmt.Errorf("sink %s takes each offset once and in order, so it cannot recover a range; "+
			"to write all of raw again, add a second sink with another destination, and run `twgd apply`", l.opt.Name)
	}
	if paused, _ := l.Paused(); paused {
		return ErrPaused
	}
	return nil
}
