package postgres

import (
	"context"
	"fmt"
	"strconv"

	"github.com/stream-arrow/twgd/internal/record"
)

// unassignedID is the stream_id of coverage rows from format 1 until their stream is migrated. It is also
// the column's default, so deployments that share the table can be upgraded one at a time.
const unassignedID = "00000000-0000-0000-0000-000000000001"

// coverageFormatSQL describes the coverage table: whether it has stream_id, whether the user may alter
// it, and the name of its primary key. It returns no row if there is no table.
const coverageFormatSQL = `SELECT EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attname = 'stream_id' AND NOT attisdropped),
  pg_has_role(c.relowner, 'USAGE'), (SELECT conname FROM pg_catalog.pg_constraint WHERE conrelid = c.oid AND contype = 'p')
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = $1 AND c.relname = '` + coverageTable + `'`

// coverageFormat is the result of coverageFormatSQL.
type coverageFormat struct {
	table              name
	exists, old, owned bool
	primaryKey         string
}

func readCoverageFormat(ctx context.Context, ss *session, schema string) (coverageFormat, error) {
	f := coverageFormat{table: name{schema, coverageTable}}
	rows, err := ss.query(ctx, coverageFormatSQL, schema)
	if err == nil && len(rows) > 0 {
		f.exists, f.old, f.owned, f.primaryKey = true, string(rows[0][0]) != "t", string(rows[0][1]) == "t", string(rows[0][2])
	}
	return f, err
}

// alterSQL converts the table to format 2.
func (f coverageFormat) alterSQL() string {
	drop := ""
	if f.primaryKey != "" {
		drop = "DROP CONSTRAINT " + quote(f.primaryKey) + ", "
	}
	return fmt.Sprintf("ALTER TABLE %s ADD stream_id uuid NOT NULL DEFAULT '%s', %sADD PRIMARY KEY (stream_id, stream, sink, topic, topic_id, partition, generation)",
		f.table.sql(), unassignedID, drop)
}

// refuseFormat1 blocks the sink if its coverage table is in format 1.
func (s *Sink) refuseFormat1(ctx context.Context, ss *session, schema string) error {
	f, err := readCoverageFormat(ctx, ss, schema)
	if err != nil || !f.old {
		return err
	}
	return s.blocks("table %s is in storage format 1: run `twgd migrate -c FILE`", f.table)
}

// Format1 is the migration of a sink's coverage from storage format 1, where it had no stream_id.
type Format1 struct {
	Config       *Config
	Stream, Sink string
}

// Inspect reports whether the coverage table must be altered, and how many connections nodes have open
// for this sink. It returns an error if the user may not alter the table.
func (m Format1) Inspect(ctx context.Context) (old bool, connections int, err error) {
	err = m.session(ctx, func(ss *session, f coverageFormat) error {
		rows, err := ss.query(ctx, "SELECT count(*) FROM pg_catalog.pg_stat_activity WHERE datname = current_database() AND application_name = $1::name",
			applicationName(m.Stream, m.Sink))
		if err == nil {
			old = f.old
			connections, err = strconv.Atoi(string(rows[0][0]))
		}
		return err
	})
	return old, connections, err
}

// Migrate alters the coverage table if necessary. Unless streamID is zero, it also assigns the sink's old
// coverage to that stream. Both happen in one transaction, and repeating it has no effect.
func (m Format1) Migrate(ctx context.Context, streamID [16]byte) error {
	return m.session(ctx, func(ss *session, f coverageFormat) error {
		var statements []statement
		if f.old {
			statements = append(statements, sql(f.alterSQL()))
		}
		if f.exists && streamID != [16]byte{} {
			statements = append(statements, sql("UPDATE "+f.table.sql()+" o SET stream_id = $1 WHERE stream_id = $2 AND stream = $3 AND sink = $4 AND NOT EXISTS (SELECT FROM "+
				f.table.sql()+" n WHERE (n.stream_id, n.stream, n.sink, n.topic, n.topic_id, n.partition, n.generation) = ($1, $3, $4, o.topic, o.topic_id, o.partition, o.generation))",
				record.ID(streamID).String(), unassignedID, m.Stream, m.Sink))
		}
		if len(statements) == 0 {
			return nil
		}
		_, err := ss.batch(ctx, statements...)
		return err
	})
}

// session runs f in a transaction that excludes nodes that are opening a sink.
func (m Format1) session(ctx context.Context, f func(*session, coverageFormat) error) error {
	s, err := New(Options{DSN: string(m.Config.DSN), PasswordFile: m.Config.PasswordFile, Table: m.Config.Table, Stream: m.Stream, Sink: m.Sink})
	if err != nil {
		return err
	}
	defer s.Close()
	s.pool.dialer.Config.RuntimeParams["application_name"] = "twgd-migrate"
	return s.session(ctx, "migrate the coverage of "+s.shownName(), func(ss *session) error {
		n, err := s.lockSchema(ctx, ss)
		if err != nil {
			return err
		}
		format, err := readCoverageFormat(ctx, ss, n.schema)
		if err != nil {
			return err
		}
		if format.old && !format.owned {
			return s.blocks("must be owner of table %s to migrate it; have the owner run: %s;", format.table, format.alterSQL())
		}
		if err := f(ss, format); err != nil {
			return err
		}
		return ss.exec(ctx, "COMMIT")
	})
}
