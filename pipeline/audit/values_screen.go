package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/spool"
)

const (
	// screenRows bounds the digests that are in memory at once. Each takes 16 bytes.
	screenRows = 4_000_000
	// screenTrial is the number of doubts after which the first pass gives up a partition that has more doubts than
	// confirmed rows.
	screenTrial = 1000
	// maxDoubts ends the first pass for all partitions. Each doubt takes memory until the comparison has ended.
	maxDoubts = 1_000_000
)

// screened is what the first pass has found in one partition.
type screened struct {
	confirmed record.SpanSet // offsets that need no comparison
	commits   record.SpanSet // the commits that have only such offsets
	rows      int64          // that were confirmed
	doubts    int64          // records and rows that it has left to the comparison
}

// add adds the results of a later pass, except for its commits.
func (s *screened) add(more *screened) {
	s.confirmed.Union(more.confirmed)
	s.rows += more.rows
	s.doubts += more.doubts
}

// addCommit adds the offsets of a commit, except for doubted ones. These ascend, and may repeat.
func (s *screened) addCommit(commit record.Span, doubted []int64) {
	if len(doubted) == 0 {
		s.commits.Add(commit)
	}
	for _, offset := range doubted {
		s.confirmed.Add(record.Span{From: commit.From, To: offset})
		commit.From = offset + 1
	}
	s.confirmed.Add(commit)
	s.doubts += int64(len(doubted))
}

// firstPass confirms the records that have exactly one row, with the digest that the record gives. It never reports a
// difference or an error. It leaves all other offsets to the comparison of values, which alone produces findings.
type firstPass struct {
	*sinkValues
	digester   ability.Digester
	partitions map[record.Partition]*screening
	idle       chan *compare.Comparer
	doubts     *atomic.Int64 // of all partitions of the sink
}

// screening is the first pass over one partition. Its results count only when the pass has ended.
type screening struct {
	*partitionValues
	found  screened
	failed bool // the sink could not digest some of its rows
}

// screen runs the first pass over the wanted offsets, and removes the commits that it confirms entirely. It adds
// to the doubts of the sink.
func (s *sinkValues) screen(ctx context.Context, all []*partitionValues, wanted offsets, doubts *atomic.Int64) {
	can := ability.Of(s.reader)
	// Without raw, a commit with a doubt would be fetched from the source twice.
	if can.Digester == nil || !s.Values || s.facts.Sole || s.Sinks[s.sink].Table != nil {
		return
	}
	readers := min(s.cores, maxReaders)
	f := &firstPass{sinkValues: s, digester: can.Digester, partitions: map[record.Partition]*screening{}, idle: make(chan *compare.Comparer, readers), doubts: doubts}
	for _, c := range s.comparers[:readers] {
		f.idle <- c
	}
	var todo []*screening
	for _, p := range all {
		if next := (&screening{partitionValues: p}); wanted[p.Partition].Len() > 0 && !next.futile() {
			f.partitions[p.Partition] = next
			todo = append(todo, next)
		}
	}
	if len(todo) == 0 {
		return
	}
	if can.Divider != nil { // its files have rows of several partitions
		s.Progress("indexing the files of sink " + s.Sinks[s.sink].Name)
		f.run(ctx, todo, wanted, screenRows, readers)
	} else {
		atOnce := min(readers, len(todo))
		forEachPartition(ctx, atOnce, todo, func(_ int, p *screening) {
			f.run(ctx, []*screening{p}, wanted, screenRows/int64(atOnce), readers/atOnce)
		})
	}
	for _, p := range todo {
		if p.failed {
			continue
		}
		p.screened.add(&p.found)
		p.values.Rows += p.found.rows
		wanted[p.Partition] = wanted[p.Partition].Difference(p.found.commits)
		if wanted[p.Partition].Len() == 0 {
			delete(wanted, p.Partition)
		}
	}
}

// futile reports whether the first pass over a partition costs more than it saves.
func (p *screening) futile() bool {
	doubts := p.screened.doubts + p.found.doubts
	return p.failed || doubts >= screenTrial && doubts > p.screened.rows+p.found.rows
}

