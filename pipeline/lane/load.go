package lane

import (
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/internal/misfits"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/pipeline/tracing"
	"github.com/stream-arrow/twgd/sinks"
)

// load is a sink's Writer with what the lane knows about its rows. It is open while it takes rows, and closed while
// it waits for its commit.
type load struct {
	sink  sinks.Writer
	unit  *unit     // nil for a load of Backfill
	begun time.Time // when its first batch was added
	since time.Time // when raw stored the oldest of its rows that were read from raw; zero if there are none
	held  int64     // bytes counted against the lane's queue
	size  int64     // estimated bytes of its files
	extra int64     // bytes of rejects and spans

	// If other nodes write the same table, the load is closed at a phase instead of at the roll age.
	shared  bool
	phase   committer.Phase
	inPhase bool // it was closed at its phase

	// In a file sink:
	partition record.Partition
	next      int64       // the offset that must follow
	file      record.Span // the reserved file that it becomes; empty while none is reserved
	first     bool        // the file was reserved for this load, so no other load has begun to store it

	shapes    map[topic]*column.Shape        // of the decoded values; nil if the sink takes values as bytes
	revisions map[string]int                 // of the first slice of each topic
	queued    map[record.Partition]time.Time // when the lane got the oldest rows of each partition
	ends      map[record.Partition]end       // only for a sink that is fed in order

	snapshots map[record.Partition]int64 // the last sifted.snapshot of each partition that has one

	rejects []sinks.Reject   // found by the lane, not yet reported
	tallies map[topic]*tally // of its records
	misfits misfits.Counts   // found by the decoder
	derived tables.Tally
	spans   tracing.Spans // of the traced records
}

// partial reports whether a part of the load's reserved file is still to be added. Such a load
// cannot be committed.
func (ld *load) partial() bool { return !ld.file.Empty() && ld.next < ld.file.To }

// manyRejects bounds the rejected records whose values a load keeps.
const manyRejects = 1000

// took counts a slice that was added to the load, and keeps its rejects.
func (ld *load) took(p record.Partition, s sifted) {
	ld.tally(topicOf(p)).take(s)
	if ld.revisions == nil {
		ld.revisions = map[string]int{}
	}
	if _, known := ld.revisions[p.Topic]; !known {
		ld.revisions[p.Topic] = s.revision
	}
	if s.snapshot > 0 {
		if ld.snapshots == nil {
			ld.snapshots = map[record.Partition]int64{}
		}
		ld.snapshots[p] = s.snapshot
	}
	rejects := s.rejects
	for i := range rejects {
		if len(ld.rejects) >= manyRejects { // in a reserved file, which must be whole
			r := rejects[i].Record
			r.Key, r.Value = clip(r.Key, 0), clip(r.Value, 0)
		}
		ld.rejects = append(ld.rejects, rejects[i])
		ld.extra += rejects[i].Record.Size()
	}
}

func (ld *load) tally(t topic) *tally {
	n := ld.tallies[t]
	if n == nil {
		if ld.tallies == nil {
			ld.tallies = map[topic]*tally{}
		}
		n = &tally{}
		ld.tallies[t] = n
	}
	return n
}

// loadFor returns the load for a slice of a queued batch. It closes the unit's open load and begins another if the
// slice does not continue the offsets where that is required, or if the topic has new columns: a load has one shape
// for each topic.
//
// It returns nil if the slice continues a reserved file whose earlier rows were discarded. The reader then fetches
// the whole file again.
func (l *Lane) loadFor(e *entry, rows *sinks.Batch, now time.Time) (*load, error) {
	u := l.unitOf(e)
	if ld := u.open; ld != nil {
		continuesFile := l.opt.Ranges == nil || ld.next == e.from && ld.file == e.file
		if continuesFile && ld.follows(rows.Partition, rows.Span.From) && ld.takes(rows.Partition, rows.Values) {
			return ld, nil
		}
		l.closeLoad(u)
	}
	if !e.file.Empty() && e.from != e.file.From {
		return nil, nil
	}
	sink, err := l.opt.Sink.Begin()
	if err != nil {
		return nil, err
	}
	ld := &load{sink: sink, unit: u, begun: now, partition: u.partition, next: e.from, file: e.file,
		queued: map[record.Partition]time.Time{}, ends: map[record.Partition]end{}}
	ld.takes(rows.Partition, rows.Values)
	ld.phase, ld.shared = l.opt.Commits.PhaseOf(rows.Partition.Topic)
	l.setOpen(u, ld)
	return ld, nil
}

// recount updates the memory that the lane counts for a load.
func (l *Lane) recount(ld *load) {
	size := ld.sink.Size()
	held := size.Held + ld.extra
	l.mu.Lock()
	l.mu.bytes += held - ld.held
	l.mu.Unlock()
	ld.held, ld.size = held, size.Out
}

// discard frees a load that its unit no longer has. Rows that were not committed are read from raw again.
func (l *Lane) discard(ld *load) {
	spans := ld.sink.Spans()
	ld.release()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.bytes -= ld.held
	for p, set := range spans {
		for _, s := range set.Spans() {
			l.unhold(p, s)
		}
		l.review(p)
	}
	l.reads.notify()
}
