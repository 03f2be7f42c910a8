package audit

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/fold"
	"github.com/stream-arrow/twgd/sinks"
)

// This file finds what Debezium's snapshots and truncates leave wrong in a replica: rows that a later snapshot lacks, and
// rows that an event of another source table in the same topic has removed.

// sourceTable is what the records of a topic say about one of its tables. A Position without a partition is absent.
type sourceTable struct {
	earliest    fold.Position
	begin, end  fold.Position   // the latest bounds of its snapshots
	begins      []fold.Position // of all its snapshots
	beforeBegin int64           // the timestamp of the record that precedes begin in its partition, or 0
	closings    []int64         // the timestamps of its records that end a snapshot of all tables
	unmarked    fold.Position   // its latest record that does not tell whether it is part of a snapshot
	flattened   bool            // it has records with compare.Origin.Flattened
	alone       bool            // begin is also the end, and has no mark of a first record
	// since has, for each partition, the table's first record that its own truncates and snapshots have left.
	since map[*record.Partition]fold.Position
	reset fold.Position // its latest truncate, or begin if that is later
}

// snapshotFacts is the result for one topic of a replica.
type snapshotFacts struct {
	begin        fold.Position // of the topic's latest snapshot
	complete     bool          // the sink has all its records
	repeated     bool          // it follows earlier records
	merged       bool          // the topic has several tables, and one of them has records from before its snapshot
	beyondOption bool          // decode.value.snapshots cannot remove the rows, or has not
	lacking      int64         // rows that precede the snapshot
	keys         []string      // of some of them
	emptied      fold.Position // a record whose row an event of another table has removed
	unmarked     fold.Position // a record after begin that does not tell whether it is part of a snapshot
	flattened    bool          // it has flattened events, which show no truncate
	replaces     bool          // decode.value.snapshots is replace

	// These relate the topic to the snapshots of other topics.
	end       fold.Position // the last record of its latest complete snapshot
	borders   []int64       // timestamps that no snapshot spans
	oldestRow fold.Position // among those that were compared
	expired   bool          // it may also have rows that are older than raw

	covered map[int32]int64 // the end of the compared offsets of each partition
}

func laterOf(a, b fold.Position) fold.Position {
	if b.After(a) {
		return b
	}
	return a
}

func earlierOf(a, b fold.Position) fold.Position {
	if a.Partition == nil || b.Partition != nil && a.After(b) {
		return b
	}
	return a
}

// noteOrigin adds a decoded record, in the order of its partition, to the table that it comes from.
func (p *latestPartition) noteOrigin(id compare.Identity, at fold.Position) {
	origin := id.Origin
	previous := p.previous
	follows := previous.Partition != nil && previous.Offset == at.Offset-1
	alone := follows && origin.Stage == compare.LastInSnapshot && !p.inSnapshot && len(p.table.ofTopic(p.Partition.Topic)) == 1
	p.previous = at
	p.inSnapshot = origin.Stage == compare.FirstInSnapshot || origin.Stage == compare.WithinSnapshot
	if origin.Table == "" {
		return
	}
	s := p.table.sourceTable(p.Partition.Topic, origin.Table)
	s.earliest = earlierOf(s.earliest, at)
	s.flattened = s.flattened || origin.Flattened
	if origin.Closes {
		s.closings = append(s.closings, at.Timestamp)
	}
	if origin.Stage == compare.Unmarked {
		s.unmarked = laterOf(s.unmarked, at)
	}
	if origin.Stage == compare.LastInSnapshot {
		s.end = laterOf(s.end, at)
	}
	begins := origin.Stage == compare.FirstInSnapshot || alone
	if begins {
		s.begins = append(s.begins, at)
	}
	if begins && at.After(s.begin) {
		s.begin = at
		s.alone = alone
		s.beforeBegin = previous.Timestamp
	}
	if begins || id.Op == "t" {
		s.reset = laterOf(s.reset, at)
		delete(s.since, at.Partition)
	}
	if _, known := s.since[at.Partition]; !known && id.Op != "t" && !id.Deleted {
		s.since[at.Partition] = at
	}
}

// ofTopic returns the table's partitions that belong to a topic.
func (t *latestTable) ofTopic(topic string) []*latestPartition {
	return slices.DeleteFunc(slices.Clone(t.partitions), func(p *latestPartition) bool { return p.Partition.Topic != topic })
}

// sourceTable returns the state of a topic's table, and creates it on first use.
func (t *latestTable) sourceTable(topic, name string) *sourceTable {
	if t.sources[topic] == nil {
		t.sources[topic] = map[string]*sourceTable{}
	}
	if t.sources[topic][name] == nil {
		t.sources[topic][name] = &sourceTable{since: map[*record.Partition]fold.Position{}}
	}
	return t.sources[topic][name]
}

// checksSnapshots reports whether the audit looks for rows that a snapshot lacks.
func (t *latestTable) checksSnapshots() bool {
	return t.Values && t.window == nil && !t.keying.IgnoreDeletes
}

// checkSnapshots sets the snapshotFacts of each topic, if all its records were read.
func (t *latestTable) checkSnapshots(ctx context.Context) error {
	if !t.checksSnapshots() || t.partitions[0].values.partial || t.Decode == nil {
		return nil
	}
	byTopic := map[string][]*latestPartition{}
	for _, p := range t.partitions {
		byTopic[p.Partition.Topic] = append(byTopic[p.Partition.Topic], p)
	}
	for topic, partitions := range byTopic {
		f := t.describeSnapshots(partitions, t.sources[topic])
		if f.repeated && !f.merged {
			if err := t.countLacking(ctx, partitions, f); err != nil {
				return err
			}
		}
		partitions[0].values.snapshots = f
	}
	return nil
}

