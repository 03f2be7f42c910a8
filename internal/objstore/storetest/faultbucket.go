package storetest

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// Fault is what happens to a call.
type Fault int

// The faults. For calls that write nothing, all except Deny and Hang mean the same as Refuse.
const (
	None   Fault = iota
	Refuse       // nothing is done, and the store returns an error
	Deny         // nothing is done, and an operator must act
	Lost         // it is done, but the answer is lost
	// Mine: it is done, and the answer is ErrExists, because the client library has repeated a
	// request whose answer was lost.
	Mine
	Vanish     // it is not done, but the outcome is unknown
	LandsLater // the outcome is unknown, and it is done when Land is called
	Hang       // nothing happens until the context ends
)

// ErrFault is the cause of all errors that a test has injected.
var ErrFault = errors.New("a fault of the test")

// Call is one call to the bucket.
type Call struct {
	Op  string // create, replace, read, list, dirs, delete
	Key string // or prefix
}

// FaultBucket is an in-memory objstore.Bucket. Every call can be made to fail, to hang, to lose its
// answer, or to take effect late. It waits only on contexts, so it runs in the fake time of
// testing/synctest. Create it with NewFaultBucket.
type FaultBucket struct {
	mu struct {
		sync.Mutex
		objects map[string][]byte
		keys    []string // of objects, sorted
		times   map[string]time.Time
		late    []late
		calls   map[string]int
		fault   func(Call) Fault
	}
}

type late struct {
	key  string
	body []byte
}

var _ objstore.Bucket = (*FaultBucket)(nil)

// NewFaultBucket returns an empty bucket without faults.
func NewFaultBucket() *FaultBucket {
	b := &FaultBucket{}
	b.mu.objects, b.mu.times = map[string][]byte{}, map[string]time.Time{}
	b.mu.calls = map[string]int{}
	return b
}

// Fault sets the function that returns the fault of each following call; nil ends all faults. f
// runs under the bucket's lock.
func (b *FaultBucket) Fault(f func(Call) Fault) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.fault = f
}

// Script applies the faults, one each, to the next calls of an operation. Later calls have none.
func (b *FaultBucket) Script(op string, faults ...Fault) {
	b.Fault(func(c Call) Fault {
		if c.Op != op || len(faults) == 0 {
			return None
		}
		f := faults[0]
		faults = faults[1:]
		return f
	})
}

// Calls returns the number of calls of an operation so far.
func (b *FaultBucket) Calls(op string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.calls[op]
}

// Pending returns the number of late writes.
func (b *FaultBucket) Pending() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.mu.late)
}

// Land executes the i-th late write, or drops it. It returns true if the write was stored.
func (b *FaultBucket) Land(i int, drop bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.mu.late[i]
	b.mu.late = slices.Delete(b.mu.late, i, i+1)
	if _, taken := b.mu.objects[l.key]; taken || drop {
		return false
	}
	b.set(l.key, l.body)
	return true
}

// Keys returns the keys of all objects.
func (b *FaultBucket) Keys() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.mu.keys...)
}

// Get returns an object's body, or nil if there is none. It has no faults.
func (b *FaultBucket) Get(key string) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.objects[key]
}

// Put stores an object, whether the key is taken or not. It has no faults.
func (b *FaultBucket) Put(key string, body []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.set(key, body)
}

// set stores an object. The caller holds the mutex.
func (b *FaultBucket) set(key string, body []byte) {
	b.mu.objects[key], b.mu.times[key] = body, time.Now()
	if i, found := slices.BinarySearch(b.mu.keys, key); !found {
		b.mu.keys = slices.Insert(b.mu.keys, i, key)
	}
}

// below returns the keys that begin with prefix. The caller holds the mutex.
func (b *FaultBucket) below(prefix string) []string {
	from, _ := slices.BinarySearch(b.mu.keys, prefix)
	to, _ := slices.BinarySearch(b.mu.keys, prefix+"\xff") // no UTF-8 text has this byte
	return b.mu.keys[from:to]
}

// begin counts a call and returns its fault.
func (b *FaultBucket) begin(ctx context.Context, op, key string) (Fault, error) {
	if err := ctx.Err(); err != nil {
		return Refuse, &objstore.Error{Op: op, Key: key, Err: err}
	}
	b.mu.Lock()
	b.mu.calls[op]++
	f := None
	if b.mu.fault != nil {
		f = b.mu.fault(Call{op, key})
	}
	b.mu.Unlock()
	switch f {
	case Refuse:
		return f, &objstore.Error{Op: op, Key: key, Err: ErrFault}
	case Deny:
		return f, &objstore.Error{Op: op, Key: key, Kind: objstore.ErrPermission, Err: ErrFault}
	case Hang:
		<-ctx.Done()
		return f, &objstore.Error{Op: op, Key: key, Kind: objstore.ErrUnknown, Err: ctx.Err()}
	}
	return f, nil
}

