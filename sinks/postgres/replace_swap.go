package postgres

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// swap merges a stage into its table. A record that has a row in both keeps the values of the user's columns.
type swap struct {
	*diagnosis
	stage   *Sink
	columns map[string]found // of the stage
	key     []string         // of the stage; empty if it keeps the latest rows and never had one
}

func (w *swap) run(ctx context.Context, ss *session) error {
	for _, step := range []func(context.Context, *session) error{w.lock, w.followNames, w.examine, w.readStage, w.removeReplaced, w.checkLosses, w.mergeRows, w.moveState} {
		if err := step(ctx, ss); err != nil {
			return err
		}
	}
	return ss.exec(ctx, "COMMIT")
}

// lock takes the coverage before the table, as commits do.
func (w *swap) lock(ctx context.Context, ss *session) error {
	if _, err := ss.batch(ctx, beginErase(ss.timeout)...); err != nil {
		return err
	}
	if _, err := w.sink.coverageOfTable(ctx, ss, w.table, "FOR UPDATE"); err != nil {
		return err
	}
	return ss.exec(ctx, exclusiveWait+"; LOCK TABLE "+w.table.name.sql()+", "+w.stage.name.sql())
}

func (w *swap) readStage(ctx context.Context, ss *session) error {
	if w.table == nil {
		return w.sink.blocks("the coverage of table %s was deleted during the rebuild", w.sink.name)
	}
	rows, err := ss.query(ctx, strings.Replace(columnsSQL, "$1::oid", "$1::regclass", 1), w.stage.name.sql())
	if err != nil {
		return err
	}
	w.columns = columnsIn(rows)
	if w.key, _, err = uniqueIndexes(ctx, ss, w.stage.table()); err != nil {
		return err
	}
	if w.sink.opts.Latest == nil {
		w.key = w.stage.table().rowColumns()
	}
	return ss.execLong(ctx, "ANALYZE "+w.stage.name.sql())
}

func (w *swap) isStaged(c found) bool { return w.columns[c.name].name != "" }

// isStale reports whether records used to fill a column, and no longer do.
func (w *swap) isStale(c found) bool {
	former := w.ownsPrimary() && slices.Contains(w.primary, c.name) ||
		(w.sink.opts.Derived || w.otherRows()) && slices.Contains(w.table.columnNames(w.goal.Obsolete), c.name)
	return !w.isStaged(c) && !reservedColumn(c.name) && !c.filled && (c.added || former || slices.Contains(w.table.columnNames(w.goal.Cleared), c.name))
}

func (w *swap) isUsers(c found) bool {
	return !w.isStaged(c) && !reservedColumn(c.name) && !w.isStale(c)
}

// keepsKeys reports whether rows are matched by their key. A migration may have copied the source's rows as new records,
// which must not cost the values in the user's columns.
func (w *swap) keepsKeys() bool {
	retyped := func(name string) bool { return w.columns[name].sqlType != w.table.others[name].sqlType }
	return w.goal.Migration != nil && !w.goal.Rekeyed && len(w.key) > 0 && hasIndexOn([][]string{w.primary}, w.key) &&
		!slices.ContainsFunc(w.key, retyped) && slices.ContainsFunc(slices.Collect(maps.Values(w.table.others)), w.isUsers)
}

// matched returns the columns in which the stored and the staged rows of a record are equal.
func (w *swap) matched() []string {
	if w.keepsKeys() {
		return w.key
	}
	if w.sink.OmitsIDs() && w.sink.opts.Latest != nil && w.has(versionColumn) {
		return []string{versionColumn}
	}
	return recordColumns(w.sink.OmitsIDs())
}

// leaving returns the FROM and WHERE clauses of the rows t that the stage lacks.
func (w *swap) leaving() string {
	return w.table.name.sql() + " t WHERE NOT EXISTS (SELECT FROM " + w.stage.name.sql() + " l WHERE " + w.sameRowSQL() + ")"
}

