package audit

import (
	"context"
	"iter"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/fold"
	"github.com/stream-arrow/twgd/sinks"
)

// oneRow is a snapshot with the row of one record.
type oneRow struct {
	sinks.Snapshot
	record record.Record
}

func (s oneRow) ReadRows(_ context.Context, p record.Partition, _ record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) { yield(sinks.RecordRow(p, record.ID{}, &s.record), nil) }
}

func TestOnlyALaterExpiredRecordOfTheSameKeyExcusesAMissingRow(t *testing.T) {
	for name, c := range map[string]struct {
		row     record.Record
		missing int
	}{
		"later":        {record.Record{Offset: 3, Timestamp: 101, Key: []byte("a")}, 0},
		"earlier":      {record.Record{Offset: 3, Timestamp: 99, Key: []byte("a")}, 1},
		"another key":  {record.Record{Offset: 3, Timestamp: 101, Key: []byte("b")}, 1},
		"still in raw": {record.Record{Offset: 5, Timestamp: 101, Key: []byte("a")}, 1},
	} {
		table := &latestTable{snapshot: oneRow{record: c.row}}
		for n := range int32(2) {
			facts := &PartitionFacts{Partition: record.Partition{Topic: "orders", Number: n}, Chain: &Chain{Genesis: 5}}
			table.partitions = append(table.partitions, &latestPartition{PartitionFacts: facts, table: table, values: &valueFacts{}})
		}
		idle := table.partitions[0]
		key := compare.RowKey(sinks.RecordRow(part, record.ID{}, &record.Record{Key: []byte("a")}), table.keying)
		doubtful := map[string]fold.Position{key: {Partition: &idle.Partition, Offset: 7, Timestamp: 100}}
		err := idle.reportUnreplaced(t.Context(), doubtful)
		if err != nil || len(doubtful) != c.missing {
			t.Errorf("%s: %d rows are missing, want %d; %v", name, len(doubtful), c.missing, err)
		}
	}
}
