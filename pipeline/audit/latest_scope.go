package audit

import (
	"cmp"
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
)

// assumedRate is the number of a replica's offsets that are compared in a second, until that has been measured.
const assumedRate = 5000

// compareScoped compares a replica from some offset of each partition to the end, because any later record may replace
// a row. If it cannot afford to start at the beginning, it continues a pass over the earlier offsets.
func (t *latestTable) compareScoped(ctx context.Context, allowed time.Duration) error {
	topic, c := t.partitions[0].Partition.Topic, &t.checkpoints[t.sink]
	if how, err := t.lookup(ctx, t.sink, topic); err != nil {
		return err
	} else if how != ability.ByOffset && t.avoidsScans() {
		return errNeedsIndex
	}
	affordable := max(leastRound, int64(allowed.Seconds()*float64(cmp.Or(c.Rate, assumedRate))))
	whole := t.scope(ctx, affordable)
	pass := t.pass()
	var windowErr error
	if t.inScope() >= whole && (t.Incremental || t.readsAll() && t.Values) {
		pass = proof.Pass{Complete: t.facts.At.UTC()}
	} else if t.Incremental && whole > affordable {
		pass, windowErr = t.continuePass(ctx, max(leastRound, affordable/2), allowed)
	}
	began := time.Now()
	if err := cmp.Or(t.compareTopic(ctx, topic), windowErr); err != nil {
		return err
	}
	if n := t.inScope(); n >= leastRound {
		c.Rate = n * 1000 / max(time.Since(began).Milliseconds(), 1)
	}
	for _, p := range t.partitions {
		if p.values.keysUnknown == nil {
			p.values.ranges.Add(p.values.window)
		}
	}
	t.setPass(pass)
	return nil
}

// reuse takes the results of the first look, if none of them needs a second one.
func (t *latestTable) reuse() bool {
	for _, p := range t.partitions {
		if _, settled := t.seen(p.Partition, t.sink); !settled {
			return false
		}
	}
	for _, p := range t.partitions {
		h, _ := t.seen(p.Partition, t.sink)
		p.Sinks[t.sink].adopt(h)
	}
	t.setPass(t.first.facts.Sinks[t.sink].passes.all()[t.name])
	return true
}

func (p *latestPartition) scoped() record.SpanSet {
	return p.Sinks[p.table.sink].Coverage.Within(record.Span{From: max(p.from, p.Chain.Genesis), To: Never})
}

func (t *latestTable) inScope() (n int64) {
	for _, p := range t.partitions {
		n += p.scoped().Len()
	}
	return n
}

// scope sets the first offset of each partition. A second look reads everything if it can afford to, because a
// skipped record of another partition may explain a missing row. It returns the number of offsets in a complete pass.
func (t *latestTable) scope(ctx context.Context, affordable int64) (whole int64) {
	retained := t.inScope()
	if t.Incremental {
		for _, p := range t.partitions {
			p.from = p.since
		}
	}
	whole = t.inScope()
	switch {
	case t.suspect(t.sink) && whole <= affordable:
	case t.Incremental:
		t.scopeIncrement(whole, affordable, t.recent(ctx))
	case t.probes():
		for p, from := range t.recent(ctx) {
			p.from = from
		}
	default:
		for _, p := range t.partitions {
			p.from = p.since
		}
	}
	partial := t.inScope() < retained
	for _, p := range t.partitions {
		p.values.partial, p.values.ambiguous = partial, partial && len(t.partitions) > 1 && t.suspect(t.sink)
	}
	return whole
}

// recent returns where the last few offsets of each partition start. It returns the end of an idle one, such as that
// of a recreated topic, whose rows the others may have replaced long ago.
func (t *latestTable) recent(ctx context.Context) map[*latestPartition]int64 {
	tails, from := map[*latestPartition]record.Span{}, map[*latestPartition]int64{}
	written := func(p *latestPartition, offset int64) (at time.Time) {
		if len(t.partitions) > 1 && !tails[p].Empty() {
			at, _, _ = t.Raw.Written(ctx, p.Partition, offset) // after an error, it counts as idle
		}
		return at
	}
	var since time.Time
	for _, p := range t.partitions {
		tails[p] = hull(last(p.scoped(), probedOffsets))
		since = later(since, written(p, tails[p].From))
	}
	for p, tail := range tails {
		from[p] = tail.From
		if written(p, tail.To-1).Before(since) {
			from[p] = tail.To
		}
	}
	return from
}

// scopeIncrement selects the suspect and new offsets. Instead of a rotation, it saves up for a recheck of everything.
func (t *latestTable) scopeIncrement(whole, affordable int64, recent map[*latestPartition]int64) {
	for _, p := range t.partitions {
		at, covered := p.Sinks[t.sink].progress, p.scoped()
		verified := record.NewSpanSet(at.Verified...)
		if whole > affordable { // what earlier audits have skipped is left to the pass
			verified.Add(record.Span{To: hull(verified).To})
		}
		wanted := covered.Difference(verified)
		wanted.Union(record.NewSpanSet(at.Suspect...))
		wanted.Add(only(recent[p]))
		p.from = max(hull(wanted).From, p.since)
	}
	wanted, credit := t.inScope(), &t.partitions[0].Sinks[t.sink].progress.Credit
	*credit += max(leastRound, wanted/newPerOld)
	recheck := wanted+*credit >= whole && whole <= affordable
	for _, p := range t.partitions {
		if recheck {
			p.from, *credit = p.since, 0
		} else if wanted > affordable {
			p.from = max(p.from, hull(last(p.scoped(), portion(affordable, p.scoped().Len(), wanted))).From)
		}
	}
}

// openSuspects repeats the findings of a replica that are too old for this audit to reach.
func (j *judge) openSuspects() {
	for _, f := range j.facts.Partitions {
		for i, s := range j.facts.Sinks {
			h := &f.Sinks[i]
			if !j.facts.incremental || h.values == nil || !h.values.partial {
				continue
			}
			if open := record.NewSpanSet(h.progress.Suspect...).Within(h.expected(f.Chain)).Difference(h.values.ranges); open.Len() > 0 {
				j.found(f.Partition, "value", s.Name, new(hull(open)), "sink %s differed from raw in an earlier audit of %v (%s), and was not repaired; "+
					"`twgd audit --values` compares it again", s.Name, f.Partition, firstOf(open))
			}
		}
	}
}
