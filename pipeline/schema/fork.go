package schema

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// catalog is what a decoder shares with its forks. Prepare changes a topic while none of them uses that topic.
type catalog struct {
	mu     sync.Mutex                  // guards the map of topics, and their warnings during decoding
	topics map[record.Partition]*topic // without their numbers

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
	return &catalog{topics: map[record.Partition]*topic{}, denied: map[Ref]denial{}, ofKeys: newCatalog(v.Key)}
}

func (c *catalog) topicOf(p record.Partition) *topic {
	p.Number, p.Generation = 0, 0
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.topics[p] == nil {
		c.topics[p] = &topic{programs: map[Ref]*columnProgram{}}
	}
	return c.topics[p]
}

func newBatchDecoder(v *Values, c *catalog, patient bool) *BatchDecoder {
	d := &BatchDecoder{Values: v, catalog: c, patient: patient, compiled: map[*topic]compiledPrograms{}}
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

// compiledPrograms are those of one decoder for one generation of a topic.
type compiledPrograms struct {
	generation int
	byRef      map[Ref]codec.Program
}

// compiledFor returns the decoder's current programs for a topic, to which the caller may add.
func (d *BatchDecoder) compiledFor(t *topic) map[Ref]codec.Program {
	c, known := d.compiled[t]
	if !known || c.generation != t.generation {
		c = compiledPrograms{t.generation, map[Ref]codec.Program{}}
		d.compiled[t] = c
	}
	return c.byRef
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
	compiled := d.compiledFor(t)
	if p := compiled[ref]; p != nil {
		return p
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	p, err := d.compile(t, ref, from.schema)
	if err != nil {
		return nil // Prepare reports it
	}
	compiled[ref] = p
	return p
}
