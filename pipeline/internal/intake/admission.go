package intake

import (
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/process/retry"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// waitingForBudget queues batches that were read while the budget was full. The source is paused
// while the queue is not empty. Partitions take turns; the batches of a partition keep their order.
type waitingForBudget struct {
	line    budgetQueue
	batches map[record.Partition][]*record.Batch
	since   time.Time
	paused  bool // the source is paused

	throttled bool // flow control keeps the source paused
}

func newWaitingForBudget() waitingForBudget {
	return waitingForBudget{batches: map[record.Partition][]*record.Batch{}}
}

func (p *waitingForBudget) empty() bool { return p.line.Empty() }

func (p *waitingForBudget) add(b *record.Batch) {
	p.line.Wait(b.Partition, b.Bytes)
	p.batches[b.Partition] = append(p.batches[b.Partition], b)
}

// next removes the next batch, if the budget has room for it.
func (p *waitingForBudget) next(budget *byteBudget) (*record.Batch, bool) {
	id, _, ok := p.line.Next(budget)
	if !ok {
		return nil, false
	}
	q := p.batches[id]
	b := q[0]
	q[0] = nil
	if p.batches[id] = q[1:]; len(q) == 1 {
		delete(p.batches, id)
	}
	return b, true
}

// receive handles a batch from the source. It admits the batch, or queues it if the budget is full.
func (c *ingest) receive(b *record.Batch, now time.Time) {
	if !c.leaving.IsZero() {
		b.Release()
		return
	}
	if !c.waiting.empty() { // batches are admitted in order
		c.wait(b, now)
		return
	}
	if b = c.fresh(b); b == nil {
		return
	}
	if !c.budget.TryTake(b.Bytes) {
		c.wait(b, now)
		return
	}
	c.admit(b, now)
}

// fresh removes the part of b that was read before. It returns nil, and releases b, if nothing is
// left or the partition has been assigned again since.
func (c *ingest) fresh(b *record.Batch) *record.Batch {
	p := c.parts[b.Partition]
	if p == nil || p.epoch != b.Epoch || p.closed || b.Next <= p.tracker.End() {
		b.Release() // read twice, or of an old assignment, whose records the next owner reads again
		return nil
	}
	if end := p.tracker.End(); b.First > end {
		c.opt.Log.Error("the source skipped offsets; rereading them", "partition", p.id.String(), "from", end, "got", b.First)
		p.closed = true
		c.opt.Source.Seek(p.id, end)
		b.Release()
		return nil
	}
	return b.From(p.tracker.End())
}

// admit adds a batch to its partition's open segment. The budget already counts the batch's bytes.
func (c *ingest) admit(b *record.Batch, now time.Time) {
	p := c.parts[b.Partition]
	c.opt.Metrics.read(c.opt.Stream, b)
	limit := c.opt.Flush
	if c.traits.Numbered { // only the whole batch has a cursor
		limit = Flush{}
	}
	for b := range b.Pieces(limit.Bytes, limit.Records) {
		p.admit(admitted{batch: b, ack: p.tracker.Begin(b.Span(), now), taken: b.Bytes})
	}
	if c.traits.Prompt && c.arrivals.note(now, c.opt.Flush.Age) {
		p.early = true
	}
	c.plan(p)
}

// wait queues a batch that the budget has no room for, and pauses the source.
func (c *ingest) wait(b *record.Batch, now time.Time) {
	c.waiting.add(b)
	if c.waiting.paused {
		return
	}
	c.waiting.paused, c.waiting.since = true, now
	c.opt.Source.Pause()
	c.opt.Metrics.paused(c.opt.Stream, true)
}

// admitWaiting admits queued batches while the budget has room, and resumes the source when the
// queue is empty.
func (c *ingest) admitWaiting(now time.Time) {
	if !c.waiting.empty() {
		c.budget.Ahead = c.opt.Source.Buffered()
	}
	for b, ok := c.waiting.next(&c.budget); ok; b, ok = c.waiting.next(&c.budget) {
		took := b.Bytes
		if b = c.fresh(b); b == nil {
			c.budget.Give(took)
			continue
		}
		c.budget.Give(took - b.Bytes)
		c.admit(b, now)
	}
	if c.waiting.paused && !c.waiting.throttled && c.waiting.empty() && c.leaving.IsZero() {
		c.waiting.paused = false
		c.opt.Metrics.waited(c.opt.Stream, now.Sub(c.waiting.since))
		c.opt.Metrics.paused(c.opt.Stream, false)
		c.opt.Source.Resume()
	}
}

// dropWaitingOf releases the queued batches of a partition.
func (c *ingest) dropWaitingOf(id record.Partition) {
	c.waiting.line.Drop(id)
	for _, b := range c.waiting.batches[id] {
		b.Release()
	}
	delete(c.waiting.batches, id)
}

func (c *ingest) dropWaiting() {
	for id := range c.waiting.batches {
		c.dropWaitingOf(id)
	}
}

// assign begins an assignment. Open batches of an older assignment of the partition are dropped.
func (c *ingest) assign(a sources.Assignment) {
	if old := c.parts[a.Partition]; old != nil {
		c.drop(old)
	}
	genesis, _ := c.genesis.LoadOrStore(a.Partition, a.Next)
	c.parts[a.Partition] = &partition{
		id: a.Partition, epoch: a.Epoch, ids: lane.NewIDs(a.Partition),
		tracker: c.points.Assign(a.Partition, a.Epoch, a.Next),
		head:    sinks.Head{Genesis: genesis.(int64), Next: a.Next, Last: -1, LeaderEpoch: -1},
		backoff: retry.Backoff{Base: 100 * time.Millisecond, Max: 10 * time.Second},
		urgent:  !c.leaving.IsZero(), inherited: c.opt.Shared && a.Next > genesis.(int64), answered: -1, place: -1,
	}
	for _, l := range c.opt.Lanes {
		l.Fill(a.Partition, record.Span{From: genesis.(int64), To: a.Next})
	}
	c.recordPassed(a.Partition, record.Span{From: a.Next, To: a.Next}, true)
	c.opt.Log.Info("reading a partition", "partition", a.Partition.String(), "from", a.Next)
}

// revoke stores the open segments of revoked partitions. The source waits until they are stored and
// their positions are committed, or until a bound has passed.
func (c *ingest) revoke(ev sources.Revoked, now time.Time) {
	waiting := 1 // held until all partitions are looked at
	done := func() {
		if waiting--; waiting == 0 && ev.Done != nil {
			c.release(ev.Partitions, ev.Lost, ev.Done)
		}
	}
	defer done()
	for _, id := range ev.Partitions {
		p := c.parts[id]
		if p == nil {
			delete(c.held, id)
			continue
		}
		c.dropWaitingOf(id)
		if !c.releasing[p] {
			p.answered, p.bound = -1, now.Add(c.opt.Release)
		}
		if ev.Lost || c.settled(p) {
			c.drop(p)
			continue
		}
		waiting++
		p.urgent, p.closed, p.released = true, true, append(p.released, done)
		if len(c.releasing) == 0 || p.bound.Before(c.releaseBy) {
			c.releaseBy = p.bound
		}
		c.releasing[p] = true
		c.plan(p)
		c.commitSoon(now)
	}
}

// release tells the source that revoked partitions may go to their next owner.
func (c *ingest) release(partitions []record.Partition, lost bool, done func()) {
	if lost || c.opt.HandOver == nil {
		done()
		return
	}
	c.tasks.begin("handing over partitions", func() {
		defer done()
		c.opt.HandOver(c.tasks.ctx, partitions)
	})
}

// settled reports whether all records of p are stored, and their position is committed or was
// refused by the source.
func (c *ingest) settled(p *partition) bool {
	position := p.tracker.Position()
	last, known := c.points.LastCommitted(p.id)
	return p.idle() && !c.stage.checking(p.id) && (known && last >= position || p.answered >= position || p.head.Last < 0)
}

// releaseSettled ends a revocation as soon as everything is stored and committed. It is called when
// that may have become true of p.
func (c *ingest) releaseSettled(p *partition) {
	if c.releasing[p] && c.settled(p) {
		c.drop(p)
	}
}

// releaseLate drops the revoked partitions that were not settled in time.
func (c *ingest) releaseLate(now time.Time) {
	c.releaseBy = now.Add(c.opt.Release)
	for p := range c.releasing {
		if !now.Before(p.bound) {
			c.drop(p)
		} else if p.bound.Before(c.releaseBy) {
			c.releaseBy = p.bound
		}
	}
}

// drop ends an assignment and releases its open batches. The next owner reads them again from the
// source.
func (c *ingest) drop(p *partition) {
	delete(c.parts, p.id)
	delete(c.ends, p.id)
	delete(c.held, p.id)
	delete(c.releasing, p)
	c.points.Revoke(p.id)
	c.dropWaitingOf(p.id)
	for _, a := range p.abandon() {
		c.finish(a, ackFailed)
	}
	c.plan(p)
	c.endChain(p)
	c.left(p.id)
	c.opt.Metrics.forget(c.opt.Stream, p.id)
	for _, released := range p.released {
		released()
	}
}

// endChain closes the chain of a partition that is no longer assigned. If a commit is in progress,
// segmentDone calls endChain again. If the partition is assigned again meanwhile, the next write
// reopens the chain. Closing runs in its own goroutine, because raw may be busy with the chain.
func (c *ingest) endChain(p *partition) {
	if c.parts[p.id] != nil || c.busy[p.id] > 0 {
		return
	}
	c.busy[p.id]++
	c.tasks.begin("closing raw partition "+p.id.String(), func() {
		c.opt.Raw.End(p.id)
		c.report(written{part: p, ended: true})
	})
}

// finish resolves a batch's acknowledgement, gives its bytes back to the budget and releases it.
func (c *ingest) finish(a admitted, st ackStatus) {
	a.ack.Resolve(st)
	c.budget.Give(a.taken)
	a.batch.Release()
}

// byteBudget limits the bytes in flight between two points. A piece that is larger than the whole
// budget passes when nothing else is in flight. Otherwise it would wait for ever.
//
// Invariant: inFlight + Ahead ≤ Cap after a piece was taken, except while a single piece that is
// larger than Cap is in flight.
type byteBudget struct {
	Cap      int64 // bytes; may change at any time, without effect on what is in flight
	Ahead    int64 // bytes that the source has read ahead; they take room, too
	inFlight int64
}

// TryTake takes n bytes, or nothing if there is no room. Taking 0 bytes always succeeds.
func (b *byteBudget) TryTake(n int64) bool {
	if n < 0 {
		panic(fmt.Sprintf("intake: %d bytes are taken", n))
	}
	if n > 0 && b.inFlight > 0 && roomFor(n) > b.Cap-b.Ahead-b.inFlight {
		return false
	}
	b.inFlight += n
	return true
}

// largePiece is a size that a piece reaches only through a single large record.
const largePiece = 8 << 20

// roomFor returns the free budget that a piece of n bytes needs. A large record cannot be split into
// small commits, so there must also be room for raw's encoded and compressed copies of it.
func roomFor(n int64) int64 {
	if n > largePiece {
		return 3 * n
	}
	return n
}

// Give returns n bytes that were taken. It panics if more bytes are returned than were taken,
// because that is a bug.
func (b *byteBudget) Give(n int64) {
	if n < 0 || n > b.inFlight {
		panic(fmt.Sprintf("intake: %d bytes are returned, %d were taken", n, b.inFlight))
	}
	b.inFlight -= n
}

// InFlight returns the number of bytes that are taken.
func (b *byteBudget) InFlight() int64 { return b.inFlight }

// budgetQueue queues batches that wait for a byteBudget. Every partition has its own queue, and the
// queues take turns. Otherwise a partition with a thousand waiting batches would delay the single
// batch of another. The batches of a partition keep their order.
//
// Batches leave in order, even if a later, smaller one would fit. Otherwise a large batch could
// starve. So the owner must queue a new batch while others wait, even if the budget has room. The
// zero value is empty.
type budgetQueue struct {
	queues map[record.Partition][]int64 // bytes of each piece, in order; empty if the partition was dropped
	turns  []record.Partition           // partitions with a queue, the next one first
	pieces int                          // in all queues
}

// Wait adds a piece of n bytes to the queue of its partition.
func (l *budgetQueue) Wait(p record.Partition, n int64) {
	if l.queues == nil {
		l.queues = map[record.Partition][]int64{}
	}
	q, ok := l.queues[p]
	if !ok {
		l.turns = append(l.turns, p)
	}
	l.queues[p] = append(q, n)
	l.pieces++
}

// Next removes the next piece from the queue and takes its bytes from b. It returns false if
// nothing waits, or if the budget has no room yet. The owner calls it after every Give until it
// returns false.
func (l *budgetQueue) Next(b *byteBudget) (p record.Partition, n int64, ok bool) {
	for len(l.turns) > 0 && len(l.queues[l.turns[0]]) == 0 {
		delete(l.queues, l.turns[0])
		l.turns = l.turns[1:]
	}
	if len(l.turns) == 0 {
		return p, 0, false
	}
	p = l.turns[0]
	q := l.queues[p]
	if !b.TryTake(q[0]) {
		return p, 0, false
	}
	l.pieces--
	l.turns = l.turns[1:]
	if len(q) == 1 {
		delete(l.queues, p)
	} else {
		l.queues[p] = q[1:]
		l.turns = append(l.turns, p)
	}
	return p, q[0], true
}

// Drop removes the batches of p, which was revoked, and returns their number. Its turn passes in
// Next, because a search for it would cost too much if thousands of partitions are revoked at once.
func (l *budgetQueue) Drop(p record.Partition) int {
	n := len(l.queues[p])
	if n > 0 {
		l.queues[p] = nil
		l.pieces -= n
	}
	return n
}

// Empty reports whether nothing waits.
func (l *budgetQueue) Empty() bool { return l.pieces == 0 }

// Waiting returns how many pieces of p wait.
func (l *budgetQueue) Waiting(p record.Partition) int { return len(l.queues[p]) }

// resize sets a new byte budget, and changes the size of segments in proportion. Bytes in flight
// stay counted.
func (c *ingest) resize(budget int64) {
	if budget == c.budget.Cap {
		return
	}
	was := c.budget.Cap
	c.budget.Cap, c.opt.Budget = budget, budget
	c.scaleFlush()
	for _, p := range c.parts {
		c.plan(p)
	}
	c.opt.Log.Debug("byte budget changed", "from", was, "to", budget)
}

// scaleFlush sets the size of segments for the current budget.
func (c *ingest) scaleFlush() {
	budget := c.budget.Cap
	if c.opt.FlushIsLimit {
		budget = min(budget, c.configured.Budget)
	}
	c.opt.Flush = c.configured.Flush.scaled(budget, c.configured.Budget)
}

// scaled returns the size limits for budget, if f are those for whole. A limit of 0 stays 0, and
// others stay at least 1.
func (f Flush) scaled(budget, whole int64) Flush {
	share := float64(budget) / float64(max(whole, 1))
	if f.Bytes > 0 {
		f.Bytes = max(1, int64(float64(f.Bytes)*share))
	}
	if f.Records > 0 {
		f.Records = max(1, int(float64(f.Records)*share))
	}
	return f
}
