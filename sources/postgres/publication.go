package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
)

// publication compares the configured tables with the server's.
type publication struct {
	config  *Config
	version int
	options *catalog.Publication // nil if it does not exist
	tables  []catalog.Table      // those to read that exist
}

func (c *Config) readPublication(ctx context.Context, db *catalog.DB) (p publication, err error) {
	ctx, cancel := context.WithTimeout(ctx, catalogWithin)
	defer cancel()
	p = publication{config: c, version: db.Version}
	if p.options, err = db.Publication(ctx, c.Publication); err == nil {
		p.tables, err = db.Tables(ctx, c.Publication, c.Tables...)
	}
	return p, err
}

func (c *Config) nothingPublished() error {
	return fmt.Errorf("publication %s does not exist or has no tables; create it, or set tables", c.Publication)
}

func (c *Config) foreignSlot() error {
	return fmt.Errorf("replication slot %s belongs to another database or output plugin; choose another name", c.Slot)
}

func walLevelError(s *catalog.Server) error {
	return fmt.Errorf("wal_level is %s; run ALTER SYSTEM SET wal_level = logical and restart the server, or on RDS set rds.logical_replication", s.WALLevel)
}

// problems returns the reasons why the tables cannot be published or read, apart from privileges.
func (p *publication) problems() (all []error) {
	if len(p.config.Tables) == 0 && len(p.tables) == 0 {
		return []error{p.config.nothingPublished()}
	}
	named := map[string]int{}
	for i := range p.tables {
		t := &p.tables[i]
		if named[t.Name]++; named[t.Name] == 2 {
			all = append(all, fmt.Errorf("two tables have the name %s; rename one", t.Name))
		}
		if err := p.problem(t); err != nil {
			all = append(all, err)
		}
	}
	for _, name := range p.config.Tables {
		if named[name] == 0 {
			all = append(all, fmt.Errorf("table %s does not exist; create it, or remove it from tables", name))
		}
	}
	return all
}

func (p *publication) problem(t *catalog.Table) error {
	unpublished := slices.IndexFunc(t.Columns, func(c catalog.Column) bool { return !p.sends(t, c) && slices.Contains(t.Key, c.Name) })
	switch {
	case unpublished >= 0:
		return fmt.Errorf("the key of table %s has the column %s, which is generated or not published, so its rows cannot be identified", t.Name, t.Columns[unpublished].Name)
	case t.Member != "":
	case t.Unlogged:
		return fmt.Errorf("table %s or a partition of it is unlogged, so its changes cannot be read; run ALTER TABLE … SET LOGGED", t.Name)
	case t.Partitioned && p.options != nil && !p.options.ViaRoot:
		return fmt.Errorf("table %s is partitioned; run ALTER PUBLICATION %s SET (publish_via_partition_root)", t.Name, catalog.Identifier(p.config.Publication))
	case t.Partition && slices.ContainsFunc(p.tables, func(root catalog.Table) bool { return len(root.Path(t.OID)) > 0 }):
		return fmt.Errorf("table %s is a partition of another listed table; remove it from tables", t.Name)
	case p.options != nil && !p.options.Updates:
	case t.Unidentified != "":
		return fmt.Errorf("table %s has no replica identity, so publishing it would make its updates and deletes fail; "+
			"add a %s, or run ALTER TABLE %[1]s REPLICA IDENTITY FULL", t.Unidentified, missingKey(t))
	case t.Full && p.version >= 18 && slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return !p.sends(t, c) }):
		return fmt.Errorf("table %s has REPLICA IDENTITY FULL and a generated column that is not published, so publishing it would make its updates "+
			"and deletes fail; run ALTER TABLE %s REPLICA IDENTITY DEFAULT", t.Name, t.SQL)
	}
	return nil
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
	return c.Published && (t.Member != "" || c.Generated == "" || p.options == nil || p.options.Generated)
}

// statement returns the SQL that publishes the missing tables, or nothing.
func (p *publication) statement() string {
	var missing []string
	for i := range p.tables {
		if t := &p.tables[i]; t.Member == "" {
			missing = append(missing, t.Only())
		}
	}
	name, list := catalog.Identifier(p.config.Publication), strings.Join(missing, ", ")
	switch {
	case len(missing) == 0:
		return ""
	case p.options != nil:
		return fmt.Sprintf("ALTER PUBLICATION %s ADD TABLE %s", name, list)
	case p.version >= 18:
		return fmt.Sprintf("CREATE PUBLICATION %s FOR TABLE %s WITH (publish_via_partition_root, publish_generated_columns = stored)", name, list)
	}
	return fmt.Sprintf("CREATE PUBLICATION %s FOR TABLE %s WITH (publish_via_partition_root)", name, list)
}
