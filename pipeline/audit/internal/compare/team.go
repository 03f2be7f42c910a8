package compare

import (
	"context"
	"slices"
	"sync"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Each member of a team takes this many records at once. Fewer are not worth a goroutine.
const (
	leastShare = 16
	mostShare  = 256
)

// Team shares the records of one partition among several comparers. The results are those that one comparer
// would have. It is not safe for concurrent use.
type Team struct {
	members []*Comparer
	queue   []queued
	values  []datum.Value // of the queued rows
}

type queued struct {
	record Record
	row    sinks.StoredRow
	latest *Latest
}

// NewTeam returns a team of one or more comparers that have the same configuration.
func NewTeam(members ...*Comparer) *Team {
	for _, c := range members {
		c.normalizing = members[0].normalizing
	}
	return &Team{members: members}
}

// First returns a member for work that the team does not share.
func (t *Team) First() *Comparer { return t.members[0] }

// Compare is Comparer.Compare, or CompareLatest if l is not nil. It may postpone the comparison until Flush. The
// record must stay valid until then, and all calls must have the same result.
func (t *Team) Compare(ctx context.Context, r Record, row sinks.StoredRow, l *Latest, result *Result) error {
	if len(t.members) == 1 {
		return t.First().CompareLatest(ctx, r, row, l, result)
	}
	first := len(t.values)
	t.values = append(t.values, row.Values...)
	row.Values, row.Missing = slices.Clip(t.values[first:]), slices.Clone(row.Missing)
	detachItems(row.Values)
	if t.queue = append(t.queue, queued{r, row, l}); len(t.queue) == mostShare*len(t.members) {
		return t.Flush(ctx, result)
	}
	return nil
}

// detachItems copies the items of values, whose memory a sink may reuse.
func detachItems(values []datum.Value) {
	for i := range values {
		if v := &values[i]; len(v.Items) > 0 {
			v.Items = slices.Clone(v.Items)
			detachItems(v.Items)
		}
	}
}

// Flush makes the comparisons that were postponed. After an error, result has those before it.
func (t *Team) Flush(ctx context.Context, result *Result) error {
	if len(t.queue) == 0 {
		return nil
	}
	results, errs := make([]Result, len(t.members)), make([]error, len(t.members))
	t.share(len(t.queue), func(member, from, to int) {
		results[member].partial = true
		for i := from; i < to && errs[member] == nil; i++ {
			q := &t.queue[i]
			errs[member] = t.members[member].CompareLatest(ctx, q.record, q.row, q.latest, &results[member])
		}
	})
	t.queue, t.values = t.queue[:0], t.values[:0]
	for i := range results {
		if result.merge(&results[i]); errs[i] != nil {
			return errs[i]
		}
	}
	return nil
}

// Identify calls take with the result of Comparer.Identify for each record in order, until it returns an error.
func (t *Team) Identify(ctx context.Context, p record.Partition, all []record.Record, k sinks.Keying, take func(*record.Record, Identity, error) error) error {
	most := mostShare * len(t.members)
	ids, errs := make([]Identity, min(len(all), most)), make([]error, min(len(all), most))
	for records := range slices.Chunk(all, most) {
		t.share(len(records), func(member, from, to int) {
			for i := from; i < to; i++ {
				ids[i], errs[i] = t.members[member].Identify(ctx, Record{Record: &records[i], Partition: p}, k)
				if errs[i] != nil && !IsUndecodable(errs[i]) { // take stops here
					return
				}
			}
		})
		for i := range records {
			if err := take(&records[i], ids[i], errs[i]); err != nil {
				return err
			} else if errs[i] != nil && !IsUndecodable(errs[i]) {
				return errs[i]
			}
		}
	}
	return nil
}

// share gives the members consecutive parts of n items, and waits for them.
func (t *Team) share(n int, work func(member, from, to int)) {
	var wg sync.WaitGroup
	parts := max(1, min(len(t.members), n/leastShare))
	for i := 1; i < parts; i++ {
		wg.Go(func() { work(i, i*n/parts, (i+1)*n/parts) })
	}
	work(0, 0, n/parts)
	wg.Wait()
}
