package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
)

// session reads all tables, from the cursors of their readers until the first error.
type session struct {
	*origin
	logs   map[string]*tableLog
	outbox outbox

	// These are set by connect and prepare.
	db     *catalog.DB
	conn   *pgconn.PgConn // for replication
	mark   *mark
	tables []catalog.Table // those in the mark
}

func newSession(o *origin, readers []*reader) *session {
	s := &session{origin: o, logs: map[string]*tableLog{}}
	for _, r := range readers {
		l := &tableLog{reader: r, cursor: r.start, sent: r.start}
		s.logs[r.table], s.outbox.logs = l, append(s.outbox.logs, l)
	}
	return s
}

// run never returns nil.
func (s *session) run(ctx context.Context) (err error) {
	for err == nil {
		err = s.round(ctx)
	}
	return err
}

// round copies the tables that need it, or else follows the changes. A copy can take hours, so the next round checks
// the server again.
func (s *session) round(ctx context.Context) (err error) {
	if s.db, err = s.server.sql(ctx); err != nil {
		return err
	}
	defer hangUp(s.db.Conn)
	if s.conn, err = s.server.replication(ctx); err != nil {
		return err
	}
	defer hangUp(s.conn)
	if err := s.prepare(ctx); err != nil {
		return err
	}
	due := slices.DeleteFunc(slices.Clone(s.tables), func(t catalog.Table) bool {
		state := s.mark.Tables[t.Name]
		return !state.needsCopy(s.logs[t.Name].cursor)
	})
	if len(due) == 0 {
		return s.follow(ctx, s.conn, 0)
	}
	hangUp(s.conn)
	s.copying.Store(true)
	defer s.copying.Store(false)
	for _, t := range due {
		if err := s.copy(ctx, t.Name); err != nil {
			return fmt.Errorf("copying %s: %w", t.Name, err)
		}
	}
	return nil
}

func (s *session) cursors() map[string]cursor {
	cursors := map[string]cursor{}
	for name, l := range s.logs {
		cursors[name] = l.cursor
	}
	return cursors
}

// prepare verifies that the server continues raw, creates the publication and the slot if the stream starts or
// restarts, and stores the mark that the round works by.
func (s *session) prepare(ctx context.Context) error {
	f, err := s.inspect(ctx)
	if err != nil {
		return err
	}
	requests, requested, err := readRequests(ctx, s.deps.Store)
	if err != nil {
		return err
	}
	cursors := s.cursors()
	first := s.mark == nil && !slices.ContainsFunc(s.outbox.logs, func(l *tableLog) bool { return l.cursor != cursor{} })
	restart := slices.Contains(requested, allTables)
	next, lost := mark{Reader: rand.Text()[:12]}, ""
	switch {
	case s.mark != nil:
		next = *s.mark
		next.LSN, lost = s.mark.resume(f, cursors)
	case !first:
		lost = "raw has records, but its folder _source has lost the source's position"
	case f.slot != nil && !restart && (f.slot.Invalid || f.publication == 0):
		return s.lost("the replication slot is invalid, or older than the publication")
	}
	if lost != "" && !restart {
		return s.lost(lost)
	}
	if next.Timeline != f.system.Timeline {
		next.Horizon = 0 // a promoted server may reuse transaction ids
	}
	witness := s.db.Witness(ctx, next.Horizon)
	if next.Horizon, err = s.db.Horizon(ctx); err != nil {
		return err
	}
	if s.tables, next.Publication, err = s.publish(ctx); err != nil {
		return err
	}
	if first || restart {
		if next.LSN, err = s.createSlot(ctx, f.slot, restart); err != nil {
			return err
		}
	}
	next.System, next.Database, next.Timeline = f.system.ID, f.database, f.system.Timeline
	p := planner{cursors: cursors, requested: requested, token: rand.Text()[:12], recopy: s.config.Recopy, witness: witness, sighted: s.sighted}
	if next.Tables = p.plan(next.Tables, s.tables); witness.Err() != nil {
		return witness.Err()
	}
	for name, t := range next.Tables {
		if first && !restart && !s.config.Copy {
			t.Uncopied = true
		}
		if lost != "" {
			t.Gap = lost
		}
		if next.Tables[name] = t; t.Stale != "" && t.Automatic {
			s.deps.Log.Info("a table is copied again, because its rows may have changed without events", "table", name, "cause", t.Stale)
		} else if t.Stale != "" {
			s.deps.Log.Warn("rows of a table may have changed without events", "table", name, "cause", t.Stale,
				"remedy", fmt.Sprintf("twgd source copy %s %s -c FILE", s.deps.Stream, termtext.ShellWord(name)))
		}
	}
	s.tables = slices.DeleteFunc(s.tables, func(t catalog.Table) bool { return s.logs[t.Name] == nil })
	return s.adopt(ctx, &next, requests)
}