// describeSnapshots returns the snapshotFacts of a topic, except for the rows that its snapshot lacks.
func (t *latestTable) describeSnapshots(partitions []*latestPartition, tables map[string]*sourceTable) *snapshotFacts {
	f := &snapshotFacts{covered: map[int32]int64{}, replaces: t.Decode.Unwrap.ReplacesOnSnapshot}
	for _, p := range partitions {
		f.covered[p.Partition.Number] = max(f.covered[p.Partition.Number], hull(p.covered).To)
		f.expired = f.expired || p.values.expired > 0
		f.oldestRow = earlierOf(f.oldestRow, p.oldestRow)
	}
	unmarked := adoptUnnamed(tables)
	for _, s := range tables {
		f.begin = laterOf(f.begin, s.begin)
		f.end = laterOf(f.end, s.end)
		f.flattened = f.flattened || s.flattened
		f.complete = s.hasEnded() && !slices.ContainsFunc(partitions, func(p *latestPartition) bool { return p.awaits(s.end) })
		f.beyondOption = s.alone || f.replaces
		f.repeated = f.repeated || s.begin.Partition != nil && (f.expired || precedes(s.earliest, s.begin))
		f.borders = append(f.borders, s.closings...)
		if len(tables) > 1 {
			f.emptied = laterOf(f.emptied, t.removedByOther(s))
		} else {
			f.borders = append(f.borders, s.beforeBegin)
		}
	}
	if unmarked.After(f.begin) {
		f.unmarked = unmarked
	}
	f.merged = f.repeated && len(tables) > 1
	return f
}

// missedBy reports whether the topic has rows from before another topic's snapshot, and no record of it. Its own records
// up to the timestamp border belong to earlier snapshots.
func (f *snapshotFacts) missedBy(begin fold.Position, border int64) bool {
	own := laterOf(f.begin, f.end)
	hasOlderRows := f.expired || f.oldestRow.Partition != nil && f.oldestRow.Timestamp <= begin.Timestamp
	return hasOlderRows && (own.Partition == nil || own.Timestamp <= border)
}

// adoptUnnamed counts the records that name no table as those of the topic's other tables, if it has any. They are from
// before the connector added that field. It returns the latest unmarked record, which is always one of them.
func adoptUnnamed(tables map[string]*sourceTable) (unmarked fold.Position) {
	unnamed := tables[compare.UnnamedTable]
	if unnamed == nil {
		return unmarked
	}
	if len(tables) > 1 {
		delete(tables, compare.UnnamedTable)
	}
	for _, s := range tables {
		s.earliest = earlierOf(s.earliest, unnamed.earliest)
	}
	return unnamed.unmarked
}

// hasEnded reports whether the table's latest snapshot is complete.
func (s *sourceTable) hasEnded() bool {
	return s.begin.Partition != nil && s.end.Partition != nil && !precedes(s.end, s.begin)
}

// lastCompleteSnapshot returns the offset at which the partition's latest complete snapshot begins. It is 0 if there is
// none, or if the audit does not look for the rows that it lacks.
func (p *latestPartition) lastCompleteSnapshot() (offset int64) {
	if !p.table.checksSnapshots() {
		return 0
	}
	for _, s := range p.table.sources[p.Partition.Topic] {
		for _, begin := range s.begins {
			if *begin.Partition == p.Partition && s.end.Partition != nil && !precedes(s.end, begin) {
				offset = max(offset, begin.Offset)
			}
		}
	}
	return offset
}

// awaits reports whether the sink may still get records of the partition that precede a record of any partition.
func (p *latestPartition) awaits(at fold.Position) bool {
	pending := p.covered.Missing(record.Span{From: hull(p.covered).From, To: p.Chain.Next})
	if len(pending) == 0 {
		return false
	}
	if *at.Partition == p.Partition {
		return pending[0].From < at.Offset
	}
	return pending[0].From < p.previous.Offset || p.previous.Timestamp <= at.Timestamp
}

// precedes is the opposite of Position.After, except that equal timestamps do not order two partitions.
func precedes(a, b fold.Position) bool {
	return b.After(a) && (*a.Partition == *b.Partition || a.Timestamp != b.Timestamp)
}

// removedByOther returns a record of a table that a truncate or a snapshot has removed, although none of its own follows.
func (t *latestTable) removedByOther(s *sourceTable) (found fold.Position) {
	for p, at := range s.since {
		if !s.reset.After(at) && t.snapshot.DeletedAfter(*p, &record.Record{Offset: at.Offset, Timestamp: at.Timestamp}) {
			found = laterOf(found, at)
		}
	}
	return found
}

// namedKeys is how many keys of lacking rows a report names.
const namedKeys = 10

// countLacking counts the replica's rows that precede a topic's snapshot, including those that are older than raw.
func (t *latestTable) countLacking(ctx context.Context, partitions []*latestPartition, f *snapshotFacts) error {
	wanted := offsets{}
	for _, p := range partitions {
		wanted[p.Partition] = record.NewSpanSet(record.Span{To: hull(p.covered).To})
	}
	wanted[*f.begin.Partition] = record.NewSpanSet(record.Span{To: f.begin.Offset})
	return eachRow(ctx, t.snapshot, wanted, func(of record.Partition, row sinks.StoredRow) error {
		at := fold.Position{Partition: &of, Offset: row.Offset, Timestamp: ability.TimestampOf(row)}
		if row.Layout.Shared || !wanted[of].Overlaps(only(row.Offset)) || !precedes(at, f.begin) {
			return nil
		}
		f.lacking++
		if len(f.keys) < namedKeys {
			f.keys = append(f.keys, compare.ShowKey(row, t.keying))
		}
		return nil
	})
}
