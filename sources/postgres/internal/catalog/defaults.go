package catalog

import (
	"context"
	"fmt"
)

// Default returns the text of the value that a column in Table.Filled has in older rows. ok is false if the
// partitions disagree, or the table has been rewritten since.
func (db *DB) Default(ctx context.Context, t *Table, column string) (text string, ok bool, _ error) {
	if last := t.Columns[len(t.Columns)-1]; last.Marker && last.Name == column {
		return "f", true, nil
	}
	rows, err := query[struct{ Items []string }](ctx, db, `SELECT DISTINCT CASE WHEN y.typdelim = ',' THEN attmissingval::text::text[] END AS items
		FROM pg_attribute JOIN pg_type y ON y.oid = atttypid
		WHERE attrelid IN (`+treeOf(fmt.Sprint(t.OID, "::oid"))+`) AND atthasmissing AND attname = `+literal(column))
	if len(rows) != 1 || len(rows[0].Items) != 1 {
		return "", false, err
	}
	return rows[0].Items[0], true, err
}
