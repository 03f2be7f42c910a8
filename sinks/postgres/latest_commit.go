package postgres

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// upserter writes the rows of one attempt to a table of latest rows. Every statement compares
// versions, so the result does not depend on the order of rows, loads or writers.
type upserter struct {
	*writer
	keys    identifier
	deletes []rowGroup
	fed     []found         // non-key columns that records have ever filled
	used    map[string]bool // temporary tables that may have rows

	truncated keyed.Truncates  // that the table has applied, including sweeps
	sweeps    map[string]sweep // by topic
	cascades  []cascade
	singly    bool            // the rows of the current group are applied one at a time
	faults    map[int]fault   // of the rows that wait
	accepted  map[string]bool // by topic: its rows are rejected instead of waiting

	stored map[keyed.KeyHash][]keyed.Event // what the table had for the keys of the load; nil unless merges are counted

	exports  map[int]record.Span // those of the load, if their truncates are deferred
	attached []string            // with exports: conditions that deleting a row r would destroy values of the user

	removedRows int64 // by the truncates of this attempt
}

// sendColumns follow the other columns of a row in the temporary table.
var (
	sendColumns = []target{{versionColumn, "bytea"}, {unchangedColumn, "jsonb"}, {"_twg_key_hash", "uuid"}}
	sendFormats = []format{formatBytea, formatJSONB, formatUUID}
)

// prepareLatest finds the keys of the live rows, and returns those that are not deletes.
func (w *writer) prepareLatest() []int {
	u := &upserter{writer: w, keys: identifier{load: w.load, table: w.table}, used: map[string]bool{}, faults: map[int]fault{}, accepted: map[string]bool{}}
	if w.plan != nil {
		u.keys.placer = newPlacer(w.load, w.plan)
	}
	upserts, deletes, vacating := u.keys.identify()
	u.deletes = slices.DeleteFunc([]rowGroup{{rows: deletes, deletes: true}, {rows: vacating, deletes: true, vacates: true}},
		func(g rowGroup) bool { return len(g.rows) == 0 })
	w.latest = u
	return upserts
}

// lockLatest returns the statement that locks a table against all other writers, because two
// partitions may have the same key. It adds columns to those that records fill, and returns them all,
// each with the table's format. There is one row with a null name if there are none.
func lockLatest(t *table, columns []string) statement {
	return sql("WITH l AS (INSERT INTO "+t.side(latestTable)+" AS l VALUES ($1, "+firstFormat+", $2) ON CONFLICT (table_name) DO UPDATE"+
		" SET columns = l.columns || ARRAY(SELECT unnest(EXCLUDED.columns) EXCEPT SELECT unnest(l.columns)) RETURNING *)"+
		" SELECT name, format FROM l LEFT JOIN unnest(columns) name ON true",
		t.name.table, array(columns))
}

func (u *upserter) writeRows(ctx context.Context) error {
	if err := u.keys.checkKeys(ctx, u.session); err != nil || !slices.Contains(u.keys.keyed, true) && len(u.keys.truncates)+len(u.keys.snapshots.rows) == 0 {
		return err
	}
	carried, err := u.lock(ctx)
	if err != nil {
		return err
	}
	if err := u.findCascades(ctx); err != nil {
		return err
	}
	if err := u.deferExports(ctx); err != nil {
		return err
	}
	if err := u.applyTruncates(ctx, carried); err != nil {
		return err
	}
	c := &carrier{upserter: u, active: carried}
	if slices.Contains(u.keys.keyed, true) {
		if err := u.writeKeyed(ctx, c); err != nil {
			return err
		}
	}
	if err := u.endExports(ctx, c.active); err != nil {
		return err
	}
	if err := u.endSnapshots(ctx, c.active); err != nil {
		return err
	}
	return u.endCopies(ctx, c.active)
}

func (u *upserter) writeKeyed(ctx context.Context, c *carrier) error {
	if err := u.watchMerges(ctx); err != nil {
		return err
	}
	if u.load.rewrite != nil {
		if err := u.revokeDeletes(ctx); err != nil {
			return err
		}
		if err := c.revoke(ctx); err != nil {
			return err
		}
	}
	if !u.table.carries {
		return u.mergeRows(ctx)
	}
	if err := c.collect(ctx); err != nil {
		return err
	}
	if err := u.mergeRows(ctx); err != nil {
		return err
	}
	return c.deliver(ctx)
}

