package postgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
)

// setup is all that Probe and Caveats judge.
type setup struct {
	publication
	slot     *catalog.Slot // nil if there is none
	standbys []string      // see catalog.DB.Standbys
}

func (c *Config) readSetup(ctx context.Context, server server) (s setup, err error) {
	db, err := server.sql(ctx)
	if err != nil {
		return s, err
	}
	defer hangUp(db.Conn)
	if s.slot, err = db.Slot(ctx, c.Slot); err == nil {
		s.publication, err = c.readPublication(ctx, db, nil)
	}
	if err == nil {
		s.standbys, err = db.Standbys(ctx)
	}
	return s, err
}

// Probe implements sources.Config. It reports every missing setting and grant at once, and only reads.
func (c *Config) Probe(ctx context.Context) error {
	server, err := c.server()
	if err != nil {
		return err
	}
	s, err := c.readSetup(ctx, server)
	if err != nil {
		return err
	}
	all := slices.Concat(s.missingSettings(), s.tableProblems(), s.missingGrants(), s.unknownTextColumns())
	if conn, err := server.replication(ctx); err != nil {
		all = append(all, err)
	} else {
		hangUp(conn)
	}
	return setupError(all)
}

var _ sources.Resumable = (*Config)(nil)

// ProbePosition implements sources.Resumable. A stream that was asked to copy all tables needs no position.
func (c *Config) ProbePosition(ctx context.Context, store sources.Store) error {
	// The requests are read first, because a node deletes one only after it has replaced the slot and the mark.
	if _, requested, err := readRequests(ctx, store); err != nil || slices.Contains(requested, allTables) {
		return err
	}
	// Before the first mark, a node may be creating the publication and the slot.
	if m, err := readMark(ctx, store); err != nil || m == nil {
		return err
	}
	server, err := c.server()
	if err != nil {
		return err
	}
	db, err := server.sql(ctx)
	if err != nil {
		return err
	}
	defer hangUp(db.Conn)
	conn, err := server.replication(ctx)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	f, m, err := c.observe(ctx, db, conn, store)
	if err != nil || m == nil {
		return err
	}
	if _, lost := m.resume(f, nil); lost != "" {
		return positionLost("STREAM", lost)
	}
	return nil
}

// setupError returns nil if there are no problems.
func setupError(problems []error) error {
	if len(problems) == 0 {
		return nil
	}
	var e sources.SetupError
	for _, problem := range problems {
		e.Steps = append(e.Steps, strings.Join(strings.Fields(problem.Error()), " "))
	}
	return &e
}

func (s *setup) missingSettings() (all []error) {
	if s.server.WALLevel != "logical" {
		all = append(all, walLevelError(s.server))
	}
	if err := standbyProblem(s.server.StandbyNames, s.standbys); err != nil {
		all = append(all, err)
	}
	switch {
	case s.slot == nil && s.server.FreeSlots < 1:
		all = append(all, errors.New("no replication slot is free; raise max_replication_slots"))
	case s.slot == nil:
	case !s.slot.Usable:
		all = append(all, s.config.foreignSlot())
	case s.slot.Invalid:
		all = append(all, fmt.Errorf("the server has invalidated replication slot %s; `twgd source copy STREAM -c FILE` records a gap and copies all tables again", s.config.Slot))
	}
	return all
}

func (s *setup) tableProblems() (all []error) {
	if err := s.empty(); err != nil {
		return []error{err}
	}
	problems := s.problems()
	for _, name := range slices.Sorted(maps.Keys(problems)) {
		all = append(all, problems[name])
	}
	return all
}

// selectsColumn reports whether a selected table has a column that matches an entry.
func (s *setup) selectsColumn(entry string) bool {
	return slices.ContainsFunc(s.selected, func(t catalog.Table) bool {
		return slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return matches(entry, t.Name+"."+c.Name) })
	})
}

// selectsPartitioned reports whether a selected table is partitioned and matches an entry.
func (s *setup) selectsPartitioned(entry string) bool {
	return slices.ContainsFunc(s.selected, func(t catalog.Table) bool { return t.Partitioned && matches(entry, t.Name) })
}

