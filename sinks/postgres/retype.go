package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// PlanRetype implements sinks.TableRewriter. The sink manages a column if it may add columns, and this
// one is defined exactly like those that it adds.
func (s *Sink) PlanRetype(f column.Field) sinks.Alteration {
	change, needed := s.table().retyping(f)
	if !needed {
		return sinks.Alteration{}
	}
	return sinks.Alteration{Statement: change.castSQL(), Manual: !s.opts.Create || !change.managed()}
}

// Retype implements sinks.TableRewriter. PostgreSQL locks and rewrites the table, so only ctx limits the
// time. Values are converted if none of them changes; otherwise all are moved to the column _extra.
func (s *Sink) Retype(ctx context.Context, f column.Field) (statement string, err error) {
	if a := s.PlanRetype(f); a.Statement == "" || a.Manual {
		return "", nil
	}
	change, _ := s.table().retyping(f)
	err = s.sessionFor(ctx, maintenance, "alter "+change.table.name.String(), func(ss *session) (err error) {
		if _, err := ss.batch(ctx, append(begin(ss.timeout), sql("SET LOCAL statement_timeout = 0"), sql("SET LOCAL row_security = off"),
			sql("SET LOCAL lock_timeout = '5s'"), sql("LOCK TABLE "+change.table.name.sql()), sql("SAVEPOINT _twg"))...); err != nil {
			return err
		}
		if statement, err = s.losslessSQL(ctx, ss, change); err != nil {
			return err
		}
		if err := ss.alterTypes(ctx, change.table.name, statement, change.column.name); err != nil {
			return err
		}
		return ss.exec(ctx, "COMMIT")
	})
	if err != nil {
		return "", fmt.Errorf("%w; alter the column yourself and try again, for example with: %s", err, change.castSQL())
	}
	return statement, s.Open(ctx)
}

// losslessSQL returns a statement that changes the type and keeps all stored values.
func (s *Sink) losslessSQL(ctx context.Context, ss *session, c retyping) (string, error) {
	t := c.table
	changed, err := ss.scan(ctx, sql(fmt.Sprintf("SELECT 1 FROM %s WHERE %[2]s::text::%[3]s::text <> %[2]s::text LIMIT 1", t.name.sql(), quote(c.column.name), c.to)))
	if err == nil && len(changed) == 0 {
		return c.castSQL(), nil
	}
	if e := (*pgconn.PgError)(nil); errors.As(err, &e) && class(e) == "22" { // a value cannot be converted
		err = ss.exec(ctx, "ROLLBACK TO SAVEPOINT _twg")
	}
	if err != nil {
		return "", err
	}
	shared, err := ss.query(ctx, "SELECT 1 FROM "+t.coverage.sql()+" WHERE table_name = $1 AND (stream, sink, stream_id) <> ($2, $3, $4::uuid) LIMIT 1",
		t.name.table, s.opts.Stream, s.opts.Sink, t.stream)
	switch {
	case err != nil:
		return "", err
	case len(shared) > 0:
		return "", s.blocks("column %q has values that %s cannot hold, and the table has rows of another sink", c.column.name, c.to)
	case t.others[column.Extra].sqlType != "jsonb":
		return "", s.blocks("column %q has values that %s cannot hold, and there is no jsonb column %s to keep them", c.column.name, c.to, column.Extra)
	}
	return c.moveSQL(), nil
}

// retyping is the change of one column's type.
type retyping struct {
	table  *table
	column found
	field  string
	to     string // SQL type
}

// retyping returns false if the field has no column, or its column already has a suitable type.
func (t *table) retyping(f column.Field) (retyping, bool) {
	for _, name := range slices.Concat([]string{f.Name}, f.Aliases) {
		if c, ok := t.find(name); ok {
			return retyping{t, c, f.Name, sqlTypeFor(f.Type)}, !suitsType(c.sqlType, f.Type)
		}
	}
	return retyping{}, false
}

// suitsType reports whether a column of this SQL type is a usual way to store all values of t.
func suitsType(sqlType string, t column.Type) bool {
	var precision, scale int
	if _, err := fmt.Sscanf(sqlType, "numeric(%d,%d)", &precision, &scale); err == nil && t.Kind == column.Decimal {
		return scale >= t.Scale && precision-scale >= t.Precision-t.Scale
	}
	also := map[column.Kind]string{column.Int32: "integer", column.Float32: "real", column.Text: "character varying", column.JSON: "json"}
	return sqlType == sqlTypeFor(t) || sqlType == also[t.Kind]
}

func (c retyping) managed() bool {
	for _, h := range homes {
		if h.sqlType == c.column.sqlType {
			return !c.column.notNull && !c.column.filled
		}
	}
	return false
}

// castSQL converts through text, which fails where a direct cast would round.
func (c retyping) castSQL() string {
	return fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %[2]s TYPE %[3]s USING %[2]s::text::%[3]s", c.table.name.sql(), quote(c.column.name), c.to)
}

func (c retyping) moveSQL() string {
	return fmt.Sprintf("ALTER TABLE %s ALTER COLUMN _extra TYPE jsonb USING CASE WHEN %[2]s IS NULL THEN _extra "+
		"ELSE coalesce(_extra, '{}') || jsonb_build_object(%[3]s, %[2]s) END, ALTER COLUMN %[2]s TYPE %[4]s USING NULL",
		c.table.name.sql(), quote(c.column.name), literal(c.field), c.to)
}
