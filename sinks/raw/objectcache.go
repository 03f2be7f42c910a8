package raw

import (
	"container/list"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
)

// objectCache keeps objects of logs. An object has the commits of all partitions of a node, and a lane
// that is behind reads one partition after the other: without the cache it would ask for each object
// as often as there are partitions.
//
// Pages of bodies are kept in a file without a name, where the newest overwrite the oldest. The index of an
// object has a row for each partition of the log. It starts in memory, and moves to the file when memory
// runs out, or when the process writes an object indexAge later. From then on the object takes objectMemory bytes,
// whatever the number of partitions. In the second case, a small object is also shelved, which leaves about ten bytes.
type objectCache struct {
	ring
	memoryLimit int64 // bytes of objects and indexes in memory

	mu          sync.Mutex
	kept        map[objectKey]*cachedObject
	order       list.List            // of the objects that have been read, most recently used first
	indexed     list.List            // of those whose index is in memory, the oldest first
	indexMemory int64                // bytes of these indexes
	shelves     map[objectKey]*shelf // by the key of their first object

	loading  map[pageKey]chan struct{} // each is closed when its request has ended
	fetching chan struct{}             // limits those requests
}

type objectKey struct {
	log    string
	number int64
}

// cachedObject is an object of a log in the cache, or a reading that is under way.
type cachedObject struct {
	key  objectKey
	done chan struct{} // closed when the reading has ended

	// These do not change after done is closed.
	err    error
	header avrofile.Header
	size   int64 // including the header
	added  time.Time

	// These are guarded by the cache.
	inOrder   *list.Element // nil during the reading, and after the object was removed
	inIndexed *list.Element // nil unless index is set
	index     *logIndex     // nil after it has left memory
	spilled   spilledIndex
	keptPages
}

// bodySize returns the number of bytes after the header.
func (o *cachedObject) bodySize() int64 { return o.size - o.header.Size }

// pageCount returns the number of pages of the body.
func (o *cachedObject) pageCount() int { return int((o.bodySize() + maxCached - 1) / maxCached) }

// hasBody reports whether all pages are kept. The caller holds the cache's mutex.
func (o *cachedObject) hasBody() bool {
	for index := range int64(o.pageCount()) {
		if !o.page(index).valid() {
			return false
		}
	}
	return true
}

// keptPages is what the cache knows about an object's body.
type keptPages struct {
	pages       []keptBody // empty, or with an element for each page, which is zero if that was never kept
	wanted      bool       // a block that was not kept has been asked for
	firstWanted int64      // the position of the first such block
}

// page returns a body that is not valid if the page is not kept.
func (k *keptPages) page(index int64) keptBody {
	if index >= int64(len(k.pages)) {
		return keptBody{}
	}
	return k.pages[index]
}

const (
	maxHeaders   = 64 << 20 // bytes of memory
	objectMemory = 400      // bytes that an object counts for, without its index
	maxBodies    = 1 << 30  // bytes in the file, as much as waits to be folded
	maxCached    = 1 << 20  // the size of a page; only an object of one page is kept before its blocks are read
)

// indexAge is how long a writing process keeps an index in memory. Lanes that keep up need none, and each has a row
// for every partition that the log has ever had, including those of deleted topics.
const indexAge = 10 * time.Second

func newObjectCache(dir string) *objectCache {
	return &objectCache{ring: ring{dir: dir, limit: maxBodies}, memoryLimit: maxHeaders, kept: map[objectKey]*cachedObject{},
		shelves: map[objectKey]*shelf{}, loading: map[pageKey]chan struct{}{}, fetching: make(chan struct{}, pagesAtOnce)}
}

// readObject reads an object from the store.
type readObject func(context.Context) (*logObject, error)

