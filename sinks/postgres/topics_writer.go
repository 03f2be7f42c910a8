package postgres

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// topicLoads is the Writer of topicTables: a load for each topic.
type topicLoads struct {
	tables  *topicTables
	rewrite bool
	loads   map[string]*load
}

func (w *topicLoads) Add(b *sinks.Batch) error {
	l := w.loads[b.Partition.Topic]
	if l == nil {
		s := w.tables.sink(b.Partition.Topic)
		l = newLoad(s, s.expectedLayout())
		if w.rewrite {
			l.rewrite = (*writer).updateSQL
		}
		w.loads[b.Partition.Topic] = l
	}
	return l.Add(b)
}

// expectedLayout returns that of the table, or of one that the sink would create. A load is encoded
// again if it turns out to be wrong.
func (s *Sink) expectedLayout() (l layout) {
	if t := s.table(); t != nil {
		return t.layout
	}
	l[colValue] = noTombstone
	for i, c := range s.opts.columns(s.opts.policy().New()) {
		l[i] = c.takes[0]
	}
	return l
}

func (w *topicLoads) Size() (sum sinks.Size) {
	for _, l := range w.loads {
		s := l.Size()
		sum.Rows, sum.Held, sum.Out = sum.Rows+s.Rows, sum.Held+s.Held, sum.Out+s.Out
	}
	return sum
}

func (w *topicLoads) Spans() map[record.Partition]record.SpanSet {
	spans := map[record.Partition]record.SpanSet{}
	for _, l := range w.loads {
		maps.Copy(spans, l.Spans())
	}
	return spans
}

// Commit runs a transaction for each topic. After an error, the next Commit repeats those that
// succeeded, which changes nothing unless the server has lost them.
func (w *topicLoads) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	sum := sinks.Receipt{Spans: w.Spans(), Holds: map[record.Partition]record.SpanSet{}, Waiting: map[record.Partition]sinks.Wait{}}
	for _, topic := range slices.Sorted(maps.Keys(w.loads)) {
		l := w.loads[topic]
		r, err := l.Commit(ctx, report)
		if e, ok := errors.AsType[*sinks.Error](err); ok && e.Kind == sinks.Blocked {
			return sinks.Receipt{}, &sinks.TopicError{Partition: l.parts[0], Err: e}
		}
		if err != nil {
			return sinks.Receipt{}, err
		}
		sum.Rows, sum.Bytes, sum.Rejected = sum.Rows+r.Rows, sum.Bytes+r.Bytes, sum.Rejected+r.Rejected
		sum.Merged += r.Merged
		sum.Removed += r.Removed
		sum.Misfits = append(sum.Misfits, r.Misfits...)
		maps.Copy(sum.Holds, r.Holds)
		maps.Copy(sum.Spans, r.Spans)
		maps.Copy(sum.Waiting, r.Waiting)
	}
	return sum, nil
}

func (w *topicLoads) Discard() {
	for _, l := range w.loads {
		l.Discard()
	}
}