// sameRowSQL returns the condition that the staged row l replaces the row t. A row without an index is the first of
// its record.
func (w *swap) sameRowSQL() string {
	same := sameSQL(w.matched())
	switch was, is := w.has(column.RowIndex), w.sink.opts.Indexed; {
	case slices.ContainsFunc(w.matched(), func(name string) bool { return !w.has(name) }):
		same = "false"
	case was && is:
		same += " AND t._twg_index = l._twg_index"
	case was:
		same += " AND t._twg_index = 0"
	case is:
		same += " AND l._twg_index = 0"
	}
	if w.sink.opts.Indexed && !w.has(column.RowIndex) && !w.isUnique(w.storedRecordColumns()...) && !w.has(versionColumn) { // the index was dropped
		same = "false"
	}
	return same
}

const primaryNameSQL = `SELECT k.conname, c.relreplident FROM pg_catalog.pg_constraint k JOIN pg_catalog.pg_class c ON c.oid = k.conrelid
WHERE k.conrelid = $1::regclass AND k.contype = 'p'`

// mergeRows deletes, updates and inserts rows while the table has neither key.
func (w *swap) mergeRows(ctx context.Context, ss *session) error {
	n := w.table.name
	primary, err := ss.query(ctx, primaryNameSQL, n.sql())
	if err != nil {
		return err
	}
	var before, after []string
	if len(primary) > 0 && w.ownsPrimary() {
		before = []string{"DROP CONSTRAINT " + quote(string(primary[0][0]))}
		if string(primary[0][1]) == "d" { // a published table refuses updates without an identity
			before, after = append(before, "REPLICA IDENTITY FULL"), []string{"REPLICA IDENTITY DEFAULT"}
		}
	}
	var key []target
	for _, name := range w.key {
		key = append(key, target{name: name})
	}
	if len(key) > 0 && w.ownsPrimary() {
		after = append(after, "ADD PRIMARY KEY ("+columnList(key)+")")
	} else if len(key) > 0 && !w.isUnique(w.key...) {
		after = append(after, "ADD UNIQUE ("+columnList(key)+")")
	}
	if err := ss.execLong(ctx, "DELETE FROM "+w.leaving()+"; "+alterSQL(n, before...)); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(w.table.others)) {
		if err := w.alterColumn(ctx, ss, w.table.others[name]); err != nil {
			return err
		}
	}
	return ss.execLong(ctx, w.copySQL()+alterSQL(n, after...))
}

// unusedPrefix begins the new name of a metadata column that cannot be dropped, because a view selects it.
const unusedPrefix = "_twg_unused_"

// alterColumn prepares an existing column for the staged rows.
func (w *swap) alterColumn(ctx context.Context, ss *session, c found) error {
	n, name, staged := w.table.name, quote(c.name), w.columns[c.name]
	nullable := alterSQL(n, "ALTER "+name+" DROP NOT NULL")
	switch own := reservedColumn(c.name); {
	case c.generated || c.always || w.isUsers(c) || strings.HasPrefix(c.name, unusedPrefix):
		return nil
	case own && !w.isStaged(c):
		views, err := ss.viewsOn(ctx, n, c.name)
		if err != nil {
			return err
		}
		if len(views) == 0 {
			return ss.exec(ctx, alterSQL(n, "DROP "+name))
		}
		return ss.execLong(ctx, nullable+"UPDATE "+n.sql()+" SET "+name+" = NULL; "+alterSQL(n, "RENAME "+name+" TO "+unusedPrefix+rand.Text()[:8]))
	case w.isStaged(c) && staged.sqlType != c.sqlType && (!own || c.name == names[colValue]):
		return ss.alterTypes(ctx, n, nullable+alterSQL(n, "ALTER "+name+" TYPE "+staged.sqlType+" USING NULL"), c.name)
	case c.notNull && !staged.notNull:
		return ss.exec(ctx, nullable)
	}
	return nil
}

