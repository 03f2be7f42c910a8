package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// auditPosition implements sources.TablePosition. Its snapshot has exactly the commits before point.
type auditPosition struct {
	config *Config
	store  sources.Store
	point  pgoutput.LSN
	tables map[string]*catalog.Table

	peeked  bool
	last    map[uint32]catalog.Change // of each table between the slot and point; nil if unknown
	peekErr error
	stalled bool // raw has made no progress for auditPatience

	unreadSince time.Time // zero while a node is reading the slot
}

// reconnectTime is how long a slot may be inactive while a node is running. A node reconnects when a table changes.
const reconnectTime = 3 * time.Second

func (p *auditPosition) String() string { return p.point.String() }

// Includes implements sources.TablePosition.
func (p *auditPosition) Includes(r *sources.Record) bool {
	commit, _ := envelope.LSN(r.Value)
	return commit < p.point
}

// Copying implements tablecopy.Cursors.
func (p *auditPosition) Copying(text string) bool {
	c, _ := parseCursor(text) // Await reports an error
	return c.Copying
}

// auditProgress is the state of the stream.
type auditProgress struct {
	mark   pgoutput.LSN
	cursor cursor
	read   bool // a node is reading the slot
}

// Await implements sources.TablePosition.
func (p *auditPosition) Await(ctx context.Context, topic string, cursor func() (string, error)) error {
	server, err := p.config.server()
	if err != nil {
		return err
	}
	db, err := server.sql(ctx)
	if err != nil {
		return err
	}
	defer hangUp(db.Conn)
	var before auditProgress
	for moved := time.Now(); ; {
		now, settled, err := p.check(ctx, db, p.tables[topic], cursor)
		if settled || err != nil {
			return err
		}
		if now != before {
			before, moved = now, time.Now()
		}
		if now.read {
			p.unreadSince = time.Time{}
		} else if p.unreadSince.IsZero() {
			p.unreadSince = time.Now()
		}
		switch p.stalled = p.stalled || time.Since(moved) > auditPatience; {
		case !now.read && time.Since(p.unreadSince) < reconnectTime:
		case !now.read && p.peekErr != nil:
			return fmt.Errorf("it differs, no node is reading the source, and whether raw is behind is unknown: %w", p.peekErr)
		case !now.read:
			return errors.New("raw is behind the source, and no node is reading it; start one, or run `twgd run --once` while the table is idle")
		case p.stalled:
			return fmt.Errorf("raw is behind the source, and has not advanced for %v; see `twgd status`", auditPatience)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// check reports whether raw has all of a table's changes before the position, or has lost them.
func (p *auditPosition) check(ctx context.Context, db *catalog.DB, t *catalog.Table, readCursor func() (string, error)) (now auditProgress, settled bool, err error) {
	slot, err := db.Slot(ctx, p.config.Slot) // before the mark, which it never passes
	if err != nil {
		return now, false, err
	}
	m, err := readMark(ctx, p.store)
	if now.read = slot != nil && slot.PID != 0; err != nil || m == nil {
		return now, false, err
	}
	if slot == nil || slot.Invalid || slot.Confirmed > m.LSN {
		return now, true, nil
	}
	text, err := readCursor()
	if err == nil {
		now.cursor, err = parseCursor(text)
	}
	state := m.Tables[t.Name]
	if now.mark = m.LSN; err != nil || state.OID != t.OID || state.Member != t.Member || state.needsCopy(now.cursor) {
		return now, false, err
	}
	if m.LSN >= p.point {
		return now, true, nil
	}
	if !p.peeked {
		p.peeked = true
		p.last, p.peekErr = db.LastChanges(ctx, p.config.Slot, p.config.Publication, p.point)
	}
	last, changed := p.last[t.OID]
	return now, p.peekErr == nil && (!changed || now.cursor.covers(last.Commit, last.Number)), nil
}
