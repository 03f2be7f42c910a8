package snapshots

import (
	"sync"
	"time"

	"github.com/apache/iceberg-go"
)

// Cache keeps decoded manifests and manifest lists, which never change. Tables may share it, and are told apart by their
// Store. The zero value is empty.
type Cache struct {
	// Idle is the time after which the files of a table that does not use them are dropped, or 0 to keep them. It is set
	// before any use.
	Idle time.Duration

	mu     sync.Mutex
	size   int // the sum of those of tables
	tables map[Store]*cachedTable
	swept  time.Time // when idle tables were last dropped
}

type cachedTable struct {
	size    int // list items and entries, and one for each file
	used    time.Time
	lists   map[string][]iceberg.ManifestFile
	entries map[manifestKey][]Entry
}

// cacheLimit is the number of list items and entries, of about 400 bytes each, at which a Cache is emptied.
const cacheLimit = 30_000

// use returns the files of a table, and drops those of idle tables from time to time. The caller holds mu.
func (c *Cache) use(of Store) *cachedTable {
	now := time.Now()
	if c.tables == nil {
		c.tables = map[Store]*cachedTable{}
	}
	if c.tables[of] == nil {
		c.tables[of] = &cachedTable{lists: map[string][]iceberg.ManifestFile{}, entries: map[manifestKey][]Entry{}}
	}
	c.tables[of].used = now
	if c.Idle > 0 && now.Sub(c.swept) > c.Idle/4 {
		c.swept = now
		for store, t := range c.tables {
			if now.Sub(t.used) > c.Idle {
				c.size -= t.size
				delete(c.tables, store)
			}
		}
	}
	return c.tables[of]
}

// grow is use for adding a file with n items. The caller holds mu.
func (c *Cache) grow(of Store, n int) *cachedTable {
	if c.size+n+1 > cacheLimit {
		c.size = 0
		c.tables = nil
	}
	t := c.use(of)
	t.size += n + 1
	c.size += n + 1
	return t
}

func (c *Cache) list(of Store, location string) (list []iceberg.ManifestFile, cached bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	list, cached = c.use(of).lists[location]
	return list, cached
}

func (c *Cache) putList(of Store, location string, list []iceberg.ManifestFile) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.grow(of, len(list)).lists[location] = list
}

func (c *Cache) manifest(of Store, key manifestKey) (entries []Entry, cached bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entries, cached = c.use(of).entries[key]
	return entries, cached
}

func (c *Cache) putManifest(of Store, key manifestKey, entries []Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.grow(of, len(entries)).entries[key] = entries
}

// Forget drops a table's manifests and manifest lists that are about to be deleted, so that they do not displace others.
func (c *Cache) Forget(of Store, locations []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.use(of)
	freed := 0
	gone := map[string]bool{}
	for _, location := range locations {
		gone[location] = true
		if list, cached := t.lists[location]; cached {
			freed += len(list) + 1
			delete(t.lists, location)
		}
	}
	for key, entries := range t.entries {
		if gone[key.location] {
			freed += len(entries) + 1
			delete(t.entries, key)
		}
	}
	t.size -= freed
	c.size -= freed
}
