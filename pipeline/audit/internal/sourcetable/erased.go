package sourcetable

import (
	"context"
	"math"
	"slices"
	"sort"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

// erasedRecords returns the number of the table's records that forget has removed.
func (t *table) erasedRecords() (n int64) {
	for _, e := range t.erased {
		n += e.Offsets.Len() + e.Others
	}
	return n
}

// erasedTest reports whether forget has erased the key of a source row.
type erasedTest func(values []datum.Value, key []byte) bool

// compare merges the target with the source. If records were erased, the replicas tell which keys they had. All are
// asked, because one that was behind or was added later has never seen those keys.
func (g *target) compare(ctx context.Context) error {
	t := g.of
	var witnesses []*target
	var ids []string
	for _, other := range t.targets {
		if t.erasedRecords() > 0 && other.table != nil && other.usable() {
			id, err := forget.ReplicaID(ctx, other.Sink, other.replica.Sink, t.Topic)
			if err != nil {
				return err
			}
			witnesses, ids = append(witnesses, other), append(ids, id)
		}
	}
	for _, e := range t.erased {
		g.MayBeErased += e.UnknownTo(ids...)
	}
	return withWitnesses(ctx, witnesses, nil, func(erased erasedTest) error { return g.merge(ctx, erased) })
}

// withWitnesses adds a test on a snapshot of each witness to tests, and calls f with one that passes if any of them does.
func withWitnesses(ctx context.Context, witnesses []*target, tests []erasedTest, f func(erasedTest) error) error {
	if len(witnesses) == 0 {
		return f(func(values []datum.Value, key []byte) bool {
			return slices.ContainsFunc(tests, func(erased erasedTest) bool { return erased(values, key) })
		})
	}
	first := witnesses[0]
	return first.table.Snapshot(ctx, func(s sinks.Snapshot) error {
		test := func(values []datum.Value, key []byte) bool { return first.wasErased(s, values, key) }
		return withWitnesses(ctx, witnesses[1:], append(tests, test), f)
	})
}

// wasErased reports whether the replica's last deletion of a source row's key is at an erased record.
func (g *target) wasErased(s sinks.Snapshot, values []datum.Value, key []byte) bool {
	t := g.of
	var fields []string
	for _, name := range g.keying.Columns {
		if i := t.column(name); g.keying.FromValue && i >= 0 && values[i].Kind == datum.Bytes {
			fields = append(fields, values[i].Text)
		} else if g.keying.FromValue && i >= 0 {
			fields = append(fields, values[i].Plain())
		}
	}
	for n, c := range t.chains {
		deletedFrom := func(offset int64) bool {
			p, r := c.partition, &record.Record{Key: key, Offset: offset - 1}
			if offset == 0 { // only a record of another partition can be before it
				p.Number, r.Offset, r.Timestamp = p.Number+1, 0, math.MinInt64
			}
			return s.DeletedAfter(p, r, fields...)
		}
		spans := t.erased[n].Offsets.Spans()
		if i := sort.Search(len(spans), func(i int) bool { return !deletedFrom(spans[i].To) }); i < len(spans) && deletedFrom(spans[i].From) {
			return true
		}
	}
	return false
}
