package postgres

import (
	"context"
	"slices"
	"sync"
	"time"
)

// purpose decides which of a pool's connections a session may use.
type purpose int

const (
	// ordinary sessions share all connections but one. They must not start another session, which might wait for them.
	ordinary purpose = iota
	// committing is ordinary, and shows whether a sink is still slow. Its coverage can be read even while its table is locked.
	committing
	// opening is ordinary, but runs one at a time: more would only hold connections while they wait for openLock.
	opening
	// eviction has the remaining connection, since the others may be waiting for the locks that it releases.
	eviction
	// maintenance has no time limit, or calls back into code that starts other sessions. It is not counted.
	maintenance
)

const slowSession = 5 * time.Second

// admission limits the concurrent sessions of a pool, and starts them in order of arrival. Slow sinks, and those with
// several sessions, get half of the connections between them. It is safe for concurrent use.
type admission struct {
	limit int // at least 3

	mu      sync.Mutex
	running []*ticket
	waiting []*ticket
}

// usage identifies a sink to an admission, whose lock guards it.
type usage struct {
	sessions int  // that are running
	slow     bool // its last commit, or a later session, took longer than slowSession or met a lock
}

// ticket is a session that runs or waits.
type ticket struct {
	sink     *usage
	purpose  purpose
	admitted chan struct{}
	began    time.Time
}

// enter waits until a session may start, which must then call leave. The error is the cause of ctx.
func (a *admission) enter(ctx context.Context, sink *usage, p purpose) (leave func(), err error) {
	if p == maintenance {
		return func() {}, nil
	}
	t := &ticket{sink: sink, purpose: p, admitted: make(chan struct{})}
	a.mu.Lock()
	a.waiting = append(a.waiting, t)
	a.admitWaiting()
	a.mu.Unlock()
	select {
	case <-t.admitted:
		return func() { a.leave(t) }, nil
	case <-ctx.Done():
		a.leave(t)
		return nil, context.Cause(ctx)
	}
}

func (a *admission) leave(t *ticket) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !t.began.IsZero() {
		t.sink.sessions--
		t.sink.slow = time.Since(t.began) > slowSession || t.sink.slow && t.purpose != committing
	}
	same := func(other *ticket) bool { return other == t }
	a.running, a.waiting = slices.DeleteFunc(a.running, same), slices.DeleteFunc(a.waiting, same)
	a.admitWaiting()
}

func (a *admission) isSlow(sink *usage) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return sink.slow
}

func (a *admission) markSlow(sink *usage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	sink.slow = true
}

func (a *admission) admitWaiting() {
	a.waiting = slices.DeleteFunc(a.waiting, func(t *ticket) bool {
		fits := a.fits(t)
		if fits {
			t.began = time.Now()
			a.running = append(a.running, t)
			t.sink.sessions++
			close(t.admitted)
		}
		return fits
	})
}

// fits reports whether t may start.
func (a *admission) fits(t *ticket) bool {
	var evictions, restricted int
	for _, r := range a.running {
		switch {
		case r.purpose == opening && t.purpose == opening:
			return false
		case r.purpose == eviction:
			evictions++
		case r.sink.slow || r.sink.sessions > 1 || r.sink == t.sink:
			restricted++
		}
	}
	if t.purpose == eviction {
		return evictions == 0
	}
	if (t.sink.slow || t.sink.sessions > 0) && restricted >= a.limit/2 {
		return false
	}
	return len(a.running)-evictions < a.limit-1
}
