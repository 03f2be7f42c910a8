package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/envelope"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
	"github.com/stream-arrow/twgd/sources/postgres/internal/shape"
	"github.com/stream-arrow/twgd/sources/postgres/internal/tablescan"
	"github.com/stream-arrow/twgd/sources/postgres/internal/wal"
)

var _ sources.TableSource = (*Config)(nil)

// auditPatience bounds each wait of an audit: for running transactions, for a lock, and for raw to make progress.
const auditPatience = 2 * time.Minute

// inspect calls f with the captured tables and the mark, which is empty before the stream's first start.
func (c *Config) inspect(ctx context.Context, store sources.Store, f func(*catalog.DB, []catalog.Table, *mark) error) error {
	server, err := c.server()
	if err != nil {
		return err
	}
	db, err := server.sql(ctx)
	if err != nil {
		return err
	}
	defer hangUp(db.Conn)
	tables, err := c.tables(ctx, db)
	if err != nil {
		return err
	}
	m, err := readMark(ctx, store)
	if err != nil {
		return err
	}
	return f(db, tables, cmp.Or(m, &mark{}))
}

func (c *Config) scan(ctx context.Context, db *catalog.DB, t *catalog.Table) (*tablescan.Scan, error) {
	return tablescan.New(ctx, db, t, func(column string) bool { return slices.Contains(c.TextColumns, t.Name+"."+column) })
}

// CapturedTables implements sources.TableSource. A listed table that does not exist has no columns.
func (c *Config) CapturedTables(ctx context.Context, store sources.Store) (out []sources.Table, err error) {
	err = c.inspect(ctx, store, func(db *catalog.DB, tables []catalog.Table, m *mark) error {
		for i := range tables {
			scan, err := c.scan(ctx, db, &tables[i])
			if err != nil {
				return err
			}
			scan.Uncopied = m.Tables[scan.Topic].Uncopied
			scan.KeepsExpired = tables[i].KeepsExpired
			scan.Generated = (&publication{config: c}).unsent(&tables[i])
			if scan.Unique, err = db.UniqueKeys(ctx, &tables[i]); err != nil {
				return err
			}
			out = append(out, scan.Table)
		}
		return nil
	})
	for _, name := range exactNames(c.Tables) {
		if !slices.ContainsFunc(out, func(t sources.Table) bool { return t.Topic == name }) {
			out = append(out, sources.Table{Topic: name})
		}
	}
	return out, err
}

// StaleTables implements sources.TableSource. It also finds the changes that no node has seen yet.
func (c *Config) StaleTables(ctx context.Context, store sources.Store) (out []string, err error) {
	err = c.inspect(ctx, store, func(db *catalog.DB, tables []catalog.Table, m *mark) error {
		p, err := c.review(ctx, db, tables, m.Excluded)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(p.stopped)) {
			out = append(out, fmt.Sprintf("a table is not read: %v", p.stopped[name]))
		}
		witness := db.Witness(ctx, m.Horizon)
		for _, name := range slices.Sorted(maps.Keys(m.Tables)) {
			state := m.Tables[name]
			i := slices.IndexFunc(tables, func(t catalog.Table) bool { return t.OID == state.OID && t.Member == state.Member })
			if i < 0 {
				continue
			}
			why := state.Stale
			if why == "" {
				_, why = state.Shape.Next(&tables[i], witness, shape.Sighting{})
			}
			if why == "" && tables[i].Unlogged {
				why = "a partition is unlogged"
			} else if why != "" && c.Recopy && state.mayRecopy(&tables[i]) {
				why += ", and the copy that a running node makes after that is not complete"
			}
			if why != "" {
				out = append(out, fmt.Sprintf("rows of table %s may have changed without events: %s", name, why))
			}
		}
		return witness.Err()
	})
	return out, err
}

