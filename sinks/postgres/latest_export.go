package postgres

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// An export is one version of the file of a source with snapshot: true. Its first record is a truncate. If the user has
// attached anything to the table's rows, that truncate is applied last, like the end of a copy. It then removes only the
// keys that the export lacks. It waits if it would destroy attached values only because records wait or have no rows.

// exportsOf returns the name under which deletedTable remembers where a topic's latest export began.
func exportsOf(topic string) string { return topic + "\x00export" }

// noteExport notes the offsets of the export that a truncate begins. Its header counts them, or is 1 if the source did not.
func (l *load) noteExport(row int, truncate *record.Record) {
	records, err := strconv.ParseInt(string(truncate.Header(record.HeaderTruncate)), 10, 64)
	if err != nil || records < 1 {
		records = 1
	}
	if l.exports == nil {
		l.exports = map[int]record.Span{}
	}
	l.exports[row] = record.Span{From: truncate.Offset, To: truncate.Offset + records}
}

// hasWholeExport reports whether the load has all records of an export in a partition.
func (l *load) hasWholeExport(p record.Partition) bool {
	for row, offsets := range l.exports {
		if l.parts[l.rows[row].part] == p && l.spans[p].Covers(offsets) {
			return true
		}
	}
	return false
}

// attachedSQL selects the stored columns of a table, each with whether the table has triggers, which include foreign keys,
// whether a trigger of the user fires on DELETE, and whether the column is readable.
const attachedSQL = `SELECT attname, EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = attrelid),
  EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE tgrelid = attrelid AND NOT tgisinternal AND tgtype & 8 > 0),
  has_column_privilege(attrelid, attnum, 'SELECT')
FROM pg_catalog.pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''`

// deferExports sets u.exports if deleting a row and inserting it again would differ from an update. It asks the catalog,
// because the user may have altered the table since Open.
func (u *upserter) deferExports(ctx context.Context) error {
	t := u.table
	if len(u.load.exports) == 0 || u.load.rewrite != nil || t.keyedByBytes() || strings.HasPrefix(t.name.table, anyStage) {
		return nil
	}
	results, err := u.batch(ctx, sql(attachedSQL+" AND EXISTS (SELECT FROM "+t.name.sql()+")", t.name.sql()), sql(referencesSQL, t.name.sql()))
	if err != nil {
		return err
	}
	for _, r := range results[0].Rows {
		name := string(r[0])
		fed := t.others[name].inKey || slices.ContainsFunc(u.fed, func(c found) bool { return c.name == name })
		own := !fed && !reservedColumn(name)
		if string(r[1]) == "t" || own {
			u.exports = u.load.exports
		}
		if string(r[2]) == "t" || own && string(r[3]) != "t" {
			u.attached = []string{"true"}
		} else if own {
			u.attached = append(u.attached, "num_nonnulls(r."+quote(name)+") > 0")
		}
	}
	for _, r := range results[1].Rows {
		u.attached = append(u.attached, cmp.Or(string(r[3]), "true"))
	}
	return nil
}

// notBeforeExportSQL returns mergeSQL.onlyIf. A record that a query filters out is a delete, and must leave the row of
// an earlier export to the deferred truncate, which counts and checks what it removes.
func (u *upserter) notBeforeExportSQL() (conditions string) {
	for p := range u.load.spans {
		for _, v := range u.pendingExports(p.Topic) {
			conditions += " AND " + u.table.precedesSQL("t", p.Topic, v) + " IS NOT TRUE"
		}
	}
	return conditions
}

// endExports applies the deferred truncates whose exports are complete. The others wait.
func (u *upserter) endExports(ctx context.Context, carried bool) error {
	incomplete := fault{cause: "the rows that a snapshot lacks are removed after its last record; if the file is gone, save it again"}
	causes := map[string]fault{} // by topic: why its latest truncate waits
	for _, i := range slices.Backward(u.keys.truncates) {
		offsets, deferred := u.exports[i]
		topic := u.load.topic(i)
		version := u.load.changes[i].Version
		if !deferred || u.truncated.Has(topic, version) {
			continue
		}
		arrived, covered, err := u.arrived(ctx, i)
		if err != nil {
			return err
		}
		latest := u.truncated[keyed.TruncateKey(exportsOf(topic), version)]
		if latest.After(&version) || !arrived.Covers(offsets) { // a later export decides which keys remain
			err = u.awaitExport(ctx, i, cmp.Or(causes[topic], incomplete))
		} else {
			err = u.endExport(ctx, i, covered, carried)
		}
		if err != nil {
			return err
		}
		causes[topic] = u.faults[i]
	}
	return nil
}

