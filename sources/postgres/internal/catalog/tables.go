package catalog

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// AllOperations is Table.Operations by default.
const AllOperations = "insert, update, delete, truncate"

// Table is an ordinary or partitioned table.
type Table struct {
	OID         uint32
	Name        string // schema.table, without quotes
	SQL         string // the same, quoted
	Schema      string // quoted
	Partitioned bool
	Partition   bool
	Ancestors   []string // of a partition, as schema.table

	// Member changes whenever the table leaves the publication and rejoins it. It is empty if the table is not published.
	Member string
	// Restriction is a digest of the publication's row filter and column list for the table. It is empty without either.
	Restriction string
	// FilterEntry is the OID of the publication's entry with a row filter for the table, or 0. See DB.WithFilter.
	FilterEntry uint32
	filter      string
	// Implicit means that the publication does not name it, as with FOR ALL TABLES. Only then can it be made unlogged.
	Implicit bool

	Operations     string // the publication's option publish
	Options        string // its other options, and its owner
	OptionsVersion string // changes whenever any of these is set

	Columns []Column // all of them
	Width   int      // the highest column number, including those of dropped columns
	// Filled names the columns for which older rows have a default that is not stored in them.
	Filled []string
	// Projected means that replicas get these defaults, and the names of columns, without a copy.
	Projected bool
	// Listed means that the configuration reads only the columns that it lists.
	Listed bool
	// KeepsExpired means that replicas keep the rows of partitions that are dropped, detached or truncated.
	KeepsExpired bool
	Full         bool // REPLICA IDENTITY FULL
	// Key has the columns of the replica identity's index, or else of the primary key.
	Key           []string
	PrimaryKey    uint32 // the OID of that constraint, or 0
	DeferrableKey bool   // it has a deferrable primary key, which cannot identify rows in the log
	// UniqueIndex is the quoted name of an index that could be the replica identity of a table without partitions, or empty.
	UniqueIndex string

	Parts []Part // the table itself and its partitions at all levels, by OID
	// Recovery changes when the server recovers from a crash or is replaced, and when its shared statistics are reset.
	// It is empty if the table is not partitioned.
	Recovery string

	// Unidentified names the table, or a partition, whose updates and deletes would fail if it were published.
	Unidentified string
	Unlogged     bool
	Toasted      bool // it can store large values out of line
	Owned        bool
	Usable       bool // USAGE on its schema
	RowSecurity  bool // policies apply to this user
}

// Column is a column of a Table.
type Column struct {
	Number    int
	Name      string
	Type      uint32
	Modifier  int32
	Version   string   // changes when the column is altered
	Labels    []string // of its enum type, each with its OID
	Generated string   // s for stored, v for virtual, or empty
	Published bool
	Excluded  bool // the server sends it, but the configuration has cleared Published
	Marker    bool // the configuration has added it, and it is false in all rows
	Readable  bool

	LabelVersions []string // each changes when its label is renamed
}

// Part is a table or one of its partitions.
type Part struct {
	OID    uint32
	Name   string
	Parent uint32 // 0 for the table
	Link   string // changes when it is attached to its parent again
	// Born means that it was created as a partition. That is reliable only until Table.Recovery changes.
	Born bool
	File uint32 // changes when it is truncated or rewritten; 0 if it stores no rows
	// Toast is the OID of its TOAST table, or 0. A rewrite by ALTER TABLE replaces that, and TRUNCATE does not.
	Toast uint32
}

// Path returns a partition and its ancestors below the table. It is empty if the table has no such partition.
func (t *Table) Path(oid uint32) (path []Part) {
	for {
		i, found := slices.BinarySearchFunc(t.Parts, oid, func(p Part, oid uint32) int { return cmp.Compare(p.OID, oid) })
		if !found || oid == t.OID {
			return path
		}
		path, oid = append(path, t.Parts[i]), t.Parts[i].Parent
	}
}

// Leaves returns the partitions that store rows.
func (t *Table) Leaves() (oids []uint32) {
	for _, p := range t.Parts {
		if p.File != 0 && p.OID != t.OID {
			oids = append(oids, p.OID)
		}
	}
	return oids
}

