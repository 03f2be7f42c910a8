package raw

import (
	"container/list"
	"context"
	"errors"
	"os"
	"sync"

	"github.com/stream-arrow/twgd/internal/scratch"
)

// objectCache keeps objects of logs. An object has the commits of all partitions of a node, and a lane
// that is behind reads one partition after the other: without the cache it would ask for each object
// as often as there are partitions. Headers are kept in memory, bodies in a file without a name.
type objectCache struct {
	dir   string
	limit int64 // bytes in the file

	mu     sync.Mutex
	kept   map[objectKey]*list.Element // of *keptObject
	order  *list.List                  // most recently used first
	memory int64                       // of the headers

	file   *os.File // nil before the first body, and if it cannot be made
	failed bool
	at     int64       // where the next body goes
	bodies []*keptBody // in the file, the oldest first
}

type objectKey struct {
	log    string
	number int64
}

// keptObject is an object, or a reading that is under way.
type keptObject struct {
	done   chan struct{}
	key    objectKey
	object *logObject
	err    error
}

// keptBody is the place of an object's body in the file. Its object is nil if that is not kept any more.
type keptBody struct {
	at, size int64
	object   *logObject
}

const (
	maxHeaders = 64 << 20 // bytes of memory
	maxBodies  = 1 << 30  // bytes in the file, as much as waits to be folded
	maxCached  = 1 << 20  // larger objects have large blocks, which are read one by one
)

func newObjectCache(dir string) *objectCache {
	return &objectCache{dir: dir, limit: maxBodies, kept: map[objectKey]*list.Element{}, order: list.New()}
}

// get returns an object, with read if it is not kept. Callers that ask for the same object share one
// reading.
func (c *objectCache) get(ctx context.Context, key objectKey, read func(context.Context) (*logObject, error)) (*logObject, error) {
	for {
		c.mu.Lock()
		e := c.kept[key]
		if e == nil {
			break
		}
		k := e.Value.(*keptObject)
		c.order.MoveToFront(e)
		c.mu.Unlock()
		select {
		case <-k.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if !errors.Is(k.err, context.Canceled) || ctx.Err() != nil {
			return k.object, k.err
		}
	}
	k := &keptObject{done: make(chan struct{}), key: key}
	c.kept[key] = c.order.PushFront(k)
	c.mu.Unlock()
	object, err := read(ctx)
	c.mu.Lock()
	k.object, k.err = object, err
	defer c.mu.Unlock()
	if e := c.kept[key]; e != nil && e.Value == k {
		if k.err != nil {
			c.order.Remove(e)
			delete(c.kept, key)
		} else {
			c.add(k.object)
		}
	}
	close(k.done)
	return k.object, k.err
}

// put adds an object.
func (c *objectCache) put(key objectKey, o *logObject) {
	done := make(chan struct{})
	close(done)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kept[key] == nil {
		c.kept[key] = c.order.PushFront(&keptObject{done: done, key: key, object: o})
		c.add(o)
	}
}

// add moves the body of an object into the file, and removes the headers of others until there is
// room. The caller holds mu.
func (c *objectCache) add(o *logObject) {
	if o.size <= maxCached {
		c.store(o)
	}
	o.body, o.ends = nil, nil
	c.memory += o.memory()
	for e := c.order.Back(); e != nil && c.memory > maxHeaders; {
		k, next := e.Value.(*keptObject), e.Prev()
		if k.object != nil && k.object != o {
			c.memory -= k.object.memory()
			if k.object.kept != nil {
				k.object.kept.object, k.object.kept = nil, nil
			}
			c.order.Remove(e)
			delete(c.kept, k.key)
		}
		e = next
	}
}

// store writes a body over the oldest ones. If the disk has no room, bodies are read again from the
// store.
func (c *objectCache) store(o *logObject) {
	if c.file == nil && !c.failed {
		f, err := scratch.File(c.dir)
		c.file, c.failed = f, err != nil
	}
	if c.file == nil || o.body == nil {
		return
	}
	// The oldest bodies lie behind c.at, in order, and newer ones in front of it.
	if c.at+o.size > c.limit {
		c.drop(func(b *keptBody) bool { return b.at >= c.at })
		c.at = 0
	}
	c.drop(func(b *keptBody) bool { return b.at >= c.at && b.at < c.at+o.size })
	if _, err := c.file.WriteAt(o.body, c.at); err != nil {
		return
	}
	o.kept = &keptBody{c.at, o.size, o}
	c.bodies, c.at = append(c.bodies, o.kept), c.at+o.size
}

// drop removes the oldest bodies as long as which says so.
func (c *objectCache) drop(which func(*keptBody) bool) {
	for len(c.bodies) > 0 && which(c.bodies[0]) {
		if o := c.bodies[0].object; o != nil {
			o.kept = nil
		}
		c.bodies = c.bodies[1:]
	}
}

// read returns bytes of an object, or nil if its body is not kept.
func (c *objectCache) read(o *logObject, at, size int64) []byte {
	c.mu.Lock()
	file, kept := c.file, o.kept
	c.mu.Unlock()
	if kept == nil {
		return nil
	}
	b := make([]byte, size)
	_, err := file.ReadAt(b, kept.at+at)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || o.kept != kept { // written over meanwhile
		return nil
	}
	return b
}

// whole reports whether objects with these numbers are kept with their bodies.
func (c *objectCache) whole(log string, numbers []int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range numbers {
		e := c.kept[objectKey{log, n}]
		if e == nil || e.Value.(*keptObject).object == nil || e.Value.(*keptObject).object.kept == nil {
			return false
		}
	}
	return true
}

func (c *objectCache) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file == nil {
		return nil
	}
	return c.file.Close()
}