// inspect reads the state of the server and the mark, and checks that the session can have the slot.
func (s *session) inspect(ctx context.Context) (f found, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogWithin)
	defer cancel()
	if f, s.mark, err = s.config.observe(ctx, s.db, s.conn, s.deps.Store); err != nil || f.slot == nil {
		return f, err
	}
	return f, s.checkFree(ctx, f.slot)
}

// observe reads the slot and then the mark, so that a slot which has only followed marks is not after the one that
// it returns. conn is a replication connection.
func (c *Config) observe(ctx context.Context, db *catalog.DB, conn *pgconn.PgConn, store sources.Store) (f found, m *mark, err error) {
	server, err := db.Server(ctx)
	if err != nil {
		return f, nil, err
	}
	if server.WALLevel != "logical" {
		return f, nil, driver.Permanent(walLevelError(server))
	}
	publication, err := db.Publication(ctx, c.Publication)
	if f.database = server.DatabaseOID; publication != nil {
		f.publication = publication.OID
	}
	if err == nil {
		f.slot, err = db.Slot(ctx, c.Slot)
	}
	if err == nil {
		m, err = readMark(ctx, store)
	}
	if err == nil {
		f.system, err = wal.Identify(ctx, conn)
	}
	if err == nil && m != nil && f.system.Timeline > m.Timeline {
		f.switches, err = wal.History(ctx, conn, f.system.Timeline)
	}
	return f, m, err
}

// checkFree returns an error if the session cannot have an existing slot. In a cluster, it ends the connection of the
// stream's previous owner, which may be suspended or cut off.
func (s *session) checkFree(ctx context.Context, slot *catalog.Slot) error {
	switch {
	case !slot.Usable:
		return driver.Permanent(s.config.foreignSlot())
	case slot.PID == 0:
		return nil
	case s.mark == nil || slot.Client != s.mark.client():
		return driver.Blocked(fmt.Errorf("replication slot %s is in use by process %d (%q); each stream needs its own slot", s.config.Slot, slot.PID, slot.Client))
	case s.deps.Leases != nil:
		if err := s.db.Exec(ctx, fmt.Sprintf("SELECT pg_terminate_backend(%d)", slot.PID)); err != nil {
			return err
		}
	}
	return fmt.Errorf("waiting for the stream's previous connection to release replication slot %s", s.config.Slot)
}

// client returns the application_name of the connection that uses the slot.
func (m *mark) client() string { return "twgd " + m.Reader }

// publish adds the configured tables to the publication, and returns them with its OID.
func (s *session) publish(ctx context.Context) ([]catalog.Table, uint32, error) {
	for changed := false; ; changed = true {
		p, err := s.config.readPublication(ctx, s.db)
		if err != nil {
			return nil, 0, err
		}
		if err := setupError(p.problems()); err != nil {
			return nil, 0, driver.Permanent(err)
		}
		statement := p.statement()
		if statement == "" {
			if text := p.omission(); text != "" {
				s.deps.Log.Warn("some changes are not published", "cause", text)
			}
			return p.tables, p.options.OID, nil
		} else if changed {
			return nil, 0, errors.New("the publication does not list the tables that were added to it")
		}
		if err := s.db.Exec(ctx, statement); err != nil {
			return nil, 0, fmt.Errorf("%s: %w", statement, err)
		}
		s.deps.Log.Info("published tables", "statement", statement)
	}
}

// createSlot returns the position of a new slot. An existing one is used unless replace is set.
func (s *session) createSlot(ctx context.Context, existing *catalog.Slot, replace bool) (position pgoutput.LSN, err error) {
	if existing != nil && !replace {
		return existing.Confirmed, nil
	}
	if existing != nil {
		if err := wal.DropSlot(ctx, s.conn, s.config.Slot); err != nil {
			return 0, err
		}
	}
	s.deps.Log.Info("creating the replication slot, which waits for running transactions to end", "slot", s.config.Slot)
	return wal.CreateSlot(ctx, s.conn, s.config.Slot, s.db.Version >= 17)
}

// adopt makes next the session's mark, and deletes the requests that it includes.
func (s *session) adopt(ctx context.Context, next *mark, requests []string) error {
	if s.mark == nil || !reflect.DeepEqual(s.mark, next) {
		if err := next.store(ctx, s.deps.Store); err != nil {
			return err
		}
	}
	s.mark, s.sighted = next, sighting{}
	for _, name := range requests {
		if err := s.deps.Store.Delete(ctx, name); err != nil {
			return err
		}
		s.hopeless = nil
	}
	return nil
}
