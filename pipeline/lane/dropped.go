package lane

import (
	"context"
	"errors"
	"maps"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
)

// This file notices that a table was dropped. That must precede the use of an answer, which replaces the only record of
// what the table had.

// earlierCoverage returns what a table was known to cover when a question began. Before the first answer, that is noted
// beside raw.
func (l *Lane) earlierCoverage(ctx context.Context, p record.Partition, q *question) (record.SpanSet, error) {
	if !q.isFirst {
		return q.before, nil
	}
	if l.opt.Noted == nil || l.opt.Ranges != nil || ability.Of(l.opt.Sink).Repairer == nil {
		return record.SpanSet{}, nil
	}
	noted, err := l.opt.Noted(ctx, p)
	if errors.Is(err, avrofile.ErrDamaged) { // the answer repairs the note
		return record.SpanSet{}, nil
	}
	return noted, ofRanges(err)
}

// lostBeginning returns the part of an earlier coverage that precedes all of the present one. A table that was dropped
// may have later offsets, because any commit creates it again.
func lostBeginning(earlier, present record.SpanSet) record.SpanSet {
	if present.Len() == 0 {
		return earlier
	}
	return earlier.Within(record.Span{To: present.Spans()[0].From})
}

// reportDropped calls Options.Dropped if a table has lost the beginning of its coverage.
func (l *Lane) reportDropped(ctx context.Context, p record.Partition, earlier, present record.SpanSet) error {
	lost := lostBeginning(earlier, present)
	if l.opt.Dropped == nil || lost.Len() == 0 {
		return nil
	}
	return ofRanges(l.opt.Dropped(ctx, p, lost))
}

// vetted calls reportDropped for the coverage in a receipt, and returns it without the partitions for which that has
// failed. The lane keeps their earlier coverage, so that the next commit or poll tries again.
func (l *Lane) vetted(ctx context.Context, asked map[record.Partition]*question, holds map[record.Partition]record.SpanSet) map[record.Partition]record.SpanSet {
	if l.opt.Dropped == nil {
		return holds
	}
	holds = maps.Clone(holds)
	for p, q := range asked {
		present, told := holds[p]
		if !told || present.ContiguousFrom(0) > 0 { // nothing can precede offset 0
			continue
		}
		earlier, err := l.earlierCoverage(ctx, p, q)
		if err == nil {
			err = l.reportDropped(ctx, p, earlier, present)
		}
		if err != nil {
			l.opt.Log.Warn("cannot check whether a table has lost old rows; retrying", "sink", l.opt.Name, "partition", p.String(), "error", err)
			delete(holds, p)
		}
	}
	return holds
}
