package postgres

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"
)

// A replica that was created from a dump of the source's schema has the application's triggers, such as one that sets
// updated_at. PostgreSQL's own replication fires only those with ENABLE ALWAYS, but twgd is an ordinary client.

// ordinaryTriggersSQL finds the table, or else the first of its partitions, with triggers that PostgreSQL's replication
// would not fire. It selects that name, the triggers, and the actions that disable or accept them. Unless $2 is true,
// only BEFORE triggers for each inserted or updated row count. It locks no table.
const ordinaryTriggersSQL = `WITH RECURSIVE tree (oid, depth) AS (SELECT to_regclass($1)::oid, 0
  UNION ALL SELECT inhrelid, depth + 1 FROM pg_catalog.pg_inherits JOIN tree ON inhparent = tree.oid)
SELECT (pg_identify_object('pg_class'::regclass, tgrelid, 0)).identity, string_agg(name, ', ' ORDER BY name),
  string_agg('DISABLE TRIGGER ' || name, ', ' ORDER BY name), string_agg('ENABLE ALWAYS TRIGGER ' || name, ', ' ORDER BY name)
FROM tree JOIN pg_catalog.pg_trigger ON tgrelid = tree.oid, quote_ident(tgname) name
WHERE NOT tgisinternal AND tgenabled = 'O' AND ($2::boolean OR tgtype & 3 = 3 AND tgtype & 20 > 0)
GROUP BY depth, tgrelid ORDER BY depth, tgrelid LIMIT 1`

// triggerCheckEvery is how often commits look for new triggers.
const triggerCheckEvery = 10 * time.Second

// triggerWatch limits the checks of one table, and the warnings about it.
type triggerWatch struct {
	mu      sync.Mutex
	checked time.Time
	found   string
}

func (w *triggerWatch) due() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.checked) >= triggerCheckEvery
}

// note stores the result of a check, and reports whether it differs from the last one.
func (w *triggerWatch) note(found string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	differs := found != w.found
	w.checked = time.Now()
	w.found = found
	return differs
}

// checkTriggers refuses to begin a mirror of a source's table whose triggers could change rows. For other replicas,
// and for one that is already being written, it only warns.
func (s *Sink) checkTriggers(ctx context.Context, ss *session, t *table) error {
	rows, err := ss.query(ctx, ordinaryTriggersSQL, t.name.sql(), strconv.FormatBool(s.opts.sourceTypes))
	if err != nil {
		return err
	}
	if len(rows) == 0 {
		s.triggers.note("")
		return nil
	}
	reason := fmt.Sprintf("table %[1]s has triggers that can change replicated values (%[2]s); to keep the source's values, run `ALTER TABLE %[1]s %[3]s`; "+
		"if they are meant to fire, run `ALTER TABLE %[1]s %[4]s`", rows[0][0], rows[0][1], rows[0][2], rows[0][3])
	written, err := s.hasWritten(ctx, ss, t)
	if err != nil {
		return err
	}
	if s.opts.sourceTypes && !written {
		return s.blocks("%s", reason)
	}
	if s.triggers.note(reason) {
		s.opts.Log.Warn("a replica may differ from its source", "reason", reason)
	}
	return nil
}
