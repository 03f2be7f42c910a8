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
	TextKeys            []string // those of TextColumns that belong to a key
	ExcludeTables       []string // the selected tables that are not in Tables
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
	selection := *c
	if len(c.Tables) == 0 {
		selection.Tables = []string{"*.*"}
	}
	p, err := selection.readPublication(ctx, db, nil)
	if err != nil {
		return s, err
	}
	for _, name := range exactNames(c.Tables) {
		if !slices.ContainsFunc(p.selected, func(t catalog.Table) bool { return t.Name == name }) {
			return s, fmt.Errorf("table %s does not exist", name)
		}
	}
	for i := range p.selected {
		t := &p.selected[i]
		if why := p.unsuitable(t, keyed); why != nil {
			s.ExcludeTables, s.Notes = append(s.ExcludeTables, t.Name), append(s.Notes, fmt.Sprintf("Left out: %v.", why))
			continue
		}
		for _, column := range t.Columns {
			if column.Generated != "" && !p.sends(t, column) {
				s.Notes = append(s.Notes, fmt.Sprintf("Left out: the generated column %s.%s. Only PostgreSQL 18 and later publish one, and only if it is stored.", t.Name, column.Name))
			}
		}
		if err := s.add(ctx, db, t, rows); err != nil {
			return s, fmt.Errorf("sampling %s: %w", t.Name, err)
		}
	}
	slot, err := db.Slot(ctx, c.Slot)
	if slot != nil {
		s.Notes = append(s.Notes, fmt.Sprintf("The replication slot %s exists. If another stream uses it, choose another name.", c.Slot))
	}
	return s, err
}

// unsuitable returns the reason to leave a table out, or nil.
func (p *publication) unsuitable(t *catalog.Table, keyed bool) error {
	switch err := p.problem(t); {
	case err != nil || !keyed || len(t.Key) > 0:
		return err
	case t.DeferrableKey:
		return fmt.Errorf("the primary key of table %s is DEFERRABLE, so it cannot identify the rows of a replica", t.Name)
	}
	return fmt.Errorf("table %s has no primary key, which a replica needs", t.Name)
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
				if slices.Contains(t.Key, columns[i].Name) {
					s.TextKeys = append(s.TextKeys, t.Name+"."+columns[i].Name)
				}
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
