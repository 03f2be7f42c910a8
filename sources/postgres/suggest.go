package postgres

import (
	"context"
	"errors"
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
		for _, name := range p.unsent(t) {
			s.Notes = append(s.Notes, fmt.Sprintf("Left out: the generated column %s.%s. Only PostgreSQL 18 and later publish one, and only if it is stored.", t.Name, name))
		}
		if err := s.add(ctx, server, db, t, rows); err != nil {
			return s, fmt.Errorf("sampling %s: %w", t.Name, err)
		}
	}
	if parseStandbyList(p.server.StandbyNames).matchesStream() {
		s.Notes = append(s.Notes, "The setting "+wildcardWarning+".")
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
	case t.UniqueIndex != "":
		return fmt.Errorf("table %s has no key, which a replica needs; run %s", t.Name, useIndex(t))
	case t.DeferrableKey:
		return fmt.Errorf("the primary key of table %s is DEFERRABLE, so it cannot identify the rows of a replica", t.Name)
	}
	return fmt.Errorf("table %s has no primary key, which a replica needs", t.Name)
}

// sampleBytes limits the values that are read from one table.
const sampleBytes = 16 << 20

var errSampled = errors.New("the sample is complete")

// add adds a table, and its columns with values that their types cannot hold. It reads only columns that can have such
// values, and gives way to other sessions as a copy does.
func (s *Suggestion) add(ctx context.Context, server server, db *catalog.DB, t *catalog.Table, rows int64) error {
	s.Tables = append(s.Tables, t.Name)
	columns := t.Relation().Columns
	types, err := db.Types(ctx, columns)
	if err != nil {
		return err
	}
	checked := *t
	checked.Columns = nil
	var fits []func([]byte) bool
	for i, column := range columns {
		if types[i].HasUnfitValues() {
			checked.Columns = append(checked.Columns, catalog.Column{Name: column.Name, Published: true})
			fits = append(fits, types[i].Checker())
		}
	}
	if fits == nil {
		return nil
	}
	reader, err := server.sql(ctx) // of its own, because a read that ends early closes it
	if err != nil {
		return err
	}
	defer hangUp(reader.Conn)
	err = server.yielding(ctx, reader.Conn.PID(), func(ctx context.Context) error { return s.sample(ctx, reader, &checked, fits, rows) })
	switch {
	case isLockConflict(err):
		s.Notes = append(s.Notes, fmt.Sprintf("Table %s was not checked for values that need text_columns, because another session needed its lock.", t.Name))
	case code(err) == insufficientPrivilege: // Probe names the grant
	case !errors.Is(err, errSampled):
		return err
	}
	return nil
}

// sample checks the first rows of a table. fits has a function for each column, which it clears once a value has failed.
func (s *Suggestion) sample(ctx context.Context, db *catalog.DB, t *catalog.Table, fits []func([]byte) bool, rows int64) error {
	if err := db.Exec(ctx, beginRead); err != nil {
		return err
	}
	t, err := db.WithFilter(ctx, t)
	if err != nil {
		return err
	}
	size := 0
	return copyRows(ctx, db, fmt.Sprintf("%s LIMIT %d", t.Select(), rows), len(fits), func(row []pgoutput.Value) error {
		for i, v := range row {
			size += len(v.Text)
			if fits[i] == nil || v.Kind != pgoutput.Text || fits[i](v.Text) {
				continue
			}
			fits[i] = nil
			name := t.Columns[i].Name
			s.TextColumns = append(s.TextColumns, t.Name+"."+name)
			if slices.Contains(t.Key, name) {
				s.TextKeys = append(s.TextKeys, t.Name+"."+name)
			}
		}
		s.Rows++
		if size > sampleBytes {
			return errSampled
		}
		return nil
	})
}
