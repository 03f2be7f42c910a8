package raw

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
)

// Quota finds the oldest segments or files of a stream, without which the others fit into a number
// of bytes. Deleting some of them does not change the answer, so each process can compute it alone
// and delete its own part. Logs do not count, because retention cannot delete them.
type Quota struct {
	store *Store
	bytes int64

	surplus map[record.Partition]int64 // the last answer
	folded  int64                      // sum of the ends of all chains' segments at that time
	dated   map[string]time.Time       // files that had to be read for it, by key
}

// Quota does no I/O. One goroutine may use the result.
func (s *Store) Quota(bytes int64) *Quota { return &Quota{store: s, bytes: bytes} }

// listedChain has the segments or files of a chain that are still kept, in order.
type listedChain struct {
	partition record.Partition
	segments  []historySegment // written is zero for a file that was not dated yet
	err       error
}

// Surplus returns for each partition the offset below which it does not fit. With logs it lists the
// segments only if a process has folded since the last call. Chains that cannot be read do not
// count, so the answer that comes with an error deletes too little, never too much.
func (q *Quota) Surplus(ctx context.Context) (map[record.Partition]int64, error) {
	partitions, fault := q.store.Chains(ctx)
	folded, known := q.foldedSum(ctx, partitions)
	if known && fault == nil && folded == q.folded {
		return q.surplus, nil
	}
	slices.SortFunc(partitions, record.Partition.Compare)
	var chains []*listedChain
	excess := -q.bytes
	err := objstore.Ahead(ctx, parallelReads, parallelReads, partitions, func(record.Partition) int64 { return 1 },
		func(ctx context.Context, p record.Partition) (*listedChain, error) { return q.list(ctx, p), nil },
		func(c *listedChain) error {
			excess += c.size()
			chains = append(chains, c)
			return nil
		})
	q.surplus, q.folded = q.oldest(ctx, chains, excess), folded
	if i := slices.IndexFunc(chains, func(c *listedChain) bool { return c.err != nil }); i >= 0 {
		err = fmt.Errorf("finding the size of %v: %w", chains[i].partition, chains[i].err)
	}
	if err = errors.Join(fault, err); err != nil || !known {
		q.folded = -1
	}
	return q.surplus, err
}

// foldedSum returns a number that grows with every fold. It takes requests for each log, not for
// each partition.
func (q *Quota) foldedSum(ctx context.Context, partitions []record.Partition) (sum int64, known bool) {
	m, ok := q.store.medium.(*logs)
	if !ok {
		return 0, false
	}
	for _, p := range partitions {
		e, err := m.extent(ctx, q.store.id(p), time.Minute)
		if err != nil {
			return 0, false
		}
		sum += e.end.folded
	}
	return sum, true
}

// list lists a chain, without what is left in front of its beginning.
func (q *Quota) list(ctx context.Context, p record.Partition) *listedChain {
	c, id := &listedChain{partition: p}, q.store.id(p)
	var first int64
	switch m := q.store.medium.(type) {
	case *logs:
		var e extent
		if e, c.err = m.extent(ctx, id, time.Minute); c.err == nil {
			first = e.genesis()
			c.segments, c.err = newHistory(m.reader.bucket, m.reader.stream, id).segments(ctx, record.Span{To: OpenEnd})
		}
	case *files:
		var all []Segment
		if first, _, c.err = m.stateOf(ctx, id); c.err == nil {
			all, c.err = m.segments(ctx, id)
		}
		for _, s := range all {
			c.segments = append(c.segments, historySegment{Segment: s})
		}
	}
	c.segments = slices.DeleteFunc(c.segments, func(s historySegment) bool { return s.First < first })
	return c
}

func (c *listedChain) size() (bytes int64) {
	for _, s := range c.segments {
		bytes += s.Size
	}
	return bytes
}

// oldest takes the oldest segments from the chains until they make up excess bytes, and returns where
// the chains begin then. The newest one of each chain stays. A file is as old as its last commit,
// because that of a slow partition may span months.
func (q *Quota) oldest(ctx context.Context, chains []*listedChain, excess int64) map[record.Partition]int64 {
	begins, dated := map[record.Partition]int64{}, q.dated
	q.dated = map[string]time.Time{}
	for excess > 0 {
		var next *listedChain
		for _, c := range chains {
			if len(c.segments) < 2 {
				continue
			}
			s := &c.segments[0]
			if s.written.IsZero() {
				if s.written = dated[s.Key]; s.written.IsZero() {
					s.written, _, c.err = q.store.Written(ctx, c.partition, c.segments[1].First-1)
				}
				q.dated[s.Key] = s.written
			}
			if c.err != nil {
				excess, c.segments = excess-c.size(), nil
			} else if next == nil || s.written.Before(next.segments[0].written) {
				next = c
			}
		}
		if next == nil || excess <= 0 {
			break
		}
		excess, next.segments = excess-next.segments[0].Size, next.segments[1:]
		begins[next.partition] = next.segments[0].First
	}
	return begins
}
