package audit

import (
	"cmp"
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/sinks"
)

// rowJoin pairs records with rows. Both arrive in offset order, so it holds few rows at a time.
type rowJoin struct {
	team       *compare.Team
	result     *compare.Result
	partition  record.Partition
	chain      *reading // may be nil
	ids        *record.Hasher
	covered    record.SpanSet            // other offsets are pending, or reported as missing elsewhere
	excused    map[string]record.SpanSet // records that need no row, by reason
	duplicates *dropping                 // nil if none were dropped
	latest     *latestPartition          // nil if the sink has a row for each record
	table      *derivation               // nil unless the sink takes a derived table
	pairsOnly  bool                      // values are not compared

	batchIDs []record.ID
	reached  int64 // the first offset of the latest batch

	next func() (sinks.StoredRow, error, bool)
	row  sinks.StoredRow
	more bool  // row is valid
	err  error // ends the join
}

func (j *rowJoin) advance() {
	if j.err == nil {
		j.row, j.err, j.more = j.next()
	}
	j.more = j.more && j.err == nil
}

func (j *rowJoin) batch(ctx context.Context, b *record.Batch) {
	var dropped []int64
	if j.duplicates != nil && j.err == nil {
		dropped, j.err = j.duplicates.in(ctx, b)
	}
	if j.table != nil && j.err == nil {
		j.derivedBatch(ctx, b, dropped)
		return
	}
	defer func() { j.err = cmp.Or(j.team.Flush(ctx, j.result), j.err) }() // while the records are valid
	j.batchIDs = j.ids.IDs(j.batchIDs[:0], b.Records)
	for i := 0; i < len(b.Records) && j.err == nil; i++ {
		r := &b.Records[i]
		j.rowsBefore(r.Offset)
		if !j.covered.Overlaps(only(r.Offset)) || j.pair(ctx, r, j.batchIDs[i]) || j.err != nil {
			continue
		}
		if j.latest != nil {
			j.err = j.latest.withoutRow(r)
			continue
		}
		if _, duplicate := slices.BinarySearch(dropped, r.Offset); !duplicate && !isExcused(j.excused, r.Offset) {
			j.result.Add(compare.NoRow, "", r.Offset)
		}
	}
}

// rowsBefore consumes the rows before an offset. None of them has a record.
func (j *rowJoin) rowsBefore(offset int64) {
	for ; j.more && j.row.Offset < offset; j.advance() {
		if !j.row.Layout.Shared && j.covered.Overlaps(only(j.row.Offset)) {
			j.result.Add(compare.NoRecord, "", j.row.Offset)
		}
	}
}

// pair compares a record with its row, and reports whether it has one.
func (j *rowJoin) pair(ctx context.Context, r *record.Record, id record.ID) (found bool) {
	for ; j.more && j.row.Offset == r.Offset; j.advance() {
		switch {
		case j.row.Layout.Shared && !j.team.First().HasID(j.row, id):
		case found:
			j.result.Add(compare.NoRecord, "", r.Offset)
		case j.latest != nil:
			found, j.err = true, j.latest.compareRow(ctx, compare.Record{Record: r, Partition: j.partition, ID: id}, j.row)
		case j.pairsOnly:
			found = true
			j.result.Rows++
		default:
			found, j.err = true, j.team.Compare(ctx, compare.Record{Record: r, Partition: j.partition, ID: id}, j.row, nil, j.result)
		}
	}
	return found
}

// isExcused reports whether a record needs no row for one of several reasons.
func isExcused(excused map[string]record.SpanSet, offset int64) bool {
	for _, set := range excused {
		if set.Overlaps(only(offset)) {
			return true
		}
	}
	return false
}