// endExport applies the truncate in row i as far as that is safe. All records of its export have arrived.
func (u *upserter) endExport(ctx context.Context, i int, covered record.SpanSet, carried bool) error {
	t := u.table
	version := u.load.changes[i].Version
	if len(u.attached) == 0 {
		return u.truncate(ctx, i, version, carried, "")
	}
	atRisk := fmt.Sprintf("SELECT %s FROM %s r WHERE %s AND (%s)",
		t.keyColumnsSQL("r"), t.name.sql(), t.precedesSQL("r", u.load.topic(i), version), strings.Join(u.attached, " OR "))
	waits := u.waitsOfExport(i, covered)
	failed, err := u.exportFailed(ctx, i, waits.records, atRisk)
	if err != nil {
		return err
	}
	if failed {
		return u.awaitExport(ctx, i, fault{cause: "most records of a snapshot were rejected or filtered out, and removing their rows would destroy your own values or referencing rows; " +
			"correct the file, or correct the configuration and run `twgd apply`; accepting rejects removes the rows"})
	}
	spared := atRisk + " AND " + waits.hasKey
	rows, err := u.scan(ctx, sql(spared+" LIMIT 1"))
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		return u.truncate(ctx, i, version, carried, "")
	}
	waits.fault.cause = "a snapshot cannot update rows that have your own values or referencing rows, and waits even if rejects are accepted"
	if err := u.awaitExport(ctx, i, waits.fault); err != nil {
		return err
	}
	return u.truncate(ctx, i, version, carried, spared) // the records may wait for these removals
}

// exportWaits describes the records of an export that wait for other rows.
type exportWaits struct {
	records int64
	hasKey  string // the condition that one of them may have the key of row r
	fault   fault  // of one of them, if the load has any
}

// waitsOfExport finds the waiting records of the complete export that row i begins.
func (u *upserter) waitsOfExport(i int, covered record.SpanSet) exportWaits {
	p := u.load.parts[u.load.rows[i].part]
	offsets := u.exports[i]
	covered.Union(u.load.spans[p])
	inOtherLoads := offsets.Len() - covered.Within(offsets).Len()
	c := carrier{upserter: u}
	waits := exportWaits{hasKey: "false"}
	var keys []string
	for _, row := range slices.Sorted(maps.Keys(u.faults)) {
		if u.keys.keyed[row] && !u.load.isDelete(row) && u.load.parts[u.load.rows[row].part] == p && u.load.changes[row].Version.Offset() > offsets.From {
			keys = append(keys, c.keyLiteral(row))
			waits.fault = u.faults[row]
		}
	}
	waits.records = inOtherLoads + int64(len(keys))
	if inOtherLoads > 0 {
		waits.hasKey = "true"
	} else if len(keys) > 0 {
		waits.hasKey = fmt.Sprintf("(%s) IN (SELECT %s FROM %s t, unnest(%s::text[]) l (key) WHERE %s)",
			u.table.keyColumnsSQL("r"), u.table.keyColumnsSQL("t"), u.table.name.sql(), literal(array(keys)), c.hasKey())
	}
	return waits
}

// exportFailed reports whether most records of the export that row i begins have no row, and its truncate would remove
// most rows, including one that atRisk selects. An operator can accept that.
func (u *upserter) exportFailed(ctx context.Context, i int, waiting int64, atRisk string) (bool, error) {
	topic := u.load.topic(i)
	precedes := u.table.precedesSQL("t", topic, u.load.changes[i].Version)
	counts := fmt.Sprintf("SELECT count(*) FILTER (WHERE %[1]s) AS removed, count(*) FILTER (WHERE t.__kafka_topic = %[2]s AND NOT %[1]s) + %[3]d AS kept FROM %[4]s t",
		precedes, literal(topic), waiting, u.table.name.sql())
	if err := u.exec(ctx, "SET LOCAL statement_timeout = 0"); err != nil { // as for the truncate, which reads the same rows
		return false, err
	}
	rows, err := u.scan(ctx, sql(fmt.Sprintf("SELECT FROM (%s) n WHERE CASE WHEN 2 * kept < %d AND removed > kept THEN EXISTS (%s) END", counts, u.exports[i].Len()-1, atRisk)))
	if err != nil || len(rows) == 0 {
		return false, err
	}
	accepted, err := u.load.sink.acceptsRejects(ctx, topic)
	return !accepted, err
}

// keyColumnsSQL lists the key columns of a row.
func (t *table) keyColumnsSQL(row string) string {
	var columns []string
	for _, c := range t.key {
		columns = append(columns, row+"."+quote(c.name))
	}
	return strings.Join(columns, ", ")
}

// awaitExport makes a truncate wait, and remembers it for the loads that have the rest of its export.
func (u *upserter) awaitExport(ctx context.Context, i int, f fault) error {
	if err := u.rememberEvent(ctx, exportsOf(u.load.topic(i)), u.load.changes[i].Version); err != nil {
		return err
	}
	return u.wait(ctx, i, f)
}

// pendingExports returns the deferred truncates of a topic that are not applied yet.
func (u *upserter) pendingExports(topic string) keyed.Truncations {
	versions := u.truncated.Of(exportsOf(topic))
	for i := range u.exports {
		if u.load.topic(i) == topic {
			versions = append(versions, u.load.changes[i].Version)
		}
	}
	return slices.DeleteFunc(versions, func(v keyed.Version) bool { return u.truncated.Has(topic, v) })
}

// inExport reports whether a deferred truncate of a topic is pending. Records then wait even if rejects are accepted:
// the truncate must not be lost, and the others may conflict only with the rows that it removes.
func (u *upserter) inExport(topic string) bool {
	return len(u.pendingExports(topic)) > 0
}
