package driver

import (
	"context"
	"sync"
)

// jointClaim shares one lease among the workers of an origin with Options.Together. The first worker acquires
// it, and the last one releases it. It is safe for concurrent use.
type jointClaim struct {
	mu      sync.Mutex
	busy    bool            // a worker is acquiring or releasing the lease
	owned   context.Context // nil without a lease
	release func()
	members int
	changed chan struct{} // closed when a waiting worker may proceed; nil while none waits
}

// join is like worker.claim. acquire is called if no worker has the lease.
func (j *jointClaim) join(ctx context.Context, acquire func(context.Context) (context.Context, func(), error)) (context.Context, func(), error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for ctx.Err() == nil {
		switch {
		case j.busy || j.owned != nil && j.owned.Err() != nil:
			j.wait(ctx)
		case j.owned == nil:
			j.acquire(ctx, acquire)
			if j.owned == nil {
				continue
			}
			fallthrough
		default:
			j.members++
			owned, end := context.WithCancelCause(j.owned)
			stop := context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })
			return owned, func() {
				stop()
				end(nil)
				j.leave()
			}, nil
		}
	}
	return nil, nil, ctx.Err()
}

// acquire waits for the lease until ctx ends. The lease itself outlasts ctx, whose log may be retired first.
func (j *jointClaim) acquire(ctx context.Context, acquire func(context.Context) (context.Context, func(), error)) {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	var owned context.Context
	var release func()
	j.unlocked(func() { owned, release, _ = acquire(life) }) // it fails only if ctx has ended
	j.owned, j.release = owned, func() {
		release()
		cancel()
	}
}

func (j *jointClaim) leave() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.members--; j.members == 0 {
		j.owned = nil
		j.unlocked(j.release)
	}
}

// unlocked calls f without the lock, while other workers wait.
func (j *jointClaim) unlocked(f func()) {
	j.busy = true
	j.mu.Unlock()
	defer func() {
		j.mu.Lock()
		if j.busy = false; j.changed != nil {
			close(j.changed)
			j.changed = nil
		}
	}()
	f()
}

func (j *jointClaim) wait(ctx context.Context) {
	if j.changed == nil {
		j.changed = make(chan struct{})
	}
	changed := j.changed
	j.mu.Unlock()
	defer j.mu.Lock()
	select {
	case <-changed:
	case <-ctx.Done():
	}
}
