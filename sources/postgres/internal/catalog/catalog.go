// Package catalog reads what logical replication needs from PostgreSQL's system catalogs.
package catalog

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// DB queries one connection, which may be a replication connection. One goroutine at a time uses it.
type DB struct {
	Conn    *pgconn.PgConn
	Version int // the major version
}

// New returns the DB for a connection.
func New(conn *pgconn.PgConn) *DB {
	text := conn.ParameterStatus("server_version")
	version, _ := strconv.Atoi(text[:len(text)-len(strings.TrimLeft(text, "0123456789"))])
	return &DB{conn, version}
}

// Exec runs statements.
func (db *DB) Exec(ctx context.Context, sql string) error { return db.Conn.Exec(ctx, sql).Close() }

// Identifier quotes a name for SQL.
func Identifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// literal quotes a text for SQL. Replication connections do not take parameters.
func literal(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`).Replace(text) + "'"
}

// query returns the rows of a query, whose column names are the fields of T.
func query[T any](ctx context.Context, db *DB, sql string) (rows []T, err error) {
	results, err := db.Conn.Exec(ctx, "SELECT to_json(result) FROM ("+sql+") result").ReadAll()
	if err != nil {
		return nil, fmt.Errorf("reading the catalog: %w", err)
	}
	for _, result := range results {
		for _, values := range result.Rows {
			var row T
			if err := json.Unmarshal(values[0], &row); err != nil {
				return nil, fmt.Errorf("reading the catalog: %w", err)
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// first returns the first row of a query, or nil.
func first[T any](ctx context.Context, db *DB, sql string) (*T, error) {
	rows, err := query[T](ctx, db, sql)
	if len(rows) == 0 {
		return nil, err
	}
	return &rows[0], err
}

// since returns an expression on servers of a version or later, and another on earlier ones.
func (db *DB) since(version int, expression, earlier string) string {
	if db.Version >= version {
		return expression
	}
	return earlier
}

const (
	// insertsApart is the condition that the insert position is further from the written one than the server's buffers
	// explain. It then belongs to another sequence, as Aurora has, and the replication stream would never reach it.
	insertsApart = `abs(pg_current_wal_insert_lsn() - pg_current_wal_lsn()) >
		pg_size_bytes(current_setting('wal_buffers')) + pg_size_bytes(current_setting('wal_segment_size')) + pg_size_bytes('128MB')`
	// currentPosition is a position in the replication stream after all visible commits.
	currentPosition = `CASE WHEN ` + insertsApart + ` THEN pg_current_wal_lsn() ELSE greatest(pg_current_wal_insert_lsn(), pg_current_wal_lsn()) END`
	// commitLocally keeps the transaction of a query from waiting for a synchronous standby.
	commitLocally = `set_config('synchronous_commit', 'local', true)`
)

// Server has the settings and privileges that replication depends on.
type Server struct {
	User         string // quoted
	DatabaseOID  uint32
	WALLevel     string
	FreeSlots    int
	UnlimitedWAL bool   // max_slot_wal_keep_size is -1
	MayCreate    bool   // a publication
	InsertsApart bool   // pg_current_wal_insert_lsn returns no position of the replication stream
	StandbyNames string // synchronous_standby_names

	SenderTimeout time.Duration // wal_sender_timeout
}

// Server describes the server.
func (db *DB) Server(ctx context.Context) (*Server, error) {
	return first[Server](ctx, db, `SELECT quote_ident(session_user) AS user,
		(SELECT oid::int8 FROM pg_database WHERE datname = current_database()) AS databaseoid,
		current_setting('wal_level') AS wallevel, current_setting('synchronous_standby_names') AS standbynames,
		`+insertsApart+` AS insertsapart,
		current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots) AS freeslots,
		current_setting('max_slot_wal_keep_size') = '-1' AS unlimitedwal,
		(SELECT setting::int8 * 1000000 FROM pg_settings WHERE name = 'wal_sender_timeout') AS sendertimeout,
		has_database_privilege(current_database(), 'CREATE') AS maycreate`)
}

// Position returns a position after all commits so far. It assigns a transaction id, whose commit makes the
// server flush its log beyond that position.
func (db *DB) Position(ctx context.Context) (pgoutput.LSN, error) {
	row, err := first[struct{ LSN pgoutput.LSN }](ctx, db, `SELECT `+currentPosition+` AS lsn, pg_current_xact_id() AS xid, `+commitLocally)
	if err != nil {
		return 0, err
	}
	return row.LSN, nil
}

// Written returns the end of the log that the server has written. Unlike Position, it causes no write. An asynchronous
// commit may be visible for a moment before it is included.
func (db *DB) Written(ctx context.Context) (pgoutput.LSN, error) {
	row, err := first[struct{ LSN pgoutput.LSN }](ctx, db, `SELECT pg_current_wal_lsn() AS lsn`)
	if err != nil {
		return 0, err
	}
	return row.LSN, nil
}

// Slot is a replication slot.
type Slot struct {
	Usable    bool // it is a permanent pgoutput slot of this database
	Invalid   bool
	Failover  bool
	Confirmed pgoutput.LSN // 0 while the slot is being created
	Retained  int64        // bytes of WAL
	PID       int          // of the process that uses it, or 0
	Client    string       // the application_name of that process
}

// Slot returns the slot with a name, or nil.
func (db *DB) Slot(ctx context.Context, name string) (*Slot, error) {
	return first[Slot](ctx, db, `SELECT plugin = 'pgoutput' AND database = current_database() AND NOT temporary AS usable,
		wal_status = 'lost' OR `+db.since(17, "invalidation_reason IS NOT NULL", "false")+` AS invalid, `+db.since(17, "failover", "false")+` AS failover,
		confirmed_flush_lsn AS confirmed, (pg_current_wal_lsn() - restart_lsn)::int8 AS retained,
		active_pid AS pid, (SELECT application_name FROM pg_stat_activity WHERE pid = active_pid) AS client
		FROM pg_replication_slots WHERE slot_name = `+literal(name))
}

// AdvanceSlot confirms the commits before a position to a slot that is not in use.
func (db *DB) AdvanceSlot(ctx context.Context, name string, to pgoutput.LSN) error {
	return db.Exec(ctx, fmt.Sprintf("SELECT pg_replication_slot_advance(%s, '%s')", literal(name), to))
}

// Publication has the options of a publication.
type Publication struct {
	OID        uint32
	Owned      bool
	AllChanges bool // inserts, updates, deletes and truncates
	Updates    bool // updates or deletes
	ViaRoot    bool
	Generated  bool // stored generated columns
}

// Publication returns the publication with a name, or nil.
func (db *DB) Publication(ctx context.Context, name string) (*Publication, error) {
	return first[Publication](ctx, db, `SELECT oid::int8 AS oid, pg_has_role(pubowner, 'USAGE') AS owned, pubinsert AND pubupdate AND pubdelete AND pubtruncate AS allchanges,
		pubupdate OR pubdelete AS updates, pubviaroot AS viaroot, `+db.since(18, "pubgencols = 's'", "false")+` AS generated
		FROM pg_publication WHERE pubname = `+literal(name))
}

// Types resolves domains and arrays. A type that no longer exists is returned as it is.
func (db *DB) Types(ctx context.Context, columns []pgoutput.Column) ([]envelope.Type, error) {
	types := make([]envelope.Type, len(columns))
	if len(columns) == 0 {
		return types, nil
	}
	values := make([]string, len(columns))
	for i, c := range columns {
		values[i] = fmt.Sprintf("(%d, %d::oid, %d, false, 0)", i, c.Type, c.Modifier)
	}
	return query[envelope.Type](ctx, db, `WITH RECURSIVE step(n, type, modifier, list, depth) AS (VALUES `+strings.Join(values, ",")+`
		UNION ALL SELECT n, CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.typelem END, CASE t.typtype WHEN 'd' THEN t.typtypmod ELSE modifier END,
			list OR t.typtype <> 'd', depth + 1
		FROM step JOIN pg_type t ON t.oid = type WHERE t.typtype = 'd' OR NOT list AND t.typoutput = 'array_out'::regproc AND t.typdelim = ',')
		SELECT DISTINCT ON (n) type::int8 AS oid, modifier, list AS array,
			(SELECT format_type(type, modifier) FROM pg_type t WHERE t.oid = type AND t.oid < 10000 AND t.typtype <> 'c' AND t.typreceive <> 0
				AND t.typname !~ '^(_|reg|pg_[nmdb])|^(int2|oid)vector$' AND (t.typname <> 'money' OR (-1234.5)::money::text = '-$1,234.50')) AS name
		FROM step ORDER BY n, depth DESC`)
}
