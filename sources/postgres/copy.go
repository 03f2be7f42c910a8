package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/termtext"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/shape"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
)

// snapshot is a table with exactly the commits before point.
type snapshot struct {
	db     *catalog.DB // in the snapshot's transaction
	system wal.System
	point  pgoutput.LSN
	table  catalog.Table
}

var errAltered = errors.New("the table was altered, truncated or unpublished while its snapshot was taken")

// openSnapshot takes a snapshot of a published table. Close it.
func (c *Config) openSnapshot(ctx context.Context, name string) (_ *snapshot, err error) {
	server, err := c.server()
	if err != nil {
		return nil, err
	}
	conn, err := server.replication(ctx)
	if err != nil {
		return nil, err
	}
	s := &snapshot{db: catalog.New(conn)}
	if err := s.begin(ctx, c.Publication, name); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *snapshot) begin(ctx context.Context, publication, name string) (err error) {
	if s.system, err = wal.Identify(ctx, s.db.Conn); err != nil {
		return err
	}
	if s.point, err = wal.BeginSnapshot(ctx, s.db.Conn); err != nil {
		return err
	}
	tables, err := s.db.Tables(ctx, publication, name)
	if err != nil {
		return err
	}
	if len(tables) != 1 || tables[0].Member == "" {
		return errAltered
	}
	s.table = tables[0]
	// This locks the table and its partitions. Unlike LOCK TABLE, it needs privileges only on the published columns.
	if err := s.db.Exec(ctx, s.table.Select()+" LIMIT 0"); err != nil {
		return err
	}
	if rewritten, err := s.db.Rewritten(ctx, &s.table); err != nil || rewritten {
		return cmp.Or(err, errAltered)
	}
	return nil
}

func (s *snapshot) close() { hangUp(s.db.Conn) }

// rows calls f with each published row, which is valid only during the call.
func (s *snapshot) rows(ctx context.Context, f func([]pgoutput.Value) error) error {
	return copyRows(ctx, s.db, s.table.Select(), len(s.table.Relation().Columns), f)
}

func copyRows(ctx context.Context, db *catalog.DB, query string, width int, f func([]pgoutput.Value) error) error {
	_, err := db.Conn.CopyTo(ctx, &rowWriter{width, []pgoutput.Value{}, f}, "COPY ("+query+") TO STDOUT")
	return err
}

// rowWriter receives the output of COPY, which has one row in each message.
type rowWriter struct {
	width int
	row   []pgoutput.Value
	f     func([]pgoutput.Value) error
}

func (w *rowWriter) Write(line []byte) (_ int, err error) {
	if w.row, err = pgoutput.AppendCopied(w.row[:0], line, w.width); err != nil {
		return 0, err
	}
	return len(line), w.f(w.row)
}

// encoder returns the encoder for the columns of a relation. key names the table's key, which the relation
// does not show with REPLICA IDENTITY FULL.
func (c *Config) encoder(ctx context.Context, db *catalog.DB, table string, r *pgoutput.Relation, key []string, embed envelope.Embed) (*envelope.Encoder, error) {
	types, err := db.Types(ctx, r.Columns)
	if err != nil {
		return nil, err
	}
	flagged := !r.Full && slices.ContainsFunc(r.Columns, func(column pgoutput.Column) bool { return column.Key })
	columns := make([]envelope.Column, len(r.Columns))
	for i, column := range r.Columns {
		columns[i] = envelope.Column{Name: column.Name, Key: flagged && column.Key || !flagged && slices.Contains(key, column.Name)}
		if !slices.Contains(c.TextColumns, table+"."+column.Name) {
			columns[i].Type = types[i]
		}
	}
	return envelope.New(ctx, table, columns, embed)
}

// noteShape stores the shape that a table has in the snapshot of its copy.
func (s *session) noteShape(ctx context.Context, snap *snapshot) error {
	empty, err := snap.db.Empty(ctx, snap.table.Leaves())
	state, now := s.mark.Tables[snap.table.Name], shape.Of(&snap.table, empty)
	if err != nil || reflect.DeepEqual(state.Shape, now) {
		return err
	}
	state.Shape = now
	s.mark.Tables[snap.table.Name] = state
	return s.mark.store(ctx, s.deps.Store)
}

// copy sends the rows of a table, after a truncate if its log has earlier ones.
func (s *session) copy(ctx context.Context, name string) error {
	if s.hopeless != nil {
		return s.hopeless
	}
	state, l := s.mark.Tables[name], s.logs[name]
	if state.Automatic { // so that the snapshot does not lock the table while a backlog is read
		now, err := s.db.Position(ctx)
		if err == nil {
			err = s.catchUp(ctx, now)
		}
		if err != nil {
			return err
		}
	}
	s.deps.Log.Info("copying a table, once the running transactions have ended", "table", name)
	snap, err := s.config.openSnapshot(ctx, name)
	if err != nil {
		return err
	}
	defer snap.close()
	if snap.system.ID != s.mark.System || snap.system.Timeline != s.mark.Timeline || snap.table.OID != state.OID || snap.table.Member != state.Member {
		return errAltered
	}
	if state.Automatic {
		if err := s.catchUp(ctx, snap.point); err != nil {
			return err
		}
	}
	if err := s.noteShape(ctx, snap); err != nil {
		return err
	}
	encoder, err := s.config.encoder(ctx, snap.db, name, snap.table.Relation(), snap.table.Key, s.embed)
	if err != nil {
		return err
	}
	commit := envelope.Commit{LSN: snap.point - 1, Time: time.Now().UnixMicro()}
	if l.cursor != (cursor{}) {
		if err := s.outbox.add(ctx, l, encoder, commit, &envelope.Change{Op: 't'}); err != nil {
			return err
		}
	}
	l.gap, l.cursor = state.pendingGap(l.cursor), cursor{OID: state.OID, Copy: state.Copy, Copying: true, LSN: snap.point}
	rows, change := 0, envelope.Change{Op: 'r'}
	err = snap.rows(ctx, func(row []pgoutput.Value) error {
		change.After, rows = row, rows+1
		if err := s.outbox.add(ctx, l, encoder, commit, &change); err != nil || !s.outbox.full() {
			return err
		}
		if len(s.outbox.encoded) > wal.MaxMessage {
			return errTooLarge
		}
		return s.outbox.flush(ctx, 0, false)
	})
	if isUnreadable(err) {
		s.hopeless = driver.Permanent(fmt.Errorf("%w; correct the row or leave its column out of the publication, and run `twgd source copy %s %s -c FILE`", err, s.deps.Stream, termtext.ShellWord(name)))
		return s.hopeless
	} else if err != nil {
		return err
	}
	l.cursor.Copying = false
	s.deps.Log.Info("copied a table", "table", name, "rows", rows)
	return s.outbox.flush(ctx, 0, false)
}
