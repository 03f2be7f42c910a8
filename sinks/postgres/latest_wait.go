package postgres

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// Rows are not written in the source's order, so a valid record can violate a constraint that depends on
// other rows. Such a record waits: the commit leaves it out of the coverage, and the lane offers it again.

var _ sinks.Waiter = (*Sink)(nil)

// dependentCodes are the violations of restrictions, foreign keys, unique indexes and exclusion constraints.
var dependentCodes = []string{"23001", "23503", "23505", "23P01"}

// dependentFault reports whether err is a violation that other rows can end.
func dependentFault(err error) (fault, bool) {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && slices.Contains(dependentCodes, e.Code) {
		return fault{code: e.Code, constraint: e.ConstraintName}, true
	}
	return fault{}, false
}

// wait makes row i wait. It rejects the row instead if an operator has accepted that, and in a rebuild,
// whose records are covered already.
func (u *upserter) wait(ctx context.Context, i int, f fault) error {
	s, topic := u.load.sink, u.load.topic(i)
	accepted, known := u.accepted[topic]
	if u.load.rewrite != nil {
		accepted = true
		s.needsEarlier.Store(true)
	} else if !known && !u.inExport(topic) {
		var err error
		accepted, err = s.acceptsRejects(ctx, topic)
		if err != nil {
			return err
		}
		u.accepted[topic] = accepted
	}
	if accepted {
		u.load.refuse(i, f)
	} else {
		u.faults[i] = f
	}
	return nil
}

// waiting returns the records that wait, by partition.
func (w *writer) waiting() (waits map[record.Partition]sinks.Wait) {
	if w.latest == nil || len(w.latest.faults) == 0 {
		return nil
	}
	waits = map[record.Partition]sinks.Wait{}
	for _, i := range slices.Sorted(maps.Keys(w.latest.faults)) {
		p, offset := w.load.parts[w.load.rows[i].part], w.load.changes[i].Version.Offset()
		wait, known := waits[p]
		if !known {
			wait.Cause = "table " + w.table.name.String() + ", " + w.latest.faults[i].String()
		}
		wait.Offsets.Add(record.Span{From: offset, To: offset + 1})
		waits[p] = wait
	}
	return waits
}

// putSingly applies rows one at a time on the server, and makes those wait that depend on other rows.
func (u *upserter) putSingly(ctx context.Context, rows []int) error {
	if err := u.stage(ctx, rows); err != nil {
		return err
	}
	m := u.statements()
	all := m.from
	m.from = "(SELECT * FROM " + all + " WHERE ctid = _twg_row.ctid)"
	step := u.script(m, rows) + "; "
	if u.group.deletes { // an earlier child is one whose own delete the source may not report
		step = u.guardCascades(u.table.name.sql()+" t, "+m.from+" l WHERE "+m.sameKey()+" AND "+m.replaces("l"), func(cascade) string {
			return "substr(c._twg_version, 1, 8) >= substr(l._twg_version, 1, 8) AND (c.tableoid, c.ctid) <> (t.tableoid, t.ctid)"
		}) + step
	}
	if u.plan != nil {
		step += "IF NOT FOUND THEN " + m.supply() + "; END IF; "
	}
	step += u.markLate(m, rows)
	body := "DECLARE _twg_row record; _twg_constraint text; BEGIN FOR _twg_row IN SELECT ctid, _twg_version FROM " + all + " ORDER BY 2 LOOP BEGIN " + step +
		"EXCEPTION WHEN SQLSTATE '" + strings.Join(dependentCodes, "' OR SQLSTATE '") + "' THEN GET STACKED DIAGNOSTICS _twg_constraint = CONSTRAINT_NAME; " +
		"INSERT INTO pg_temp._twg_waits VALUES (_twg_row._twg_version, SQLSTATE, _twg_constraint); END; END LOOP; END"
	_, err := u.affected(ctx, "CREATE TEMPORARY TABLE IF NOT EXISTS _twg_waits (version bytea, code text, name text) ON COMMIT DROP; DO "+literal(body))
	if err != nil {
		return err
	}
	failed, err := u.query(ctx, "DELETE FROM pg_temp._twg_waits RETURNING encode(version, 'hex'), code, name")
	faults := map[string]fault{}
	for _, r := range failed {
		faults[string(r[0])] = fault{code: string(r[1]), constraint: string(r[2])}
	}
	for _, i := range rows {
		if f, ok := faults[hex.EncodeToString(u.load.changes[i].Version[:])]; ok && err == nil {
			err = u.wait(ctx, i, f)
		}
	}
	return err
}

