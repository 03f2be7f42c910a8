package forget

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Audits excuse only as many missing rows older than raw as requests have counted. A sink that is interrupted after its
// commit cannot report those rows again, so they are counted and stored before the sink removes them.

// credit adds to is.Rows the rows older than raw that the sink is about to remove with a batch. If it returns true, the
// progress must be stored first. final means that the batch is the last one.
func (s Sink) credit(ctx context.Context, p record.Partition, m *matcher, is *Progress, batch record.SpanSet, final bool) (bool, error) {
	_, credited := is.Credited[s.Name]
	if credited || is.Older == 0 || s.Rows != nil && s.Rows.Replica { // audits do not count the old rows of replicas
		return false, nil
	}
	var rows int64
	var err error
	switch {
	case is.ByRows && s.Rows != nil:
		err = s.eachRowAt(ctx, p, batch.Within(record.Span{To: is.Older}), func(row sinks.StoredRow) {
			if !row.Layout.Foreign {
				rows++
			}
		})
	case final && !m.needsRecords():
		rows, err = s.countMatching(ctx, p, m, is)
	}
	if err != nil && sinks.KindOf(err) != sinks.Blocked { // a damaged file must not keep the rows in the others
		return false, err
	}
	if rows == 0 {
		return false, nil
	}
	if is.Credited == nil {
		is.Credited = map[string]int64{}
	}
	is.Credited[s.Name] = rows
	is.AddSink(s.Name, p, sinks.EraseResult{Rows: rows})
	return true, nil
}

// countMatching counts the rows that eraseOlder would remove, and marks their keys as matched.
func (s Sink) countMatching(ctx context.Context, p record.Partition, m *matcher, is *Progress) (int64, error) {
	got, err := s.call(ctx, &call{partition: p, query: &sinks.Query{Filter: m.filter, Below: is.Older}})
	is.Matched = m.numbers(is.Matched, got.Keys)
	if err != nil {
		return got.Rows, &sinkError{s.Name, err}
	}
	return got.Rows, nil
}

// expiredRows returns those of a sink's Rows that were older than raw.
func (is *Progress) expiredRows(sink string) int64 {
	return is.Rows[sink] - is.Located[sink] + is.LocatedOlder[sink]
}

// redeem keeps the rows that a sink has reported from being counted twice.
func (is *Progress) redeem(sink string, reported int64) {
	twice := min(reported, is.Credited[sink])
	if twice > 0 {
		is.Rows[sink] -= twice
		is.Credited[sink] -= twice
	}
}
