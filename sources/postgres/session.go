package postgres

import (
	"context"
	"crypto/rand"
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
	began  pgoutput.LSN    // a position before tables was read
	// inspected is a position after the statements that tables shows, and before the planner has looked for empty partitions.
	inspected pgoutput.LSN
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
	return s.follow(ctx)
}

func (s *session) cursors() map[string]cursor {
	cursors := map[string]cursor{}
	for name, l := range s.logs {
		cursors[name] = l.cursor
	}
	return cursors
}

// prepare verifies that the server continues raw, creates the publication and the slot if the stream starts or
// restarts, and stores the mark that the session works by.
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
	horizon, err := s.db.Horizon(ctx)
	if err != nil {
		return err
	}
	if s.began, err = s.db.Position(ctx); err != nil {
		return err
	}
	published, err := s.publish(ctx, next.Excluded)
	if err != nil {
		return err
	}
	s.tables, next.Publication, next.Excluded = published.tables, published.options.OID, next.Excluded.with(published.selected)
	if first || restart {
		if next.LSN, err = s.createSlot(ctx, f.slot, restart); err != nil {
			return err
		}
	}
	if s.inspected, err = s.db.Position(ctx); err != nil {
		return err
	}
	next.System, next.Database, next.Timeline = f.system.ID, f.database, f.system.Timeline
	token, uncopied := rand.Text()[:12], first && !restart && !s.config.Copy
	if uncopied {
		next.declineCopies(published, token)
	}
	next.trackStopped(published, cursors, token, restart)
	if err := s.define(ctx, next.Tables); err != nil {
		return err
	}
	p := planner{definitions: s.definitions, cursors: cursors, requested: requested, token: token, recopy: s.config.Recopy, witness: witness, sighted: s.sighted, patient: !s.deps.Once}
	if next.Tables = p.plan(next.Tables, s.tables); witness.Err() != nil {
		return witness.Err()
	}
	if !p.postponed {
		next.Horizon = horizon
	}
	for name, t := range next.Tables {
		if uncopied {
			t.Uncopied = true
		}
		if lost != "" {
			t.Gap = lost
		}
		if next.Tables[name] = t; t.Stale != "" && t.Automatic && t.startsCopy(cursors[name]) {
			s.deps.Log.Info("a table is copied again, because its rows may have changed without events", "table", name, "cause", t.Stale)
		} else if t.Stale != "" && !t.Automatic {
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
	if err := s.reportSlotWait(ctx); err != nil {
		return 0, err
	}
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
		clear(s.hopeless)
	}
	return nil
}
