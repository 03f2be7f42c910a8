package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
)

// publishWithin bounds the wait for a table's lock. It exceeds the default deadlock_timeout, after which autovacuum yields.
const publishWithin = 1500 * time.Millisecond

// unpublishedError stops a table until another attempt to publish it succeeds.
type unpublishedError struct{ error }

func isUnpublished(err error) bool { return errors.As(err, new(unpublishedError)) }

// publish adds the session's tables to the publication, and returns it. If one of the
// session's tables cannot be read, it stops that table and ends the session.
// continued is the mark whose departed tables must be drained, or nil. A table that is new to it is left for the next
// session, because the changes of a table that is dropped before a mark has it cannot be read.
func (s *session) publish(ctx context.Context, excluded exclusions, continued *mark) (*publication, error) {
	for {
		p, err := s.config.readPublication(ctx, s.db, excluded)
		missing := func(t catalog.Table) bool {
			return t.Member == "" && s.logs[t.Name] != nil && !p.departed.has(t.Name) && (continued == nil || continued.knows(t))
		}
		if err == nil {
			p.findDepartures(continued)
			err = p.empty()
		}
		if err != nil {
			return nil, err
		}
		if s.stopTables(p.stoppedLogs()) {
			return nil, driver.ErrReopen
		}
		if p.options == nil {
			if err := s.db.Exec(ctx, p.statement()); err != nil {
				return nil, fmt.Errorf("%s: %w", p.statement(), err)
			}
			continue
		}
		if !slices.ContainsFunc(p.tables, missing) {
			if text := p.omission(); text != "" {
				s.deps.Log.Warn("some changes are not published", "cause", text)
			}
			return &p, nil
		}
		for _, t := range p.tables {
			if !missing(t) {
				continue
			}
			err := s.addTable(ctx, s.db, &p, t)
			// With copy: false, a table that missed the first start would be copied.
			if isUnpublished(err) && (s.mark != nil || s.config.Copy) {
				s.stopTables(map[string]error{t.Name: err})
			}
			if err != nil {
				return nil, err
			}
		}
	}
}

// addTable publishes one table, so that it holds no other table's lock while it waits.
func (o *origin) addTable(ctx context.Context, db *catalog.DB, p *publication, t catalog.Table) error {
	err := db.Exec(ctx, fmt.Sprintf("SET LOCAL lock_timeout = %d; %s", publishWithin.Milliseconds(), p.statement(t)))
	switch {
	case code(err) == lockNotAvailable:
		return unpublishedError{fmt.Errorf("table %s is published once another session releases its lock, such as that of VACUUM or CREATE INDEX; see pg_locks", t.Name)}
	case code(err) != "":
		return unpublishedError{fmt.Errorf("%s: %w", p.statement(t), err)}
	case err == nil:
		o.deps.Log.Info("published a table", "table", t.Name)
	}
	return err
}

// publishAgain repeats a failed addTable, while the session reads the other tables.
func (o *origin) publishAgain(ctx context.Context, name string) error {
	return o.config.withDB(ctx, func(db *catalog.DB) error {
		p, err := o.config.readPublication(ctx, db, nil)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(p.tables, func(t catalog.Table) bool { return t.Name == name && t.Member == "" }); i >= 0 && p.options != nil {
			return o.addTable(ctx, db, &p, p.tables[i])
		}
		return nil
	})
}
