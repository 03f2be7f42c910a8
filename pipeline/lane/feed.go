package lane

import (
	"context"
	"sync"

	"github.com/stream-arrow/twgd/internal/process/guard"
)

// feed overlaps the reading and the decoding of some spans of raw with the use of their rows. Recovery and rebuilds
// get their rows from one. It reads ahead with a prefetch and decodes ahead with a crew, and its caller gets the slices
// in the order of a serial load.
type feed struct {
	feedOptions
	crew
	prefetch *prefetch
	pending  []fetched // taken from the prefetch and not used yet, in order
	lacked   bool      // no slice was used since the last preparation, so decoding ahead may be in vain
}

// feedOptions are the limits of a feed.
type feedOptions struct {
	readers   int         // sources that are read at a time
	workers   int         // slices that are decoded at a time
	yields    func() bool // reports whether other work needs the cores, so that only one slice is decoded at a time
	ahead     int64       // the budget of the prefetch, which may hold twice as much
	large     int64       // a value that may take more bytes is decoded alone
	slice     int64       // bytes of columns in a slice
	maxRecord int64
	skipsIDs  bool // the ids of rows may stay zero
	charge    func(bytes int64)
}

// runFeed returns when all sources have ended, or with the first error that the end of one has returned.
func runFeed(ctx context.Context, opt feedOptions, pool *decoderPool, sources []source) error {
	f := &feed{feedOptions: opt, crew: newCrew(pool, opt.workers), prefetch: newPrefetch(sources, opt.readers, opt.ahead, opt.charge)}
	columns := int64(f.workers) * f.slice
	f.charge(columns)
	defer f.charge(-columns)
	defer f.discard()

	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	guard.Go(ctx, &reading, func() { f.prefetch.run(ctx) })
	for i := range sources {
		if err := sources[i].end(f.deliver(ctx, &sources[i])); err != nil {
			return err
		}
	}
	return nil
}

// deliver passes on all slices of the next source.
func (f *feed) deliver(ctx context.Context, s *source) error {
	if err := s.awaitTurn(ctx); err != nil {
		return err
	}
	for ctx.Err() == nil {
		changed := f.prefetch.changed.next()
		more, stopped := f.prefetch.take()
		f.pending = append(f.pending, more...)
		f.start(ctx)
		switch j := f.due(); {
		case j != nil:
			if err := f.advance(ctx, j); err != nil {
				return err
			}
		case len(f.pending) > 0 && f.pending[0].entry == nil:
			return f.pop().err
		case stopped != nil:
			return stopped
		default:
			f.await(ctx, changed)
		}
	}
	return ctx.Err()
}

// await waits for a job or for the prefetch.
func (f *feed) await(ctx context.Context, changed <-chan struct{}) {
	select {
	case j := <-f.done:
		f.stepEnded(j)
	case <-changed:
	case <-ctx.Done():
	}
}

// start gives the earliest portions without a job to the idle workers.
func (f *feed) start(ctx context.Context) {
	workers := f.workers
	if f.lacked || f.yields() {
		workers = 1
	}
	for i, p := range f.pending {
		if p.entry == nil {
			continue
		}
		large := f.isLarge(p.entry, f.large)
		for from := f.untaken(p.entry); from < p.entry.Batch.Next; from = f.untaken(p.entry) {
			// The slice that is needed next takes the worker of its predecessor, even if later slices have all others.
			needed := i == 0 && from == p.entry.from
			if !needed && (len(f.jobs) >= workers || large) {
				return
			}
			f.decode(ctx, f.add(p.entry, from, f.workers == 1))
		}
		if large {
			return
		}
	}
}

func (f *feed) decode(ctx context.Context, j *job) {
	f.run(ctx, j, func() {
		j.portion = j.entry.rowsIn(j.span, f.skipsIDs)
		j.sifted, j.decoded = j.decoder.sift(ctx, j.portion, f.maxRecord, f.slice)
	})
}

// due returns the job of the next slice, or nil if it has not ended.
func (f *feed) due() *job {
	if len(f.pending) == 0 || f.pending[0].entry == nil {
		return nil
	}
	e := f.pending[0].entry
	if j := f.jobAt(e, e.from); j != nil && !j.running {
		return j
	}
	return nil
}

// advance uses the slice of the job that is due, or gets what its decoder has lacked.
func (f *feed) advance(ctx context.Context, j *job) error {
	f.lacked = !j.decoded
	if f.lacked {
		f.removeAll()
		f.pool.take(j.decoder)
		defer f.pool.giveBack(j.decoder) // the next job borrows it
		return j.decoder.prepare(ctx)
	}
	next := j.rows.Span.To
	if err := f.pending[0].source.use(j); err != nil {
		return err
	}
	if j.decoder != nil {
		j.decoder.trim(f.slice)
	}
	f.remove(j)
	j.entry.from = next
	if j.entry.span().Empty() {
		f.pop()
	}
	return nil
}

// pop removes and releases the first pending item.
func (f *feed) pop() fetched {
	first := f.pending[0]
	f.pending[0] = fetched{}
	f.pending = f.pending[1:]
	f.prefetch.release(first)
	return first
}

// discard frees all that was not used. The readers have ended.
func (f *feed) discard() {
	f.removeAll()
	for len(f.pending) > 0 {
		f.pop()
	}
	f.prefetch.discard()
}

// source is consecutive records of one partition. Section describes the fields.
type source struct {
	read func(context.Context, AddBatch) error
	turn <-chan struct{}
	use  func(*job) error
	end  func(error) error
}

func (s *source) awaitTurn(ctx context.Context) error {
	if s.turn == nil {
		return nil
	}
	select {
	case <-s.turn:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
