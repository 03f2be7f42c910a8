package postgres

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// A table whose rows get another key or form is first loaded as a stage: a table of its own, with a Sink and coverage of
// its own. One transaction then merges the stage into the table, which keeps its identity, views and grants.

// anyStage begins the names of all stages.
const anyStage = "_twg_stage_"

// stagePrefix begins the names of the stages of a table.
func stagePrefix(table name) string {
	return fmt.Sprintf("%s%.8x_", anyStage, sha256.Sum256([]byte(table.table)))
}

// staged implements ability.Staged.
type staged struct {
	byTopic *topicTables // the stages, and the tables that were never written and need none
	swaps   []*swap
}

// Stage implements ability.Replacer.
func (r repairer) Stage(ctx context.Context, g ability.Goal, id string) (ability.Staged, error) {
	all, err := r.diagnose(ctx, g)
	if err != nil {
		return nil, err
	}
	out := &staged{byTopic: &topicTables{byTopic: map[string]*Sink{}}}
	for _, d := range all {
		to := d.sink
		if d.table != nil {
			if to, err = d.openStage(ctx, id); err != nil {
				return nil, err
			}
			out.swaps = append(out.swaps, &swap{diagnosis: d, stage: to})
		}
		for _, p := range d.partitions {
			out.byTopic.byTopic[p.Topic] = to
		}
	}
	return out, nil
}

func (s *staged) Begin() (sinks.Writer, error) {
	return &topicLoads{tables: s.byTopic, loads: map[string]*load{}}, nil
}

func (s *staged) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if to := s.byTopic.sink(p.Topic); to.table() != nil {
		return to.Coverage(ctx, p)
	}
	return record.SpanSet{}, nil
}

func (s *staged) Swap(ctx context.Context) error {
	for _, one := range s.swaps {
		err := one.sink.exclusively(ctx, "replace the rows of "+one.sink.shownName(), func(ss *session) error { return one.run(ctx, ss) })
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *diagnosis) openStage(ctx context.Context, id string) (*Sink, error) {
	if d.missing {
		if err := d.mend(ctx); err != nil {
			return nil, err
		}
		if err := d.with(ctx, "inspect", d.examine); err != nil {
			return nil, err
		}
	}
	s, t := d.sink, d.table
	stage := &Sink{opts: s.opts, target: s.target, pool: s.pool, accepts: s.accepts, name: name{t.name.schema, stagePrefix(t.name) + id}}
	stage.opts.Sink += "/" + stage.name.table
	if o := s.opts.Latest; o != nil && len(o.Key) == 0 && d.has(versionColumn) && !d.goal.Rekeyed && !slices.ContainsFunc(d.primary, reservedColumn) && !d.otherRows() {
		same := *o
		same.Key, stage.opts.Latest = d.primary, &same
	}
	err := s.openSession(ctx, func(ss *session) error {
		if _, err := s.lockSchema(ctx, ss); err != nil {
			return err
		}
		exists, err := ss.dropStages(ctx, t.name, stage.name.table)
		if err == nil && !exists {
			if err = ss.deleteState(ctx, stage.name); err == nil { // the stage may have been dropped by hand
				err = ss.exec(ctx, d.stageDDL(stage))
			}
		}
		if err != nil {
			return err
		}
		return ss.exec(ctx, "COMMIT")
	})
	if err != nil {
		return nil, err
	}
	if err := stage.Open(ctx); err != nil {
		return nil, err
	}
	return stage, d.inheritErased(ctx, stage)
}

// stageDDL copies the columns that fields fill, with their defaults and checks, so that the stage accepts the same rows.
func (d *diagnosis) stageDDL(stage *Sink) string {
	t, o := d.table, stage.opts
	var fed []string
	plan := t.planFor(d.shapes(), false).plan
	for k, c := range plan.columns {
		if plan.mapped[k] || o.Latest != nil && slices.Contains(t.columnNames(o.Latest.Key), c.name) {
			fed = append(fed, c.name)
		}
	}
	var steps []string
	for _, name := range slices.Sorted(maps.Keys(t.others)) {
		if !slices.Contains(fed, name) {
			steps = append(steps, "DROP "+quote(name))
		} else if d.ownsPrimary() && slices.Contains(d.primary, name) {
			steps = append(steps, "ALTER "+quote(name)+" DROP NOT NULL")
		}
	}
	for _, c := range d.retypings() {
		steps = append(steps, "ALTER "+quote(c.column.name)+" TYPE "+c.to+" USING NULL")
	}
	for _, line := range o.definitions(t.metadata) {
		steps = append(steps, "ADD "+line)
	}
	return "CREATE TABLE " + stage.name.sql() + " (LIKE " + t.name.sql() + " INCLUDING DEFAULTS INCLUDING CONSTRAINTS); " + alterSQL(stage.name, steps...)
}

// alterSQL returns a statement for each step, so that they take effect in their order.
func alterSQL(table name, steps ...string) string {
	var script strings.Builder
	for _, step := range steps {
		script.WriteString("ALTER TABLE " + table.sql() + " " + step + "; ")
	}
	return script.String()
}

// ownsPrimary reports whether the primary key is the former key of the sink's rows, and not one of the user's.
func (d *diagnosis) ownsPrimary() bool {
	return !slices.ContainsFunc(d.primary, func(name string) bool {
		return !slices.Contains(d.storedRecordColumns(), name) && name != column.RowIndex && (!d.has(versionColumn) || d.table.others[name].filled)
	})
}

const tablesSQL = `SELECT c.relname FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = $1 AND c.relkind = 'r' AND `

const stagesSQL = tablesSQL + "starts_with(c.relname, $2)"

// dropStages drops the stages of a table except one, and reports whether that exists.
func (s *session) dropStages(ctx context.Context, table name, except string) (exists bool, _ error) {
	rows, err := s.query(ctx, stagesSQL, table.schema, stagePrefix(table))
	for i := 0; i < len(rows) && err == nil; i++ {
		if stage := (name{table.schema, string(rows[i][0])}); stage.table == except {
			exists = true
		} else if err = s.deleteState(ctx, stage); err == nil {
			err = s.exec(ctx, "DROP TABLE IF EXISTS "+stage.sql())
		}
	}
	return exists, err
}

// sideTablesIn returns those tables for claims and the state of keep: latest that the user may change.
func (s *session) sideTablesIn(ctx context.Context, schema string) (found []name, _ error) {
	rows, err := s.query(ctx, tablesSQL+"c.relname = ANY ($2::text[]) AND has_table_privilege(c.oid, 'DELETE')", schema, array([]string{latestTable, deletedTable, carriedTable, claimsTable}))
	for _, r := range rows {
		found = append(found, name{schema, string(r[0])})
	}
	return found, err
}

// deleteState deletes the coverage and the other state of a stage.
func (s *session) deleteState(ctx context.Context, stage name) error {
	sides, err := s.sideTablesIn(ctx, stage.schema)
	for _, side := range append(sides, name{stage.schema, coverageTable}) {
		if err == nil {
			_, err = s.scan(ctx, sql("DELETE FROM "+side.sql()+" WHERE table_name = $1", stage.table))
		}
	}
	return err
}
