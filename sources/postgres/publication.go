package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
)

// publication compares the configured tables with the server's.
type publication struct {
	config  *Config
	version int
	options *catalog.Publication // nil if it does not exist
	server  *catalog.Server

	excluded exclusions // nil if the mark is not known

	selected []catalog.Table  // those that exist
	tables   []catalog.Table  // those that can be read
	stopped  map[string]error // why the others cannot, including named tables that do not exist
	departed departures       // set by findDepartures

	// The selected tables by name and by OID.
	names map[string]*catalog.Table
	oids  map[uint32]*catalog.Table
}

func (c *Config) readPublication(ctx context.Context, db *catalog.DB, excluded exclusions) (publication, error) {
	ctx, cancel := context.WithTimeout(ctx, catalogWithin)
	defer cancel()
	selected, err := c.tables(ctx, db)
	if err != nil {
		return publication{}, err
	}
	return c.review(ctx, db, selected, excluded)
}

// review divides the selected tables into readable and stopped ones.
func (c *Config) review(ctx context.Context, db *catalog.DB, selected []catalog.Table, excluded exclusions) (p publication, err error) {
	p = publication{config: c, version: db.Version, excluded: excluded, selected: selected, stopped: map[string]error{}}
	p.names, p.oids = map[string]*catalog.Table{}, map[uint32]*catalog.Table{}
	for i := range selected {
		p.names[selected[i].Name] = &selected[i]
		p.oids[selected[i].OID] = &selected[i]
	}
	if p.options, err = db.Publication(ctx, c.Publication); err != nil {
		return p, err
	}
	if p.server, err = db.Server(ctx); err != nil {
		return p, err
	}
	problems := p.problems()
	for name, problem := range problems {
		p.stopped[name] = driver.Permanent(problem)
	}
	forbidden := p.forbidden(problems)
	for _, t := range forbidden {
		if p.options == nil {
			p.stopped[t.Name] = driver.Permanent(p.ownerError(forbidden...))
		} else {
			p.stopped[t.Name] = driver.Permanent(p.ownerError(t))
		}
	}
	p.tables = slices.DeleteFunc(slices.Clone(selected), func(t catalog.Table) bool { return p.stopped[t.Name] != nil })
	return p, nil
}

// forbidden returns the tables without problems that only another user can publish.
func (p *publication) forbidden(problems map[string]error) []catalog.Table {
	owner := p.options == nil && p.server.MayCreate || p.options != nil && p.options.Owned
	return slices.DeleteFunc(slices.Clone(p.selected), func(t catalog.Table) bool { return t.Member != "" || owner && t.Owned || problems[t.Name] != nil })
}

func (p *publication) ownerError(tables ...catalog.Table) error {
	return fmt.Errorf("the user cannot publish the tables; as their owner, run %s", p.statement(tables...))
}

// empty returns an error if the configuration selects nothing.
func (p *publication) empty() error {
	switch {
	case len(p.tables)+len(p.stopped)+len(p.departed) > 0:
		return nil
	case len(p.config.Tables)+len(p.config.ExcludeTables) > 0:
		return driver.Permanent(errors.New("no table is selected; create one, or correct tables and exclude_tables"))
	}
	return driver.Permanent(fmt.Errorf("publication %s does not exist or has no tables; create it, or set tables", p.config.Publication))
}

func (c *Config) foreignSlot() error {
	return fmt.Errorf("replication slot %s belongs to another database or output plugin; choose another name", c.Slot)
}

func walLevelError(s *catalog.Server) error {
	return fmt.Errorf("wal_level is %s; run ALTER SYSTEM SET wal_level = logical and restart the server, or on RDS set rds.logical_replication", s.WALLevel)
}

// problems returns the reasons why tables cannot be published or read, apart from privileges.
func (p *publication) problems() map[string]error {
	all, exists := map[string]error{}, map[string]bool{}
	stray := p.strayEntries()
	strayLists := p.strayLists()
	for i := range p.selected {
		t := &p.selected[i]
		switch err := cmp.Or(p.exposure(t, stray), p.strayList(t, strayLists), p.problem(t), p.renamedColumn(t)); {
		case exists[t.Name]:
			all[t.Name] = fmt.Errorf("two tables have the name %s; rename one", t.Name)
		case err != nil && !slices.Contains(p.config.Tables, t.Name):
			all[t.Name] = fmt.Errorf("%w; to leave it out, add it to exclude_tables", err)
		case err != nil:
			all[t.Name] = err
		}
		exists[t.Name] = true
	}
	for _, name := range exactNames(p.config.Tables) {
		if !exists[name] {
			all[name] = fmt.Errorf("table %s does not exist; create it, or remove it from tables", name)
		}
	}
	return all
}

