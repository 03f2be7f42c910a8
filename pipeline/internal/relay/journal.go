package relay

import (
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/cursored"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// Journal fixes the offsets of a source whose records twgd numbers. Before the sink gets a batch, the chain in the
// stream's state gets a commit with the batch's offsets and cursor, and without its records. An offset therefore names
// the same record whenever it is read, and the sink's coverage can decide what is written.
type Journal struct {
	State  *raw.Store
	Source cursored.Source
	Deps   sources.Deps
	// Lost is as in Reader.
	Lost func(ctx context.Context, gap *record.Batch) error
}

// Deleted is the reason of a gap that is found by reading again.
const Deleted = "the source deleted these records before they were read again"

// note stores the offsets and cursors of batches, like sinks.Raw.Append.
func (j *Journal) note(ctx context.Context, p record.Partition, batches []*record.Batch) (sinks.Stored, error) {
	marks := make([]*record.Batch, len(batches))
	for i, b := range batches {
		marks[i] = &record.Batch{Partition: p, First: b.First, Next: b.Next, LeaderEpoch: b.LeaderEpoch, Gap: b.Gap, Cursor: b.Cursor}
	}
	return j.State.Append(ctx, p, marks)
}

// errEnough ends a walk early.
var errEnough = errors.New("enough")

// commits returns the commits that overlap a span, and the cursor before the first. That is empty if retention has
// deleted it, or if the chain begins there.
func (j *Journal) commits(ctx context.Context, p record.Partition, s record.Span) (all []raw.Commit, before string, _ error) {
	err := j.State.Commits(ctx, p, s.From, func(c raw.Commit) error {
		all = append(all, c)
		if c.Next >= s.To {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) || len(all) == 0 {
		return nil, "", err
	}
	head, err := j.State.Head(ctx, p)
	if err == nil && all[0].First > head.Genesis {
		before, err = j.State.Cursor(ctx, p, sinks.Head{Next: all[0].First})
	}
	return all, before, err
}

// walk calls f with each commit that overlaps a span, and with those of its records that the source still has.
func (j *Journal) walk(ctx context.Context, p record.Partition, s record.Span, f func(raw.Commit, []record.Record) error) (err error) {
	all, before, err := j.commits(ctx, p, s)
	if err != nil || len(all) == 0 {
		return err
	}
	reader, err := j.Source.ReadAgain(ctx, j.Deps, p, before)
	if err != nil {
		return fmt.Errorf("rereading %v from the source: %w", s, err)
	}
	defer reader.Close()
	for i, c := range all {
		records, err := reader.Through(ctx, c.Cursor)
		if err != nil {
			return fmt.Errorf("rereading %v from the source: %w", s, err)
		}
		surplus := len(records) - int(c.Next-c.First)
		switch {
		case c.Gap != "":
			records = nil
		case surplus > 0 && i == 0 && before == "" && c.First > 0: // they belong to commits that have expired
			records = records[surplus:]
		case surplus > 0:
			return fmt.Errorf("the source now has %d records for the offsets %v of %v", len(records), record.Span{From: c.First, To: c.Next}, p)
		}
		number(records, c.Next)
		if err := f(c, records); err != nil {
			return err
		}
	}
	return nil
}

// number gives records the last offsets before next, and the other fields that a numbered source sets.
func number(records []record.Record, next int64) {
	for i := range records {
		r := &records[i]
		r.Offset, r.LeaderEpoch, r.ProducerID, r.ProducerEpoch = next-int64(len(records)-i), -1, -1, -1
	}
}

// Read calls f with the batches of a span, as sinks.Raw describes it.
func (j *Journal) Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
	if s.Empty() {
		return nil
	}
	pass := func(b *record.Batch) error {
		if b.Span().Empty() || !b.Span().Overlaps(s) {
			return nil
		}
		b.Partition, b.LeaderEpoch = p, -1
		b = b.Weigh(nil).Slice(s.From, s.To)
		defer b.Release()
		if b.Gap != "" {
			if err := j.Lost(ctx, b); err != nil {
				return err
			}
		}
		return f(b)
	}
	return j.walk(ctx, p, s, func(c raw.Commit, records []record.Record) error {
		first, reason := c.Next-int64(len(records)), c.Gap
		if reason == "" {
			reason = Deleted
		}
		if err := pass(&record.Batch{First: c.First, Next: first, Gap: reason}); err != nil {
			return err
		}
		return pass(&record.Batch{First: first, Next: c.Next, Records: records})
	})
}

// Log returns the offsets of p that were read and that the source still has.
func (j *Journal) Log(ctx context.Context, p record.Partition) (record.Span, error) {
	head, err := j.State.Head(ctx, p)
	if err != nil {
		return record.Span{}, err
	}
	log := record.Span{From: head.Next, To: head.Next}
	err = j.walk(ctx, p, record.Span{From: head.Genesis, To: head.Next}, func(_ raw.Commit, records []record.Record) error {
		if len(records) == 0 {
			return nil
		}
		log.From = records[0].Offset
		return errEnough
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return log, err
}

// Ranges returns the Log of each partition.
func (j *Journal) Ranges(ctx context.Context) (map[record.Partition]record.Span, error) {
	partitions, err := j.State.Partitions(ctx)
	if err != nil {
		return nil, err
	}
	all := map[record.Partition]record.Span{}
	for _, p := range partitions {
		all[p], err = j.Log(ctx, p)
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}
