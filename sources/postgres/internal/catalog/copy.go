package catalog

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/sources/postgres/internal/interleave"
)

// Access says how the user can read a part of a table's rows.
type Access struct {
	Table     *Table `json:"-"`
	Addresses bool   // the user may read ctid
	Rows      int64  // an estimate
	Started   string // when the server did
	Leaves    []Leaf // by OID
	Key       []Comparison
}

// Leaf is a table or a partition that stores rows.
type Leaf struct {
	interleave.Part
	SQL    string // its quoted name
	Direct bool   // it can be read by that name, and not only through the table
}

// Comparison says how the index of the key compares one column.
type Comparison struct{ Column, Type, Schema string }

// Access takes no locks.
func (db *DB) Access(ctx context.Context, t *Table) (*Access, error) {
	var parts []string
	for _, p := range t.Parts {
		parts = append(parts, fmt.Sprintf("(%d, %d)", p.OID, p.File))
	}
	a, err := first[Access](ctx, db, fmt.Sprintf(`SELECT pg_postmaster_start_time()::text AS started, sum(greatest(reltuples, 0))::int8 AS rows,
		has_column_privilege(%[1]d::oid, 'ctid', 'SELECT') AND (NOT %[3]t OR has_column_privilege(%[1]d::oid, 'tableoid', 'SELECT')) AS addresses,
		json_agg(json_build_object('oid', p.id, 'file', p.file, 'pages', relpages, 'sql', p.id::oid::regclass::text, 'direct', p.id = %[1]d OR
			has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(relnamespace, 'USAGE') AND NOT relrowsecurity) ORDER BY p.id) AS leaves,
		(SELECT json_agg(json_build_object('column', attname, 'schema', opcnamespace::regnamespace::text,
			'type', format_type(coalesce(nullif(typbasetype, 0), atttypid), -1)) ORDER BY attnum)
			FROM (SELECT indkey, indclass FROM pg_index WHERE indrelid = %[1]d AND indimmediate AND (indisreplident OR indisprimary) ORDER BY indisreplident DESC LIMIT 1) i,
			unnest(indkey::int2[], indclass::oid[]) k(number, class) JOIN pg_opclass o ON o.oid = class
			JOIN pg_attribute ON attrelid = %[1]d AND attnum = number JOIN pg_type y ON y.oid = atttypid) AS key
		FROM (VALUES %[2]s) p(id, file) LEFT JOIN pg_class c ON c.oid = p.id::oid WHERE p.file <> 0`, t.OID, strings.Join(parts, ","), t.Partitioned))
	if err != nil {
		return nil, err
	}
	a.Table = t
	return a, nil
}

// Unaltered reports whether the server, the table's name and columns, and the files of some leaves are still those of a.
// If so, they have been all the time. Call it outside a transaction.
func (db *DB) Unaltered(ctx context.Context, a *Access, leaves []Leaf) (bool, error) {
	var versions []string
	for _, c := range a.Table.Columns {
		if !c.Marker {
			versions = append(versions, c.Version)
		}
	}
	var sql strings.Builder
	fmt.Fprintf(&sql, `SELECT WHERE pg_postmaster_start_time() = %s AND to_regclass(%s) = %[3]d::oid AND '{%s}' =
		ARRAY(SELECT xmin::text FROM pg_attribute WHERE attrelid = %[3]d::oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum)`,
		literal(a.Started), literal(a.Table.SQL), a.Table.OID, strings.Join(versions, ","))
	for _, l := range leaves {
		fmt.Fprintf(&sql, " AND pg_relation_filenode(%[1]d::oid) = %d::oid AND %[1]d::oid::regclass::text = %[3]s", l.OID, l.File, literal(l.SQL))
	}
	row, err := first[struct{}](ctx, db, sql.String())
	return row != nil, err
}

