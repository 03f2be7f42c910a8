//go:build linux && e2e

package chaos

import (
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// The migrations use columns that the journal does not know, so the checker compares those only with the source.
// %[1]s is the table, and %[2]s a new column. Each can be repeated after a lost reply.
const (
	// replaceColumn needs no copy. It drops the column before the last, renames the last, and adds one with a default.
	replaceColumn = `DO $$ DECLARE c text; BEGIN
		FOR c IN SELECT attname FROM pg_attribute WHERE attrelid = '%[1]s'::regclass AND attname ~ '^migrated_' AND attname <> '%[2]s' LOOP
			EXECUTE 'ALTER TABLE %[1]s ' || CASE WHEN c ~ '_old$' THEN 'DROP ' || c ELSE 'RENAME ' || c || ' TO ' || c || '_old' END;
		END LOOP;
		ALTER TABLE %[1]s ADD IF NOT EXISTS %[2]s bigint DEFAULT 7;
	END $$`
	retypeColumn = `ALTER TABLE %[1]s ALTER %[2]s TYPE text USING coalesce(%[2]s, 0) || '/' || id`
)

// migrating gives a Postgres source the options that init writes.
func (src source) migrating() source {
	options := src.config["postgres"].(object)
	options["migrations"], options["copy_mode"] = "follow", "replace"
	return src
}

// migrate alters the source's table twice, and waits each time until the Postgres replica has followed. The second
// migration causes a copy.
func (f *fault) migrate() {
	st := f.beginCopy()
	if st == nil {
		return
	}
	column := fmt.Sprintf("migrated_%08x", f.dice.Uint32())
	for _, step := range []struct{ sql, result string }{{replaceColumn, "bigint"}, {retypeColumn, "text"}} {
		done := fmt.Sprintf("SELECT FROM pg_attribute WHERE attrelid = to_regclass('%s') AND attname = '%s' AND atttypid = '%s'::regtype", st.Name, column, step.result)
		for !f.returnsRows(f.bed.sourceDSN, done) && sleep(f.ctx, time.Second) {
			f.returnsRows(f.bed.sourceDSN, fmt.Sprintf(step.sql, st.Name, column))
		}
		for !f.returnsRows(f.bed.dsn, done) && sleep(f.ctx, time.Second) {
		}
	}
	f.endCopy(st, "migrations")
}

// returnsRows runs a statement, and logs its error.
func (s *soak) returnsRows(dsn, sql string) bool {
	conn, err := pgx.Connect(s.ctx, dsn)
	if err != nil {
		return false
	}
	defer conn.Close(s.ctx)
	result, err := conn.Exec(s.ctx, sql)
	if err != nil {
		s.journal.logf("a statement failed: %v", err)
	}
	return result.RowsAffected() > 0
}