// copySQL adds the new columns, updates the remaining rows, and inserts the others.
func (w *swap) copySQL() (script string) {
	t := w.table
	var copied []target
	var set []string
	for _, name := range slices.Sorted(maps.Keys(w.columns)) {
		c, old := w.columns[name], t.others[name]
		if !w.has(name) {
			script += alterSQL(t.name, "ADD "+quote(name)+" "+c.sqlType)
		}
		if !w.has(name) && c.added {
			script += markAddedSQL(t, name)
		}
		if !old.generated {
			copied = append(copied, target{name: name})
		}
		if !old.generated && !old.always {
			set = append(set, quote(name)+" = l."+quote(name))
		}
	}
	for _, name := range w.unmarked() {
		script += markAddedSQL(t, name)
	}
	for name, c := range t.others {
		if w.isStale(c) {
			set = append(set, quote(name)+" = NULL")
		}
	}
	same, columns := sameSQL(w.matched()), columnList(copied)
	if w.sink.opts.Indexed {
		same += " AND coalesce(t._twg_index, 0) = l._twg_index"
	}
	return script + "UPDATE " + t.name.sql() + " t SET " + strings.Join(set, ", ") + " FROM " + w.stage.name.sql() + " l WHERE " + same + "; " +
		"INSERT INTO " + t.name.sql() + " (" + columns + ") OVERRIDING SYSTEM VALUE SELECT " + columns + " FROM " + w.stage.name.sql() +
		" l WHERE NOT EXISTS (SELECT FROM " + t.name.sql() + " t WHERE " + same + "); "
}

// moveState gives the table the coverage and the state of the stage, and drops that. Offsets before raw stay covered.
func (w *swap) moveState(ctx context.Context, ss *session) error {
	t, o := w.table, w.sink.opts
	staged, err := w.stage.coverageOfTable(ctx, ss, w.stage.table(), "")
	if err != nil {
		return err
	}
	steps := []statement{sql("UPDATE "+t.coverage.sql()+" SET spans = '{}' WHERE stream_id = $1 AND stream = $2 AND sink = $3 AND table_name = $4", t.stream, o.Stream, o.Sink, t.name.table)}
	for _, p := range w.partitions {
		inRaw, err := w.goal.InRaw(ctx, p)
		if err != nil {
			return err
		}
		set := w.Covered[p].Difference(inRaw)
		set.Union(staged[keyOf(p)])
		steps = append(steps, w.sink.insertCoverage(t, p, set, "UPDATE SET spans = EXCLUDED.spans"))
	}
	sides, err := ss.sideTablesIn(ctx, t.name.schema)
	for _, side := range sides {
		replaced := "table_name = $1"
		if side.table == claimsTable { // the stage may lack columns that records have filled
			replaced += " AND column_name IN (SELECT column_name FROM " + side.sql() + " WHERE table_name = " + literal(w.stage.name.table) + ")"
		}
		steps = append(steps, sql("DELETE FROM "+side.sql()+" WHERE "+replaced, t.name.table),
			sql("UPDATE "+side.sql()+" SET table_name = $1 WHERE table_name = $2", t.name.table, w.stage.name.table))
	}
	for i := 0; i < len(steps) && err == nil; i++ {
		_, err = ss.scan(ctx, steps[i])
	}
	if err == nil {
		err = ss.withdrawTimes(ctx, t.name)
	}
	if err == nil {
		_, err = ss.dropStages(ctx, t.name, "")
	}
	return err
}

func (s *Sink) insertCoverage(t *table, p record.Partition, set record.SpanSet, onConflict string) statement {
	o := s.opts
	return sql("INSERT INTO "+t.coverage.sql()+" (stream_id, stream, sink, topic, topic_id, partition, generation, table_name, spans) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)"+
		" ON CONFLICT (stream_id, stream, sink, topic, topic_id, partition, generation) DO "+onConflict,
		t.stream, o.Stream, o.Sink, p.Topic, topicID(p), number(p), generation(p), t.name.table, formatSpans(set))
}
