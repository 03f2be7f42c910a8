package rebuild

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/forget"
)

const (
	leaseTime  = 15 * time.Minute
	commitTime = 10 * time.Minute // the rest of leaseTime allows for clock skew
	renewEvery = 10 * time.Second
)

// Reasons for which a rebuild stops early. It can be run again.
var (
	ErrForgetting = errors.New("a `twgd forget` request is in progress; wait until a running node has found its records")
	ErrLeaseLost  = errors.New("another rebuild of this stream has started, or this one stalled for too long")
)

// Lease keeps a rebuild and an erasure from running at the same time, which could write erased records
// back. A rebuild stores the lease and then looks for requests. A node finds a request and then looks for
// the lease. So at least one of them sees the other: the node waits, and the rebuild stops.
type Lease struct {
	bucket objstore.Bucket
	stream string
	holder string
	node   bool
	known  []forget.Request // see Erasures

	renewed atomic.Int64 // Unix nanoseconds of the wall clock, which also advances while the machine is suspended

	checking guard.LongLock
	begun    atomic.Int64 // the number of checks
	passed   int64        // the number of the last successful one; guarded by checking
}

type storedLease struct {
	Version int       `json:"version"`
	Holder  string    `json:"holder"`
	Until   time.Time `json:"until"`
	Node    bool      `json:"node,omitempty"`
}

func leaseKey(stream string) string { return stream + "/_rebuild/lease.json" }

// readLease returns the zero value if there is no valid lease. A corrupt one must not block erasure.
func readLease(ctx context.Context, bucket objstore.Bucket, stream string) (s storedLease, err error) {
	body, err := bucket.Read(ctx, leaseKey(stream))
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return s, fmt.Errorf("read the rebuild lease: %w", err)
	}
	if json.Unmarshal(body, &s) != nil {
		return storedLease{}, nil
	}
	return s, nil
}

// Running reports whether a rebuild may be writing to the stream's sinks.
func Running(ctx context.Context, bucket objstore.Bucket, stream string) (bool, error) {
	s, err := readLease(ctx, bucket, stream)
	return time.Now().Before(s.Until), err
}

// Acquire takes the lease. An earlier holder may have been killed, so Acquire does not wait for it: if
// it is still running, it stops before its next commit. Open requests other than the known ones stop the rebuild.
func Acquire(ctx context.Context, bucket objstore.Bucket, stream string, known ...forget.Request) (*Lease, error) {
	return acquire(ctx, &Lease{bucket: bucket, stream: stream, known: known})
}

// AcquireForNode is Acquire, except that it leaves the lease to a command. Nodes exclude each other by a lease of the cluster.
func AcquireForNode(ctx context.Context, bucket objstore.Bucket, stream string, known ...forget.Request) (*Lease, error) {
	if err := CheckNoCommand(ctx, bucket, stream); err != nil {
		return nil, err
	}
	return acquire(ctx, &Lease{bucket: bucket, stream: stream, known: known, node: true})
}

// CheckNoCommand returns ErrLeaseLost if a command holds the lease.
func CheckNoCommand(ctx context.Context, bucket objstore.Bucket, stream string) error {
	s, err := readLease(ctx, bucket, stream)
	if !s.Node && time.Now().Before(s.Until) {
		return ErrLeaseLost
	}
	return err
}

func acquire(ctx context.Context, l *Lease) (*Lease, error) {
	l.holder = rand.Text()
	if err := l.store(ctx); err != nil {
		return nil, errors.Join(err, l.Release(ctx))
	}
	return l, nil
}

func (l *Lease) store(ctx context.Context) error {
	now := time.Now().UTC()
	body, err := json.Marshal(storedLease{1, l.holder, now.Add(leaseTime), l.node})
	if err == nil {
		err = l.bucket.Replace(ctx, leaseKey(l.stream), append(body, '\n'))
	}
	if err != nil {
		return fmt.Errorf("store the rebuild lease: %w", err)
	}
	l.renewed.Store(now.UnixNano())
	pending, err := forget.Pending(ctx, l.bucket, l.stream)
	if !pending {
		return err
	}
	all, err := forget.List(ctx, l.bucket, l.stream)
	if len(all) > len(l.known) {
		return ErrForgetting
	}
	return err
}

func (l *Lease) age() time.Duration { return time.Since(time.Unix(0, l.renewed.Load())) }

// renew confirms that the lease has been held without a break, and extends it. Concurrent calls share a check, but
// only one that began after they did.
func (l *Lease) renew(ctx context.Context) error {
	earlier := l.begun.Load()
	l.checking.Lock()
	defer l.checking.Unlock()
	if l.passed > earlier && l.age() < renewEvery { // otherwise the process has stalled since
		return ctx.Err()
	}
	number := l.begun.Add(1)
	err := l.check(ctx)
	if err == nil {
		l.passed = number
	}
	return err
}

func (l *Lease) check(ctx context.Context) error {
	s, err := readLease(ctx, l.bucket, l.stream)
	if err != nil {
		return err
	}
	if s.Holder != l.holder || l.age() > commitTime {
		return ErrLeaseLost
	}
	return l.store(ctx)
}

// keep is renew for frequent calls.
func (l *Lease) keep(ctx context.Context) error {
	if l.age() < renewEvery {
		return ctx.Err()
	}
	return l.renew(ctx)
}

// During keeps the lease while f runs, and cancels f's context if that fails. f must not use the lease.
func (l *Lease) During(ctx context.Context, f func(context.Context) error) error {
	group, running := errgroup.WithContext(ctx)
	done := make(chan struct{})
	group.Go(func() error {
		for tick := time.Tick(renewEvery); ; {
			select {
			case <-done:
				return nil
			case <-tick:
				if err := l.renew(ctx); err != nil {
					return err
				}
			}
		}
	})
	group.Go(func() error { defer close(done); return f(running) })
	return group.Wait()
}

// Release deletes the lease, even if ctx has ended, unless another rebuild has taken it.
func (l *Lease) Release(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	if s, err := readLease(ctx, l.bucket, l.stream); err != nil || s.Holder != l.holder {
		return err
	}
	return l.bucket.Delete(ctx, leaseKey(l.stream))
}
