package postgres

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// sweep is what the sweeps of one topic do to the rows that precede them. A marked row keeps its version.
type sweep struct {
	events  keyed.Truncations
	removes bool
	set     []string // the assignments that mark a row t
	unset   []string // the conditions of which one holds unless t is marked
}

func (l *load) isSweep(i int) bool { return slices.Contains(l.sweeps, i) }

// sweepOf returns the sweep for the topic and the fields of row i.
func (u *upserter) sweepOf(i int) sweep {
	row := u.load.rows[i]
	effect := keyed.SweepEffect(u.load.values[row.shape], int(row.at))
	s := sweep{events: u.truncated.Of(keyed.SweepsOf(u.load.topic(i))), removes: effect.Removes}
	var members []string
	for _, field := range effect.Marks {
		k, known := u.plan.shapes[row.shape].owned[field]
		if !known || k == noField || !slices.Contains([]format{formatBool, formatText}, u.plan.columns[k].typ.format) {
			members = append(members, literal(field)+", true")
			continue
		}
		c := u.plan.columns[k]
		value := "true::" + c.sqlType
		s.set = append(s.set, quote(c.name)+" = "+value)
		s.unset = append(s.unset, "t."+quote(c.name)+" IS DISTINCT FROM "+value)
	}
	if len(members) > 0 && u.plan.extra != nil {
		const stored = "coalesce(t._extra::jsonb, '{}')"
		object := "jsonb_build_object(" + strings.Join(members, ", ") + ")"
		s.set = append(s.set, "_extra = ("+stored+" || "+object+")::"+u.table.others[column.Extra].sqlType)
		s.unset = append(s.unset, "NOT "+stored+" @> "+object)
	}
	return s
}

// findSweeps sets u.sweeps for the topics of the load.
func (u *upserter) findSweeps() {
	if u.plan == nil {
		return
	}
	u.sweeps = map[string]sweep{}
	for i := range slices.Backward(u.load.rows) {
		if _, known := u.sweeps[u.load.topic(i)]; !known {
			u.sweeps[u.load.topic(i)] = u.sweepOf(i)
		}
	}
}

// mark returns the statement that marks the rows t which some clauses select, or "" if the table has no marker. The
// clauses end with a WHERE.
func (s sweep) mark(t *table, clauses string) string {
	if len(s.set) == 0 {
		return ""
	}
	return "UPDATE " + t.name.sql() + " t SET " + strings.Join(s.set, ", ") + " " + clauses + " AND (" + strings.Join(s.unset, " OR ") + "); "
}

// markLate returns the statements that mark the rows which have just been merged although they precede a sweep, as
// in a backlog or a rebuild.
func (u *upserter) markLate(m mergeSQL, rows []int) (script string) {
	for topic, s := range u.sweeps {
		for _, event := range s.events {
			if !slices.ContainsFunc(rows, func(i int) bool { return event.After(&u.load.changes[i].Version) }) {
				continue
			}
			earlier := afterSQL(fmt.Sprintf("decode('%x', 'hex')", event[:]), ">", "t._twg_version")
			script += s.mark(u.table, "FROM "+m.from+" l WHERE "+m.sameKey()+" AND t.__kafka_topic = "+literal(topic)+" AND "+earlier)
		}
	}
	return script
}
