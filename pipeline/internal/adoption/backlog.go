package adoption

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// Backlog counts, by sink, the offsets of partitions that a sink is not known to have. It uses the
// coverage that their owners noted in raw, so the count may be too high, but never too low.
func (w *Watcher) Backlog(ctx context.Context, orphans []Orphan) (map[string]int64, error) {
	behind := map[string]int64{}
	for _, o := range orphans {
		if err := w.count(ctx, o.Partition, w.noted, behind); err != nil {
			return nil, err
		}
	}
	return behind, nil
}

// Lacking is Backlog for one partition, except that it asks the tables. It leaves out the sinks that lack nothing.
func (w *Watcher) Lacking(ctx context.Context, p record.Partition) (map[string]int64, error) {
	behind := map[string]int64{}
	if err := w.count(ctx, p, w.recorded, behind); err != nil {
		return nil, err
	}
	return behind, nil
}

// coverageReader returns a sink's coverage of a partition that its lane does not fill.
type coverageReader func(context.Context, *lane.Lane, record.Partition) (record.SpanSet, error)

// count adds raw's offsets of p that a sink does not cover to that sink's number in behind.
func (w *Watcher) count(ctx context.Context, p record.Partition, coverage coverageReader, behind map[string]int64) error {
	head, err := w.opt.Raw.RecentHead(ctx, p)
	if err != nil {
		return err
	}
	stored := record.Span{From: head.Genesis, To: head.Next}
	for _, l := range w.opt.Lanes {
		has, err := coverage(ctx, l, p)
		if err != nil {
			return err
		}
		if n := stored.Len() - has.Within(stored).Len(); n > 0 {
			behind[l.Name()] += n
		}
	}
	return nil
}

// recorded asks a sink that keeps its own coverage, and raw for any other.
func (w *Watcher) recorded(ctx context.Context, l *lane.Lane, p record.Partition) (record.SpanSet, error) {
	if l.WriteOnly() || l.Ranges() != nil {
		return w.noted(ctx, l, p)
	}
	return l.Recorded(ctx, p)
}

// noted returns the coverage that raw or the lane knows.
func (w *Watcher) noted(ctx context.Context, l *lane.Lane, p record.Partition) (record.SpanSet, error) {
	has, _ := l.Coverage(p)
	if l.Ranges() != nil {
		state, err := l.Ranges().State(ctx, p)
		has.Union(state.Covered)
		return has, err
	}
	noted, err := w.opt.Raw.NotedCoverage(ctx, p, l.Name())
	has.Union(noted)
	return has, err
}

// Stranded is a partition whose records a sink lacks, while its owner is a standalone node that stores nothing. That
// node has probably stopped, but only its missed heartbeats can show it.
type Stranded struct {
	Partition record.Partition
	Node      string           // of its owner
	Lacking   map[string]int64 // offsets by sink
	Err       error            // why they could not be checked
}

// Stranded lists the stranded partitions in order. It does no I/O, and needs Options.Readable.
func (w *Watcher) Stranded() []Stranded {
	w.mu.Lock()
	stranded := w.stranded
	w.mu.Unlock()
	if len(stranded) == 0 {
		return nil
	}
	owned := w.opt.Raw.Owned()
	return slices.DeleteFunc(slices.Clone(stranded), func(s Stranded) bool {
		_, ours := owned[s.Partition]
		return ours
	})
}

// neighbor is what a standalone node knows about a partition of another node.
type neighbor struct {
	pulse
	lacking map[string]int64 // as counted at this pulse; nil if it was not
}

// findStranded counts the backlog of the partitions that a standalone node leaves to a quiet owner. An owner notes each
// commit in raw, so a count holds until the pulse changes.
func (r *run) findStranded(ctx context.Context, holders []raw.Holder) {
	if r.opt.Readable == nil {
		return
	}
	var stranded []Stranded
	before := r.neighbors
	r.neighbors = map[raw.Holder]neighbor{}
	for _, h := range holders {
		if h.Ours || r.judge.decide(h) != leave {
			continue
		}
		n, known := before[h]
		if known && time.Since(n.since) < quietFor { // another reading could not show it as quiet
			r.neighbors[h] = n
			continue
		}
		now, err := r.pulse(ctx, h, n.pulse)
		if now != n.pulse {
			n = neighbor{pulse: now}
		} else if n.lacking == nil && err == nil {
			n.lacking, err = r.Lacking(ctx, h.Partition)
		}
		r.neighbors[h] = n
		if err != nil || len(n.lacking) > 0 {
			stranded = append(stranded, Stranded{Partition: h.Partition, Node: h.Node, Lacking: n.lacking, Err: err})
		}
	}
	slices.SortFunc(stranded, func(a, b Stranded) int { return a.Partition.Compare(b.Partition) })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stranded = stranded
}

// inherited returns the holders of the stranded partitions that are to be adopted: no node needs them for reading, and
// they were claimed before this process started.
func (r *run) inherited(ctx context.Context) (due []raw.Holder) {
	for h, n := range r.neighbors {
		if len(n.lacking) > 0 && r.judge.predates(h) {
			due = append(due, h)
		}
	}
	if len(due) == 0 {
		return nil
	}
	readable := r.opt.Readable(ctx)
	return slices.DeleteFunc(due, func(h raw.Holder) bool { return readable(h.Partition) })
}

// reviewStranded ends the report about an owner that has stored something since, as one does that only waited for its roll age.
func (r *run) reviewStranded(ctx context.Context) {
	if len(r.stranded) > 0 {
		holders, _ := r.opt.Raw.Holders()
		r.findStranded(ctx, holders)
	}
}
