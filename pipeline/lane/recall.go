package lane

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
)

// agesAtOnce limits the requests to raw for the ages of what a silent sink lacks.
const agesAtOnce = 8

// recall reads what raw notes of the sink's coverage. While a sink has not answered since the process
// began, that tells how far behind it is: it may lack what the sink got last.
func (l *Lane) recall(ctx context.Context) {
	if l.opt.Noted == nil {
		return
	}
	for _, p := range l.unrecalled() {
		set, err := l.noted(ctx, p)
		if err != nil {
			return // the next attempt to open the sink asks again
		}
		l.mu.Lock()
		l.mu.recalled[p] = set
		l.mu.Unlock()
	}
	for p, g := range l.undated() {
		_, _ = l.note(ctx, p, g.progress, g.offset) // without an answer the age counts from the start of the process
	}
}

func (l *Lane) noted(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if l.opt.Ranges == nil {
		return l.opt.Noted(ctx, p)
	}
	state, err := l.opt.Ranges.State(ctx, p)
	return state.Covered, err
}

// unrecalled lists partitions whose coverage is not known at all.
func (l *Lane) unrecalled() (out []record.Partition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for p := range l.mu.progress {
		if _, known := l.covers(p); !known {
			out = append(out, p)
		}
	}
	return out
}

type undated struct {
	*progress
	offset int64
}

// undated lists partitions of which it is not known when raw stored the first offset that the sink
// lacks.
func (l *Lane) undated() map[record.Partition]undated {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := map[record.Partition]undated{}
	for p, g := range l.mu.progress {
		set, ok := l.covers(p)
		if missing := set.Missing(g.raw); ok && len(missing) > 0 && len(out) < agesAtOnce {
			if _, dated := g.marks.of(missing[0].From); !dated {
				out[p] = undated{g, missing[0].From}
			}
		}
	}
	return out
}

// covers returns what the sink covers of p, as was noted if the sink has not been asked. The mutex is
// held.
func (l *Lane) covers(p record.Partition) (set record.SpanSet, ok bool) {
	if c := l.mu.coverage[p]; c != nil && c.known {
		return c.set, true
	}
	set, ok = l.mu.recalled[p]
	return set, ok
}
