package postgres

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// An edit is tried on a model: an empty temporary table with the name, the columns and the rules of the real one.
// Its transaction is rolled back, and locks the real table only as a reader does.

// withModel calls use with a model that has the new types and these views.
func (d *diagnosis) withModel(ctx context.Context, ss *session, views []view, use func(model name) error) error {
	model := name{"pg_temp", d.table.name.table}
	if _, err := ss.batch(ctx, begin(ss.timeout)...); err != nil {
		return err
	}
	rules, err := d.rules(ctx, ss, model, views)
	if err == nil {
		err = ss.exec(ctx, d.modelDDL(model))
	}
	if err != nil {
		return err
	}
	for _, rule := range rules {
		err := ss.exec(ctx, string(rule[1]))
		if e, ok := errors.AsType[*pgconn.PgError](err); ok && (class(e) == "42" || class(e) == "22") {
			return d.sink.blocks("the %s does not work with the new types of table %s: %s; change it, or drop it and create it again afterwards", rule[0], d.table.name, e.Message)
		} else if err != nil {
			return err
		}
	}
	if err := use(model); err != nil {
		return err
	}
	return ss.exec(ctx, "ROLLBACK")
}

// keyIndex is the first index of the model of a replica. The rows that violate it would replace others.
const keyIndex = "_twg_key"

// modelDDL leaves the defaults out, because they could advance a sequence.
func (d *diagnosis) modelDDL(model name) string {
	var steps []string
	for _, c := range d.table.others {
		if c.filled || d.isKey(c) {
			steps = append(steps, "ALTER "+quote(c.name)+" DROP NOT NULL")
		}
	}
	for _, c := range d.retypings() {
		steps = append(steps, "ALTER "+quote(c.column.name)+" TYPE "+c.to+" USING NULL")
	}
	var key []target
	for _, part := range d.newKey() {
		if d.has(part) {
			key = append(key, target{name: part})
		}
	}
	if len(key) > 0 {
		steps = append(steps, "ADD CONSTRAINT "+keyIndex+" UNIQUE ("+columnList(key)+")")
	}
	return "CREATE TABLE " + model.sql() + " (LIKE " + d.table.name.sql() + " INCLUDING GENERATED); " + alterSQL(model, steps...)
}

// newKey returns the key columns that a replica has after the rebuild, if they are known.
func (d *diagnosis) newKey() []string {
	switch latest := d.sink.opts.Latest; {
	case latest == nil:
		return nil
	case len(latest.Key) > 0:
		return d.table.columnNames(latest.Key)
	}
	return d.primary
}

// isKey reports whether a column identifies the sink's rows, before or after the rebuild.
func (d *diagnosis) isKey(c found) bool {
	return d.ownsPrimary() && slices.Contains(d.primary, c.name) || slices.Contains(d.newKey(), c.name)
}

// rulesSQL selects a description and a statement for each constraint and index of table $1, and for the views $4.
// The statements are for the model $2. $3 leaves the index of the primary key out.
//
// A view may group by the primary key, or pass a whole row to a function. With views, the model therefore gets that
// key, and a cast to the row type of the real table.
const rulesSQL = `SELECT what, statement FROM (
  SELECT 0 AS n, format('constraint %I', conname) AS what, format('ALTER TABLE %s ADD CONSTRAINT %I %s', $2::text, conname, pg_get_constraintdef(oid)) AS statement
    FROM pg_catalog.pg_constraint WHERE conrelid = $1::regclass AND contype IN ('c', 'x')
  UNION ALL SELECT 0, format('index %I', c.relname),
      format('CREATE %s INDEX %I ON %s %s', CASE WHEN indisunique THEN 'UNIQUE' END, c.relname, $2::text, substring(pg_get_indexdef(c.oid) FROM ' USING [a-z_]+ [(].*'))
    FROM pg_catalog.pg_index JOIN pg_catalog.pg_class c ON c.oid = indexrelid
    WHERE indrelid = $1::regclass AND indisready AND NOT indisexclusion AND NOT (indisprimary AND $3::boolean)
  UNION ALL SELECT 0, 'primary key', format('ALTER TABLE %s ADD CONSTRAINT _twg_primary %s', $2::text, pg_get_constraintdef(oid))
    FROM pg_catalog.pg_constraint WHERE conrelid = $1::regclass AND contype = 'p' AND $4::text[] <> '{}'
  UNION ALL SELECT 0, 'row type', format('CREATE CAST (%s AS %s.%I) WITH INOUT AS IMPLICIT', $2::text, relnamespace::regnamespace, relname)
    FROM pg_catalog.pg_class WHERE oid = $1::regclass AND $4::text[] <> '{}'
  UNION ALL SELECT v.n, 'view ' || v.name,
      format('CREATE TEMPORARY VIEW %I AS %s', CASE WHEN pg_table_is_visible(c.oid) THEN c.relname ELSE '_twg_view_' || v.n END, pg_get_viewdef(c.oid))
    FROM unnest($4::text[]) WITH ORDINALITY v (name, n) JOIN pg_catalog.pg_class c ON c.oid = v.name::regclass
) r ORDER BY n, what`

