package pipeline

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// trimmedAtOnce is how many partitions are looked at at the same time: each takes some requests.
const trimmedAtOnce = 16

// retain deletes from raw what is older than raw.retain and in every sink, and what is older than
// raw.retain_at_most whether it is or not. It also deletes files of sinks that keep them for a time. Each
// node does that for the partitions that it owns.
func (s *Stream) retain(ctx context.Context, o *openStream) {
	ages := []time.Duration{time.Duration(s.cfg.Raw.Retain), time.Duration(s.cfg.Raw.RetainAtMost)}
	for _, k := range o.sinks {
		if e, ok := k.(sinks.Expirer); ok {
			ages = append(ages, e.Keeps())
		}
	}
	ages = slices.DeleteFunc(ages, func(age time.Duration) bool { return age == 0 })
	if len(ages) == 0 {
		return
	}
	every := min(max(slices.Min(ages)/100, time.Second), 24*time.Hour)
	s.repeat(ctx, every, every, "what is older than it has to be kept cannot be deleted; retrying", func() error { return s.trimAll(ctx, o) })
}

func (s *Stream) trimAll(ctx context.Context, o *openStream) error {
	var trimming sync.WaitGroup
	var mu sync.Mutex
	var sum trimmed
	var all error
	partitions, slots := 0, make(chan struct{}, trimmedAtOnce)
	for p, raw := range o.stillOwned(ctx) {
		slots <- struct{}{}
		guard.Go(ctx, &trimming, func() {
			defer func() { <-slots }()
			one, err := s.trim(ctx, o, p, raw)
			err = errors.Join(err, s.expireFiles(ctx, o, p))
			mu.Lock()
			defer mu.Unlock()
			sum.offsets += one.offsets
			sum.heldBack += one.heldBack
			if one.offsets > 0 {
				partitions++
			}
			if err != nil && all == nil {
				all = fmt.Errorf("partition %v: %w", p, err)
			}
		})
	}
	trimming.Wait()
	s.opt.Metrics.heldBack(s.cfg.Name, sum.heldBack)
	if sum.offsets > 0 {
		s.log.Info("raw has deleted what it need not keep any more", "offsets", sum.offsets, "partitions", partitions)
	}
	return all
}

// trimmed is what became of a partition's old part.
type trimmed struct {
	offsets  int64 // deleted
	heldBack int64 // bytes that are old enough, and stay because a sink does not have them
}

// cut says which part of a partition goes.
type cut struct {
	old    int64 // everything below is older than raw.retain
	tooOld int64 // everything below is older than raw.retain_at_most
	have   int64 // every sink has everything below
}

// to returns the offset below which everything may go.
func (c cut) to() int64 { return max(min(c.old, c.have), c.tooOld) }

// trim deletes the beginning of one partition.
func (s *Stream) trim(ctx context.Context, o *openStream, p record.Partition, raw record.Span) (out trimmed, err error) {
	if s.cfg.Raw.Retain == 0 && s.cfg.Raw.RetainAtMost == 0 {
		return out, nil
	}
	c := cut{old: raw.From, tooOld: raw.From, have: raw.To}
	for _, l := range o.lanes {
		set, known := l.Coverage(p)
		if !known {
			set = record.SpanSet{}
		}
		c.have = min(c.have, set.ContiguousFrom(raw.From))
	}
	for age, at := range map[time.Duration]*int64{time.Duration(s.cfg.Raw.Retain): &c.old, time.Duration(s.cfg.Raw.RetainAtMost): &c.tooOld} {
		if age == 0 {
			continue
		}
		if *at, err = o.raw.Since(ctx, p, time.Now().Add(-age)); err != nil {
			return out, err
		}
	}
	if c.old > c.have {
		if out.heldBack, err = o.raw.Weigh(ctx, p, record.Span{From: max(c.have, c.tooOld), To: c.old}); err != nil {
			return out, err
		}
	}
	first, err := o.raw.Boundary(ctx, p, c.to())
	for err == nil && first > c.have { // until it lies between two files of raw, and of each sink
		to := first
		if to, err = o.betweenFiles(ctx, p, first, time.Duration(s.cfg.Raw.RetainAtMost)); err != nil || to == first {
			break
		}
		first, err = o.raw.Boundary(ctx, p, to)
	}
	if err != nil {
		return out, err
	}
	first = max(first, raw.From)
	if _, whole := o.dropped.Load(p); first == raw.From && (whole || first == 0) {
		return out, nil
	}
	if first > max(c.have, raw.From) {
		if err := s.giveUp(ctx, o, p, record.Span{From: raw.From, To: first}); err != nil {
			return out, err
		}
	}
	whole, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a process that stops deletes what it has begun to
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(dropTime, cancel) })()
	ours, err := o.raw.Drop(whole, p, first)
	if ours && err == nil {
		o.dropped.Store(p, true)
		o.intake.Trim(ctx, p, first)
		out.offsets = first - raw.From
	}
	return out, err
}