// cascade is a foreign key by which deleting a row of the table would change the rows of a replica.
type cascade struct {
	name, child string
	refers      string // the condition that row c of child refers to row t
	own         bool   // child is the table itself
}

const cascadesSQL = `SELECT k.conname, k.conrelid::regclass, k.conrelid = k.confrelid, string_agg(format('c.%I = t.%I', c.attname, t.attname), ' AND ')
FROM pg_catalog.pg_constraint k, unnest(k.conkey, k.confkey) n (child, parent), pg_catalog.pg_attribute c, pg_catalog.pg_attribute t
WHERE k.confrelid = $1::regclass AND k.confdeltype IN ('c', 'n', 'd') AND has_table_privilege(k.conrelid, 'SELECT')
  AND (c.attrelid, c.attnum) = (k.conrelid, n.child) AND (t.attrelid, t.attnum) = (k.confrelid, n.parent)
  AND EXISTS (SELECT FROM pg_catalog.pg_attribute WHERE attrelid = k.conrelid AND attname = '` + versionColumn + `')
GROUP BY 1, 2, 3`

// findCascades sets u.cascades if the load deletes rows.
func (u *upserter) findCascades(ctx context.Context) error {
	if len(u.deletes)+len(u.keys.truncates)+len(u.keys.snapshots.rows) == 0 {
		return nil
	}
	rows, err := u.query(ctx, cascadesSQL, u.table.name.sql())
	for _, r := range rows {
		u.cascades = append(u.cascades, cascade{name: string(r[0]), child: string(r[1]), own: string(r[2]) == "t", refers: string(r[3])})
	}
	return err
}

// guardCascades returns PL/pgSQL that fails like a foreign key without an action if deleting the rows t
// would change a row c that must stay. from has a WHERE clause.
func (u *upserter) guardCascades(from string, stays func(cascade) string) (script string) {
	if len(u.cascades) > 0 {
		script = "PERFORM FROM " + from + " FOR UPDATE OF t; "
	}
	for _, k := range u.cascades {
		script += fmt.Sprintf("IF EXISTS (SELECT FROM %s c, %s AND %s AND %s) THEN RAISE foreign_key_violation USING CONSTRAINT = %s; END IF; ",
			k.child, from, k.refers, stays(k), literal(k.name))
	}
	return script
}

// waitingSuffix follows the sink's name in the rows of coverageTable that list records which have had to wait.
const waitingSuffix = " waiting"

// noteWaits returns the statements that store which records wait, for audits.
func (w *writer) noteWaits(ctx context.Context, streamID string) (steps []statement, _ error) {
	s := w.load.sink
	for p, wait := range w.waits {
		all, err := s.readSpans(ctx, w.session, w.table, streamID, s.opts.Sink+waitingSuffix, p)
		if err != nil {
			return nil, err
		}
		all.Union(wait.Offsets)
		steps = append(steps, sql("INSERT INTO "+w.table.coverage.sql()+" (stream_id, stream, sink, topic, topic_id, partition, generation, table_name, spans)"+
			" VALUES ($1, $2, $3, $4, $5, $6, $7, '', $8) ON CONFLICT (stream_id, stream, sink, topic, topic_id, partition, generation) DO UPDATE SET spans = EXCLUDED.spans",
			streamID, s.opts.Stream, s.opts.Sink+waitingSuffix, p.Topic, topicID(p), number(p), generation(p), formatSpans(all.Difference(w.holds[p]))))
	}
	return steps, nil
}

// Waited implements sinks.Waiter.
func (s *Sink) Waited(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if !s.KeepsLatest() {
		return record.SpanSet{}, nil
	}
	return s.spansOf(ctx, s.opts.Sink+waitingSuffix, p)
}

func (m *topicTables) Waited(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	return m.root.Waited(ctx, p)
}