// Relation describes the published columns as the replication stream would.
func (t *Table) Relation() *pgoutput.Relation {
	r := &pgoutput.Relation{OID: t.OID, Full: t.Full}
	for _, c := range t.Columns {
		if c.Published {
			r.Columns = append(r.Columns, pgoutput.Column{Name: c.Name, Type: c.Type, Modifier: c.Modifier, Key: t.Full || slices.Contains(t.Key, c.Name)})
		}
	}
	return r
}

// Only returns the table as FROM and CREATE PUBLICATION name it, without tables that inherit from it.
func (t *Table) Only() string {
	if t.Partitioned {
		return t.SQL
	}
	return "ONLY " + t.SQL
}

// Select returns the query for the published rows and columns of a table from DB.WithFilter.
func (t *Table) Select() string {
	var names []string
	for _, c := range t.Columns {
		if c.Marker {
			names = append(names, "false AS "+Identifier(c.Name))
		} else if c.Published {
			names = append(names, Identifier(c.Name))
		}
	}
	sql := "SELECT " + strings.Join(names, ", ") + " FROM " + t.Only()
	if t.filter != "" {
		sql += " WHERE " + t.filter
	}
	return sql
}

// userTable excludes partitions, the tables of the system and of extensions, and those that twgd writes.
const userTable = `NOT c.relispartition AND n.nspname !~ '^(pg_|information_schema$)' AND c.relname !~ '^_twg_'
	AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attname = '_twg_record_id')
	AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')`

