package driver

import (
	"errors"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
)

// Permanent is like Blocked, for an error that recurs until an operator changes the data or the
// options, such as a corrupt file. With Deps.Once, the pass fails without waiting for a change.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return Blocked(permanentError{err})
}

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// halt is where a log, or the listing of the logs, has met a permanent error.
type halt struct {
	next  int64
	cause error
}

// haltAt returns nil unless err is permanent.
func haltAt(next int64, err error) *halt {
	if !errors.As(err, new(permanentError)) {
		return nil
	}
	return &halt{next, err}
}

// Halted implements sources.Halting.
func (s *source) Halted() (map[record.Partition]int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ends, causes := map[record.Partition]int64{}, map[string]error{} // partitions may share a cause
	if h := s.halted.Load(); h != nil && !s.listed {
		return ends, h.cause
	}
	for _, w := range s.workers {
		a := w.current.Load()
		if a == nil {
			return nil, nil
		}
		if end := a.final.Load(); end >= 0 {
			ends[a.partition] = end
		} else if h := a.halted.Load(); h != nil {
			ends[a.partition], causes[h.cause.Error()] = h.next, h.cause
		} else {
			return nil, nil
		}
	}
	var all []error
	for _, text := range slices.Sorted(maps.Keys(causes)) {
		all = append(all, causes[text])
	}
	return ends, errors.Join(all...)
}
