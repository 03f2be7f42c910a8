package rejectlog

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/sinks"
)

// NoteRepairs records which of a sink's rejected records a replay has written, and returns how many are newly repaired.
// It asks the sink, unless that cannot be read back: then those count that were not refused again.
func (l *Log) NoteRepairs(ctx context.Context, sink string, of sinks.Sink, replayed, refused unresolved.Offsets) (total int64, err error) {
	rejected, err := l.index.OfSink(ctx, sink)
	if err != nil {
		return 0, err
	}
	defer l.Announce()
	if len(rejected) == 0 {
		return 0, l.LoadRepairs(ctx)
	}
	erasures, err := rowstate.LoadErasures(ctx, l.repairs.Bucket, l.repairs.Stream)
	if err != nil {
		return 0, err
	}
	for p, checked := range replayed {
		if len(rejected[p]) == 0 {
			continue
		}
		erased, err := erasures.In(ctx, p)
		if err != nil {
			return total, fmt.Errorf("%v: %w", p, err)
		}
		checked = checked.Difference(erased.Offsets) // they stay closed without a row
		written := checked.Difference(refused[p])
		if of.Traits().Readable() {
			written, err = sinks.Rows(of.Count).Present(ctx, p, rejected[p].All().Intersection(checked))
		} else {
			checked = written // what an earlier replay has delivered stays delivered
		}
		if err != nil {
			return total, fmt.Errorf("%v: %w", p, err)
		}
		n, err := l.repairs.Update(ctx, sink, p, rejected[p], checked, written)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, l.LoadRepairs(ctx)
}

// LoadRepairs reads the counts of open and of repaired records. A stream without rejects makes no request.
func (l *Log) LoadRepairs(ctx context.Context) error {
	if err := l.open.Load(ctx, l.index, l.repairs, l.opt.Sinks); err != nil || len(l.index.Counts()) == 0 {
		return err
	}
	counts, err := l.repairs.Counts(ctx)
	if err == nil {
		l.mu.Lock()
		l.repaired = counts
		l.mu.Unlock()
	}
	return err
}

// OfSink reads the rejects of a sink, and which of them are resolved.
func (l *Log) OfSink(ctx context.Context, sink string) (map[record.Partition]unresolved.Rejects, error) {
	return unresolved.OfSink(ctx, l.index, l.repairs, sink)
}
