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
)

var _ sinks.TableRewriter = (*Sink)(nil)

// Rewrite implements sinks.TableRewriter.
func (s *Sink) Rewrite() (sinks.Writer, error) {
	t := s.table()
	if t == nil {
		return nil, s.notOpen()
	}
	l := newLoad(s, t.layout)
	l.rewrite = (*writer).updateSQL
	return l, nil
}

// updateSQL returns the statements that copy the temporary table into the existing rows that differ. An
// update, unlike a delete and an insert, preserves foreign keys and the user's own columns. Rows are
// compared as text, because some types have no equality operator. With row_security off, a policy that
// would skip rows causes an error instead.
func (w *writer) updateSQL() string {
	var set, stored, staged []string
	for _, c := range w.columns {
		if c.name != names[colID] && c.name != column.RowIndex {
			name := quote(c.name)
			set, stored, staged = append(set, name+" = l."+name), append(stored, "t."+name), append(staged, "l."+name)
		}
	}
	for _, name := range w.obsoleteColumns() {
		set, stored, staged = append(set, quote(name)+" = NULL"), append(stored, "t."+quote(name)), append(staged, "NULL::text")
	}
	return fmt.Sprintf("SET LOCAL row_security = off; SET LOCAL extra_float_digits = 3; "+
		"UPDATE %s t SET %s FROM %s l WHERE %s AND ROW(%s)::text <> ROW(%s)::text; ",
		w.table.name.sql(), strings.Join(set, ", "), staging, sameSQL(w.table.rowColumns()), strings.Join(stored, ", "), strings.Join(staged, ", "))
}

const withRowsSQL = "SELECT DISTINCT e.at FROM unnest($1::uuid[], $2::bigint[]) e (id, at) JOIN %s r ON r._twg_record_id = e.id ORDER BY 1"

// WithRows implements sinks.TableRewriter.
func (s *Sink) WithRows(ctx context.Context, records []sinks.Erased) (stored record.SpanSet, err error) {
	t := s.table()
	if t == nil {
		return stored, s.notOpen()
	}
	for some := range slices.Chunk(records, erasedAtOnce) {
		var ids, offsets []string
		for _, r := range some {
			ids, offsets = append(ids, r.ID.String()), append(offsets, offset(r.Offset))
		}
		err := s.session(ctx, "look up rows of "+t.name.String(), func(ss *session) error {
			rows, err := ss.scan(ctx, sql(fmt.Sprintf(withRowsSQL, t.name.sql()), array(ids), array(offsets)))
			for _, r := range rows {
				at, err := strconv.ParseInt(string(r[0]), 10, 64)
				if err != nil {
					return err
				}
				stored.Add(record.Span{From: at, To: at + 1})
			}
			return err
		})
		if err != nil {
			return stored, err
		}
	}
	return stored, nil
}
