package raw

import (
	"container/list"
	"context"
	"errors"
	"os"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/scratch"
)

// objectCache keeps objects of logs. An object has the commits of all partitions of a node, and a lane
// that is behind reads one partition after the other: without the cache it would ask for each object
// as often as there are partitions. Headers are kept in memory, and pages of bodies in a file without a name.
type objectCache struct {
	dir   string
	limit int64 // bytes in the file

	mu     sync.Mutex
	kept   map[objectKey]*list.Element // of *keptObject
	order  *list.List                  // most recently used first
	memory int64                       // of the headers

	file   *os.File // nil before the first body, and if it cannot be made
	failed bool
	full   bool        // the last write to the file has failed
	at     int64       // where the next body goes
	bodies []*keptBody // in the file, the oldest first

	loading  map[pageKey]chan struct{} // each is closed when its request has ended
	fetching chan struct{}             // limits those requests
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

// keptBody is the place of a page of an object's body in the file. Its object is nil if that is not kept any more.
type keptBody struct {
	at, size int64
	pageKey
}

// keptPages is what the cache knows about an object's body.
type keptPages struct {
	pages       []*keptBody // empty, or with an element for each page, which is nil unless that is kept
	firstWanted int64       // the position of the first block that was not kept; 0 before
}

func (k *keptPages) page(index int64) *keptBody {
	if index >= int64(len(k.pages)) {
		return nil
	}
	return k.pages[index]
}

func (k *keptPages) forget() {
	for _, page := range k.pages {
		if page != nil {
			page.object = nil
		}
	}
	*k = keptPages{}
}

const (
	maxHeaders = 64 << 20 // bytes of memory
	maxBodies  = 1 << 30  // bytes in the file, as much as waits to be folded
	maxCached  = 1 << 20  // the size of a page; only an object of one page is kept before its blocks are read
)

func newObjectCache(dir string) *objectCache {
	return &objectCache{dir: dir, limit: maxBodies, kept: map[objectKey]*list.Element{}, order: list.New(),
		loading: map[pageKey]chan struct{}{}, fetching: make(chan struct{}, pagesAtOnce)}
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
	if o.size <= maxCached && o.body != nil {
		c.store(pageKey{o, 0}, o.body)
	}
	o.body, o.ends = nil, nil
	c.memory += o.memory()
	for e := c.order.Back(); e != nil && c.memory > maxHeaders; {
		k, next := e.Value.(*keptObject), e.Prev()
		if k.object != nil && k.object != o {
			c.memory -= k.object.memory()
			k.object.forget()
			c.order.Remove(e)
			delete(c.kept, k.key)
		}
		e = next
	}
}

// store writes a page over the oldest ones. If the disk has no room, bodies are read again from the
// store. The caller holds mu.
func (c *objectCache) store(page pageKey, body []byte) {
	if c.file == nil && !c.failed {
		f, err := scratch.File(c.dir)
		c.file, c.failed = f, err != nil
	}
	if c.file == nil {
		return
	}
	// The oldest bodies lie behind c.at, in order, and newer ones in front of it.
	size := int64(len(body))
	if c.at+size > c.limit {
		c.drop(func(b *keptBody) bool { return b.at >= c.at })
		c.at = 0
	}
	c.drop(func(b *keptBody) bool { return b.at >= c.at && b.at < c.at+size })
	_, err := c.file.WriteAt(body, c.at)
	if c.full = err != nil; c.full {
		return
	}
	o, kept := page.object, &keptBody{c.at, size, page}
	if o.pages == nil {
		o.pages = make([]*keptBody, (o.size-1)/maxCached+1)
	}
	o.pages[page.index], c.bodies, c.at = kept, append(c.bodies, kept), c.at+size
}

// drop removes the oldest bodies as long as which says so.
func (c *objectCache) drop(which func(*keptBody) bool) {
	for len(c.bodies) > 0 && which(c.bodies[0]) {
		if b := c.bodies[0]; b.object != nil {
			b.object.pages[b.index] = nil
		}
		c.bodies = c.bodies[1:]
	}
}

// read returns bytes of an object, or nil if their pages are not kept.
func (c *objectCache) read(o *logObject, at, size int64) (b []byte) {
	for end := at + size; at < end; {
		index, within := at/maxCached, at%maxCached
		c.mu.Lock()
		file, kept := c.file, o.page(index)
		c.mu.Unlock()
		if kept == nil || within >= kept.size {
			return nil
		}
		if b == nil {
			b = make([]byte, 0, size)
		}
		n := min(end-at, kept.size-within)
		_, err := file.ReadAt(b[len(b):len(b)+int(n)], kept.at+within)
		c.mu.Lock()
		overwritten := o.page(index) != kept
		c.mu.Unlock()
		if err != nil || overwritten {
			return nil
		}
		b, at = b[:len(b)+int(n)], at+n
	}
	return b
}

// forget drops the pages of an object, so that they are read from the store again.
func (c *objectCache) forget(o *logObject) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o.forget()
}

// whole reports whether objects with these numbers are kept with their bodies.
func (c *objectCache) whole(log string, numbers []int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range numbers {
		e := c.kept[objectKey{log, n}]
		if e == nil || e.Value.(*keptObject).object == nil {
			return false
		}
		if pages := e.Value.(*keptObject).object.pages; pages == nil || slices.Contains(pages, nil) {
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
