package catalog

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// This file finds what a publication includes. The view pg_publication_tables has the same answer, but it locks the
// published tables, and would therefore wait for a migration of any of them.

// joinPublication returns the joins that add two rows to a table c: the publication p, which is null unless it publishes
// changes under the name of c, and entry, which has the column list and the row filter that apply.
func (db *DB) joinPublication(name string) string {
	own := db.includes("c")
	inherited := `c.relispartition AND EXISTS (SELECT FROM pg_partition_ancestors(c.oid) JOIN pg_class up ON up.oid = relid
		WHERE up.oid <> c.oid AND ` + db.includes("up") + `)`
	return `LEFT JOIN pg_publication p ON p.pubname = ` + literal(name) + ` AND CASE WHEN p.pubviaroot THEN ` + own + ` AND NOT (` + inherited + `)
			ELSE c.relkind = 'r' AND (` + own + ` OR NOT p.puballtables AND ` + inherited + `) END
		LEFT JOIN pg_publication_rel entry ON entry.prpubid = p.oid AND entry.prrelid = c.oid AND NOT ` + db.includesSchemaOf("c")
}

// includes returns the condition that the publication p names a table, its schema or all tables.
func (db *DB) includes(table string) string {
	const firstUserOID = 16384
	return fmt.Sprintf(`(%[1]s.relpersistence = 'p' AND %[1]s.oid >= %d AND (p.puballtables OR %s)
		OR EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = %[1]s.oid))`, table, firstUserOID, db.includesSchemaOf(table))
}

func (db *DB) includesSchemaOf(table string) string {
	return db.since(15, "EXISTS (SELECT FROM pg_publication_namespace WHERE pnpubid = p.oid AND pnnspid = "+table+".relnamespace)", "false")
}

// publishesColumn returns the condition that the column a is published, or could be if its table is not.
func (db *DB) publishesColumn() string {
	listed := db.since(15, "a.attnum = ANY (entry.prattrs::int2[])", "NULL")
	return db.since(18, "a.attgenerated <> 'v' AND coalesce("+listed+", a.attgenerated = '' OR p.pubgencols = 's', true)",
		"a.attgenerated = '' AND coalesce("+listed+", true)")
}

// WithFilter returns a copy of a table whose Select applies the publication's row filter. The server locks the table to
// print the filter, so call it only where the table is about to be read.
func (db *DB) WithFilter(ctx context.Context, t *Table) (*Table, error) {
	filtered := *t
	if t.FilterEntry == 0 {
		return &filtered, nil
	}
	row, err := first[struct{ SQL string }](ctx, db, fmt.Sprintf(`SELECT pg_get_expr(prqual, prrelid) AS sql FROM pg_publication_rel WHERE oid = %d`, t.FilterEntry))
	if err != nil {
		return nil, err
	}
	if row == nil || row.SQL == "" {
		return nil, fmt.Errorf("the row filter of table %s has just changed", t.Name)
	}
	filtered.filter = row.SQL
	return &filtered, nil
}

// StayedSince reports whether the table has been published ever since it had an earlier Member. That is so if one of
// the entries that published it then still does.
func (t *Table) StayedSince(member string) bool {
	entries := func(member string) []string {
		_, list, _ := strings.Cut(member, "/") // after the publication
		return strings.FieldsFunc(list, func(r rune) bool { return r == '/' || r == ',' })
	}
	return t.Member == member || slices.ContainsFunc(entries(member), func(entry string) bool { return slices.Contains(entries(t.Member), entry) })
}
