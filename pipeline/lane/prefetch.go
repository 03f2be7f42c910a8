package lane

import (
	"context"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
)

// prefetch reads several sources at once, and hands out their batches in the order of the sources.
//
// The head is the first source that is still being read. It waits while the batches that are ready exceed the budget.
// Later sources wait while all batches together do, so they cannot keep the head from its share.
type prefetch struct {
	sources []source
	readers int // sources that may have begun and are not released yet
	budget  int64
	charge  func(bytes int64) // counts memory, or returns it if bytes is negative
	changed signal

	mu struct {
		sync.Mutex
		head       int
		released   int               // sources whose end was released
		ready      []fetched         // of the head and the sources before it, not taken yet
		later      map[int][]fetched // of the sources after the head
		readyBytes int64             // includes what was taken and not released
		laterBytes int64
		err        error // the readers have stopped early
	}
}

// fetched is a batch of a source, or the end of the source if entry is nil.
type fetched struct {
	source *source
	entry  *entry
	err    error // with which the source has ended
}

func (f fetched) bytes() int64 {
	if f.entry == nil {
		return 0
	}
	return f.entry.Batch.Bytes
}

func newPrefetch(sources []source, readers int, budget int64, charge func(int64)) *prefetch {
	p := &prefetch{sources: sources, readers: readers, budget: budget, charge: charge}
	p.mu.later = map[int][]fetched{}
	return p
}

// run reads all sources. Raw claims its buffers from the budget, or from the caller's if there is
// only one source.
func (p *prefetch) run(ctx context.Context) {
	err := errFault
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.mu.err = err
		p.changed.notify()
	}()
	if len(p.sources) == 1 {
		err = p.read(ctx, 0)
		return
	}
	numbers := make([]int, len(p.sources))
	for i := range numbers {
		numbers[i] = i
	}
	err = guard.ForEachWithin(ctx, p.readers, p.budget, numbers, p.read)
}

// read fetches one source. A failure of the source is handed out in its turn, so the result is only the error of ctx.
func (p *prefetch) read(ctx context.Context, number int) error {
	if err := p.await(ctx, func() bool { return number < p.mu.released+p.readers }); err != nil {
		return err
	}
	s := &p.sources[number]
	var ids *IDs
	err := s.read(ctx, func(b *record.Batch, leave func(int64, record.ID) bool) error {
		if ids == nil {
			ids = NewIDs(b.Partition)
		}
		o := NewOffered(b.Retain(), time.Time{}, ids)
		o.leaveOut(leave)
		p.charge(b.Bytes)
		p.put(number, fetched{source: s, entry: &entry{Offered: o, from: b.First}})
		return p.await(ctx, func() bool { return p.hasRoom(number) })
	})
	p.put(number, fetched{source: s, err: err})
	return ctx.Err()
}

// put adds a batch or the end of a source.
func (p *prefetch) put(number int, f fetched) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.later[number] = append(p.mu.later[number], f)
	p.mu.laterBytes += f.bytes()
	for list := p.mu.later[p.mu.head]; len(list) > 0; list = p.mu.later[p.mu.head] {
		delete(p.mu.later, p.mu.head)
		for _, next := range list {
			p.mu.ready = append(p.mu.ready, next)
			p.mu.readyBytes += next.bytes()
			p.mu.laterBytes -= next.bytes()
			if next.entry == nil {
				p.mu.head++
			}
		}
		p.changed.notify()
	}
}

// await calls a condition with the mutex held until it is true.
func (p *prefetch) await(ctx context.Context, condition func() bool) error {
	for {
		changed := p.changed.next()
		p.mu.Lock()
		met := condition()
		p.mu.Unlock()
		if met {
			return ctx.Err()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// hasRoom reports whether a source may fetch another batch. The mutex is held.
func (p *prefetch) hasRoom(number int) bool {
	if number == p.mu.head {
		return p.mu.readyBytes < p.budget
	}
	return p.mu.readyBytes+p.mu.laterBytes < p.budget
}

// take returns what has become ready since the last call. The caller releases each of the results.
func (p *prefetch) take() ([]fetched, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ready := p.mu.ready
	p.mu.ready = nil
	return ready, p.mu.err
}

// release frees a result of take.
func (p *prefetch) release(f fetched) {
	bytes := p.free(f)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.readyBytes -= bytes
	if f.entry == nil {
		p.mu.released++
	}
	p.changed.notify()
}

func (p *prefetch) free(f fetched) (bytes int64) {
	if f.entry == nil {
		return 0
	}
	bytes = f.bytes()
	p.charge(-bytes)
	f.entry.Batch.Release()
	return bytes
}

// discard frees what was not taken. run has returned.
func (p *prefetch) discard() {
	for _, f := range p.mu.ready {
		p.free(f)
	}
	for _, list := range p.mu.later {
		for _, f := range list {
			p.free(f)
		}
	}
}
