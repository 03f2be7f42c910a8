package restore

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/stream-arrow/twgd/internal/change/refill"
	"github.com/stream-arrow/twgd/internal/record"
)

// resolve handles a sink that has rows at offsets which were assigned while it was unchecked. lost holds the
// offsets whose records raw has lost in a restore, and end is the first offset that no sink has.
func (s *settlement) resolve(ctx context.Context, a *answer, lost record.SpanSet, end int64) error {
	c := Clash{Sink: a.Name, Rows: record.Span{From: a.mark.From, To: min(endOf(a.tail), s.had.To)}}
	equal := false
	if a.showsRecords() {
		var err error
		if c.Rows.From, equal, err = s.compare(ctx, a.Sink, c.Rows); err != nil {
			s.opt.Log.Warn("the sink gets no rows until it can be compared with raw", "sink", a.Name, "partition", s.p.String(), "error", err)
			a.answered = false // which keeps its mark, and does not stop ingestion
			return ctx.Err()
		}
		if c.Rows.Empty() {
			return nil
		}
		if s.opt.Source.Traits.Replayable && lost.Overlaps(c.Rows) { // raw may have their records again, at later offsets
			equal = false
		}
	}
	c.Records = c.Rows
	if !equal {
		// Later records must not overtake the copies, and may be among the sink's rows if the source has repeated them.
		if !a.showsRecords() || s.opt.Source.Traits.Replayable {
			c.Records.To = s.had.To
		}
		if err := s.fence(ctx, end); err != nil {
			return err
		}
		l, err := Load(ctx, s.opt.Raw, s.p)
		if err != nil {
			return err
		}
		c.Copy = record.Span{From: s.next, To: s.next + l.copied(c).Len()}
	}
	notice := reached(endOf(a.tail))
	if err := s.update(ctx, s.p, func(l *Ledger) {
		notice(l)
		l.Clashes = append(l.Clashes, c)
		delete(l.Unchecked, c.Sink)
	}); err != nil {
		return err
	}
	s.warn(s.p, a.Name, endOf(a.tail))
	if equal {
		return nil
	}
	s.report(c.Rows)
	s.opt.Log.Warn("the sink has earlier rows at the offsets of new records; copying those records to later offsets for it",
		"sink", a.Name, "partition", s.p.String(), "records", c.Records.String(), "copy", c.Copy.String(), "event", true)
	return s.finishCopy(ctx, []answer{*a})
}

// compare returns the offset up to which a sink's rows are those of raw's records, and whether the other rows
// differ from their records only in the timestamp that twgd has assigned.
func (s *settlement) compare(ctx context.Context, sink *Sink, rows record.Span) (same int64, equal bool, err error) {
	same, equal = rows.From, true
	m, ids := refill.NewMatcher(s.p, rows, idsIn(s.p, sink)), record.NewHasher(s.p)
	err = View{s.opt.Raw, sink.Name}.Read(ctx, s.p, rows, func(b *record.Batch) error {
		m.Advance(b.First)
		if err := m.Load(ctx, b.Next); err != nil {
			return err
		}
		for i := range b.Records {
			r := &b.Records[i]
			if id, stored := ids.ID(r), m.ID(r.Offset); id == stored {
				same, equal = r.Offset+1, true
			} else if id.Tail() != stored.Tail() || !s.opt.Source.Traits.Replayable {
				equal = false
			}
		}
		return nil
	})
	return same, equal, err
}

// fence appends a commit that reaches end. A late write of an earlier assignment can then no longer take the
// offsets that a Clash is about to reserve.
func (s *settlement) fence(ctx context.Context, end int64) error {
	if end > s.next {
		return s.skipTo(ctx, end)
	}
	return s.append(ctx, &record.Batch{Next: s.next + 1})
}

// append stores a batch from the end of raw on, and keeps the source's cursor.
func (s *settlement) append(ctx context.Context, b *record.Batch) error {
	if s.cursor == nil {
		cursor, err := s.opt.Cursor(ctx, s.p)
		if err != nil {
			return err
		}
		s.cursor = &cursor
	}
	b.Partition, b.First, b.Cursor, b.LeaderEpoch = s.p, s.next, *s.cursor, rand.Int32()
	switch stored, err := s.opt.Raw.Append(ctx, s.p, []*record.Batch{b}); {
	case err != nil:
		return err
	case stored.Lost:
		return errNotOwner
	case !stored.Ours || stored.LeaderEpoch != b.LeaderEpoch:
		return errors.New("an earlier write has extended the partition")
	}
	s.next = b.Next
	return nil
}

