package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/ability"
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
	a := sinks.Alteration{Statement: change.castSQL(), Manual: !s.opts.Create || !change.managed()}
	if change.column.filled {
		a.Statement += " /* drop the column's default first, and set it again afterwards */"
	}
	return a
}

// Retype implements sinks.TableRewriter. PostgreSQL locks and rewrites the table, so only ctx limits the
// time. One transaction converts the values, and moves those that the type cannot hold to the column _extra.
func (s *Sink) Retype(ctx context.Context, f column.Field) (statement string, err error) {
	if a := s.PlanRetype(f); a.Statement == "" || a.Manual {
		return "", nil
	}
	change, _ := s.table().retyping(f)
	err = s.exclusively(ctx, "alter "+change.table.name.String(), func(ss *session) (err error) {
		if _, err := ss.batch(ctx, append(beginConversion(ss.timeout), sql(exclusiveWait), sql("LOCK TABLE "+change.table.name.sql()), sql("SAVEPOINT _twg"))...); err != nil {
			return err
		}
		statement, err = s.prepareRetype(ctx, ss, change, f)
		if err != nil {
			return err
		}
		if err := ss.alterTypes(ctx, change.table.name, statement, change.column.name); err != nil {
			return err
		}
		if err := ss.restoreMisfits(ctx, change, f.Type.Kind); err != nil {
			return err
		}
		if err := ss.restoreSpans(ctx, change); err != nil {
			return err
		}
		return ss.exec(ctx, dropConversions+"COMMIT")
	})
	if err != nil {
		return "", fmt.Errorf("column %s cannot become %s: %w", change.column.name, change.to, err)
	}
	return statement, s.Open(ctx)
}

// prepareRetype returns the statement that changes the type, after it has saved the values that would be lost.
func (s *Sink) prepareRetype(ctx context.Context, ss *session, c retyping, f column.Field) (string, error) {
	exact, err := ss.castsExactly(ctx, c, f.Type)
	if err != nil || exact {
		return c.castSQL(), err
	}
	complete, err := ss.convertValues(ctx, c, f.Type.Kind, ability.ConverterOf(ctx))
	if err == nil && !complete {
		err = s.keepUnconverted(ctx, ss, c)
	}
	return fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %s TYPE %s USING %s(%s)", c.table.name.sql(), quote(c.column.name), c.to, convertedFunc, c.jsonSQL()), err
}

// castsExactly reports whether castSQL keeps the text of every value. It is much faster than convertValues.
func (s *session) castsExactly(ctx context.Context, c retyping, to column.Type) (bool, error) {
	name := quote(c.column.name)
	changes := fmt.Sprintf("%[1]s::text::%[2]s::text <> %[1]s::text", name, c.to)
	switch c.column.sqlType {
	case "bytea": // its text is PostgreSQL's own notation
		return false, nil
	case "jsonb": // a string would keep its quotes
		changes += " OR jsonb_typeof(" + name + ") = 'string'"
	}
	if to.Kind == column.Decimal && to.Scale != column.Number().Scale { // a numeric column keeps the scale of each value
		changes += fmt.Sprintf(" OR scale(%s::text::numeric) <> %d", name, to.Scale)
	}
	changed, err := s.scan(ctx, sql("SELECT 1 FROM "+c.table.name.sql()+" WHERE "+changes+" LIMIT 1"))
	if e := (*pgconn.PgError)(nil); errors.As(err, &e) && class(e) == "22" { // a value cannot be cast
		return false, s.exec(ctx, "ROLLBACK TO SAVEPOINT _twg")
	}
	return len(changed) == 0, err
}

// keepUnconverted copies the values that convertedTable lacks to the column _extra.
func (s *Sink) keepUnconverted(ctx context.Context, ss *session, c retyping) error {
	t := c.table
	shared, err := ss.query(ctx, "SELECT 1 FROM "+t.coverage.sql()+" WHERE table_name = $1 AND (stream, sink, stream_id) <> ($2, $3, $4::uuid) LIMIT 1",
		t.name.table, s.opts.Stream, s.opts.Sink, t.stream)
	switch {
	case err != nil:
		return err
	case len(shared) > 0:
		return s.blocks("column %q has values that %s cannot hold, and the table has rows of another sink", c.column.name, c.to)
	case t.others[column.Extra].sqlType != "jsonb":
		return s.blocks("column %q has values that %s cannot hold, and there is no jsonb column %s to keep them", c.column.name, c.to, column.Extra)
	}
	// If _extra already has the field, that is the whole value, of which a struct column has only a part.
	return ss.execLong(ctx, fmt.Sprintf("UPDATE %[1]s SET _extra = jsonb_build_object(%[2]s, %[3]s) || coalesce(_extra, '{}') "+
		"WHERE %[3]s IS NOT NULL AND NOT EXISTS (SELECT FROM %[4]s WHERE _twg_stored = %[3]s::text)",
		t.name.sql(), literal(c.field), c.jsonSQL(), convertedTable))
}

// retyping is the change of one column's type.
type retyping struct {
	table  *table
	column found
	field  string
	to     string // SQL type

	source string // the SQL for the values to convert, as jsonb; empty for those of the column
	where  string // the SQL condition for the rows whose values are converted; empty for all
}

// retyping returns false if the field has no column, or its column already has a suitable type.
func (t *table) retyping(f column.Field) (retyping, bool) {
	for _, name := range slices.Concat([]string{f.Name}, f.Aliases) {
		if c, ok := t.find(name); ok {
			suits := suitsType(c.sqlType, f.Type) || t.likeJDBC() && c.servesJDBC(f.Type)
			return retyping{table: t, column: c, field: f.Name, to: sqlTypeFor(f.Type)}, !suits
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
	addedInterval := c.column.sqlType == intervalType && c.table.source.column(c.field) == nil && !c.table.likeJDBC()
	return (isHome(c.column.sqlType) || addedInterval) && !c.column.notNull && !c.column.filled
}

// castSQL converts through text, which fails where a direct cast would round.
func (c retyping) castSQL() string {
	return fmt.Sprintf("ALTER TABLE %s ALTER COLUMN %[2]s TYPE %[3]s USING %[2]s::text::%[3]s", c.table.name.sql(), quote(c.column.name), c.to)
}
