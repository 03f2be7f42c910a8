package sinktest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// twins has two pairs of partitions with the same records. One pair is changed through the plain interfaces, and
// the other through the bulk ones.
type twins struct {
	*suite
	can         ability.Sink
	plain, bulk [2]record.Partition
	want        [2][]record.Record
}

// testFastPaths checks that each bulk interface of the sink gives the same results as its plain one.
func testFastPaths(t *testing.T, s *suite) {
	w := &twins{suite: s, can: ability.Of(s.sink)}
	if w.can.BulkEraser == nil && w.can.BulkRewriter == nil && w.can.RowScanner == nil && w.can.Digester == nil {
		return
	}
	w.fill(t)
	if w.can.BulkEraser != nil {
		t.Run("EraseAll", w.testEraseAll)
		t.Run("SearchAll", w.testSearchAll)
	}
	if w.can.BulkRewriter != nil {
		t.Run("Replace", w.testReplace)
	}
	if w.can.RowScanner != nil {
		t.Run("ScanRows", w.testScanRows)
	}
	if w.can.Digester != nil {
		t.Run("DigestRows", w.testDigestRows)
	}
}

// numbered returns records of a pair's partition i. Their keys repeat every four offsets.
func numbered(i int, from, to int64) []record.Record {
	records := plains(from, to)
	for n := range records {
		r := &records[n]
		r.Key, r.Value = fmt.Append(nil, "key", r.Offset%4), fmt.Appendf(nil, "value %d of %d", r.Offset, i)
	}
	return records
}

// fill writes the offsets [0, 12) in two halves. The partitions share their commits if the sink allows it.
func (w *twins) fill(t *testing.T) {
	for i := range w.want {
		w.plain[i], w.bulk[i], w.want[i] = w.partition(int32(i)), w.partition(int32(2+i)), numbered(i, 0, 12)
	}
	perCommit := 4
	if w.sink.Traits().Files {
		perCommit = 1
	}
	for _, from := range []int64{0, 6} {
		var batches []*sinks.Batch
		for i := range w.want {
			records := numbered(i, from, from+6)
			batches = append(batches, batch(w.plain[i], from, from+6, records...), batch(w.bulk[i], from, from+6, records...))
		}
		for some := range slices.Chunk(batches, perCommit) {
			w.commit(t, w.load(t, w.sink, some...))
		}
	}
}

// drop removes some offsets from the rows that are expected in each pair's partition i.
func (w *twins) drop(i int, offsets ...int64) {
	w.want[i] = slices.DeleteFunc(w.want[i], func(r record.Record) bool { return slices.Contains(offsets, r.Offset) })
}

// agree expects the same rows in both pairs, and an unchanged coverage.
func (w *twins) agree(t *testing.T) {
	t.Helper()
	for i, want := range w.want {
		for _, p := range []record.Partition{w.plain[i], w.bulk[i]} {
			w.holds(t, p, want...)
			if got, err := w.sink.Coverage(t.Context(), p); err != nil || got.String() != sinks.Prefix(12).String() {
				t.Errorf("the coverage of %v has become %v, %v", p, got, err)
			}
		}
	}
}

type eraseResults = map[record.Partition]sinks.EraseResult

// sameTotals compares sums, because a bulk call may report removed rows and keys under any partition.
func sameTotals(t *testing.T, plain, bulk eraseResults) {
	t.Helper()
	total := func(results eraseResults) string {
		var rows, unsearched int64
		keys := map[string]bool{}
		for _, r := range results {
			rows, unsearched = rows+r.Rows, unsearched+r.Unsearched.Len()
			maps.Copy(keys, r.Keys)
		}
		return fmt.Sprintf("%d rows, %d unsearched offsets and the keys %v", rows, unsearched, keys)
	}
	if got, want := total(bulk), total(plain); got != want {
		t.Errorf("the bulk call reports %s, and the plain ones %s", got, want)
	}
}

func succeeds(t *testing.T, operation string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", operation, err)
	}
}

func (w *twins) testEraseAll(t *testing.T) {
	plain, all := eraseResults{}, map[record.Partition][]sinks.Erased{}
	for i, gone := range [][]record.Record{numbered(0, 5, 7), numbered(1, 11, 13)} { // offset 12 has no row
		result, err := w.can.Eraser.Erase(t.Context(), w.plain[i], erased(w.plain[i], gone...))
		succeeds(t, "Erase", err)
		plain[w.plain[i]], all[w.bulk[i]] = result, erased(w.bulk[i], gone...)
		w.drop(i, gone[0].Offset, gone[1].Offset)
	}
	bulk, err := w.can.BulkEraser.EraseAll(t.Context(), all)
	succeeds(t, "EraseAll", err)
	sameTotals(t, plain, bulk)
	w.agree(t)
}

