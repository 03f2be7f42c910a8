package trim

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/retention"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// inEffect reports whether raw deletes anything.
func (l Limits) inEffect() bool { return l.Retain > 0 || l.RetainBytes > 0 || l.RetainAtMost > 0 }

// interval returns the longest pause between two rounds of raw's retention.
func (l Limits) interval(exclusive bool) time.Duration {
	byAge := retention.Every(l.Retain, l.RetainAtMost)
	if l.RetainBytes <= 0 {
		return byAge
	}
	bySize := max(l.Fold/24, time.Second)
	if exclusive { // a disk fills up, and a listing costs no request
		bySize = time.Minute
	}
	return min(cmp.Or(byAge, bySize), bySize)
}

// RetainRaw deletes from raw what is beyond raw.retain or raw.retain_bytes and in every sink, and what is older than
// raw.retain_at_most even if a sink lacks it. It returns when ctx ends, or at once if raw has no limits.
func (t *Trimmer) RetainRaw(ctx context.Context) {
	limits := t.opt.Limits
	if !limits.inEffect() {
		return
	}
	quota := t.opt.Raw.Quota(limits.RetainBytes)
	t.repeat(ctx, limits.interval(t.opt.Exclusive), "raw retention failed; retrying", func() error { return t.trimRaw(ctx, quota) })
}

// trimRaw is one round of RetainRaw.
func (t *Trimmer) trimRaw(ctx context.Context, quota *raw.Quota) (err error) {
	var surplus map[record.Partition]int64
	if t.opt.Limits.RetainBytes > 0 {
		surplus, err = quota.Surplus(ctx)
	}
	return errors.Join(err, t.trimAll(ctx, surplus))
}

func (t *Trimmer) trimAll(ctx context.Context, surplus map[record.Partition]int64) error {
	var offsets, partitions, heldBack atomic.Int64
	err := t.eachOwned(ctx, func(p record.Partition) error {
		one, err := t.trim(ctx, p, surplus[p])
		offsets.Add(one.offsets)
		partitions.Add(min(one.offsets, 1))
		heldBack.Add(one.heldBack)
		return err
	})
	t.opt.HeldBack(heldBack.Load())
	if offsets.Load() > 0 {
		t.opt.Log.Info("retention deleted expired raw segments", "offsets", offsets.Load(), "partitions", partitions.Load())
	}
	return err
}

// trimmed is what became of a partition's old part.
type trimmed struct {
	offsets  int64 // deleted
	heldBack int64 // bytes that stay only because a sink does not have them
}

// cutOf gathers the facts of a partition.
func (t *Trimmer) cutOf(ctx context.Context, p record.Partition, surplus int64) (retention.Cut, error) {
	head, err := t.opt.Raw.Head(ctx, p)
	if err != nil {
		return retention.Cut{}, err
	}
	c := retention.Cut{First: head.Genesis, Surplus: surplus, Have: head.Next}
	age := t.opt.Limits.Retain
	most := t.opt.Limits.RetainAtMost
	for _, k := range t.opt.Sinks {
		set, known := k.Lane.Coverage(p)
		if !known {
			set = record.SpanSet{}
		}
		c.Have = min(c.Have, set.ContiguousFrom(c.First))
	}
	if age > 0 {
		c.Old, err = t.opt.Raw.Since(ctx, p, time.Now().Add(-age))
	}
	if err == nil && most > 0 {
		c.TooOld, err = t.opt.Raw.Since(ctx, p, time.Now().Add(-most))
	}
	if err == nil && c.TooOld > c.Have {
		c.Whole, c.Held, err = t.unwritten(ctx, p, most)
	}
	return c, err
}

// trim deletes the beginning of one partition.
func (t *Trimmer) trim(ctx context.Context, p record.Partition, surplus int64) (out trimmed, err error) {
	c, err := t.cutOf(ctx, p, surplus)
	if err == nil {
		out.heldBack, err = t.opt.Raw.Weigh(ctx, p, c.Waiting())
	}
	first := c.UpTo(math.MaxInt64)
	c.Whole = c.Held // files in front of first are too old as a whole, so raw may begin in one
	for boundary := c.First; err == nil && first > c.First && first != boundary; {
		boundary, err = t.opt.Raw.Boundary(ctx, p, first)
		boundary = min(boundary, first)
		first = c.UpTo(boundary)
	}
	if err != nil {
		return out, err
	}
	if _, whole := t.dropped.Load(p); first == c.First && (whole || first == 0) {
		return out, nil
	}
	if t.opt.Session.Progress().Applying { // between its steps it has no lease, but still needs the records that its plan has seen
		return out, nil
	}
	if first > max(c.Have, c.First) {
		if noted, err := t.giveUp(ctx, p, record.Span{From: c.First, To: first}); err != nil || !noted {
			return out, err
		}
	}
	if err := t.storeCounts(ctx, p, record.Span{From: c.First, To: first}); ctx.Err() != nil {
		return out, ctx.Err()
	} else if err != nil { // retention must still free the space
		t.opt.Log.Warn("expiring records were not counted, so audits cannot check their rows", "partition", p.String(), "error", err)
	}
	whole, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a process that stops deletes what it has begun to
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(dropTime, cancel) })()
	t.dropped.Delete(p) // if Drop fails halfway, the next round repeats it
	ours, err := t.opt.Raw.Drop(whole, p, first)
	if ours && err == nil {
		t.dropped.Store(p, true)
		t.opt.Trimmed(ctx, p, first)
		out.offsets = first - c.First
	}
	return out, err
}

// dropTime is how long a process that stops may go on deleting.
const dropTime = 5 * time.Second

// unwritten returns the files that sinks have reserved and not written, since a file is written whole,
// and what lanes hold. A lane has the sink's deadline to write what it holds. Otherwise a sink that
// comes back would lose each file before it is written.
func (t *Trimmer) unwritten(ctx context.Context, p record.Partition, age time.Duration) (whole, held []record.Span, err error) {
	for _, k := range t.opt.Sinks {
		l := k.Lane
		late, err := t.opt.Raw.Since(ctx, p, time.Now().Add(-age-l.Deadline()))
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
func (t *Trimmer) giveUp(ctx context.Context, p record.Partition, within record.Span) (noted bool, all error) {
	var entries []rejects.Entry
	ends := make([]int64, len(t.opt.Sinks))
	for i, k := range t.opt.Sinks {
		end, err := retention.FileEnd(ctx, k.Lane.Ranges(), p, within.To)
		if err != nil {
			return false, err
		}
		ends[i] = end
		lost, known := k.Lane.Lacks(p, record.Span{From: within.From, To: end})
		if !known {
			return false, nil
		}
		for _, span := range lost {
			entries = append(entries, rejects.Entry{Partition: p, Span: span, Sink: k.Lane.Name(), Reason: rejects.Expired, At: time.Now()})
		}
	}
	for _, e := range entries {
		if err := t.opt.Gaps.Mark(ctx, gaps.Of(p, e.Span, e.Sink)); err != nil {
			return false, err
		}
	}
	if err := t.opt.Rejects.Append(ctx, entries...); err != nil {
		return false, err
	}
	for _, e := range entries {
		t.opt.Log.Error("deleting records that a sink never received, because they are older than raw.retain_at_most", "sink", e.Sink, "partition", p.String(), "offsets", e.Span.String())
	}
	for i, k := range t.opt.Sinks {
		if ranges := k.Lane.Ranges(); ranges != nil {
			all = errors.Join(all, ranges.GiveUp(ctx, p, ends[i]))
		}
	}
	return true, all
}
