package postgres

import (
	"context"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/sinks"
)

var _ sinks.AccessChecker = (*Sink)(nil)

const ownerSQL = "SELECT 1 FROM pg_catalog.pg_class WHERE oid = $1::oid AND pg_has_role(relowner, 'USAGE')"

// accessSQL returns a row for each missing privilege: its description, and the statement that grants it.
// The parameters are the schema, the table, whether twgd may create it, whether it adds columns, and
// whether it keeps the latest rows.
const accessSQL = `WITH ns AS (SELECT oid, nspname FROM pg_catalog.pg_namespace WHERE nspname = $1),
rel AS (SELECT c.oid, c.relowner, c.relname = $2 AS target, c.relname NOT IN ($2, '` + coverageTable + `') AS side, format('%I.%I', nspname, c.relname) AS name
  FROM pg_catalog.pg_class c JOIN ns ON ns.oid = c.relnamespace
  WHERE c.relname IN ($2, '` + coverageTable + `') OR $5::boolean AND c.relname IN ('` + latestTable + `', '` + deletedTable + `')),
missing (privilege, object, purpose) AS (
  SELECT 'USAGE', format('SCHEMA %I', nspname), 'to use its tables' FROM ns WHERE NOT has_schema_privilege(oid, 'USAGE')
  UNION SELECT 'CREATE', format('SCHEMA %I', nspname), 'to create tables' FROM ns WHERE NOT has_schema_privilege(oid, 'CREATE')
    AND ((SELECT count(*) FROM rel WHERE NOT target) < CASE WHEN $5 THEN 3 ELSE 1 END OR $3::boolean AND NOT EXISTS (SELECT FROM rel WHERE target))
  UNION SELECT 'TEMPORARY', format('DATABASE %I', current_database()), 'to merge rows after a retry'
    WHERE NOT has_database_privilege(current_database(), 'TEMPORARY')
  UNION SELECT string_agg(p, ', ' ORDER BY p), name, 'to commit rows' FROM rel, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE']) p
    WHERE NOT (target AND p = 'UPDATE' AND NOT $5) AND NOT has_any_column_privilege(oid, p) GROUP BY name
  UNION SELECT 'DELETE', name, 'for twgd forget' FROM rel WHERE target AND NOT has_table_privilege(oid, 'DELETE')
  UNION SELECT 'DELETE', name, 'to reset a new table' FROM rel WHERE side AND $3 AND NOT has_table_privilege(oid, 'DELETE')
  UNION SELECT 'USAGE', format('SEQUENCE %s.%I', s.relnamespace::regnamespace, s.relname), 'for a column default'
    FROM rel JOIN pg_catalog.pg_attrdef a ON a.adrelid = rel.oid
    JOIN pg_catalog.pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = a.oid AND d.refclassid = 'pg_class'::regclass
    JOIN pg_catalog.pg_class s ON s.oid = d.refobjid
    WHERE CASE WHEN s.relkind = 'S' THEN NOT has_sequence_privilege(s.oid, 'USAGE, UPDATE') END)
SELECT format('%s on %s (%s)', privilege, object, purpose), format('GRANT %s ON %s TO %I;', privilege, object, current_user) FROM missing
UNION SELECT format('ownership of %s (to add columns; not needed with create: false)', name), format('ALTER TABLE %s OWNER TO %I;', name, current_user)
  FROM rel WHERE target AND $4::boolean AND NOT pg_has_role(relowner, 'USAGE')
ORDER BY 2 DESC`

// CheckAccess implements sinks.AccessChecker.
func (s *Sink) CheckAccess(ctx context.Context) error {
	return s.session(ctx, "check privileges on "+s.shownName(), func(ss *session) error {
		n, err := s.locate(ctx, ss)
		if err != nil {
			return err
		}
		rows, err := ss.query(ctx, accessSQL, n.schema, n.table, strconv.FormatBool(s.opts.Create), strconv.FormatBool(s.opts.Create && s.opts.ValueAs == Typed),
			strconv.FormatBool(s.KeepsLatest()))
		if err != nil || len(rows) == 0 {
			return err
		}
		var missing, statements []string
		for _, r := range rows {
			missing, statements = append(missing, string(r[0])), append(statements, string(r[1]))
		}
		return s.blocks("permission denied: missing %s; have an administrator run: %s", strings.Join(missing, ", "), strings.Join(statements, " "))
	})
}

// excuseReader lets a user who may insert into no column inspect and audit a table. CheckAccess still reports that user.
func excuseReader(columns map[string]found) {
	for _, c := range columns {
		if c.insert {
			return
		}
	}
	for name, c := range columns {
		c.insert = true
		columns[name] = c
	}
}

const readableSQL = `SELECT 1 FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = $1 AND c.relname = $2 AND c.relpersistence = 'p' AND has_table_privilege(c.oid, 'SELECT')`

// mayRead reports whether one of twgd's own tables exists, and the user may read it.
func (s *session) mayRead(ctx context.Context, n name) (bool, error) {
	rows, err := s.query(ctx, readableSQL, n.schema, n.table)
	return len(rows) > 0, err
}

// notOwner is the error for columns that twgd would add if it owned the table.
func (s *Sink) notOwner(t *table, columns []target) error {
	return s.blocks("must be owner of table %s to add columns for new fields; set create: false, or have the owner run: %s;", t.name, addColumnsSQL(t, columns))
}