func (u *upserter) mergeRows(ctx context.Context) error {
	u.merge, u.next = true, createTemporary(staging, slices.Concat(u.staged, sendColumns))
	if len(u.deletes) > 0 { // first, so that their rows do not violate other unique indexes
		u.next += createTemporary(stagingDeletes, u.deleteColumns())
	}
	u.next += savepoint
	for _, g := range slices.Concat(u.deletes, u.groups) {
		if u.keys.vacated != nil && !g.vacates { // the server may have refused to delete the old row
			g.rows = slices.DeleteFunc(slices.Clone(g.rows), u.load.isRefused)
		}
		u.singly = g.deletes && len(u.cascades) > 0
		if err := u.writeGroup(ctx, g); err != nil {
			return err
		}
	}
	return u.settle(ctx)
}

// lock locks the table, reads its truncates, and reports whether it has carriedFormat.
func (u *upserter) lock(ctx context.Context) (carried bool, _ error) {
	var written []string
	if u.plan != nil {
		for _, k := range u.survey.written() {
			written = append(written, u.plan.columns[k].name)
		}
	}
	results, err := u.batch(ctx, sql("SET LOCAL jit = off"), lockLatest(u.table, written), selectTruncates(u.table))
	if err != nil {
		return false, err
	}
	u.truncated = truncatesIn(results[2].Rows)
	for _, row := range results[1].Rows {
		if carried = string(row[1]) == carriedFormat; row[0] == nil {
			break
		}
		c, ok := u.table.others[string(row[0])]
		if !ok && !u.table.everFed[string(row[0])] { // another writer has added it, and this one must clear it
			return false, u.altered("has new columns")
		}
		if ok && !c.inKey && !c.always && c.unwritable() == "" {
			u.fed = append(u.fed, c)
		}
	}
	return carried, nil
}

const stagingDeletes = "pg_temp._twg_deletes"

func (u *upserter) deleteColumns() (columns []target) {
	for _, c := range u.table.key {
		columns = append(columns, target{c.name, c.sqlType})
	}
	return append(columns, sendColumns...)
}

// put is writer.put for a table of latest rows.
func (u *upserter) put(ctx context.Context, rows []int) error {
	if !u.singly {
		err := u.putTogether(ctx, rows)
		if _, u.singly = dependentFault(err); !u.singly {
			return err
		}
		u.next = undo
	}
	return u.putSingly(ctx, rows)
}

func (u *upserter) putTogether(ctx context.Context, rows []int) error {
	changes := u.load.changes
	if u.group.vacates {
		changes = u.keys.vacated
	}
	for _, round := range keyed.Fold(changes, rows) {
		if err := u.stage(ctx, round); err != nil {
			return err
		}
		if err := u.apply(ctx, round); err != nil {
			return err
		}
	}
	return nil
}

// stage copies rows into an empty temporary table.
func (u *upserter) stage(ctx context.Context, rows []int) error {
	into, columns, encoder := staging, slices.Concat(u.columns, sendColumns), &rowEncoder{custom: u.appendUpsert}
	if u.group.deletes {
		into, columns, encoder.custom = stagingDeletes, u.deleteColumns(), u.appendDelete
	} else if u.text != nil {
		encoder.text = slices.Concat(u.text, sendFormats)
	}
	script := u.next
	if u.used[into] {
		script += "TRUNCATE " + into + "; "
	}
	u.next, u.used[into] = "", true
	script += "COPY " + into + " (" + columnList(columns) + ") FROM STDIN"
	if encoder.text == nil {
		script += " (FORMAT binary)"
	}
	if _, err := u.copyIn(ctx, script, u.load.reader(rows, encoder), u.load.sent); err != nil {
		return err
	}
	if err := u.readStored(ctx); err != nil {
		return err
	}
	return u.checkIdentities(ctx)
}