var likePattern = strings.NewReplacer(`\`, `\\`, "%", `\%`, "_", `\_`, "*", "%")

// Tables returns the tables with the given names, and the user's tables that match a pattern with *, whether they are
// published or not. Without either, it returns those of the publication. It locks none of them.
func (db *DB) Tables(ctx context.Context, publication string, names, patterns []string) ([]Table, error) {
	if len(names)+len(patterns) == 0 {
		return db.tables(ctx, publication, "p.oid IS NOT NULL")
	}
	var exact, like []string
	for _, name := range names {
		exact = append(exact, literal(name))
	}
	for _, pattern := range patterns {
		like = append(like, literal(likePattern.Replace(pattern)))
	}
	return db.tables(ctx, publication, `(n.nspname || '.' || c.relname = ANY (ARRAY[`+strings.Join(exact, ",")+`]::text[])
		OR n.nspname || '.' || c.relname LIKE ANY (ARRAY[`+strings.Join(like, ",")+`]::text[]) AND `+userTable+`)`)
}

// born is the expression for Part.Born of the row l of pg_class, whose row in pg_inherits is i.
//
// ATTACH PARTITION adds i and updates the row of every user column in one command, and never updates those of the system
// columns. Crash recovery and standbys reset most command numbers to 0, and nothing else tells the two statements apart.
const born = `EXISTS (SELECT FROM pg_attribute a JOIN pg_attribute s ON s.attrelid = l.oid AND s.attnum = -1 AND s.xmin = a.xmin
	WHERE a.attrelid = l.oid AND a.attnum > 0 AND NOT a.attisdropped AND s.cmin = a.cmin
		AND NOT (a.cmin = i.cmin OR i.cmin = '0' OR l.xmin = s.xmin AND l.cmin = '0'))`

// recovery is the expression for Table.Recovery. Recovery discards the statistics, and a clean restart keeps them.
const recovery = `(SELECT extract(epoch FROM stats_reset)::text FROM pg_stat_bgwriter)`

func (db *DB) tables(ctx context.Context, publication, condition string) ([]Table, error) {
	const identity = `FROM pg_index i WHERE i.indrelid = l.oid AND i.indisvalid AND i.indimmediate`
	// SET SCHEMA updates the row in pg_depend that links a table to its schema.
	const inSchema = `(SELECT s.oid || '@' || d.xmin::text FROM pg_publication_namespace s, pg_depend d WHERE s.pnpubid = p.oid AND s.pnnspid = n.oid
		AND d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.refclassid = 'pg_namespace'::regclass AND d.refobjid = n.oid LIMIT 1)`
	// An enum can be below any number of domains and arrays. Smaller OIDs are those of built-in types.
	const labels = `FROM pg_enum e WHERE a.atttypid >= 16384 AND enumtypid = ANY (ARRAY(WITH RECURSIVE below (oid) AS (SELECT a.atttypid
		UNION ALL SELECT (SELECT coalesce(nullif(y.typbasetype, 0), y.typelem) FROM pg_type y WHERE y.oid = below.oid) FROM below WHERE oid <> 0) TABLE below))`
	// A stored expression has the positions of its parts in the statement.
	const restriction = `hashtextextended(nullif(concat(regexp_replace(entry.prqual::text, ':(location|list_start|list_end) -?[0-9]+', '', 'g'), entry.prattrs), '') COLLATE "C", 0)::text`
	return query[Table](ctx, db, `SELECT c.oid::int8 AS oid, n.nspname || '.' || c.relname AS name, format('%I.%I', n.nspname, c.relname) AS sql, quote_ident(n.nspname) AS schema,
		c.relkind = 'p' AS partitioned, c.relispartition AS partition, c.relreplident = 'f' AS full, c.relnatts AS width,
		CASE WHEN c.relkind = 'p' THEN `+recovery+` END AS recovery,
		concat_ws(', ', CASE WHEN pubinsert THEN 'insert' END, CASE WHEN pubupdate THEN 'update' END, CASE WHEN pubdelete THEN 'delete' END,
			CASE WHEN pubtruncate THEN 'truncate' END) AS operations,
		concat_ws('/', pubowner, pubviaroot, `+db.since(18, "pubgencols", "NULL")+`) AS options, p.xmin::text AS optionsversion,
		CASE WHEN p.oid IS NOT NULL THEN concat_ws('/', p.oid,
			(SELECT string_agg(r.oid::text, ',' ORDER BY r.oid) FROM pg_publication_rel r WHERE r.prpubid = p.oid
				AND (r.prrelid = c.oid OR r.prrelid IN (SELECT relid FROM pg_partition_ancestors(c.oid)))),
			`+db.since(15, inSchema, "NULL")+`) END AS member,
		`+db.since(15, "CASE WHEN entry.prqual IS NOT NULL THEN entry.oid::int8 END", "NULL")+` AS filterentry,
		`+db.since(15, restriction, "NULL")+` AS restriction,
		NOT EXISTS (SELECT FROM pg_publication_rel r WHERE r.prpubid = p.oid AND r.prrelid = c.oid) AS implicit,
		(SELECT json_agg(s.nspname || '.' || a.relname ORDER BY a.oid) FROM pg_partition_ancestors(c.oid) JOIN pg_class a ON a.oid = relid
			JOIN pg_namespace s ON s.oid = a.relnamespace WHERE c.relispartition AND a.oid <> c.oid) AS ancestors,
		(SELECT json_agg(json_build_object('number', a.attnum, 'name', a.attname, 'type', a.atttypid::int8, 'modifier', a.atttypmod, 'version', a.xmin::text,
			'labels', (SELECT json_agg(e.oid || '=' || enumlabel ORDER BY e.oid) `+labels+`),
			'labelversions', (SELECT json_agg(e.oid || '@' || e.xmin::text ORDER BY e.oid) `+labels+`),
			'generated', a.attgenerated, 'readable', has_column_privilege(c.oid, a.attnum, 'SELECT'),
			'published', `+db.publishesColumn()+`) ORDER BY a.attnum)
			FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped) AS columns,
		(SELECT json_agg(a.attname ORDER BY a.attnum) FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum = ANY (
			(SELECT (i.indkey::int2[])[0:i.indnkeyatts - 1] FROM pg_index i WHERE i.indrelid = c.oid AND i.indimmediate AND (i.indisreplident OR i.indisprimary)
			ORDER BY i.indisreplident DESC LIMIT 1)::int2[])) AS key,
		(SELECT oid::int8 FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p') AS primarykey,
		EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND NOT indimmediate) AS deferrablekey,
		(SELECT min(quote_ident(x.relname)) FROM pg_index i JOIN pg_class x ON x.oid = i.indexrelid WHERE i.indrelid = c.oid AND c.relkind = 'r'
			AND i.indisunique AND i.indisvalid AND i.indimmediate AND i.indpred IS NULL AND i.indexprs IS NULL AND NOT EXISTS (
				SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1]) AND NOT attnotnull)) AS uniqueindex,
		tree.*, leaves.*, pg_has_role(c.relowner, 'USAGE') AS owned, has_schema_privilege(n.oid, 'USAGE') AS usable, row_security_active(c.oid) AS rowsecurity
	FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
	`+db.joinPublication(publication)+`,
	LATERAL (SELECT json_agg(json_build_object('oid', l.oid::int8, 'name', l.relname, 'parent', i.inhparent::int8, 'link', i.xmin::text, 'file', l.relfilenode::int8,
			'toast', l.reltoastrelid::int8, 'born', `+born+`) ORDER BY l.oid) AS parts,
		(SELECT json_agg(DISTINCT attname) FROM pg_attribute WHERE attrelid IN (`+treeOf("c.oid")+`) AND atthasmissing) AS filled
		FROM pg_class l LEFT JOIN pg_inherits i ON i.inhrelid = l.oid AND l.oid <> c.oid WHERE l.oid IN (`+treeOf("c.oid")+`)) tree,
	LATERAL (SELECT bool_or(l.relpersistence <> 'p') AS unlogged, bool_or(l.reltoastrelid <> 0) AS toasted,
		min(l.oid::regclass::text) FILTER (WHERE l.relreplident <> 'f' AND NOT EXISTS (SELECT `+identity+`
			AND CASE l.relreplident WHEN 'd' THEN i.indisprimary WHEN 'i' THEN i.indisreplident END)) AS unidentified
		FROM pg_class l WHERE l.oid IN (`+treeOf("c.oid")+`) AND l.relkind = 'r') leaves
	WHERE c.relkind IN ('r', 'p') AND `+condition+` ORDER BY 2`)
}

// UniqueKeys returns the columns of each unique index that covers all rows and has no expression.
func (db *DB) UniqueKeys(ctx context.Context, t *Table) (keys [][]string, _ error) {
	indexes, err := query[struct{ Columns []string }](ctx, db, `SELECT json_agg(a.attname ORDER BY a.attnum) AS columns FROM pg_index i
		JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY ((i.indkey::int2[])[0:i.indnkeyatts - 1])
		WHERE i.indrelid = `+strconv.FormatUint(uint64(t.OID), 10)+` AND i.indisunique AND i.indisvalid AND i.indpred IS NULL AND i.indexprs IS NULL
		GROUP BY i.indexrelid, i.indisprimary ORDER BY i.indisprimary DESC, i.indexrelid`)
	for _, index := range indexes {
		keys = append(keys, index.Columns)
	}
	return keys, err
}

// treeOf returns a query for a table and its partitions. Unlike pg_partition_tree, it takes no locks.
func treeOf(oid string) string {
	return `WITH RECURSIVE tree(oid) AS (SELECT ` + oid + ` UNION ALL SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = tree.oid AND NOT inhdetachpending
		JOIN pg_class part ON part.oid = inhrelid AND part.relispartition) SELECT oid FROM tree`
}

// Rewritten reports whether a table has been truncated or rewritten since the snapshot of the transaction was
// taken. It then looks empty in that snapshot.
func (db *DB) Rewritten(ctx context.Context, t *Table) (bool, error) {
	row, err := first[struct{}](ctx, db, `SELECT FROM pg_class WHERE oid IN (`+treeOf(strconv.FormatUint(uint64(t.OID), 10)+"::oid")+`)
		AND (relkind = 'r' AND relfilenode IS DISTINCT FROM pg_relation_filenode(oid)) OR oid = `+strconv.FormatUint(uint64(t.OID), 10)+`
		AND oid IS DISTINCT FROM to_regclass(`+literal(t.SQL)+`)`)
	return row != nil, err
}