// searchPathSQL makes the definitions of views name these relations without their schemas, so that the temporary
// ones take their places.
const searchPathSQL = `SELECT set_config('search_path', string_agg(c.relnamespace::regnamespace::text, ',' ORDER BY v.n), true)
FROM unnest($1::text[]) WITH ORDINALITY v (name, n) JOIN pg_catalog.pg_class c ON c.oid = v.name::regclass`

// rules returns the result of rulesSQL.
func (d *diagnosis) rules(ctx context.Context, ss *session, model name, views []view) ([][][]byte, error) {
	relations := append([]string{d.table.name.sql()}, viewNames(views)...)
	if len(views) > 0 {
		if _, err := ss.query(ctx, searchPathSQL, array(relations)); err != nil {
			return nil, err
		}
	}
	return ss.query(ctx, rulesSQL, relations[0], model.sql(), strconv.FormatBool(d.ownsPrimary()), array(relations[1:]))
}

func (d *diagnosis) retypedColumns() (columns []string) {
	for _, c := range d.retypings() {
		columns = append(columns, c.column.name)
	}
	return columns
}

// pinningSQL selects an object under which PostgreSQL does not alter the type of one of the columns $2.
const pinningSQL = `SELECT a.attname, CASE WHEN g.attname IS NOT NULL THEN format('generated column %I', g.attname) ELSE pg_describe_object(d.classid, d.objid, d.objsubid) END
FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_depend d ON (d.refclassid, d.refobjid, d.refobjsubid) = ('pg_class'::regclass, a.attrelid, a.attnum)
  LEFT JOIN pg_catalog.pg_attrdef f ON (d.classid, d.objid) = ('pg_attrdef'::regclass, f.oid)
  LEFT JOIN pg_catalog.pg_attribute g ON g.attrelid = a.attrelid AND g.attgenerated <> '' AND g.attnum = coalesce(f.adnum, d.objsubid)
WHERE a.attrelid = $1::regclass AND a.attname = ANY ($2::text[]) AND (g.attname IS NOT NULL
  OR d.classid IN ('pg_policy'::regclass, 'pg_trigger'::regclass, 'pg_proc'::regclass, 'pg_publication_rel'::regclass)
  OR d.classid = 'pg_rewrite'::regclass AND d.objid IN (SELECT oid FROM pg_catalog.pg_rewrite WHERE rulename <> '_RETURN' AND ev_class = a.attrelid)
  OR d.classid = 'pg_constraint'::regclass AND d.objid IN (SELECT oid FROM pg_catalog.pg_constraint WHERE contype = 'f'))
UNION ALL SELECT a.attname, 'partition key' FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_partitioned_table p ON p.partrelid = a.attrelid
WHERE a.attrelid = $1::regclass AND a.attname = ANY ($2::text[]) AND a.attnum = ANY (p.partattrs)
ORDER BY 1, 2 LIMIT 1`

// tryTypes returns a Blocked error that names an object which prevents a new type.
func (d *diagnosis) tryTypes(ctx context.Context, ss *session) error {
	rows, err := ss.query(ctx, pinningSQL, d.table.name.sql(), array(d.retypedColumns()))
	if err != nil {
		return err
	}
	if len(rows) > 0 {
		return d.sink.blocks("column %s of table %s cannot get another type, because the %s uses it; drop that, and create it again afterwards", rows[0][0], d.table.name, rows[0][1])
	}
	views, err := ss.viewsOn(ctx, d.table.name, d.retypedColumns()...)
	if err != nil {
		return err
	}
	return d.withModel(ctx, ss, views, func(name) error { return nil })
}

// try is the value of ability.Condition.Try.
func (all diagnoses) try(ctx context.Context, batches []*sinks.Batch) (rejects []sinks.Reject, _ error) {
	for _, d := range all {
		own := slices.DeleteFunc(slices.Clone(batches), func(b *sinks.Batch) bool { return !slices.Contains(d.partitions, b.Partition) })
		if len(own) == 0 || !d.exists() || d.sink.opts.ValueAs != Typed {
			continue
		}
		var found []sinks.Reject
		err := d.with(ctx, "try the edit on", func(ctx context.Context, ss *session) error {
			if err := d.checkUpdatable(ctx, ss); err != nil {
				return err
			}
			return d.withModel(ctx, ss, nil, func(model name) (err error) {
				found, err = d.tryRows(ctx, ss, model, own)
				return err
			})
		})
		if err != nil {
			return nil, err
		}
		rejects = append(rejects, found...)
		for _, b := range own {
			if d.goal.Rekeyed && d.sink.KeepsLatest() {
				rejects = append(rejects, d.sink.opts.Latest.options().WithoutKey(b)...)
			}
		}
	}
	return rejects, nil
}