func (s *setup) missingGrants() (all []error) {
	var grants []string
	for i := range s.selected {
		t := &s.selected[i]
		if grant := fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s", t.Schema, s.server.User); !t.Usable && !slices.Contains(grants, grant) {
			grants = append(grants, grant)
		}
		if slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return c.Published && !c.Readable }) {
			grants = append(grants, fmt.Sprintf("GRANT SELECT ON %s TO %s", t.SQL, s.server.User))
		}
		if grant := fmt.Sprintf("ALTER ROLE %s BYPASSRLS", s.server.User); t.RowSecurity && !slices.Contains(grants, grant) {
			grants = append(grants, grant)
		}
	}
	if len(grants) > 0 {
		all = append(all, fmt.Errorf("the user cannot copy the tables; run %s", strings.Join(grants, "; ")))
	}
	if problems := s.problems(); len(s.forbidden(problems)) > 0 {
		unpublished := slices.DeleteFunc(slices.Clone(s.selected), func(t catalog.Table) bool { return t.Member != "" || problems[t.Name] != nil })
		all = append(all, s.ownerError(unpublished...))
	}
	return all
}

func (s *setup) unknownTextColumns() (all []error) {
	for _, name := range s.config.TextColumns {
		if !slices.ContainsFunc(s.selected, func(t catalog.Table) bool {
			return slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return t.Name+"."+c.Name == name })
		}) {
			all = append(all, fmt.Errorf("text_columns: the tables have no column %s", name))
		}
	}
	return all
}

// Caveats implements sources.Inspectable.
func (c *Config) Caveats(ctx context.Context) ([]string, error) {
	server, err := c.server()
	if err != nil {
		return nil, err
	}
	s, err := c.readSetup(ctx, server)
	if err != nil {
		return nil, err
	}
	return s.caveats(), nil
}

func (s *setup) caveats() (all []string) {
	if s.server.UnlimitedWAL {
		all = append(all, "max_slot_wal_keep_size is not set, so the slot can fill the server's disk while twgd is stopped")
	}
	if parseStandbyList(s.server.StandbyNames).matchesStream() {
		all = append(all, wildcardWarning)
	}
	if s.server.InsertsApart {
		all = append(all, "pg_current_wal_insert_lsn() is far from pg_current_wal_lsn() on this server, so twgd uses the latter; keep synchronous_commit on while tables are copied")
	}
	if text := s.omission(); text != "" {
		all = append(all, text)
	}
	if s.slot != nil && s.version >= 17 && !s.slot.Failover {
		all = append(all, fmt.Sprintf("replication slot %s was created without FAILOVER, so a promoted standby will not have it", s.config.Slot))
	}
	var keyless, omitted, partial []string
	for i := range s.selected {
		t := &s.selected[i]
		if len(t.Key) == 0 {
			keyless = append(keyless, t.Name)
		}
		for _, name := range s.unsent(t) {
			omitted = append(omitted, t.Name+"."+name)
		}
		if t.Toasted && !t.Full {
			partial = append(partial, t.Name)
		}
	}
	note := func(names []string, text string) {
		if len(names) > 0 {
			all = append(all, text+": "+strings.Join(names, ", "))
		}
	}
	note(slices.DeleteFunc(slices.Clone(s.config.ExcludeColumns), s.selectsColumn), "these entries of exclude_columns match no column")
	note(slices.DeleteFunc(slices.Clone(s.config.IncludeColumns), s.selectsColumn), "these entries of include_columns match no column")
	note(slices.DeleteFunc(slices.Clone(s.config.KeepExpired), s.selectsPartitioned), "these entries of keep_expired match no partitioned table")
	note(keyless, "records of tables without a primary key have no key, so keep: latest needs key and key_from: value")
	note(omitted, "the server does not publish these generated columns")
	note(partial, "without REPLICA IDENTITY FULL, updates omit large values that they do not change, also if they change the key; "+
		"keep: latest fills these in, and other sinks list them in _unchanged")
	return all
}
