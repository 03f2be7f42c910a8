package postgres

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/hunt"
)

// A table of unnested rows has several rows for a record. They are adjacent in a load, and are written
// or rejected together.

// checkRowKey refuses a table whose key is not that of the sink's rows. unique is a result of uniqueIndexes.
func (s *Sink) checkRowKey(t *table, unique [][]string) error {
	ofRecord, key := recordColumns(t.metadata.NoID), keyText(t.rowColumns())
	index, has := t.others[column.RowIndex]
	switch {
	case !t.indexed && has:
		return s.blocks("table %s has the column %s of unnested rows, but the sink has one row per record; %w", t.name, column.RowIndex, errConvertible)
	case !t.indexed:
		return nil
	case hasIndexOn(unique, ofRecord):
		return s.blocks("table %s is unique on %s, but unnested rows have the key %s; %w", t.name, strings.Join(ofRecord, ", "), key, errConvertible)
	case !has:
		return s.blocks("table %s: column missing: %s integer NOT NULL; unnested rows need it, and a unique index on %s", t.name, column.RowIndex, key)
	}
	want := ownColumn{column.RowIndex, "integer", true, []format{formatInt4, formatInt8}}
	if problem := unfit(want, index, receivers[index.receive], colID); problem != "" {
		return s.blocks("table %s: %s", t.name, problem)
	}
	if t.keyed {
		return nil
	}
	return s.blocks("table %s has no unique index on exactly %s, which unnested rows need; run: CREATE UNIQUE INDEX ON %s %[2]s;", t.name, key, t.name.sql())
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
	l, kept := w.load, map[string][]string{}
	for i := from; i < to; i++ {
		if l.isRefused(i) {
			continue
		}
		add := func(name, text string) { kept[name] = append(kept[name], text) }
		if p := l.parts[l.rows[i].part]; w.table.metadata.NoID {
			add(names[colTopic], p.Topic)
			add(names[colPartition], number(p))
			add(names[colOffset], offset(decodeInt(l.metadata(i, colOffset))))
		} else {
			add(names[colID], record.ID(l.metadata(i, colID)).String())
		}
		values := l.values[l.rows[i].shape]
		add(column.RowIndex, strconv.Itoa(int(values.Column(len(values.Shape().Fields) - 1).Int32s()[l.rows[i].at])))
	}
	var arrays []string
	for _, c := range columnsFor(Typed) {
		if slices.Contains(w.table.rowColumns(), c.name) {
			arrays = append(arrays, literal(array(kept[c.name]))+"::"+c.sqlType+"[]")
		}
	}
	return fmt.Sprintf("SET LOCAL row_security = off; WITH kept %s AS (SELECT * FROM unnest(%s, %s::integer[])) "+
		"DELETE FROM %s t WHERE EXISTS (SELECT FROM kept l WHERE %s) AND NOT EXISTS (SELECT FROM kept l WHERE %s); ",
		keyText(w.table.rowColumns()), strings.Join(arrays, ", "), literal(array(kept[column.RowIndex])),
		w.table.name.sql(), sameSQL(recordColumns(w.table.metadata.NoID)), sameSQL(w.table.rowColumns()))
}
