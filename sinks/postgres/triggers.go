package postgres

import (
	"context"
	"fmt"
)

// A replica that was created from a dump of the source's schema has the application's triggers, such as one that sets
// updated_at. PostgreSQL's own replication fires only those with ENABLE ALWAYS, but twgd is an ordinary client.

// changingTriggersSQL selects the BEFORE triggers for each inserted or updated row that PostgreSQL's replication would
// not fire: their names, and the actions that disable or accept them.
const changingTriggersSQL = `SELECT string_agg(name, ', '), string_agg('DISABLE TRIGGER ' || name, ', '), string_agg('ENABLE ALWAYS TRIGGER ' || name, ', ')
FROM (SELECT quote_ident(tgname) AS name FROM pg_catalog.pg_trigger WHERE tgrelid = $1::regclass AND NOT tgisinternal
  AND tgenabled = 'O' AND tgtype & 3 = 3 AND tgtype & 20 > 0 ORDER BY 1) found HAVING count(*) > 0`

// checkTriggers refuses to begin a mirror of a source's table whose triggers could change the rows. For other replicas,
// and for one that is already being written, it only warns.
func (s *Sink) checkTriggers(ctx context.Context, ss *session, t *table) error {
	rows, err := ss.query(ctx, changingTriggersSQL, t.name.sql())
	if err != nil || len(rows) == 0 {
		return err
	}
	reason := fmt.Sprintf("table %[1]s has triggers that can change replicated values (%[2]s); to keep the source's values, run `ALTER TABLE %[3]s %[4]s`; "+
		"if they are meant to fire, run `ALTER TABLE %[3]s %[5]s`", t.name, rows[0][0], t.name.sql(), rows[0][1], rows[0][2])
	written, err := s.hasWritten(ctx, ss, t)
	if err != nil {
		return err
	}
	if s.opts.sourceTypes && !written {
		return s.blocks("%s", reason)
	}
	s.opts.Log.Warn("a replica may differ from its source", "reason", reason)
	return nil
}
