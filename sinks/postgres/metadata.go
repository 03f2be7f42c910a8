package postgres

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

func (o Options) policy() metacol.Policy {
	if o.KeyOnly {
		return metacol.Policy{Metadata: "key"}
	}
	return o.metadata
}

// assumeNewParts handles a table that was created before its source had some part, such as a key: it assumes the
// columns of that part, or does without them if the table is only read.
func (o Options) assumeNewParts(t *table, columns map[string]found) {
	if _, ours := columns[names[colID]]; !ours || t.metadata.Has(record.PartKafka) || o.policy().Metadata == "key" {
		return
	}
	for _, c := range o.columns(t.metadata) {
		switch _, ok := columns[c.name]; {
		case ok || metacol.PartOf(c.name) == 0:
		case t.readOnly:
			t.metadata.Omit |= metacol.PartOf(c.name)
		default:
			t.assume(c, columns)
		}
	}
}

// addNewParts adds the columns that assumeNewParts has assumed.
func (s *Sink) addNewParts(ctx context.Context, ss *session, t *table) error {
	if len(t.lacks) == 0 {
		return nil
	}
	if !s.opts.Create || !t.owned {
		return s.blocks("table %s: column missing: %s %s; set create: true and let the user own the table, or have the owner run: %s;",
			t.name, t.lacks[0].name, t.lacks[0].sqlType, addColumnsSQL(t, t.lacks))
	}
	_, err := ss.batch(ctx, sql("SET LOCAL lock_timeout = '200ms'"), sql(addColumnsSQL(t, t.lacks)))
	t.lacks = nil
	return err
}

// omits reports whether a column is one of twgd's metadata columns that the table's rows no longer fill.
func (t *table) omits(name string) bool { return !t.metadata.Has(metacol.PartOf(name)) }

// assumeNullable sets t.relaxed, and changes columns as if the table was altered, so that it is checked first.
func (t *table) assumeNullable(columns map[string]found) {
	for _, name := range slices.Sorted(maps.Keys(columns)) {
		c := columns[name]
		if t.omits(name) && c.notNull && !c.filled {
			c.notNull = false
			columns[name] = c
			t.relaxed = append(t.relaxed, name)
		}
	}
}

// relaxOmitted drops the constraints that assumeNullable has left out. twgd creates most metadata columns with NOT NULL.
func (s *Sink) relaxOmitted(ctx context.Context, ss *session, t *table) error {
	if len(t.relaxed) == 0 {
		return nil
	}
	primary, _, err := uniqueIndexes(ctx, ss, t)
	if err != nil {
		return err
	}
	if err := s.checkRelaxable(t, t.relaxed, primary); err != nil || t.readOnly {
		return err
	}
	_, err = ss.batch(ctx, sql("SET LOCAL lock_timeout = '200ms'"), sql(dropNotNullSQL(t, t.relaxed)))
	return err
}

// checkRelaxable returns why the sink cannot drop the NOT NULL of some omitted metadata columns.
func (s *Sink) checkRelaxable(t *table, columns, primary []string) error {
	for _, name := range columns {
		if slices.Contains(primary, name) {
			return s.blocks("table %s: metadata: %s omits the column %s of its primary key; set metadata: source, or give the table another key",
				t.name, s.opts.policy().Metadata, name)
		}
	}
	if len(columns) > 0 && (!s.opts.Create || !t.owned) {
		return s.blocks("table %s: column %s is not null, but metadata: %s omits it; set create: true and let the user own the table, or have the owner run: %s;",
			t.name, columns[0], s.opts.policy().Metadata, dropNotNullSQL(t, columns))
	}
	return nil
}

func dropNotNullSQL(t *table, columns []string) string {
	steps := make([]string, len(columns))
	for i, name := range columns {
		steps[i] = "ALTER " + quote(name) + " DROP NOT NULL"
	}
	return "ALTER TABLE " + t.name.sql() + " " + strings.Join(steps, ", ")
}

// movableSQL lists the columns of an ordinary table in their order. The last value says whether a column can be
// dropped and added again without losing anything but the primary key.
const movableSQL = `SELECT a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod) || CASE WHEN a.attnotnull THEN ' NOT NULL' ELSE '' END,
  a.attacl IS NULL AND a.attoptions IS NULL AND a.attcollation = y.typcollation AND a.attstorage = y.typstorage
  AND pg_catalog.col_description(a.attrelid, a.attnum) IS NULL
  AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend d WHERE d.refclassid = 'pg_catalog.pg_class'::regclass AND d.refobjid = a.attrelid AND d.refobjsubid = a.attnum
    AND NOT (d.classid = 'pg_catalog.pg_constraint'::regclass AND d.objid IN (SELECT oid FROM pg_catalog.pg_constraint WHERE conrelid = a.attrelid AND contype IN ('p', 'n'))))
FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_class c ON c.oid = a.attrelid JOIN pg_catalog.pg_type y ON y.oid = a.atttypid
WHERE c.oid = $1::regclass AND a.attnum > 0 AND NOT a.attisdropped
  AND c.relkind = 'r' AND NOT c.relispartition AND NOT c.relhassubclass AND NOT c.relrowsecurity AND c.relreplident <> 'i'
  AND pg_catalog.pg_relation_size(c.oid) = 0 AND (SELECT count(*) FROM pg_catalog.pg_attribute WHERE attrelid = c.oid AND attisdropped) < 50
ORDER BY a.attnum`

const primaryKeySQL = `SELECT k.conname, pg_catalog.pg_get_constraintdef(k.oid) FROM pg_catalog.pg_constraint k
JOIN pg_catalog.pg_attribute a ON a.attrelid = k.conrelid AND a.attnum = ANY (k.conkey)
WHERE k.conrelid = $1::regclass AND k.contype = 'p' AND a.attname = ANY ($2::text[]) LIMIT 1`

// commitColumns commits a transaction that has added columns for fields, and so holds the table's exclusive lock.
//
// A table is created before its fields are known, and PostgreSQL adds columns only at the end. With metadata_position:
// last, twgd's own columns are therefore dropped and added again, but only while the table has never had a row and
// nothing else depends on them.
func commitColumns(ctx context.Context, ss *session, t *table) error {
	if t.metadata.Last {
		if err := moveOwnColumns(ctx, ss, t); err != nil {
			return err
		}
	}
	return ss.exec(ctx, "COMMIT")
}

func moveOwnColumns(ctx context.Context, ss *session, t *table) error {
	columns, err := ss.query(ctx, movableSQL, t.name.sql())
	if err != nil || len(columns) == 0 || metacol.Own(string(columns[len(columns)-1][0])) {
		return err
	}
	var own, drops, adds []string
	for _, c := range slices.DeleteFunc(columns, func(c [][]byte) bool { return !metacol.Own(string(c[0])) }) {
		if string(c[2]) != "t" {
			return nil
		}
		name := quote(string(c[0]))
		own, drops, adds = append(own, string(c[0])), append(drops, "DROP COLUMN "+name), append(adds, "ADD COLUMN "+name+" "+string(c[1]))
	}
	key, err := ss.query(ctx, primaryKeySQL, t.name.sql(), array(own))
	if err != nil {
		return err
	}
	for _, k := range key {
		adds = append(adds, "ADD CONSTRAINT "+quote(string(k[0]))+" "+string(k[1]))
	}
	alter := "ALTER TABLE " + t.name.sql() + " "
	_, err = ss.batch(ctx, sql(alter+strings.Join(drops, ", ")), sql(alter+strings.Join(adds, ", ")))
	return err
}