// get returns an object, with read if it is not kept. Callers that ask for the same object share one
// reading. The index is nil if it has left memory, but never if this call has read the object.
func (c *objectCache) get(ctx context.Context, key objectKey, read readObject) (*cachedObject, *logIndex, error) {
	if o := c.fromShelf(key); o != nil {
		return o, nil, nil
	}
	for {
		c.mu.Lock()
		o := c.kept[key]
		if o == nil {
			break
		}
		if o.inOrder != nil {
			c.order.MoveToFront(o.inOrder)
			index := o.index
			c.mu.Unlock()
			return o, index, nil
		}
		c.mu.Unlock()
		select {
		case <-o.done:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
		if o.err != nil && (!errors.Is(o.err, context.Canceled) || ctx.Err() != nil) {
			return nil, nil, o.err
		}
	}
	o := &cachedObject{key: key, done: make(chan struct{})}
	c.kept[key] = o
	c.mu.Unlock()
	parsed, err := read(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer close(o.done)
	if err != nil {
		o.err = err
		delete(c.kept, key)
		return nil, nil, err
	}
	c.add(o, parsed)
	return o, &parsed.logIndex, nil
}

// locate returns what an object has of a partition. It calls read if the object or its index is not kept.
func (c *objectCache) locate(ctx context.Context, key objectKey, place int32, read readObject) (*cachedObject, indexEntry, error) {
	for {
		o, index, err := c.get(ctx, key, read)
		if err != nil {
			return nil, indexEntry{}, err
		}
		if index != nil {
			return o, index.entry(place), nil
		}
		c.mu.Lock()
		spilled := o.spilled
		c.mu.Unlock()
		if entry, ok := spilled.entry(place); ok {
			return o, entry, nil
		}
		c.mu.Lock()
		c.remove(o)
		c.mu.Unlock()
	}
}

// put adds an object that this process has written.
func (c *objectCache) put(key objectKey, parsed *logObject) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kept[key] == nil {
		o := &cachedObject{key: key}
		c.kept[key] = o
		c.add(o, parsed)
	}
	c.spillOld()
}

// spillOld moves the objects that are older than indexAge to the file, if that is usable. The caller holds mu.
func (c *objectCache) spillOld() {
	for c.indexed.Len() > 0 && c.file != nil && !c.full {
		oldest := c.indexed.Front().Value.(*cachedObject)
		if time.Since(oldest.added) < indexAge {
			return
		}
		c.spill(oldest)
		c.shelve(oldest)
	}
}

// expire removes the objects that were added before a time, and the shelves that the file no longer has.
func (c *objectCache) expire(before time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, o := range c.kept {
		if o.inOrder != nil && o.added.Before(before) {
			c.remove(o)
		}
	}
	maps.DeleteFunc(c.shelves, func(_ objectKey, s *shelf) bool { return s.added.Before(before) || !c.has(s.oldest) })
}

// add completes an entry with the object that was read, and makes room for it. The caller holds mu.
func (c *objectCache) add(o *cachedObject, parsed *logObject) {
	o.header = parsed.header
	o.size = parsed.size
	o.added = time.Now()
	o.index = &logIndex{parsed.blocks, parsed.reaches} // a copy, so that the rest of parsed can be freed
	o.inOrder = c.order.PushFront(o)
	o.inIndexed = c.indexed.PushBack(o)
	c.indexMemory += o.index.memory()
	if o.pageCount() == 1 && parsed.body != nil {
		c.storePage(pageKey{o, 0}, parsed.body[o.header.Size:])
	}
	c.shrink()
}

// shrink keeps the memory within its limit. It prefers to move indexes to the file, which costs no request
// later. A quarter of the memory remains for the newest indexes, however many objects a process has
// seen. The caller holds mu.
func (c *objectCache) shrink() {
	for int64(c.order.Len())*objectMemory+c.indexMemory > c.memoryLimit {
		if c.indexMemory > c.memoryLimit/4 {
			c.spill(c.indexed.Front().Value.(*cachedObject))
		} else {
			c.remove(c.order.Back().Value.(*cachedObject))
		}
	}
}

// spill moves the index of an object to the file. If that fails, it removes the object. The caller holds mu.
func (c *objectCache) spill(o *cachedObject) {
	rows, spilled := encodeIndex(o.index)
	spilled.body = c.store(rows)
	if !spilled.body.valid() {
		c.remove(o)
		return
	}
	o.spilled = spilled
	c.releaseIndex(o)
}

// releaseIndex frees the memory of an object's index, if it has any. The caller holds mu.
func (c *objectCache) releaseIndex(o *cachedObject) {
	if o.index == nil {
		return
	}
	c.indexMemory -= o.index.memory()
	c.indexed.Remove(o.inIndexed)
	o.index = nil
	o.inIndexed = nil
}

// remove takes an object out of the cache, unless that has happened already. Readers that still have it
// can go on. The caller holds mu.
func (c *objectCache) remove(o *cachedObject) {
	c.unshelve(o.key)
	if o.inOrder == nil {
		return
	}
	c.releaseIndex(o)
	c.order.Remove(o.inOrder)
	o.inOrder = nil
	delete(c.kept, o.key)
}

// storePage keeps a page of a body. If the disk has no room, bodies are read again from the store. The
// caller holds mu.
func (c *objectCache) storePage(page pageKey, body []byte) {
	o := page.object
	if o.pages == nil {
		o.pages = make([]keptBody, o.pageCount())
	}
	o.pages[page.index] = c.store(body)
}

// read returns bytes of an object's body, or nil if their pages are not kept.
func (c *objectCache) read(o *cachedObject, at, size int64) (b []byte) {
	for end := at + size; at < end; {
		index, within := at/maxCached, at%maxCached
		c.mu.Lock()
		kept := o.page(index)
		c.mu.Unlock()
		if !kept.valid() || within >= kept.size {
			return nil
		}
		if b == nil {
			b = make([]byte, 0, size)
		}
		n := min(end-at, kept.size-within)
		if !kept.readAt(b[len(b):len(b)+int(n)], within) {
			return nil
		}
		b, at = b[:len(b)+int(n)], at+n
	}
	return b
}

// forget drops the pages of an object, so that they are read from the store again.
func (c *objectCache) forget(o *cachedObject) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o.keptPages = keptPages{}
	c.unshelve(o.key)
}

// whole reports whether objects with these numbers are kept with their indexes and bodies.
func (c *objectCache) whole(log string, numbers []int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range numbers {
		if description, _ := c.shelved(objectKey{log, n}); description.valid() {
			continue
		}
		o := c.kept[objectKey{log, n}]
		if o == nil || o.index == nil && !o.spilled.body.valid() || !o.hasBody() {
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