// finishCopy appends what is missing of the latest Clash's copy. Nothing else may be appended before.
func (s *settlement) finishCopy(ctx context.Context, answers []answer) error {
	l, err := Load(ctx, s.opt.Raw, s.p)
	last := len(l.Clashes) - 1
	if err != nil || last < 0 || l.Clashes[last].Copy.To <= s.next {
		return err
	}
	c := &copier{settlement: s, Clash: l.Clashes[last]}
	defer c.release()
	if i := slices.IndexFunc(answers, func(a answer) bool { return a.Name == c.Sink && a.answered && a.showsRecords() }); i >= 0 && s.opt.Source.Traits.Replayable {
		c.present = refill.NewMatcher(s.p, record.Span{From: c.Rows.From, To: min(l.End, c.Copy.From)}, idsIn(s.p, answers[i].Sink))
	}
	l.Clashes = l.Clashes[:last]
	c.offsets = l.copied(c.Clash)
	read := Reader(s.opt.Raw.Read).Without(l.Hidden(c.Sink))
	if err := read(ctx, s.p, c.Records, func(b *record.Batch) error { return c.add(ctx, b) }); err != nil {
		return err
	}
	return c.flush(ctx, c.Records.To)
}

const (
	// copyBytes is the size of a commit of copies.
	copyBytes = 8 << 20
	// lookBack is how many offsets a record that the source has repeated may have moved, and still be recognized.
	lookBack = 1 << 18
)

// copier appends the copy of one Clash. Where a record goes depends only on its offset, so a later owner can continue.
type copier struct {
	*settlement
	Clash
	offsets record.SpanSet  // that have a place in the copy
	present *refill.Matcher // finds the records that the sink has; may be nil

	held  []*record.Batch
	bytes int64
}

func (c *copier) add(ctx context.Context, b *record.Batch) error {
	c.held, c.bytes = append(c.held, b.Retain()), c.bytes+b.Bytes
	if c.bytes < copyBytes && len(c.held) < 1000 {
		return nil
	}
	return c.flush(ctx, b.Next)
}

// moved returns the place of an offset in the copy.
func (c *copier) moved(offset int64) int64 {
	at := c.Copy.From
	for _, s := range c.offsets.Spans() {
		at += s.Intersect(record.Span{To: offset}).Len()
	}
	return at
}

// flush copies the held records, which end at an offset.
func (c *copier) flush(ctx context.Context, to int64) error {
	defer c.release()
	records, err := c.needed(ctx, to)
	if err != nil || c.moved(to) <= c.next {
		return err
	}
	records = slices.DeleteFunc(records, func(r record.Record) bool { return c.moved(r.Offset) < c.next })
	for i := range records {
		records[i].Offset = c.moved(records[i].Offset)
	}
	return c.append(ctx, &record.Batch{Next: c.moved(to), Records: records})
}

// needed returns the held records, except duplicates and those that the sink has.
func (c *copier) needed(ctx context.Context, to int64) (records []record.Record, err error) {
	for _, b := range c.held {
		records = append(records, b.Records...)
	}
	if len(records) == 0 {
		return nil, nil
	}
	duplicates, err := c.opt.Raw.Duplicates().Within(ctx, c.p, record.Span{From: records[0].Offset, To: to})
	if err != nil {
		return nil, err
	}
	omit := map[int64]bool{}
	for _, d := range duplicates {
		omit[d.Offset] = true
	}
	if c.present != nil {
		c.present.Advance(records[0].Offset - lookBack)
		offsets, err := c.present.Match(ctx, records)
		if err != nil {
			return nil, err
		}
		for i, at := range offsets {
			if at != refill.Unplaced && c.present.ID(at) != (record.ID{}) {
				omit[records[i].Offset] = true
			}
		}
	}
	return slices.DeleteFunc(records, func(r record.Record) bool { return omit[r.Offset] }), nil
}

func (c *copier) release() {
	for _, b := range c.held {
		b.Release()
	}
	c.held, c.bytes = nil, 0
}