// Select returns the query for the published rows and columns of a read.
func (db *DB) Select(ctx context.Context, a *Access, r *interleave.Read) (string, error) {
	t, err := db.WithFilter(ctx, a.Table)
	if err != nil {
		return "", err
	}
	if len(r.Keys) > 0 && len(r.Keys[0]) != len(a.Key) {
		return "", fmt.Errorf("the key of table %s has just changed", t.Name)
	}
	condition := a.matching(r.Keys)
	if r.Range != nil {
		condition = fmt.Sprintf("ctid >= '%s' AND ctid < '%s'", r.Range.From, r.Range.To)
		if leaf := a.Leaves[r.Range.Part]; leaf.Direct {
			t.SQL, t.Partitioned = leaf.SQL, false
		} else {
			bounds, err := first[struct{ SQL string }](ctx, db, fmt.Sprintf(`SELECT coalesce(pg_get_partition_constraintdef(%d), 'true') AS sql`, leaf.OID))
			if err != nil {
				return "", err
			}
			condition += fmt.Sprintf(" AND tableoid = %d::oid AND %s", leaf.OID, bounds.SQL)
		}
	}
	if t.filter != "" && condition != "" {
		t.filter = "(" + t.filter + ") AND "
	}
	t.filter += condition
	return t.Select(), nil
}

// matching returns the condition that a row has one of the keys, or "" without any.
func (a *Access) matching(keys []interleave.Row) string {
	if keys == nil {
		return ""
	}
	rows, columns := make([]string, len(keys)), make([]string, len(a.Key))
	for n, key := range keys {
		for i, c := range a.Key {
			columns[i] = fmt.Sprintf("%s::%s OPERATOR(%s.=) %s::%[2]s", Identifier(c.Column), c.Type, c.Schema, literal(string(key[i].Text)))
		}
		rows[n] = strings.Join(columns, " AND ")
	}
	return "(" + strings.Join(rows, " OR ") + ")"
}

// Snapshot returns that of the transaction, with a later position. If part is not 0, the result has its size.
func (db *DB) Snapshot(ctx context.Context, part uint32) (*interleave.Result, error) {
	return first[interleave.Result](ctx, db, fmt.Sprintf(`SELECT json_build_object('next', pg_snapshot_xmax(s)::text::int8 %% 4294967296,
		'running', ARRAY(SELECT pg_snapshot_xip(s)::text::int8 %% 4294967296)) AS snapshot, `+currentPosition+` AS position,
		pg_relation_size(nullif(%d, 0)::oid) / current_setting('block_size')::int AS pages FROM pg_current_snapshot() s`, part))
}

// Writer is a transaction that has an id, and has locked a table for more than reading or maintenance.
type Writer struct {
	Table     uint32
	XID       uint32
	PID       int  // 0 if it is prepared
	Exclusive bool // its lock excludes readers, and may not be granted yet
}

// Writers returns those of the database. A transaction keeps its locks until it is visible.
func (db *DB) Writers(ctx context.Context) ([]Writer, error) {
	return query[Writer](ctx, db, `WITH l AS MATERIALIZED (SELECT * FROM pg_locks)
		SELECT t.relation::int8 AS table, x.transactionid::text::int8 AS xid, t.pid, t.mode = 'AccessExclusiveLock' AS exclusive
		FROM l t JOIN l x ON x.virtualtransaction = t.virtualtransaction AND x.locktype = 'transactionid' AND x.mode = 'ExclusiveLock'
		WHERE t.locktype = 'relation' AND t.mode IN ('RowExclusiveLock', 'AccessExclusiveLock')
		AND t.database = (SELECT oid FROM pg_database WHERE datname = current_database())`)
}

// OldestWriter returns the process of the server's oldest transaction that has an id, or 0.
func (db *DB) OldestWriter(ctx context.Context) (int, error) {
	return db.process(ctx, `SELECT pid FROM pg_stat_activity WHERE backend_xid IS NOT NULL ORDER BY age(backend_xid) DESC LIMIT 1`)
}

// Waiter returns a process that has been waiting for another one for some time, or 0.
func (db *DB) Waiter(ctx context.Context, holder uint32, waited time.Duration) (int, error) {
	return db.process(ctx, fmt.Sprintf(`SELECT pid FROM pg_locks
		WHERE CASE WHEN waitstart < now() - interval '%d ms' THEN %d = ANY (pg_blocking_pids(pid)) END LIMIT 1`, waited.Milliseconds(), holder))
}

func (db *DB) process(ctx context.Context, sql string) (int, error) {
	row, err := first[struct{ PID int }](ctx, db, sql)
	if row == nil {
		return 0, err
	}
	return row.PID, nil
}
