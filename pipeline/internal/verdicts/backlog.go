package verdicts

import (
	"context"
	"time"
)

// backlogLook is the interval at which a Worker looks at the backlogs of its sinks.
const backlogLook = 15 * time.Second

// lag is the latest time during which a sink may have had a backlog. The zero value contains no time.
type lag struct {
	from, to time.Time // the looks before and after those that have seen the backlog
	open     bool      // the last look has seen it, so to is not known yet
}

// after returns the lag after another look. previous is the time of the one before it.
func (l lag) after(lagging bool, previous, now time.Time) lag {
	switch {
	case lagging && !l.open:
		return lag{from: previous, open: true}
	case !lagging && l.open:
		return lag{from: l.from, to: now}
	}
	return l
}

// mayExplain reports whether the backlog has ended, and an audit has failed during it with findings that only another
// audit withdraws.
func (l lag) mayExplain(v Verdict) bool {
	return v.State == Failed && v.Faults > 0 && !l.open && v.At.After(l.from) && v.At.Before(l.to)
}

// WatchBacklogs asks for one early audit when a sink has caught up that had failed an audit during its backlog, as in an
// outage. Otherwise the status would show that failure until the next scheduled audit. It returns when ctx ends.
func (w *Worker) WatchBacklogs(ctx context.Context, lagging func(sink string) bool) {
	if w.opt.Audit == nil {
		return
	}
	lags := map[string]lag{}
	var previous time.Time // zero at first, because a backlog may be older than the process
	for {
		now := time.Now()
		for _, sink := range w.opt.Sinks {
			lags[sink] = lags[sink].after(lagging(sink), previous, now)
			if lags[sink].mayExplain(w.Verdict(sink)) {
				delete(lags, sink)
				w.Recheck()
			}
		}
		previous = now
		select {
		case <-ctx.Done():
			return
		case <-time.After(backlogLook):
		}
	}
}
