package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/retention"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// trimmedAtOnce is how many partitions are looked at at the same time: each takes some requests.
const trimmedAtOnce = 16

// firstTrim is the pause before the first round. It is short, because a node may restart more often
// than rounds are due. The next ones follow soon, for partitions and sinks that were not ready.
const firstTrim = time.Minute

// retain deletes from raw what is beyond raw.retain or raw.retain_bytes and in every sink, and what is
// older than raw.retain_at_most whether it is or not. Each node does that for the partitions that it
// owns.
func (s *Stream) retain(ctx context.Context, o *openStream) {
	cfg := &s.cfg.Raw
	if !cfg.Retains() {
		return
	}
	every := retention.Every(time.Duration(cfg.Retain), time.Duration(cfg.RetainAtMost))
	if cfg.RetainBytes > 0 {
		bySize := max(time.Duration(cfg.Fold)/24, time.Second)
		if o.exclusive() { // a disk fills up, and a listing costs no request
			bySize = time.Minute
		}
		every = min(cmp.Or(every, bySize), bySize)
	}
	quota := o.raw.Quota(int64(cfg.RetainBytes))
	s.repeat(ctx, firstTrim, every, "raw retention failed; retrying", func() error { return s.trimRaw(ctx, o, quota) })
}

func (s *Stream) trimRaw(ctx context.Context, o *openStream, quota *raw.Quota) (err error) {
	var surplus map[record.Partition]int64
	if s.cfg.Raw.RetainBytes > 0 {
		surplus, err = quota.Surplus(ctx)
	}
	return errors.Join(err, s.trimAll(ctx, o, surplus))
}

// expire deletes the old files of sinks that keep files for a time.
func (s *Stream) expire(ctx context.Context, o *openStream) {
	if every := o.expireEvery(); every > 0 {
		s.repeat(ctx, firstTrim, every, "sink retention failed; retrying", func() error { return s.expireAll(ctx, o) })
	}
}

func (o *openStream) expireEvery() time.Duration {
	var ages []time.Duration
	for _, k := range o.sinks {
		if e := ability.Of(k).Expirer; e != nil {
			ages = append(ages, e.Keeps())
		}
	}
	return retention.Every(ages...)
}

func (s *Stream) expireAll(ctx context.Context, o *openStream) error {
	return o.eachOwned(ctx, func(p record.Partition) error { return s.expireFiles(ctx, o, p) })
}

// eachOwned calls f for all partitions that the node owns, several at once. It returns the first error.
func (o *openStream) eachOwned(ctx context.Context, f func(record.Partition) error) error {
	o.trimming.Lock()
	defer o.trimming.Unlock()
	spans, err := o.checkOwned(ctx)
	if err != nil {
		return err
	}
	owned := slices.SortedFunc(maps.Keys(spans), record.Partition.Compare)
	for i, err := range guard.Each(ctx, trimmedAtOnce, owned, f) {
		if err != nil {
			return fmt.Errorf("partition %v: %w", owned[i], err)
		}
	}
	return nil
}

func (s *Stream) trimAll(ctx context.Context, o *openStream, surplus map[record.Partition]int64) error {
	var offsets, partitions, heldBack atomic.Int64
	err := o.eachOwned(ctx, func(p record.Partition) error {
		one, err := s.trim(ctx, o, p, surplus[p])
		offsets.Add(one.offsets)
		partitions.Add(min(one.offsets, 1))
		heldBack.Add(one.heldBack)
		return err
	})
	s.opt.Metrics.heldBack(s.cfg.Name, heldBack.Load())
	if offsets.Load() > 0 {
		s.log.Info("retention deleted expired raw segments", "offsets", offsets.Load(), "partitions", partitions.Load())
	}
	return err
}

// trimmed is what became of a partition's old part.
type trimmed struct {
	offsets  int64 // deleted
	heldBack int64 // bytes that stay only because a sink does not have them
}

// cutOf gathers the facts of a partition.
func (s *Stream) cutOf(ctx context.Context, o *openStream, p record.Partition, surplus int64) (retention.Cut, error) {
	head, err := o.raw.Head(ctx, p)
	if err != nil {
		return retention.Cut{}, err
	}
	c := retention.Cut{First: head.Genesis, Surplus: surplus, Have: head.Next}
	age, most := time.Duration(s.cfg.Raw.Retain), time.Duration(s.cfg.Raw.RetainAtMost)
	for _, l := range o.lanes {
		set, known := l.Coverage(p)
		if !known {
			set = record.SpanSet{}
		}
		c.Have = min(c.Have, set.ContiguousFrom(c.First))
	}
	if age > 0 {
		c.Old, err = o.raw.Since(ctx, p, time.Now().Add(-age))
	}
	if err == nil && most > 0 {
		c.TooOld, err = o.raw.Since(ctx, p, time.Now().Add(-most))
	}
	if err == nil && c.TooOld > c.Have {
		c.Whole, c.Held, err = o.unwritten(ctx, p, most)
	}
	return c, err
}

