package audit

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
)

// tablePasses holds the passes over a replica's tables, including this audit.
type tablePasses struct {
	byTable map[string]proof.Pass
}

// all accepts a nil receiver.
func (p *tablePasses) all() map[string]proof.Pass {
	if p == nil {
		return nil
	}
	return p.byTable
}

func (t *latestTable) pass() proof.Pass { return t.facts.Sinks[t.sink].passes.all()[t.name] }

func (t *latestTable) setPass(p proof.Pass) { t.facts.Sinks[t.sink].passes.byTable[t.name] = p }

// oldestPass returns the time since which all tables of a replica have been compared completely, or zero.
func oldestPass(tables map[string]proof.Pass) time.Time {
	if len(tables) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(slices.Collect(maps.Values(tables)), func(a, b proof.Pass) int { return a.Complete.Compare(b.Complete) }).Complete
}

// before returns the offsets below an end that a pass has to compare.
func (p *latestPartition) before(end int64) record.SpanSet {
	return p.Sinks[p.table.sink].Coverage.Within(record.Span{From: max(p.since, p.Chain.Genesis), To: min(end, p.from)})
}

// continuePass compares up to size offsets before those in scope, if that is due, and returns the new state of the pass.
// A pass descends from where the scope began at its start.
func (t *latestTable) continuePass(ctx context.Context, size int64, allowed time.Duration) (proof.Pass, error) {
	pass := t.pass()
	if len(pass.Below) == 0 {
		pass.Began = t.facts.At.UTC()
		pass.Below = map[string]int64{}
		for _, p := range t.partitions {
			pass.Below[p.Partition.Path()] = p.from
		}
	}
	var left int64
	for _, p := range t.partitions {
		left += p.before(pass.Below[p.Partition.Path()]).Len()
	}
	if !t.windowIsDue(min(size, left), pass) {
		return t.pass(), nil
	}
	t.partitions[0].Sinks[t.sink].progress.Credit = 0
	pass.Below = t.selectWindows(pass.Below, size, left)
	complete, err := t.compareWindows(ctx, allowed)
	if !complete {
		pass.Began = time.Time{}
	}
	if len(pass.Below) == 0 {
		pass = proof.Pass{Complete: later(pass.Complete, pass.Began)}
	}
	return pass, err
}

// windowIsDue reports whether this audit continues a pass. Offsets that were never verified are compared at once. The
// others wait until audits have saved up for a whole window, because each window also reads the keys of all rows.
func (t *latestTable) windowIsDue(size int64, pass proof.Pass) bool {
	due := t.partitions[0].Sinks[t.sink].progress.Credit >= size
	for _, p := range t.partitions {
		at := p.Sinks[t.sink].progress
		if len(at.Suspect) > 0 { // a window cannot withdraw a finding, whose cause may be a record after it
			return false
		}
		if seen, _ := t.seen(p.Partition, t.sink); seen != nil && !seen.values.window.Empty() {
			return true
		}
		unverified := p.before(Never).Difference(record.NewSpanSet(at.Verified...)).Len() > 0
		due = due || unverified && !pass.Began.IsZero()
	}
	return due && t.first == nil
}

// selectWindows gives each partition its share of size offsets, or in a second look those of the first. It returns the
// ends of the offsets that are left afterwards.
func (t *latestTable) selectWindows(below map[string]int64, size, left int64) map[string]int64 {
	rest := map[string]int64{}
	for _, p := range t.partitions {
		remaining := p.before(below[p.Partition.Path()])
		window := hull(last(remaining, portion(size, remaining.Len(), left)))
		if seen, _ := t.seen(p.Partition, t.sink); seen != nil {
			window = seen.values.window
			p.from = max(p.from, window.To)
		}
		p.values.window = window
		if p.before(window.From).Len() > 0 {
			rest[p.Partition.Path()] = window.From
		}
	}
	return rest
}
