package postgres

import (
	"context"

	"github.com/stream-arrow/twgd/internal/record"
)

// newStorageSQL selects a table that has an index on a column, and no longer has its first file. TRUNCATE replaces the
// file, as do VACUUM FULL and some changes of types. DELETE does not.
const newStorageSQL = `SELECT 1 FROM pg_class c JOIN pg_index i ON i.indrelid = c.oid JOIN pg_attribute a ON (a.attrelid, a.attnum) = (c.oid, i.indkey[0])
WHERE c.oid = to_regclass($1) AND c.relfilenode NOT IN (0, c.oid) AND a.attname = $2 AND i.indisvalid AND i.indpred IS NULL`

// replacedFileSQL is newStorageSQL without the index.
const replacedFileSQL = `SELECT 1 FROM pg_class WHERE oid = to_regclass($1) AND relfilenode NOT IN (0, oid)`

// LooksTruncated reports whether the table's file was replaced, and its oldest record has no row. It never scans the
// table. It calls oldest only for a replaced file; that returns nil if there is no record. In a replica, only the file
// counts, because an update also removes the row of the oldest record.
func (s *Sink) LooksTruncated(ctx context.Context, oldest func() (*record.ID, error)) (bool, error) {
	t := s.table()
	if t == nil {
		return false, s.notOpen()
	}
	exists := func(query string, args ...string) (found bool, err error) {
		err = s.sessionFor(ctx, maintenance, "inspect "+s.shownName(), func(ss *session) error {
			rows, err := ss.query(ctx, query, args...)
			found = len(rows) > 0
			return err
		})
		return found, err
	}
	if s.KeepsLatest() {
		return exists(replacedFileSQL, t.name.sql())
	}
	if replaced, err := exists(newStorageSQL, t.name.sql(), names[colID]); !replaced {
		return false, err
	}
	id, err := oldest()
	if err != nil || id == nil {
		return false, err
	}
	found, err := exists("SELECT 1 FROM "+t.name.sql()+" WHERE "+names[colID]+" = $1::uuid LIMIT 1", id.String())
	return !found && err == nil, err
}
