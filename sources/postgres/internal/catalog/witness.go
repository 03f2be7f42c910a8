package catalog

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

const (
	// witnessTimeout bounds a query that reads a table.
	witnessTimeout = "10s"
	// witnessLockTimeout bounds its wait for the table's lock, during which the other tables may be waiting too.
	witnessLockTimeout = "100ms"
	// witnessRows is how many rows of a table are examined. A rewrite usually keeps the old ones first.
	witnessRows = 10_000
)

// LockNotAvailable is the SQLSTATE of an expired lock_timeout.
const LockNotAvailable = "55P03"

// Horizon returns the oldest running transaction. The catalog, if it is read afterwards, shows all earlier ones.
func (db *DB) Horizon(ctx context.Context) (uint32, error) {
	row, err := first[struct{ XID uint32 }](ctx, db, `SELECT pg_snapshot_xmin(pg_current_snapshot())::text::int8 % 4294967296 AS xid`)
	if err != nil {
		return 0, err
	}
	return row.XID, nil
}

// Empty returns those of the tables whose files have no pages.
func (db *DB) Empty(ctx context.Context, tables []uint32) ([]uint32, error) {
	if len(tables) == 0 {
		return nil, nil
	}
	list := strings.Join(strings.Fields(strings.Trim(fmt.Sprint(tables), "[]")), ",")
	row, err := first[struct{ OIDs []uint32 }](ctx, db, `SELECT json_agg(t::int8) AS oids FROM unnest('{`+list+`}'::oid[]) t WHERE pg_relation_size(t) = 0`)
	if err != nil {
		return nil, err
	}
	return row.OIDs, nil
}

// Witness implements shape.Witness on an ordinary connection outside a transaction. Its answers count only if Err
// returns nil afterwards.
type Witness struct {
	ctx     context.Context
	db      *DB
	horizon uint32
	locked  int
	err     error
}

// Witness returns one that compares rows with the Horizon of an earlier inspection, which is 0 if unknown.
func (db *DB) Witness(ctx context.Context, horizon uint32) *Witness {
	return &Witness{ctx: ctx, db: db, horizon: horizon}
}

// Err returns the first failure of the connection.
func (w *Witness) Err() error { return w.err }

// Locked returns the number of questions so far that were answered with no because a table was locked.
func (w *Witness) Locked() int { return w.locked }

// ask runs queries that the server may refuse, for lack of time or privileges or because a table is gone.
func (w *Witness) ask(queries func() error) {
	if w.err == nil {
		w.err = w.db.Exec(w.ctx, "SET statement_timeout = "+literal(witnessTimeout)+"; SET lock_timeout = "+literal(witnessLockTimeout))
	}
	if w.err != nil {
		return
	}
	err := queries()
	refusal, refused := errors.AsType[*pgconn.PgError](err)
	if err != nil && !refused {
		w.err = err
		return
	}
	if refused && refusal.Code == LockNotAvailable {
		w.locked++
	}
	w.err = w.db.Exec(w.ctx, "RESET statement_timeout; RESET lock_timeout")
}

// Empty implements shape.Witness.
func (w *Witness) Empty(parts []uint32) (empty []uint32) {
	if len(parts) > 0 {
		w.ask(func() (err error) {
			empty, err = w.db.Empty(w.ctx, parts)
			return err
		})
	}
	return empty
}

// KeptRows implements shape.Witness. VACUUM FULL, CLUSTER and SET TABLESPACE keep each row's xmin, even if they freeze
// it. TRUNCATE leaves no row, and ALTER TABLE gives each one its own xmin.
func (w *Witness) KeptRows(t *Table, part uint32) (kept bool) {
	w.ask(func() error {
		// A user who may read only the partitioned table reaches the partition through its bounds.
		source, err := first[struct{ SQL string }](w.ctx, w.db, fmt.Sprintf(`SELECT CASE
			WHEN has_table_privilege(oid, 'SELECT') AND has_schema_privilege(relnamespace, 'USAGE') THEN 'ONLY ' || oid::regclass::text
			ELSE format('%%s WHERE tableoid = %%s AND %%s', %s, oid, coalesce(pg_get_partition_constraintdef(oid), 'true')) END AS sql
			FROM pg_class WHERE oid = %d`, literal(t.SQL), part))
		if source == nil {
			return err
		}
		row, err := first[struct{}](w.ctx, w.db, fmt.Sprintf(`SELECT FROM (SELECT xmin FROM %s LIMIT %d) r, age('%d'::xid) horizon
			WHERE horizon >= 0 AND age(xmin) > horizon LIMIT 1`, source.SQL, witnessRows, w.horizon))
		kept = row != nil
		return err
	})
	return kept
}

// Position implements shape.Witness.
func (w *Witness) Position() pgoutput.LSN {
	if w.err != nil {
		return 0
	}
	var row *struct{ LSN pgoutput.LSN }
	if row, w.err = first[struct{ LSN pgoutput.LSN }](w.ctx, w.db, `SELECT `+currentPosition+` AS lsn`); w.err != nil {
		return 0
	}
	return row.LSN
}