// ReadTables implements sources.TableSource with the snapshot of a temporary slot.
func (c *Config) ReadTables(ctx context.Context, store sources.Store, reads []sources.TableRead) (sources.TablePosition, error) {
	server, err := c.server()
	if err != nil {
		return nil, err
	}
	conn, err := server.replication(ctx)
	if err != nil {
		return nil, err
	}
	defer hangUp(conn)
	db, at := catalog.New(conn), &auditPosition{config: c, store: store, tables: map[string]*catalog.Table{}}
	err = server.yielding(ctx, conn.PID(), func(ctx context.Context) error { return c.readTables(ctx, db, at, reads) })
	if errors.As(err, new(yieldError)) {
		return nil, fmt.Errorf("%w; audit again", err)
	} else if err != nil {
		return nil, err
	}
	return at, nil
}

func (c *Config) readTables(ctx context.Context, db *catalog.DB, at *auditPosition, reads []sources.TableRead) (err error) {
	waiting, cancel := context.WithTimeout(ctx, auditPatience)
	defer cancel()
	if at.point, err = wal.BeginSnapshot(waiting, db.Conn); err != nil && waiting.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("no snapshot could be taken within %v, because a transaction in the source has not ended; see pg_stat_activity", auditPatience)
	} else if err != nil {
		return classify(err)
	}
	tables, err := c.tables(ctx, db)
	if err != nil {
		return err
	}
	for i := range tables {
		at.tables[tables[i].Name] = &tables[i]
	}
	if err := db.Exec(ctx, fmt.Sprintf("SET lock_timeout = %d; SAVEPOINT start", auditPatience.Milliseconds())); err != nil {
		return err
	}
	for _, read := range reads {
		failed := c.readTable(ctx, db, at.tables[read.Table.Topic], read)
		if failed != nil && ctx.Err() == nil {
			read.Failed(failed)
		}
		if err := db.Exec(ctx, "ROLLBACK TO start"); err != nil { // which also releases the table's locks
			return cmp.Or(failed, err)
		}
	}
	return nil
}

func (c *Config) readTable(ctx context.Context, db *catalog.DB, t *catalog.Table, read sources.TableRead) error {
	if t == nil || t.Member == "" {
		return fmt.Errorf("it does not exist, or is not in publication %s", c.Publication)
	}
	if err := c.exclusionProblem(t); err != nil {
		return err
	}
	t, err := db.WithFilter(ctx, t)
	if err != nil {
		return err
	}
	if err := db.Exec(ctx, t.Select()+" LIMIT 0"); err != nil { // takes the locks
		return err
	}
	rewritten, err := db.Rewritten(ctx, t)
	if err != nil {
		return err
	}
	scan, err := c.scan(ctx, db, t)
	if err != nil {
		return err
	}
	if rewritten || !slices.Equal(scan.Columns, read.Table.Columns) {
		return errors.New("it was altered or truncated during the audit; audit again")
	}
	encode := func([][]byte) ([]byte, error) { return nil, nil }
	if read.WithKeys {
		if encode, err = c.keyEncoder(ctx, db, t, scan.Columns); err != nil {
			return err
		}
	}
	return scan.Read(ctx, db, func(values []sources.TableValue, keyText [][]byte) error {
		key, err := encode(keyText)
		if err != nil {
			return err
		}
		return read.Row(values, key)
	})
}

// keyEncoder returns a function from the text of a row's key columns to the key of its records.
func (c *Config) keyEncoder(ctx context.Context, db *catalog.DB, t *catalog.Table, columns []sources.TableColumn) (func([][]byte) ([]byte, error), error) {
	unstored := func(context.Context, string) (sources.Header, error) { return sources.Header{}, nil }
	encoder, err := c.encoder(ctx, db, t.Name, t.Relation(), t.Key, unstored)
	row := make([]pgoutput.Value, len(columns))
	return func(texts [][]byte) ([]byte, error) {
		for i, column := range columns {
			if column.Key {
				row[i], texts = pgoutput.Value{Kind: pgoutput.Text, Text: texts[0]}, texts[1:]
			}
		}
		encoded, size, _, err := encoder.Append(ctx, nil, envelope.Commit{}, &envelope.Change{Op: 'd', Before: row})
		return encoded[:size], err
	}, err
}
