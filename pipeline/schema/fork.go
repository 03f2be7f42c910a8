package schema

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/process/recent"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// catalog is what a decoder shares with its forks. Prepare changes a topic while none of them uses that topic.
type catalog struct {
	mu       sync.Mutex                  // guards the three fields below, and the warnings of topics during decoding
	topics   map[record.Partition]*topic // without their numbers
	released map[record.Partition]int    // see Release; the value counts the sweeps since the topic's last use
	swept    time.Time                   // when the last of them took place

	ofKeys *catalog // nil if keys stay bytes

	finished atomic.Bool // a batch was completed since the last Prepare, so clearing denied cannot starve it

	deniedMu sync.Mutex // guards the fields below
	denied   map[Ref]denial
	unknown  time.Time // since when the registry has not had a schema that records name
}

func newCatalog(v *Values) *catalog {
	if v == nil {
		return nil
	}
	return &catalog{topics: map[record.Partition]*topic{}, released: map[record.Partition]int{}, denied: map[Ref]denial{}, ofKeys: newCatalog(v.Key)}
}

func (c *catalog) topicOf(p record.Partition) *topic {
	p.Number, p.Generation = 0, 0
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.released) > 0 {
		c.sweep(p)
	}
	if c.topics[p] == nil {
		c.topics[p] = &topic{programs: map[Ref]*columnProgram{}}
	}
	return c.topics[p]
}

// Release tells a decoder and its forks that p's topic may get no more records, as after its deletion. They drop its
// columns and schemas once it has been unused for some minutes, and Prepare reads them again if necessary. Release may
// be called while they decode.
func (d *BatchDecoder) Release(p record.Partition) {
	p.Number, p.Generation = 0, 0
	for c := d.catalog; c != nil; c = c.ofKeys {
		c.mu.Lock()
		c.released[p] = 0
		c.mu.Unlock()
	}
}

// sweep notes that a topic is used, and drops the released ones that have been unused during two whole periods. It counts
// sweeps instead of time, so that a pause of the process cannot take a topic from a fork. The caller holds mu.
func (c *catalog) sweep(used record.Partition) {
	if c.released[used] > 0 {
		c.released[used] = 0
	}
	if time.Since(c.swept) < recent.Period {
		return
	}
	c.swept = time.Now()
	for p := range c.released {
		c.released[p]++
		if c.released[p] > 2 {
			delete(c.released, p)
			delete(c.topics, p)
		}
	}
}

func newBatchDecoder(v *Values, c *catalog, patient bool) *BatchDecoder {
	d := &BatchDecoder{Values: v, catalog: c, patient: patient}
	d.wrapped = map[string]column.Kind{}
	d.lacks.refs, d.additions = map[Ref]int{}, newAdditions(v, c.ofKeys, patient)
	return d
}

// Fork returns a decoder that shares the schemas and shapes of d. A decoder and its forks may decode
// concurrently, but while one of them is in Prepare, no other may be used for the topic of its last batch.
func (d *BatchDecoder) Fork() *BatchDecoder { return newBatchDecoder(d.Values, d.catalog, d.patient) }

// invalidate outdates all compiled programs of a topic whose columns have changed.
func (t *topic) invalidate() {
	t.generation++
	for _, p := range t.programs {
		p.stale = true
	}
}

const (
	// fewSchemas is how many schemas a topic keeps, however old they are.
	fewSchemas = 64
	// schemaLife is the least time for which any further one is kept after its last use.
	schemaLife = 5 * time.Minute
)

// dropOldSchemas frees the schemas of a registry that a topic's records no longer name. If one does again, Prepare reads
// the schema's copy in raw.
func (d *BatchDecoder) dropOldSchemas(t *topic) {
	if d.Registry == "" || len(t.programs) <= fewSchemas || time.Since(t.swept) < schemaLife {
		return
	}
	t.swept = time.Now()
	maps.DeleteFunc(t.programs, func(ref Ref, p *columnProgram) bool {
		used := p.used.Swap(false)
		return !used && d.lacks.refs[ref] == 0
	})
}

// compiledPrograms are those of one decoder for one generation of a topic.
type compiledPrograms struct {
	generation int
	byRef      recent.Cache[Ref, codec.Program]
}

// compiledFor returns the decoder's current programs for a topic, to which the caller may add. Those of idle topics and
// old schemas expire.
func (d *BatchDecoder) compiledFor(t *topic) *recent.Cache[Ref, codec.Program] {
	c := d.compiled.Get(t)
	if c == nil || c.generation != t.generation {
		c = &compiledPrograms{generation: t.generation}
		d.compiled.Put(t, c)
	}
	return &c.byRef
}

// denialOf returns why records with a schema are rejected, if they are.
func (c *catalog) denialOf(ref Ref) (no denial, denied bool) {
	c.deniedMu.Lock()
	defer c.deniedMu.Unlock()
	no, denied = c.denied[ref]
	return no, denied
}

// limitDenials forgets all denials if there are too many.
func (c *catalog) limitDenials() {
	c.deniedMu.Lock()
	defer c.deniedMu.Unlock()
	if c.finished.Swap(false) && len(c.denied) >= mostPrograms {
		clear(c.denied)
	}
}

// program returns the decoder's program for a schema, or nil if Prepare is needed.
func (d *BatchDecoder) program(t *topic, ref Ref) codec.Program {
	from := t.programs[ref]
	if from == nil || from.stale {
		return nil
	}
	if !from.used.Load() { // forks would otherwise compete for its cache line
		from.used.Store(true)
	}
	compiled := d.compiledFor(t)
	if p := compiled.Get(ref); p != nil {
		return p
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	p, err := d.compile(t, ref, from.schema)
	if err != nil {
		return nil // Prepare reports it
	}
	compiled.Put(ref, p)
	return p
}
