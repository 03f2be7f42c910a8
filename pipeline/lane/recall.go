package lane

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
)

// agesAtOnce limits the requests to raw for the age of an unreachable sink's backlog.
const agesAtOnce = 8

// recall reads raw's copy of the coverage of those partitions that the sink has not answered for. The status
// estimates the backlog from it. The copy may lack the sink's last commits.
func (l *Lane) recall(ctx context.Context, partitions []record.Partition) {
	if l.opt.Noted == nil {
		return
	}
	for _, p := range l.unrecalled(partitions) {
		set, err := l.noted(ctx, p)
		if err != nil {
			return // the next attempt to open the sink asks again
		}
		l.mu.Lock()
		l.mu.recalled[p] = set
		l.mu.Unlock()
	}
	for p, g := range l.undated(partitions) {
		_, _ = l.noteAge(ctx, p, g.progress, g.offset) // without an answer the age counts from the start of the process
	}
}

func (l *Lane) noted(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if l.opt.Ranges == nil {
		return l.opt.Noted(ctx, p)
	}
	state, err := l.opt.Ranges.State(ctx, p)
	return state.Covered, err
}

// unrecalled returns the filled partitions among the given ones whose coverage is not known at all.
func (l *Lane) unrecalled(partitions []record.Partition) (out []record.Partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range partitions {
		if _, known := l.covers(p); !known && l.mu.progress[p] != nil {
			out = append(out, p)
		}
	}
	return out
}

type undated struct {
	*progress
	offset int64
}

// undated returns some of the partitions that have a backlog of unknown age.
func (l *Lane) undated(partitions []record.Partition) map[record.Partition]undated {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := map[record.Partition]undated{}
	for _, p := range partitions {
		g := l.mu.progress[p]
		if g == nil {
			continue
		}
		set, ok := l.covers(p)
		if missing := set.Missing(g.raw); ok && len(missing) > 0 && len(out) < agesAtOnce {
			if _, dated := g.marks.storedAt(missing[0].From); !dated {
				out[p] = undated{g, missing[0].From}
			}
		}
	}
	return out
}

// covers returns the coverage of p, or raw's copy of it if the sink has not answered. The mutex is held.
func (l *Lane) covers(p record.Partition) (set record.SpanSet, ok bool) {
	if c := l.mu.coverage[p]; c != nil && c.known {
		return c.set, true
	}
	set, ok = l.mu.recalled[p]
	return set, ok
}