func (d *diagnosis) checkUpdatable(ctx context.Context, ss *session) error {
	rows, err := ss.query(ctx, "SELECT row_security_active($1::regclass), has_any_column_privilege($1::regclass, 'UPDATE')", d.table.name.sql())
	switch {
	case err != nil:
		return err
	case string(rows[0][0]) == "t" && d.sink.opts.Latest == nil:
		return d.sink.blocks("the row security of table %s could hide rows from a rewrite; use a role with BYPASSRLS", d.table.name)
	case string(rows[0][1]) != "t":
		return d.sink.blocks("permission denied: UPDATE on table %s; grant it, and also DELETE", d.table.name)
	}
	return nil
}

// openModel turns the model into a table with one row per record, and returns a sink for it.
func (d *diagnosis) openModel(ctx context.Context, ss *session, model name) (*Sink, *table, error) {
	s := &Sink{opts: d.sink.opts, name: model}
	s.opts.Latest = nil
	fed := d.fedColumns()
	var steps []string
	for _, c := range d.table.others {
		unfilled := !slices.Contains(fed, c.name) && !c.generated && (!c.required() || d.isKey(c))
		if unfilled || reservedColumn(c.name) || c.name == column.Extra {
			steps = append(steps, "DROP IF EXISTS "+quote(c.name)+" CASCADE")
		}
	}
	for _, line := range s.opts.definitions(s.opts.policy().New()) {
		steps = append(steps, "ADD "+line)
	}
	if err := ss.exec(ctx, alterSQL(model, steps...)); err != nil {
		return nil, nil, err
	}
	columns, err := ss.query(ctx, strings.Replace(columnsSQL, "$1::oid", "$1::regclass", 1), model.sql())
	if err != nil {
		return nil, nil, err
	}
	t := &table{name: d.table.name, keyed: true, indexed: s.opts.Indexed, source: s.opts.source}
	if err := s.fit(t, columns); err != nil {
		return nil, nil, err
	}
	return s, t, ss.describe(ctx, t, columns)
}

// tryRows writes rows to the model, and returns the rejected ones.
func (d *diagnosis) tryRows(ctx context.Context, ss *session, model name, batches []*sinks.Batch) ([]sinks.Reject, error) {
	s, t, err := d.openModel(ctx, ss, model)
	if err != nil {
		return nil, err
	}
	l := newLoad(s, t.layout)
	defer l.Discard()
	for _, b := range batches {
		if err := l.Add(b); err != nil {
			return nil, err
		}
	}
	p := t.planFor(l.shapes(), false)
	if err := s.faulty(p); err != nil {
		return nil, err
	}
	if d.sink.KeepsLatest() {
		p.plan.omitEnvelopes()
		for i := range l.rows {
			if l.isTruncate(i) {
				l.refuse(i, fault{}) // it has no row to try
			}
		}
	}
	t.name = model // messages so far had the real name
	if err := l.newWriter(ss, t, &p.plan).writeRows(ctx, false); err != nil {
		return nil, err
	}
	return d.rejectsOf(l, batches)
}

// omitEnvelopes keeps the parts of a change out of column.Extra. A replica does not store them, but its model would.
func (p *plan) omitEnvelopes() {
	for i := range p.shapes {
		at := &p.shapes[i]
		at.extra = slices.DeleteFunc(at.extra, newEnvelope(at.shape).has)
	}
}

// rejectsOf returns those rows that the model has refused and the real table would refuse too.
func (d *diagnosis) rejectsOf(l *load, batches []*sinks.Batch) (rejects []sinks.Reject, _ error) {
	latest := d.sink.opts.Latest
	accepted := map[string]bool{} // the keys of records
	row := 0
	for _, b := range batches {
		for i, r := range b.Records {
			f, refused := l.refused[row]
			truncates := latest != nil && l.isTruncate(row)
			row++
			switch conflicts := f.code == "23505"; {
			case truncates:
			case !refused:
				accepted[string(r.Key)] = true
			case conflicts && latest != nil && (f.constraint == keyIndex || !latest.FromValue && accepted[string(r.Key)]):
			case conflicts && latest == nil && d.Replace:
				return nil, d.sink.blocks("the new rows of table %s violate its unique index %s; drop the index, or change the edit", d.table.name, f.constraint)
			default:
				rejects = append(rejects, sinks.Reject{Partition: b.Partition, Offset: r.Offset, ID: b.IDs[i], Reason: sinks.ReasonSink, Detail: f.String()})
			}
		}
	}
	return rejects, nil
}