// checkIdentities blocks the sink if the temporary table would change an identity that no UPDATE can set.
func (u *upserter) checkIdentities(ctx context.Context) error {
	m := u.statements()
	for _, c := range m.columns {
		if f := u.table.others[c.name]; !f.always || f.inKey {
			continue
		}
		rows, err := u.query(ctx, "SELECT FROM "+u.table.name.sql()+" t, "+m.from+" l WHERE "+m.sameKey()+" AND "+m.replaces("l")+" AND t."+quote(c.name)+" <> l."+quote(c.name)+" LIMIT 1")
		if err != nil {
			return err
		}
		if len(rows) > 0 {
			return u.load.sink.blocks("table %s: a record changes column %s, which is GENERATED ALWAYS; run: ALTER TABLE %s ALTER %s SET GENERATED BY DEFAULT;",
				u.table.name, c.name, u.table.name.sql(), quote(c.name))
		}
	}
	return nil
}

// apply merges the temporary table. Rows that lose against stored ones may still supply values.
func (u *upserter) apply(ctx context.Context, rows []int) error {
	m := u.statements()
	n, err := u.affected(ctx, u.script(m, rows))
	if err == nil && u.plan != nil && n < int64(len(rows)) {
		_, err = u.affected(ctx, m.supply())
	}
	if marking := u.markLate(m, rows); err == nil && marking != "" {
		_, err = u.affected(ctx, marking)
	}
	return err
}

// statements returns the builder for the temporary table of the current group.
func (u *upserter) statements() mergeSQL {
	m := mergeSQL{table: u.table, from: staging, columns: u.columns, fed: u.fed, after: ">", extra: u.plan != nil && u.plan.extra != nil}
	if u.load.rewrite != nil {
		m.after = ">="
	}
	if len(u.group.kept) > 0 {
		m.fed = slices.DeleteFunc(slices.Clone(u.fed), func(c found) bool { return slices.Contains(u.group.kept, c.name) })
	}
	if u.group.deletes {
		m.from, m.columns = stagingDeletes, nil
		m.onlyIf = u.notBeforeExportSQL()
	}
	return m
}

// script returns the statements that apply some rows of the current group.
func (u *upserter) script(m mergeSQL, rows []int) string {
	switch {
	case u.group.deletes:
		return m.delete()
	case slices.ContainsFunc(rows, func(i int) bool { return len(u.load.changes[i].Unchanged) > 0 }):
		return m.update() + "; " + m.insert()
	}
	return m.upsert()
}

// affected runs a script that may take as long as the load's COPY, and returns the rows that it changed.
func (u *upserter) affected(ctx context.Context, script string) (n int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, u.copyTimeout(u.load.sent))
	defer cancel()
	results, err := u.conn.Exec(ctx, script).ReadAll()
	for _, r := range results {
		n += r.CommandTag.RowsAffected()
	}
	return n, err
}

func (u *upserter) appendUpsert(b []byte, i int) []byte {
	if u.plan == nil {
		return appendChange(append(b, u.load.row(i)...), &u.load.changes[i])
	}
	return appendChange(u.survey.placer.appendRow(b, i, u.group.columns), &u.load.changes[i])
}

func (u *upserter) appendDelete(b []byte, i int) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(u.table.key)))
	if u.group.vacates {
		b, _ = u.keys.appendKeyBefore(b, i)
		return appendChange(b, &u.keys.vacated[i])
	}
	b, _ = u.keys.appendKey(b, i)
	return appendChange(b, &u.load.changes[i])
}

// appendChange adds sendColumns to a row in COPY's binary format. No unchanged value has a source yet.
func appendChange(row []byte, c *keyed.Change) []byte {
	binary.BigEndian.PutUint16(row, binary.BigEndian.Uint16(row)+uint16(len(sendColumns)))
	row = appendBytes(row, c.Version[:])
	if len(c.Unchanged) == 0 {
		return appendBytes(appendBytes(row, nil), c.Key[:])
	}
	row = sized(row, formatJSONB, func(b []byte) []byte {
		b = append(b, '{')
		for _, name := range c.Unchanged {
			b = append(column.AppendQuoted(b, []byte(name)), `:"",`...)
		}
		return append(b[:len(b)-1], '}')
	})
	return appendBytes(row, c.Key[:])
}
