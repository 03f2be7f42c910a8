package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/source/cursored"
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
	// OnlyNewGaps means that Lost is not called for the gaps that were recorded when their offsets were first read.
	OnlyNewGaps bool
}

// deletedReason is that of a gap that is found by reading again.
const deletedReason = "the source deleted these records before they were read again"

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

// walk calls f with each commit that overlaps a span, and with those of its records that the source still has.
// f may return errEnough.
func (j *Journal) walk(ctx context.Context, p record.Partition, s record.Span, f func(raw.Commit, []record.Record) error) error {
	head, err := j.State.Head(ctx, p)
	if err != nil || s.Empty() {
		return err
	}
	var reader cursored.Reader
	err = j.State.Commits(ctx, p, s.From, func(c raw.Commit) (err error) {
		if reader == nil {
			reader, err = j.openAt(ctx, p, c.First, head.Genesis)
		}
		var records []record.Record
		if err == nil {
			records, err = recordsOf(ctx, reader, c, c.First == head.Genesis && c.First > 0)
		}
		if err != nil {
			return fmt.Errorf("rereading %v of %v from the source: %w", s, p, err)
		}
		if err := f(c, records); err != nil || c.Next < s.To {
			return err
		}
		return errEnough
	})
	if reader != nil {
		_ = reader.Close() // it has acknowledged nothing
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// openAt starts reading at the first offset of a commit. The first commit of a chain has no cursor before it, so it is read
// from the source's oldest record.
func (j *Journal) openAt(ctx context.Context, p record.Partition, first, genesis int64) (_ cursored.Reader, err error) {
	var before string
	if first > genesis {
		before, err = j.State.Cursor(ctx, p, sinks.Head{Next: first})
	}
	if err != nil {
		return nil, err
	}
	return j.Source.ReadAgain(ctx, j.Deps, p, before)
}

// recordsOf reads and numbers the records of a commit. afterExpired says that those of expired commits may precede them.
func recordsOf(ctx context.Context, reader cursored.Reader, c raw.Commit, afterExpired bool) ([]record.Record, error) {
	offsets := int(c.Next - c.First)
	records, err := reader.Through(ctx, c.Cursor, offsets+1)
	switch {
	case err != nil || c.Gap != "":
		return nil, err
	case len(records) > offsets && afterExpired:
		records = records[1:]
	case len(records) > offsets:
		return nil, fmt.Errorf("it now has more records for the offsets %v than at first", record.Span{From: c.First, To: c.Next})
	}
	number(records, c.Next)
	return records, nil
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
	pass := func(b *record.Batch, lost bool) error {
		if b.Span().Empty() || !b.Span().Overlaps(s) {
			return nil
		}
		b.Partition, b.LeaderEpoch = p, -1
		b = b.Weigh(nil).Slice(s.From, s.To)
		defer b.Release()
		if lost {
			if err := j.Lost(ctx, b); err != nil {
				return err
			}
		}
		return f(b)
	}
	return j.walk(ctx, p, s, func(c raw.Commit, records []record.Record) error {
		first := c.Next - int64(len(records))
		gap := &record.Batch{First: c.First, Next: first, Gap: cmp.Or(c.Gap, deletedReason)}
		if err := pass(gap, c.Gap == "" || !j.OnlyNewGaps); err != nil {
			return err
		}
		return pass(&record.Batch{First: first, Next: c.Next, Records: records}, false)
	})
}

// Log returns the offsets of p that were read and that the source still has. It leaves out the commit that follows expired
// ones, because the source may have months of records before it.
func (j *Journal) Log(ctx context.Context, p record.Partition) (record.Span, error) {
	head, err := j.State.Head(ctx, p)
	known := record.Span{From: head.Genesis, To: head.Next}
	if err == nil && head.Genesis > 0 {
		err = j.State.Commits(ctx, p, head.Genesis, func(c raw.Commit) error {
			known.From = min(c.Next, head.Next)
			return errEnough
		})
	}
	if err != nil && !errors.Is(err, errEnough) {
		return record.Span{}, err
	}
	log := record.Span{From: head.Next, To: head.Next}
	err = j.walk(ctx, p, known, func(_ raw.Commit, records []record.Record) error {
		if len(records) == 0 {
			return nil
		}
		log.From = records[0].Offset
		return errEnough
	})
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