// expireFiles deletes the oldest files of a partition from sinks that keep files for a time. Raw notes it
// first: then a file that is gone is never taken for a lost one.
func (s *Stream) expireFiles(ctx context.Context, o *openStream, p record.Partition) error {
	for i, l := range o.lanes {
		sink, ok := o.sinks[i].(sinks.Expirer)
		if !ok || sink.Keeps() == 0 {
			continue
		}
		below, err := sink.WrittenBefore(ctx, p, time.Now().Add(-sink.Keeps()))
		if err == nil && below > 0 {
			below, err = l.Ranges().Expire(ctx, p, below)
		}
		if err == nil && below > 0 {
			err = sink.Drop(ctx, p, below)
		}
		if err != nil {
			return fmt.Errorf("sink %s: %w", l.Name(), err)
		}
	}
	return nil
}

// dropTime is how long a process that stops may go on deleting.
const dropTime = 5 * time.Second

// betweenFiles returns the greatest offset up to a given one that lies in no file which is still to be
// written, since a file is written whole, and in nothing that a lane holds. A lane has the sink's deadline
// to write what it holds. Otherwise a sink that comes back would lose each file before it is written.
func (o *openStream) betweenFiles(ctx context.Context, p record.Partition, to int64, age time.Duration) (int64, error) {
	for _, l := range o.lanes {
		late, err := o.raw.Since(ctx, p, time.Now().Add(-age-l.Deadline()))
		if err != nil {
			return to, err
		}
		whole := slices.DeleteFunc(l.Holding(p), func(held record.Span) bool { return held.From < late })
		if l.Ranges() != nil {
			state, err := l.Ranges().State(ctx, p)
			if err != nil {
				return to, err
			}
			whole = append(whole, state.Missing...)
		}
		for _, f := range whole {
			if f.From < to && to < f.To {
				return o.betweenFiles(ctx, p, f.From, age)
			}
		}
	}
	return to, nil
}

// giveUp notes which records sinks will never get.
func (s *Stream) giveUp(ctx context.Context, o *openStream, p record.Partition, within record.Span) error {
	var entries []rejects.Entry
	var all error
	for _, l := range o.lanes {
		lost := l.Lacks(p, within)
		for _, span := range lost {
			entries = append(entries, rejects.Entry{Partition: p, Span: span, Sink: l.Name(), Reason: rejects.Expired, At: time.Now()})
		}
		if len(lost) > 0 {
			s.log.Error("raw deletes records that a sink never had, because they are older than raw.retain_at_most", "sink", l.Name(), "partition", p.String(), "offsets", record.NewSpanSet(lost...).String())
		}
	}
	if err := o.rejects.writer.Append(ctx, entries); err != nil {
		return err
	}
	o.rejects.index.Add(entries...)
	for _, l := range o.lanes {
		if ranges := l.Ranges(); ranges != nil {
			all = errors.Join(all, ranges.GiveUp(ctx, p, within.To))
		}
	}
	return all
}

// Trim tells the lanes that raw has a partition from an offset on.
func (s *Intake) Trim(ctx context.Context, p record.Partition, first int64) {
	s.inLoop(ctx, func(c *ingest) {
		c.genesis.Store(p, first)
		if part := c.parts[p]; part != nil {
			part.head.Genesis = max(part.head.Genesis, first)
		}
		for _, l := range c.opt.Lanes {
			l.Trim(p, first)
		}
	})
}
