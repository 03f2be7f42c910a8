// Package recent has a cache for values that are cheap to compute again, and whose keys go out of use without notice,
// such as those of an old schema or of a deleted topic.
package recent

import "time"

// Period is the least time for which a Cache keeps a value after its last use. It exceeds the default time between two
// commits to a table.
const Period = 90 * time.Second

// limit bounds the keys of one period.
const limit = 10_000

// Cache drops a value that was not used for a whole Period, at a later call of Get or Put. It is not safe for
// concurrent use. The zero value is empty.
type Cache[K comparable, V any] struct {
	current  map[K]V // used since began
	previous map[K]V // used in the period before
	began    time.Time
}

// Get returns the value of a key, or the zero value.
func (c *Cache[K, V]) Get(key K) V {
	c.advance()
	value, found := c.current[key]
	if found {
		return value
	}
	value, found = c.previous[key]
	if found {
		c.current[key] = value
	}
	return value
}

// Put sets the value of a key.
func (c *Cache[K, V]) Put(key K, value V) {
	c.advance()
	c.current[key] = value
}

// Clear drops all values.
func (c *Cache[K, V]) Clear() { *c = Cache[K, V]{} }

// advance begins the next period if the current one is over or full.
func (c *Cache[K, V]) advance() {
	full := len(c.current) >= limit
	if c.current != nil && !full && time.Since(c.began) < Period {
		return
	}
	c.previous = c.current
	if full {
		c.previous = nil
	}
	c.current = map[K]V{}
	c.began = time.Now()
}