func (w *twins) testSearchAll(t *testing.T) {
	filter := sinks.NewFilter([]byte("key0"), []byte("key3"), []byte("absent"))
	filter.First = plain(1).Timestamp
	below := map[record.Partition]int64{w.bulk[0]: 4, w.bulk[1]: 8}
	for _, erase := range []bool{false, true} {
		bulk, err := w.can.BulkEraser.SearchAll(t.Context(), filter, below, erase)
		succeeds(t, "SearchAll", err)
		plain := eraseResults{}
		for i, p := range w.plain {
			plain[p], err = w.can.Eraser.Search(t.Context(), p, sinks.Query{Filter: filter, Below: below[w.bulk[i]], Erase: erase})
			succeeds(t, "Search", err)
			if got, want := bulk[w.bulk[i]].Rows, plain[p].Rows; !erase && got != want {
				t.Errorf("SearchAll counts %d rows in %v, and Search %d", got, w.bulk[i], want)
			}
		}
		sameTotals(t, plain, bulk)
	}
	w.drop(0, 3)
	w.drop(1, 3, 4, 7)
	w.agree(t)
}

// testReplace rewrites the offsets [0, 5), of which some may have no row, and removes a later row.
func (w *twins) testReplace(t *testing.T) {
	var replacement sinks.Replacement
	var plainRows, bulkRows int64
	for i, p := range w.plain {
		records, gone := numbered(i, 0, 5), numbered(i, 9, 11)[i]
		w.drop(i, 0, 1, 2, 3, 4, gone.Offset)
		w.want[i] = slices.Concat(records, w.want[i])

		rewrite, err := w.can.TableRewriter.Rewrite()
		succeeds(t, "Rewrite", err)
		t.Cleanup(rewrite.Discard)
		succeeds(t, "Add", rewrite.Add(batch(p, 0, 5, records...)))
		plainRows += w.commit(t, rewrite).Rows
		_, err = w.can.Eraser.Erase(t.Context(), p, erased(p, gone))
		succeeds(t, "Erase", err)

		if replacement == nil {
			replacement, err = w.can.BulkRewriter.Replace()
			succeeds(t, "Replace", err)
			t.Cleanup(replacement.Discard)
		}
		succeeds(t, "Add", replacement.Add(batch(w.bulk[i], 0, 5, records...)))
		replacement.Remove(w.bulk[i], erased(w.bulk[i], gone))
		if w.can.Divider == nil || i == len(w.plain)-1 { // only a Divider must accept several partitions
			bulkRows += w.commit(t, replacement).Rows
			replacement = nil
		}
	}
	if bulkRows != plainRows {
		t.Errorf("Replace reports %d rows, and Rewrite %d", bulkRows, plainRows)
	}
	w.agree(t)
}

// printedRow is a copy of a StoredRow that can be compared.
type printedRow struct {
	offset  int64
	columns string
}

func printRow(row sinks.StoredRow) printedRow {
	columns := map[string]string{}
	for i, c := range row.Layout.Columns {
		columns[c.Name] = row.Values[i].String()
	}
	return printedRow{offset: row.Offset, columns: fmt.Sprint(columns, row.Missing)}
}

func (w *twins) testScanRows(t *testing.T) {
	if w.can.RowReader == nil {
		t.Fatal("a RowScanner must be a RowReader")
	}
	unwritten := w.partition(9)
	offsets := map[record.Partition]record.SpanSet{
		w.plain[0]: sinks.Prefix(100),
		w.plain[1]: record.NewSpanSet(span(1, 3), span(5, 9)),
		w.bulk[0]:  record.NewSpanSet(span(8, 9)),
		unwritten:  sinks.Prefix(100),
	}
	var groups []sinks.RowGroup
	for group, err := range w.can.RowScanner.ScanRows(t.Context(), offsets) {
		succeeds(t, "ScanRows", err)
		groups = append(groups, group)
	}
	scanned := map[record.Partition][]printedRow{}
	for _, group := range groups { // a group stays valid after its sequence has ended
		var current record.Partition
		last := map[record.Partition]int64{}
		succeeds(t, "read a group", group(func(p record.Partition, row sinks.StoredRow) error {
			if before, seen := last[p]; seen && (p != current || row.Offset < before) {
				return fmt.Errorf("offset %d of %v is out of order", row.Offset, p)
			}
			current, last[p] = p, row.Offset
			scanned[p] = append(scanned[p], printRow(row))
			return nil
		}))
	}
	for p, set := range offsets {
		var read []printedRow
		for row, err := range w.can.RowReader.ReadRows(t.Context(), p, set) {
			succeeds(t, "ReadRows", err)
			read = append(read, printRow(row))
		}
		slices.SortFunc(scanned[p], func(a, b printedRow) int { return cmp.Compare(a.offset, b.offset) })
		if !slices.Equal(scanned[p], read) || len(read) == 0 && p != unwritten {
			t.Errorf("for %v, ScanRows yields\n%v\nand ReadRows\n%v", p, scanned[p], read)
		}
		delete(scanned, p)
	}
	for p := range scanned {
		t.Errorf("ScanRows yields rows of %v, which was not requested", p)
	}
}
