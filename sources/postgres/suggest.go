package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// Suggestion is the result of Config.Suggest.
type Suggestion struct {
	Tables, TextColumns []string // for the options of the same names
	Rows                int64    // in the sample
	Notes               []string // such as the tables that were left out
}

// Suggest chooses the tables that can be published, unless c lists some, and looks for text_columns in the first
// rows of each. keyed leaves out tables without a key. It changes nothing on the server. `twgd init` calls it.
func (c *Config) Suggest(ctx context.Context, rows int64, keyed bool) (s Suggestion, err error) {
	server, err := c.server()
	if err != nil {
		return s, err
	}
	db, err := server.sql(ctx)
	if err != nil {
		return s, err
	}
	defer hangUp(db.Conn)
	p, err := c.readPublication(ctx, db)
	if err == nil && len(c.Tables) == 0 {
		p.tables, err = db.UserTables(ctx, c.Publication)
	}
	if err != nil {
		return s, err
	}
	for _, name := range c.Tables {
		if !slices.ContainsFunc(p.tables, func(t catalog.Table) bool { return t.Name == name }) {
			return s, fmt.Errorf("table %s does not exist", name)
		}
	}
	for i := range p.tables {
		t := &p.tables[i]
		if len(c.Tables) == 0 && slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return c.Name == "_twg_record_id" }) {
			s.Notes = append(s.Notes, fmt.Sprintf("Left out: table %s has the column _twg_record_id, like a table that twgd writes.", t.Name))
		} else if problem := p.problem(t); problem != nil {
			s.Notes = append(s.Notes, fmt.Sprintf("Left out: %v.", problem))
		} else if keyed && len(t.Key) == 0 && t.DeferrableKey {
			s.Notes = append(s.Notes, fmt.Sprintf("Left out: the primary key of table %s is DEFERRABLE, so it cannot identify the rows of a replica.", t.Name))
		} else if keyed && len(t.Key) == 0 {
			s.Notes = append(s.Notes, fmt.Sprintf("Left out: table %s has no primary key, which a replica needs.", t.Name))
		} else if err := s.add(ctx, db, t, rows); err != nil {
			return s, fmt.Errorf("sampling %s: %w", t.Name, err)
		}
	}
	slot, err := db.Slot(ctx, c.Slot)
	if slot != nil {
		s.Notes = append(s.Notes, fmt.Sprintf("The replication slot %s exists. If another stream uses it, choose another name.", c.Slot))
	}
	return s, err
}

// add adds a table, and its columns with values that their types cannot hold.
func (s *Suggestion) add(ctx context.Context, db *catalog.DB, t *catalog.Table, rows int64) error {
	s.Tables = append(s.Tables, t.Name)
	columns := t.Relation().Columns
	types, err := db.Types(ctx, columns)
	if err != nil {
		return err
	}
	fits := make([]func([]byte) bool, len(types)) // nil once a value has not
	for i := range types {
		fits[i] = types[i].Checker()
	}
	err = copyRows(ctx, db, fmt.Sprintf("%s LIMIT %d", t.Select(), rows), len(columns), func(row []pgoutput.Value) error {
		for i, v := range row {
			if fits[i] != nil && v.Kind == pgoutput.Text && !fits[i](v.Text) {
				s.TextColumns, fits[i] = append(s.TextColumns, t.Name+"."+columns[i].Name), nil
			}
		}
		s.Rows++
		return nil
	})
	if code(err) == insufficientPrivilege { // Probe names the grant
		return nil
	}
	return err
}
