// Package stall decides when a single load that makes no progress has failed.
package stall

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// How long a load may make no progress before it fails.
const (
	blockedFor = 10 * time.Second
	waitingFor = time.Minute
	silentFor  = 5 * time.Minute
)

// Sample is the state of a load.
type Sample struct {
	Records int64 // stored in raw
	Pending int64 // offsets that the sinks lack
	Working bool  // a table is being migrated, which neither count shows

	Blocked string // what needs an operator
	Waiting string // an outage, or what else the stream waits for
	Endless string // why the source's end is unknown; new records are then no progress
}

// Watch follows one load. The zero value is ready to use.
type Watch struct {
	last    Sample
	moved   time.Time
	blocked time.Time // since when; zero if nothing is blocked
	waiting time.Time // likewise, for Sample.Waiting
	began   time.Time
}

// Check returns an error if the load has stalled for too long.
func (w *Watch) Check(s Sample, now time.Time) error {
	if w.began.IsZero() {
		w.began, w.moved = now, now
	}
	if s.Records != w.last.Records || s.Pending != w.last.Pending {
		w.moved = now
	}
	if s.Working && w.last.Working && s.Blocked == "" {
		w.moved = now
	}
	w.last = s
	w.blocked, w.waiting = since(w.blocked, s.Blocked, now), since(w.waiting, s.Waiting, now)
	switch idle := now.Sub(w.moved); {
	case s.Blocked != "" && min(idle, now.Sub(w.blocked)) >= blockedFor:
		return errors.New(s.Blocked)
	case s.Endless != "" && now.Sub(w.began) >= waitingFor:
		return fmt.Errorf("the source's end offsets are still unknown after %v: %s", waitingFor, s.Endless)
	case s.Waiting != "" && idle >= waitingFor:
		return fmt.Errorf("no progress for %v: %s", waitingFor, s.Waiting)
	case idle >= silentFor:
		return fmt.Errorf("no progress for %v", silentFor)
	}
	return nil
}

func since(began time.Time, reason string, now time.Time) time.Time {
	if reason == "" {
		return time.Time{}
	}
	return cmp.Or(began, now)
}

// Expired judges a load whose time has run out, by the last Check. It returns nil if the load was only
// unfinished. Every later run may be as short, so a fault must not wait for the limits of Check.
func (w *Watch) Expired(now time.Time) error {
	switch s := w.last; {
	case s.Blocked != "":
		return errors.New(s.Blocked)
	case s.Endless != "":
		return fmt.Errorf("the source's end offsets were still unknown at the deadline: %s", s.Endless)
	case s.Waiting != "" && now.Sub(w.waiting) >= min(waitingFor, now.Sub(w.began)/2):
		return fmt.Errorf("waiting for %v at the deadline: %s", now.Sub(w.waiting).Round(time.Second), s.Waiting)
	case w.moved.Equal(w.began):
		return errors.New("no progress before the deadline")
	}
	return nil
}
