package audit

import (
	"cmp"
	"context"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
)

// assumedRate is the number of a replica's offsets that are compared in a second, until that has been measured.
const assumedRate = 5000

// compareScoped compares a replica from some offset of each partition on. It cannot stop before the end, because any
// later record may replace a row.
func (t *latestTable) compareScoped(ctx context.Context, allowed time.Duration) error {
	topic, c := t.partitions[0].Partition.Topic, &t.checkpoints[t.sink]
	if how, err := t.lookup(ctx, t.sink, topic); err != nil {
		return err
	} else if how != ability.ByOffset && t.avoidsScans() {
		return errNeedsIndex
	}
	t.scope(max(leastRound, int64(allowed.Seconds()*float64(cmp.Or(c.Rate, assumedRate)))))
	began := time.Now()
	err := t.compareTopic(ctx, topic)
	if n := t.inScope(); n >= leastRound && err == nil {
		c.Rate = n * 1000 / max(time.Since(began).Milliseconds(), 1)
	}
	return err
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
// skipped record of another partition may explain a missing row.
func (t *latestTable) scope(affordable int64) {
	whole := t.inScope()
	switch {
	case t.suspect(t.sink) && whole <= affordable:
	case t.Incremental:
		t.scopeIncrement(whole, affordable)
	default:
		for _, p := range t.partitions {
			p.from = p.since
			if t.probes() {
				p.from = hull(last(p.scoped(), probedOffsets)).From
			}
		}
	}
	partial := t.inScope() < whole
	for _, p := range t.partitions {
		p.values.partial, p.values.ambiguous = partial, partial && len(t.partitions) > 1 && t.suspect(t.sink)
	}
}

// scopeIncrement selects the suspect and new offsets. Instead of a rotation, it saves up for a recheck of everything.
func (t *latestTable) scopeIncrement(whole, affordable int64) {
	for _, p := range t.partitions {
		at, covered := p.Sinks[t.sink].progress, p.scoped()
		verified := record.NewSpanSet(at.Verified...)
		if whole > affordable { // what earlier audits have skipped is out of reach
			verified.Add(record.Span{To: hull(verified).To})
		}
		wanted := covered.Difference(verified)
		wanted.Union(record.NewSpanSet(at.Suspect...))
		wanted.Union(last(covered, probedOffsets))
		p.from = hull(wanted).From
	}
	wanted, credit := t.inScope(), &t.partitions[0].Sinks[t.sink].progress.Credit
	*credit += max(leastRound, wanted/newPerOld)
	recheck := wanted+*credit >= whole && whole <= affordable
	for _, p := range t.partitions {
		if recheck {
			p.from, *credit = 0, 0
		} else if wanted > affordable {
			p.from = hull(last(p.scoped(), portion(affordable, p.scoped().Len(), wanted))).From
		}
	}
}
