package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/hunt"
)

// A table of unnested rows has several rows for a record. They are adjacent in a load, and are written
// or rejected together.

// keyedIndexSQL is keyedSQL for unnested rows. The columns may be in either order.
const keyedIndexSQL = `SELECT 1 FROM pg_catalog.pg_index i JOIN pg_catalog.pg_attribute a ON a.attrelid = i.indrelid AND a.attnum IN (i.indkey[0], i.indkey[1])
WHERE i.indrelid = $1::oid AND i.indisunique AND i.indisvalid AND i.indimmediate AND i.indnkeyatts = 2
  AND i.indpred IS NULL AND i.indexprs IS NULL AND a.attname IN ('_twg_record_id', '` + column.RowIndex + `')
GROUP BY i.indexrelid HAVING count(*) = 2`

// checkRowKey refuses a table whose key is not that of the sink's rows. t.keyed must describe the index
// on the record id alone.
func (s *Sink) checkRowKey(ctx context.Context, ss *session, t *table, oid string) error {
	index, has := t.others[column.RowIndex]
	switch {
	case !t.indexed && has:
		return s.blocks("table %s has the column %s of unnested rows, but the sink has one row per record; %s", t.name, column.RowIndex, convertAdvice)
	case !t.indexed:
		return nil
	case t.keyed:
		return s.blocks("table %s is unique on _twg_record_id, but unnested rows have the key %s; %s", t.name, sinks.RowKey(true), convertAdvice)
	case !has:
		return s.blocks("table %s: column missing: %s integer NOT NULL; unnested rows need it, and a unique index on %s", t.name, column.RowIndex, sinks.RowKey(true))
	}
	want := ownColumn{column.RowIndex, "integer", true, []format{formatInt4, formatInt8}}
	if problem := unfit(want, index, receivers[index.receive], colID); problem != "" {
		return s.blocks("table %s: %s", t.name, problem)
	}
	rows, err := ss.query(ctx, keyedIndexSQL, oid)
	if t.keyed = len(rows) > 0; t.keyed || err != nil {
		return err
	}
	return s.blocks("table %s has no unique index on exactly %s, which unnested rows need; run: CREATE UNIQUE INDEX ON %s %[2]s;", t.name, sinks.RowKey(true), t.name.sql())
}

// sibling returns what a further row of r has to keep. The value is only for a reject, which is made
// from the record's first row.
func (l *load) sibling(r *record.Record) *record.Record {
	short := *r
	if short.Value = r.Value[:0]; l.layout[colKey] == 0 {
		short.Key = nil
	}
	if l.layout[colHeaders] == 0 {
		short.Headers = nil
	}
	return &short
}

// refuseRecord marks all rows of the record with row i as rejected.
func (l *load) refuseRecord(i int, f fault) {
	for l.rows[i].sibling {
		i--
	}
	for l.refuse(i, f); i+1 < len(l.rows) && l.rows[i+1].sibling; i++ {
		l.refuse(i+1, f)
	}
}

// rejected counts the rejected records.
func (l *load) rejected() (n int64) {
	for i := range l.refused {
		if !l.rows[i].sibling {
			n++
		}
	}
	return n
}

// writeRecords is writeGroup for all groups at once. It hunts among records, whose rows may be in several
// groups, so that one savepoint covers all rows of a record.
func (w *writer) writeRecords(ctx context.Context) error {
	for _, i := range w.live {
		if !w.load.rows[i].sibling && !w.load.isRefused(i) {
			w.starts = append(w.starts, i)
		}
	}
	h := hunt.New(len(w.starts))
	w.starts = append(w.starts, len(w.load.rows))
	for s, more := h.Next(); more; s, more = h.Next() {
		if err := w.putRecords(ctx, w.starts[s.From], w.starts[s.To]); err == nil {
			h.Good(s)
			w.next = keep
		} else if err := w.judge(h, s, err); err != nil {
			return err
		}
	}
	return nil
}

// putRecords tries to write the live rows in [from, to). After an error, w.group has the rows of the
// statement that failed.
func (w *writer) putRecords(ctx context.Context, from, to int) error {
	if w.load.rewrite != nil {
		w.next += w.surplusSQL(from, to)
	}
	for _, g := range w.groups {
		first, _ := slices.BinarySearch(g.rows, from)
		last, _ := slices.BinarySearch(g.rows, to)
		if g.rows = g.rows[first:last]; first == last {
			continue
		}
		w.beginGroup(g)
		if err := w.put(ctx, g.rows); err != nil {
			return err
		}
	}
	return nil
}

// blameRecord tells the hunt that one of the records in s has failed, at a line of the COPY or at -1.
func (w *writer) blameRecord(h *hunt.Hunt, s hunt.Stretch, line int, f fault) {
	at := -1
	if line >= 0 && line < len(w.group.rows) {
		after, _ := slices.BinarySearch(w.starts, w.group.rows[line]+1)
		at = after - 1 - s.From
	}
	if h.Failed(s, at) {
		w.load.refuseRecord(w.starts[s.From], f)
	}
}

// surplusSQL deletes the stored rows that the records in [from, to) no longer have.
func (w *writer) surplusSQL(from, to int) string {
	var ids, indices []string
	for i := from; i < to; i++ {
		if l := w.load; !l.isRefused(i) {
			cells, values := fields(l.row(i)[2:]), l.values[l.rows[i].shape]
			index := values.Column(len(values.Shape().Fields) - 1).Int32s()[l.rows[i].at]
			ids, indices = append(ids, record.ID(cells.bytes()).String()), append(indices, strconv.Itoa(int(index)))
		}
	}
	return fmt.Sprintf("SET LOCAL row_security = off; WITH kept (id, n) AS (SELECT * FROM unnest('{%s}'::uuid[], '{%s}'::integer[])) "+
		"DELETE FROM %s t WHERE t._twg_record_id IN (SELECT id FROM kept) AND NOT EXISTS (SELECT FROM kept WHERE kept.id = t._twg_record_id AND kept.n = t.%s); ",
		strings.Join(ids, ","), strings.Join(indices, ","), w.table.name.sql(), column.RowIndex)
}
