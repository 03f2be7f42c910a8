package findings

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
)

// Table names one table of a sink. The empty Name stands for all.
type Table struct{ Sink, Name string }

// The pause before a table is inspected again doubles while suspicions continue, as when its commits keep failing.
const (
	shortestPause = time.Minute
	longestPause  = time.Hour
)

// Suspects inspects the tables in which something has met a missing file or lost rows. That alone is no finding, because
// the expiry of snapshots races with maintenance and commits. It is safe for concurrent use.
type Suspects struct {
	inspect    func(context.Context, Table) error
	wake       chan struct{}
	inspecting guard.LongLock

	mu     sync.Mutex
	tables map[Table]*suspect
}

type suspect struct {
	pending bool
	pause   time.Duration
	next    time.Time // before which it is not inspected again
}

// NewSuspects takes a function that inspects a table and stores its findings. After an error, it is called again later.
func NewSuspects(inspect func(context.Context, Table) error) *Suspects {
	return &Suspects{inspect: inspect, wake: make(chan struct{}, 1), tables: map[Table]*suspect{}}
}

// Add raises a suspicion. It does not block.
func (s *Suspects) Add(t Table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.tables[t]
	if known == nil || !known.pending && time.Since(known.next) > known.pause {
		known = new(suspect)
		s.tables[t] = known
	}
	known.pending = true
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Run inspects one table at a time, until ctx ends.
func (s *Suspects) Run(ctx context.Context) {
	for ctx.Err() == nil {
		due, wait := s.pendingAt(time.Now())
		_ = s.inspectAll(ctx, due) // they stay pending
		if len(due) > 0 {
			continue
		}
		select {
		case <-time.After(wait):
		case <-s.wake:
		case <-ctx.Done():
		}
	}
}

// Settle inspects all pending tables at once, for a process that is about to end.
func (s *Suspects) Settle(ctx context.Context) error {
	s.inspecting.Lock() // an inspection that is in progress may fail
	all, _ := s.pendingAt(time.Now().Add(longestPause))
	s.inspecting.Unlock()
	return s.inspectAll(ctx, all)
}

// pendingAt returns the tables that are due at a time, and how long it then takes until the next one is.
func (s *Suspects) pendingAt(now time.Time) (due []Table, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait = longestPause
	for _, t := range slices.SortedFunc(maps.Keys(s.tables), func(a, b Table) int { return cmp.Or(cmp.Compare(a.Sink, b.Sink), cmp.Compare(a.Name, b.Name)) }) {
		switch known := s.tables[t]; {
		case !known.pending:
		case known.next.After(now):
			wait = min(wait, known.next.Sub(now))
		default:
			due = append(due, t)
		}
	}
	return due, wait
}

func (s *Suspects) inspectAll(ctx context.Context, tables []Table) (failures error) {
	s.inspecting.Lock()
	defer s.inspecting.Unlock()
	for i := 0; i < len(tables) && ctx.Err() == nil; i++ {
		s.mu.Lock()
		known := s.tables[tables[i]]
		known.pending = false
		known.pause = min(max(2*known.pause, shortestPause), longestPause)
		known.next = time.Now().Add(known.pause)
		s.mu.Unlock()
		if err := s.inspect(ctx, tables[i]); err != nil {
			s.Add(tables[i])
			failures = errors.Join(failures, err)
		}
	}
	return failures
}