// trim deletes the beginning of one partition.
func (s *Stream) trim(ctx context.Context, o *openStream, p record.Partition, surplus int64) (out trimmed, err error) {
	c, err := s.cutOf(ctx, o, p, surplus)
	if err == nil {
		out.heldBack, err = o.raw.Weigh(ctx, p, c.Waiting())
	}
	first := c.UpTo(math.MaxInt64)
	c.Whole = c.Held // files in front of first are too old as a whole, so raw may begin in one
	for boundary := c.First; err == nil && first > c.First && first != boundary; {
		boundary, err = o.raw.Boundary(ctx, p, first)
		boundary = min(boundary, first)
		first = c.UpTo(boundary)
	}
	if err != nil {
		return out, err
	}
	if _, whole := o.dropped.Load(p); first == c.First && (whole || first == 0) {
		return out, nil
	}
	if o.session.Progress().Applying { // between its steps it has no lease, but still needs the records that its plan has seen
		return out, nil
	}
	if first > max(c.Have, c.First) {
		if noted, err := s.giveUp(ctx, o, p, record.Span{From: c.First, To: first}); err != nil || !noted {
			return out, err
		}
	}
	if err := s.storeCounts(ctx, o, p, record.Span{From: c.First, To: first}); ctx.Err() != nil {
		return out, ctx.Err()
	} else if err != nil { // retention must still free the space
		s.log.Warn("expiring records were not counted, so audits cannot check their rows", "partition", p.String(), "error", err)
	}
	whole, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a process that stops deletes what it has begun to
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(dropTime, cancel) })()
	o.dropped.Delete(p) // if Drop fails halfway, the next round repeats it
	ours, err := o.raw.Drop(whole, p, first)
	if ours && err == nil {
		o.dropped.Store(p, true)
		o.intake.Trim(ctx, p, first)
		out.offsets = first - c.First
	}
	return out, err
}

// expireFiles deletes the oldest files of a partition from sinks that keep files for a time. Raw notes it
// First: then a file that is gone is never taken for a lost one.
func (s *Stream) expireFiles(ctx context.Context, o *openStream, p record.Partition) error {
	for i, l := range o.lanes {
		sink := ability.Of(o.sinks[i]).Expirer
		if sink == nil || sink.Keeps() == 0 {
			continue
		}
		below, err := sink.WrittenBefore(ctx, p, time.Now().Add(-sink.Keeps()))
		if err == nil && below > 0 {
			below, err = l.Ranges().Expire(ctx, p, below)
		}
		if err == nil && below > 0 {
			err = errors.Join(sink.Drop(ctx, p, below), o.tables.Tap(l.Name()).ExpireEmpty(ctx, p, below))
		}
		if err != nil {
			return fmt.Errorf("sink %s: %w", l.Name(), err)
		}
	}
	return nil
}

// dropTime is how long a process that stops may go on deleting.
const dropTime = 5 * time.Second

// unwritten returns the files that sinks have reserved and not written, since a file is written whole,
// and what lanes hold. A lane has the sink's deadline to write what it holds. Otherwise a sink that
// comes back would lose each file before it is written.
func (o *openStream) unwritten(ctx context.Context, p record.Partition, age time.Duration) (whole, held []record.Span, err error) {
	for _, l := range o.lanes {
		late, err := o.raw.Since(ctx, p, time.Now().Add(-age-l.Deadline()))
		if err != nil {
			return nil, nil, err
		}
		held = append(held, slices.DeleteFunc(l.Holding(p), func(s record.Span) bool { return s.From < late })...)
		if l.Ranges() != nil {
			state, err := l.Ranges().State(ctx, p)
			if err != nil {
				return nil, nil, err
			}
			whole = append(whole, state.Missing...)
		}
	}
	return append(whole, held...), held, nil
}

// giveUp notes which records sinks will never get. It returns false if a lane does not know that yet,
// because the partition is new to it.
func (s *Stream) giveUp(ctx context.Context, o *openStream, p record.Partition, within record.Span) (noted bool, all error) {
	var entries []rejects.Entry
	ends := make([]int64, len(o.lanes))
	for i, l := range o.lanes {
		var err error
		if ends[i], err = retention.FileEnd(ctx, l.Ranges(), p, within.To); err != nil {
			return false, err
		}
		lost, known := l.Lacks(p, record.Span{From: within.From, To: ends[i]})
		if !known {
			return false, nil
		}
		for _, span := range lost {
			entries = append(entries, rejects.Entry{Partition: p, Span: span, Sink: l.Name(), Reason: rejects.Expired, At: time.Now()})
		}
	}
	for _, e := range entries {
		if err := o.gaps.Mark(ctx, gaps.Of(p, e.Span, e.Sink)); err != nil {
			return false, err
		}
	}
	if err := o.rejects.Append(ctx, entries...); err != nil {
		return false, err
	}
	for _, e := range entries {
		s.log.Error("deleting records that a sink never received, because they are older than raw.retain_at_most", "sink", e.Sink, "partition", p.String(), "offsets", e.Span.String())
	}
	for i, l := range o.lanes {
		if ranges := l.Ranges(); ranges != nil {
			all = errors.Join(all, ranges.GiveUp(ctx, p, ends[i]))
		}
	}
	return true, all
}