// run screens the wanted offsets of some partitions, one part after the other.
func (f *firstPass) run(ctx context.Context, of []*screening, wanted offsets, maxRows int64, readers int) {
	selected := offsets{}
	for _, p := range of {
		selected[p.Partition] = wanted[p.Partition].Intersection(p.covered)
	}
	parts, err := f.digester.DigestRows(ctx, selected, maxRows)
	if err != nil {
		return
	}
	for _, part := range parts {
		var todo []*screening
		for partition := range part.Offsets {
			todo = append(todo, f.partitions[partition])
		}
		if f.doubts.Load() >= maxDoubts || !slices.ContainsFunc(todo, func(p *screening) bool { return !p.futile() }) {
			continue
		}
		digests, err := spool.ReadDigests(ctx, part, readers)
		if err != nil {
			for _, p := range todo {
				p.failed = true
			}
			continue
		}
		forEachPartition(ctx, readers, todo, func(_ int, p *screening) {
			c := <-f.idle
			defer func() { f.idle <- c }()
			f.screenRanges(ctx, p, c.Screen(p.Partition, &p.values.Result), part.Offsets[p.Partition], digests[p.Partition])
		})
	}
}

// errScreenStopped ends the reading of raw in the first pass.
var errScreenStopped = errors.New("first pass stopped")

// screenRanges pairs the records of some ranges with the digests of their rows. After an error, the rest stays doubted.
func (f *firstPass) screenRanges(ctx context.Context, p *screening, screen *compare.Screen, ranges record.SpanSet, rows *spool.Digests) {
	j := digestJoin{screen: screen, rows: rows, ids: record.NewHasher(p.Partition), excused: p.Sinks[f.sink].Trail, found: &p.found}
	if p.Dropped > 0 {
		j.duplicates = &dropping{notes: f.notes, p: p.Partition, ids: j.ids}
	}
	var told time.Time
	for _, span := range ranges.Spans() {
		readTo := span.From
		err := f.Raw.Read(ctx, p.Partition, span, func(b *record.Batch) error {
			if now := time.Now(); now.Sub(told) > time.Second {
				told = now
				f.Progress(fmt.Sprintf("comparing values of %v in sink %s: offset %d", p.Partition, f.Sinks[f.sink].Name, b.First))
			}
			p.reading.observe(b, span, readTo)
			if b.First < readTo || b.Next > span.To || p.futile() || f.doubts.Load() >= maxDoubts {
				return errScreenStopped
			}
			readTo = b.Next
			doubts, err := j.batch(ctx, b)
			f.doubts.Add(int64(doubts))
			return err
		})
		if err != nil {
			return
		}
	}
}

// digestJoin pairs the records of one partition with the digests of its rows, as rowJoin does with the rows.
type digestJoin struct {
	screen     *compare.Screen
	rows       *spool.Digests
	ids        *record.Hasher
	excused    map[string]record.SpanSet // records that need no row, by reason
	duplicates *dropping                 // nil if none were dropped
	found      *screened

	batchIDs []record.ID
	doubted  []int64
}

// batch adds a commit to the results, and returns the number of its doubts.
func (j *digestJoin) batch(ctx context.Context, b *record.Batch) (doubts int, err error) {
	var dropped []int64
	if j.duplicates != nil {
		dropped, err = j.duplicates.in(ctx, b)
	}
	if err != nil {
		return 0, err
	}
	for j.rows.Offset() < b.First { // in no commit that was read, so their offsets stay doubted
		j.rows.Next()
	}
	j.batchIDs = j.ids.IDs(j.batchIDs[:0], b.Records)
	j.doubted = j.doubted[:0]
	for i := range b.Records {
		r := &b.Records[i]
		j.doubtRowsBefore(r.Offset)
		if !j.confirm(ctx, r, &j.batchIDs[i], dropped) {
			j.doubted = append(j.doubted, r.Offset)
		}
	}
	j.doubtRowsBefore(b.Next)
	j.found.addCommit(b.Span(), j.doubted)
	return len(j.doubted), nil
}

// doubtRowsBefore consumes the rows before an offset. They have no record, or repeat another row.
func (j *digestJoin) doubtRowsBefore(offset int64) {
	for j.rows.Offset() < offset {
		j.doubted = append(j.doubted, j.rows.Offset())
		j.rows.Next()
	}
}

// confirm reports whether a record has the right row and no other, or has no row and needs none.
func (j *digestJoin) confirm(ctx context.Context, r *record.Record, id *record.ID, dropped []int64) bool {
	if j.rows.Offset() != r.Offset {
		_, duplicate := slices.BinarySearch(dropped, r.Offset)
		return duplicate || isExcused(j.excused, r.Offset)
	}
	layout, sum := j.rows.Next()
	if j.rows.Offset() == r.Offset || !j.screen.Confirm(ctx, r, id, layout, sum) {
		return false
	}
	j.found.rows++
	return true
}

// unconfirmed returns the offsets of a part that the first pass has left to the comparison.
func unconfirmed(all []*partitionValues, part offsets) offsets {
	left := offsets{}
	for _, p := range all {
		if set := part[p.Partition].Difference(p.screened.confirmed); set.Len() > 0 {
			left[p.Partition] = set
		}
	}
	return left
}
