package lane

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// crew decodes ahead: it decodes several slices at once, each with a decoder of its own. A round has one for the
// lane's queue, and a feed has one for spans of raw.
//
// The owner uses a slice only when it has used all earlier ones of the partition. It prepares a decoder only for such
// a slice, and removes all jobs first. New columns therefore get the order and the types of a serial load.
type crew struct {
	pool *decoderPool
	jobs []*job    // under way, or waiting for their turn
	done chan *job // has room for all of them
}

// newCrew returns a crew for at most so many jobs at a time.
func newCrew(pool *decoderPool, workers int) crew {
	return crew{pool: pool, done: make(chan *job, workers)}
}

// job takes one slice of a batch through two steps: decoding, then adding to a load.
type job struct {
	entry   *entry
	span    record.Span // the slice begins with it, and may end earlier
	decoder *decoder
	inline  bool // a goroutine would gain nothing
	running bool

	portion *sinks.Batch // the records in span; set only by a feed
	sifted
	decoded     bool
	interrupted bool
	load        *load // set for the second step
	err         error // of adding
	panicked    bool
}

// add returns a new job for the portion of an entry that begins at an offset.
func (c *crew) add(e *entry, from int64, inline bool) *job {
	j := &job{entry: e, span: record.Span{From: from, To: e.Batch.Next}, decoder: c.pool.borrow(), inline: inline}
	if j.decoder != nil {
		j.span.To = portionEnd(e.Batch, from)
	}
	e.Batch.Retain() // the owner may drop the entry after the failure of an earlier slice
	c.jobs = append(c.jobs, j)
	return j
}

// run executes a step of a job, and then sends the job to done. The owner passes it to stepEnded.
func (c *crew) run(ctx context.Context, j *job, step func()) {
	work := func() {
		defer func() { c.done <- j }()
		defer guard.Catch(ctx)
		j.panicked = true
		step()
		j.panicked = false
	}
	j.running = true
	if j.inline {
		work()
	} else {
		go work()
	}
}

// stepEnded takes a job from done. If its step has panicked, so does the caller, whose load must never be committed.
func (c *crew) stepEnded(j *job) {
	j.running = false
	if j.panicked { // reported already
		for c.busy() {
			(<-c.done).running = false
		}
		panic(errFault)
	}
}

func (c *crew) busy() bool {
	return slices.ContainsFunc(c.jobs, func(j *job) bool { return j.running })
}

// jobAt returns the job that begins at an offset of an entry, or nil.
func (c *crew) jobAt(e *entry, offset int64) *job {
	for _, j := range c.jobs {
		if j.entry == e && j.span.From == offset {
			return j
		}
	}
	return nil
}

// untaken returns the first offset of an entry that is neither in a load nor in a job.
func (c *crew) untaken(e *entry) int64 {
	for at := e.from; ; {
		j := c.jobAt(e, at)
		if j == nil || at == e.Batch.Next {
			return at
		}
		at = j.span.To
	}
}

// isLarge reports whether an entry has a value that must not be decoded beside others, because it may take more than
// so many bytes.
func (c *crew) isLarge(e *entry, bytes int64) bool {
	size := int64(e.longestValue())
	if d := c.pool.first; d != nil {
		size = d.Estimate(e.Batch.Partition, e.longestValue())
	}
	return size > max(bytes, workerQueue)
}

// remove frees a job that is not running.
func (c *crew) remove(j *job) {
	j.entry.Batch.Release()
	c.pool.giveBack(j.decoder)
	c.jobs = slices.DeleteFunc(c.jobs, func(other *job) bool { return other == j })
}

// removeAll waits for the running jobs, and frees all jobs. Their slices have to be decoded again.
func (c *crew) removeAll() {
	for c.busy() {
		c.stepEnded(<-c.done)
	}
	for len(c.jobs) > 0 {
		c.remove(c.jobs[0])
	}
}

// decoderPool lends the decoders of a crew. Its zero value is for a sink that takes values as bytes.
type decoderPool struct {
	first    *decoder   // the others are its forks
	decoders []*decoder // idle ones
}

// newDecoderPool returns a pool that begins with one decoder, which may be nil.
func newDecoderPool(first *decoder) decoderPool {
	p := decoderPool{first: first}
	p.giveBack(first)
	return p
}

// borrow returns the decoder that was given back last, or nil if the sink takes values as bytes.
func (p *decoderPool) borrow() *decoder {
	last := len(p.decoders) - 1
	switch {
	case p.first == nil:
		return nil
	case last < 0:
		return p.first.fork()
	}
	d := p.decoders[last]
	p.decoders = p.decoders[:last]
	return d
}

func (p *decoderPool) giveBack(d *decoder) {
	if d != nil {
		p.decoders = append(p.decoders, d)
	}
}

// take removes a decoder from the idle ones, if it is among them.
func (p *decoderPool) take(d *decoder) {
	p.decoders = slices.DeleteFunc(p.decoders, func(idle *decoder) bool { return idle == d })
}
