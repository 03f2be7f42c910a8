package guard

import (
	"context"
	"math"
	"runtime/debug"
	"sync"
)

// meteredBytes is the budget of one call of Metered, unless that exceeds an eighth of the memory limit.
const meteredBytes = 64 << 20

// Metered is InOrder for work that learns its size as it goes, and calls Claim before it allocates. The
// oldest item never waits, so large items run one at a time, and all others share the budget.
func Metered[T, R any](ctx context.Context, parallel int, items []T, work func(context.Context, T) (R, error), use func(T, R) error) error {
	return meteredWithin(ctx, parallel, Budget(), items, work, use)
}

// Budget returns the bytes that the items of one call of Metered share.
func Budget() int64 { return min(meteredBytes, debug.SetMemoryLimit(-1)/8) }

func meteredWithin[T, R any](ctx context.Context, parallel int, budget int64, items []T, work func(context.Context, T) (R, error), use func(T, R) error) error {
	m := &meter{budget: budget, claims: map[int]int64{}, freed: make(chan struct{})}
	indices := make([]int, len(items))
	for i := range indices {
		indices[i] = i
	}
	return InOrder(ctx, Window[int]{Items: parallel}, indices, func(ctx context.Context, i int) (R, error) {
		return work(context.WithValue(ctx, claimantKey{}, claimant{m, i}), items[i])
	}, func(i int, result R) error {
		if use != nil {
			if err := use(items[i], result); err != nil {
				return err
			}
		}
		m.release()
		return nil
	})
}

// Collect returns the results of Metered work in the order of the items.
func Collect[T, R any](ctx context.Context, parallel int, items []T, work func(context.Context, T) (R, error)) ([]R, error) {
	results := make([]R, 0, len(items))
	err := Metered(ctx, parallel, items, work, func(_ T, result R) error {
		results = append(results, result)
		return nil
	})
	return results, err
}

// ForEach is Metered for work without a result.
func ForEach[T any](ctx context.Context, parallel int, items []T, work func(context.Context, T) error) error {
	return ForEachWithin(ctx, parallel, Budget(), items, work)
}

// ForEachWithin is ForEach for a caller that has a budget of its own.
func ForEachWithin[T any](ctx context.Context, parallel int, budget int64, items []T, work func(context.Context, T) error) error {
	return meteredWithin(ctx, parallel, budget, items, func(ctx context.Context, item T) (struct{}, error) { return struct{}{}, work(ctx, item) }, nil)
}

// Claim waits until the item of Metered that ctx belongs to may take n more bytes, which it keeps until its
// result has been used. It does nothing with any other context, and fails only if ctx ends.
//
// The caller must not hold a lock that an older item may need; see Unmetered.
func Claim(ctx context.Context, n int64) error {
	c, ok := ctx.Value(claimantKey{}).(claimant)
	for ok {
		freed := c.meter.grant(c.index, n)
		if freed == nil {
			break
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// ClaimAll is Claim for work of unknown size. It waits until the item is the oldest.
func ClaimAll(ctx context.Context) error { return Claim(ctx, math.MaxInt32) }

// IsMetered reports whether Claim has any effect.
func IsMetered(ctx context.Context) bool {
	_, ok := ctx.Value(claimantKey{}).(claimant)
	return ok
}

// Unmetered returns a context in which Claim does nothing, for work that a lock limits to one item at a time.
func Unmetered(ctx context.Context) context.Context {
	return context.WithValue(ctx, claimantKey{}, nil)
}

type claimantKey struct{}

// claimant is one item of a call of Metered.
type claimant struct {
	meter *meter
	index int
}

// meter accounts for the claims of the items that have been started and not yet used.
type meter struct {
	budget int64

	mu     sync.Mutex
	oldest int
	claims map[int]int64 // by item
	held   int64         // their sum
	freed  chan struct{} // closed by the next release
}

// grant returns nil if it has granted the claim, and otherwise a channel that says when to try again.
func (m *meter) grant(index int, n int64) <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index > m.oldest && m.held+n > m.budget {
		return m.freed
	}
	if index >= m.oldest {
		m.claims[index] += n
		m.held += n
	}
	return nil
}

// release ends the claims of the oldest item.
func (m *meter) release() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held -= m.claims[m.oldest]
	delete(m.claims, m.oldest)
	m.oldest++
	close(m.freed)
	m.freed = make(chan struct{})
}