func (p *publication) problem(t *catalog.Table) error {
	if err := p.config.exclusionProblem(t); err != nil {
		return err
	}
	unpublished := slices.IndexFunc(t.Columns, func(c catalog.Column) bool { return !p.sends(t, c) && slices.Contains(t.Key, c.Name) })
	switch {
	case p.config.marksDeletes() && slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return c.Name == marker.Name && !c.Marker }):
		return fmt.Errorf("table %s has a column %s, which deletes: mark would add; rename it", t.Name, marker.Name)
	case unpublished >= 0:
		return fmt.Errorf("the key of table %s has the column %s, which is generated or not published, so its rows cannot be identified", t.Name, t.Columns[unpublished].Name)
	case t.Member != "":
	case t.Unlogged:
		return fmt.Errorf("table %s or a partition of it is unlogged, so its changes cannot be read; run ALTER TABLE … SET LOGGED", t.Name)
	case t.Partitioned && p.options != nil && !p.options.ViaRoot:
		return fmt.Errorf("table %s is partitioned; run ALTER PUBLICATION %s SET (publish_via_partition_root)", t.Name, catalog.Identifier(p.config.Publication))
	case t.Partition && slices.ContainsFunc(p.selected, func(root catalog.Table) bool { return len(root.Path(t.OID)) > 0 }):
		return fmt.Errorf("table %s is a partition of another listed table; remove it from tables", t.Name)
	case p.options != nil && !p.options.Updates:
	case t.Unidentified != "" && t.UniqueIndex != "":
		return fmt.Errorf("table %s has no replica identity, so publishing it would make its updates and deletes fail; run %s", t.Name, useIndex(t))
	case t.Unidentified != "":
		return fmt.Errorf("table %s has no replica identity, so publishing it would make its updates and deletes fail; "+
			"add a %s or, if no sink has keep: latest, run ALTER TABLE %[1]s REPLICA IDENTITY FULL", t.Unidentified, missingKey(t))
	case t.Full && p.version >= 18 && slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return !p.sends(t, c) }):
		return fmt.Errorf("table %s has REPLICA IDENTITY FULL and a generated column that is not published, so publishing it would make its updates "+
			"and deletes fail; run ALTER TABLE %s REPLICA IDENTITY DEFAULT", t.Name, t.SQL)
	}
	return nil
}

// useIndex returns the statement that makes a table's unique index its key.
func useIndex(t *catalog.Table) string {
	return fmt.Sprintf("ALTER TABLE %s REPLICA IDENTITY USING INDEX %s", t.SQL, t.UniqueIndex)
}

// missingKey names what a table without a key needs.
func missingKey(t *catalog.Table) string {
	if t.DeferrableKey {
		return "primary key that is not DEFERRABLE"
	}
	return "primary key"
}

// omission describes the changes that an existing publication leaves out, if any.
func (p *publication) omission() string {
	if p.options == nil || p.options.AllChanges {
		return ""
	}
	return fmt.Sprintf("publication %s omits some of insert, update, delete and truncate, so a replica can differ from its table", p.config.Publication)
}

// sends reports whether a column is published, or will be with its table.
func (p *publication) sends(t *catalog.Table, c catalog.Column) bool {
	return (c.Published || c.Excluded) && (t.Member != "" || c.Generated == "" || p.options == nil || p.options.Generated)
}

// statement returns the SQL that publishes tables, and that creates the publication if there is none.
func (p *publication) statement(tables ...catalog.Table) string {
	var names []string
	for i := range tables {
		names = append(names, tables[i].Only())
	}
	name, list, options := catalog.Identifier(p.config.Publication), strings.Join(names, ", "), "publish_via_partition_root"
	if p.options != nil {
		return fmt.Sprintf("ALTER PUBLICATION %s ADD TABLE %s", name, list)
	}
	if list != "" {
		list = " FOR TABLE " + list
	}
	if p.version >= 18 {
		options += ", publish_generated_columns = stored"
	}
	return fmt.Sprintf("CREATE PUBLICATION %s%s WITH (%s)", name, list, options)
}
