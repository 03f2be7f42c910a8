package postgres

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/table/complete"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// NewPositions returns a reader of the server's log position, with which twgd tells through what time a table is complete.
func (c *Config) NewPositions(deps complete.Deps) complete.Positions {
	return &positions{config: c, deps: deps, copied: map[string]string{}}
}

// positions implements complete.Positions. It notes the end of the server's log, and reports that time once the mark has
// passed it.
type positions struct {
	config *Config
	deps   complete.Deps

	points []point           // that the mark has not passed, the oldest first
	copied map[string]string // the tableState.Copy that raw is known to have in full, by table
}

// point says that all commits before a time are before a position in the log.
type point struct {
	time time.Time
	lsn  pgoutput.LSN
}

const (
	// mostPoints limits the points of a stream that lags. The oldest are kept, so that its time still advances.
	mostPoints = 256
	// asyncCommitDelay is how long an asynchronous commit may be visible before it is written. That is three times
	// wal_writer_delay, whose default is 200 ms.
	asyncCommitDelay = time.Second
)

func (p *positions) Close() {}

func (p *positions) Next(ctx context.Context) (out complete.Position, _ error) {
	err := p.config.withDB(ctx, func(db *catalog.DB) error {
		slot, err := db.Slot(ctx, p.config.Slot) // before the mark, which it never passes
		if err != nil {
			return err
		}
		m, err := readMark(ctx, p.deps.State)
		if err != nil {
			return err
		}
		now := point{time: time.Now().Add(-asyncCommitDelay)}
		if now.lsn, err = db.Written(ctx); err != nil {
			return err
		}
		p.points = append(p.points[:min(len(p.points), mostPoints-1)], now)
		if m == nil || m.LSN > now.lsn { // the stream has not started, or this is the log of another server
			return nil
		}
		if slot == nil || slot.Invalid || slot.Confirmed > m.LSN {
			return errors.New("replication slot " + p.config.Slot + " no longer has the changes that raw lacks")
		}
		if out.Held, err = p.heldTables(ctx, db, m); err == nil {
			out.Time, out.Listed = p.pass(m.LSN), true
		}
		return err
	})
	return out, err
}

// pass removes the points up to a position, and returns the latest of their times.
func (p *positions) pass(lsn pgoutput.LSN) (latest time.Time) {
	p.points = slices.DeleteFunc(p.points, func(at point) bool {
		if at.lsn <= lsn {
			latest = at.time
		}
		return at.lsn <= lsn
	})
	return latest
}

// heldTables returns the selected tables for which a mark does not vouch, each with the reason.
func (p *positions) heldTables(ctx context.Context, db *catalog.DB, m *mark) (map[string]string, error) {
	tables, err := p.config.tables(ctx, db)
	if err != nil {
		return nil, err
	}
	held := map[string]string{}
	for i := range tables {
		t := &tables[i]
		state := m.Tables[t.Name]
		switch {
		case state.OID != t.OID || state.Member != t.Member:
			held[t.Name] = "table " + t.Name + " is not being read; see `twgd status`"
		case state.Stale != "":
			held[t.Name] = "rows of table " + t.Name + " have changed without events, so it must be copied again: " + state.Stale
		default:
			copied, err := p.isCopied(ctx, t.Name, &state)
			if err != nil {
				return nil, err
			}
			if !copied {
				held[t.Name] = "table " + t.Name + " is being copied"
			}
		}
	}
	return held, nil
}

// isCopied reports whether raw has the rows that a table's changes build on, and any gap before them.
func (p *positions) isCopied(ctx context.Context, table string, state *tableState) (bool, error) {
	if known, ok := p.copied[table]; ok && known == state.Copy && state.Gap == "" {
		return true, nil
	}
	text, err := p.deps.Cursor(ctx, table)
	if err != nil {
		return false, err
	}
	c, err := parseCursor(text)
	if err != nil || state.needsCopy(c) || state.pendingGap(c) != "" {
		return false, err
	}
	p.copied[table] = state.Copy
	return true, nil
}
