package convert

import (
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/stream-arrow/twgd/internal/process/recent"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// Cache keeps the Converters that are in use, so that converted rows have few shapes. Each table needs one, and each
// change of its shape or columns brings another. The zero value is ready for concurrent use.
type Cache struct {
	mu         sync.Mutex
	converters recent.Cache[cacheKey, *Converter]
	// grown says by topic how the plan has last grown, however long the topic is idle. Otherwise the files of a quiet
	// topic would keep differing in their columns, and compaction merges only files with the same ones.
	grown map[string]growth
}

type cacheKey struct {
	shape *column.Shape
	table *mapping.Table
}

// digest is equal for keys with equal fields and columns. Unlike the key, it does not keep them in memory.
func (k cacheKey) digest() [sha256.Size]byte {
	return sha256.Sum256(fmt.Append(nil, k.shape.Fields, k.table.Schema()))
}

// growth has the arguments with which a new Converter grows as an earlier one has.
type growth struct {
	of        [sha256.Size]byte // the digest of their cacheKey
	wanted    []string
	addsExtra bool
}

// Get is like New, for the rows of a topic. alters must be the same in all calls.
func (c *Cache) Get(topic string, shape *column.Shape, table *mapping.Table, alters bool) *Converter {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := cacheKey{shape, table}
	converter := c.converters.Get(key)
	if converter != nil {
		return converter
	}
	converter = New(shape, table, alters)
	if earlier, grown := c.grown[topic]; grown && earlier.of == key.digest() {
		converter.grow(earlier.wanted, earlier.addsExtra)
	}
	converter.onGrowth = func(p *plan) { c.keep(topic, growth{key.digest(), p.wanted, p.addsExtra}) }
	c.converters.Put(key, converter)
	return converter
}

// maxGrown bounds Cache.grown.
const maxGrown = 10_000

func (c *Cache) keep(topic string, g growth) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.grown == nil || len(c.grown) >= maxGrown {
		c.grown = map[string]growth{}
	}
	c.grown[topic] = g
}