// Create implements objstore.Bucket.
func (b *FaultBucket) Create(ctx context.Context, key string, body []byte) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	f, err := b.begin(ctx, "create", key)
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	body = slices.Clone(body)
	unknown := &objstore.Error{Op: "create", Key: key, Kind: objstore.ErrUnknown, Err: ErrFault}
	switch f {
	case Vanish:
		return unknown
	case LandsLater:
		b.mu.late = append(b.mu.late, late{key, body})
		return unknown
	}
	if _, taken := b.mu.objects[key]; taken {
		return &objstore.Error{Op: "create", Key: key, Kind: objstore.ErrExists}
	}
	b.set(key, body)
	switch f {
	case Lost:
		return unknown
	case Mine:
		return &objstore.Error{Op: "create", Key: key, Kind: objstore.ErrExists}
	}
	return nil
}

// Replace implements objstore.Bucket.
func (b *FaultBucket) Replace(ctx context.Context, key string, body []byte) error {
	f, err := b.begin(ctx, "replace", key)
	if err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if f != Vanish && f != LandsLater {
		b.set(key, slices.Clone(body))
	}
	if f != None {
		return &objstore.Error{Op: "replace", Key: key, Kind: objstore.ErrUnknown, Err: ErrFault}
	}
	return nil
}

// reading is begin for calls that write nothing.
func (b *FaultBucket) reading(ctx context.Context, op, key string) error {
	f, err := b.begin(ctx, op, key)
	if err == nil && f != None {
		err = &objstore.Error{Op: op, Key: key, Err: ErrFault}
	}
	return err
}

// Read implements objstore.Bucket.
func (b *FaultBucket) Read(ctx context.Context, key string) ([]byte, error) {
	return b.ReadRange(ctx, key, 0, -1)
}

// ReadRange implements objstore.Bucket.
func (b *FaultBucket) ReadRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	if err := b.reading(ctx, "read", key); err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	body, ok := b.mu.objects[key]
	if !ok {
		return nil, &objstore.Error{Op: "read", Key: key, Kind: objstore.ErrNotFound}
	}
	body = body[min(off, int64(len(body))):]
	if n >= 0 {
		body = body[:min(n, int64(len(body)))]
	}
	return slices.Clone(body), nil
}

// List implements objstore.Bucket.
func (b *FaultBucket) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Entry, error) {
	if err := b.reading(ctx, "list", prefix); err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []objstore.Entry
	for _, k := range b.below(prefix) {
		if limit > 0 && len(out) == limit {
			break
		}
		if k > after {
			out = append(out, objstore.Entry{Key: k, Size: int64(len(b.mu.objects[k])), Time: b.mu.times[k]})
		}
	}
	return out, nil
}

// Dirs implements objstore.Bucket.
func (b *FaultBucket) Dirs(ctx context.Context, prefix string) ([]string, error) {
	if err := b.reading(ctx, "dirs", prefix); err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	dirs := map[string]bool{}
	for _, k := range b.below(prefix) {
		if d, _, ok := strings.Cut(k[len(prefix):], "/"); ok {
			dirs[d] = true
		}
	}
	return slices.Sorted(maps.Keys(dirs)), nil
}

// Delete implements objstore.Bucket.
func (b *FaultBucket) Delete(ctx context.Context, key string) error {
	if err := b.reading(ctx, "delete", key); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.mu.objects, key)
	if i, found := slices.BinarySearch(b.mu.keys, key); found {
		b.mu.keys = slices.Delete(b.mu.keys, i, i+1)
	}
	return nil
}

// Stage implements objstore.Bucket.
func (b *FaultBucket) Stage(context.Context) (objstore.Stage, error) { return &stage{b: b}, nil }

type stage struct {
	b    *FaultBucket
	body []byte
}

var _ io.Writer = (*stage)(nil)

func (s *stage) Write(p []byte) (int, error) {
	s.body = append(s.body, p...)
	return len(p), nil
}

func (s *stage) Publish(ctx context.Context, key string) error { return s.b.Create(ctx, key, s.body) }

func (s *stage) Replace(ctx context.Context, key string) error { return s.b.Replace(ctx, key, s.body) }

func (s *stage) Discard() error { return nil }

// Probe implements objstore.Bucket.
func (b *FaultBucket) Probe(context.Context) error { return nil }

// Local implements objstore.Bucket.
func (b *FaultBucket) Local() (string, bool) { return "", false }

// Close implements objstore.Bucket.
func (b *FaultBucket) Close() error { return nil }
