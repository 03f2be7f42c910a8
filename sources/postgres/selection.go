package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
)

// This file applies the options that select tables and columns.

func isPattern(entry string) bool { return strings.Contains(entry, "*") }

// exactNames returns the entries that are not patterns.
func exactNames(entries []string) []string {
	return slices.DeleteFunc(slices.Clone(entries), isPattern)
}

// matches reports whether a name matches an entry, in which * stands for any text.
func matches(entry, name string) bool {
	part, entry, more := strings.Cut(entry, "*")
	name, ok := strings.CutPrefix(name, part)
	for ok && more {
		if part, entry, more = strings.Cut(entry, "*"); !more {
			return strings.HasSuffix(name, part)
		}
		_, name, ok = strings.Cut(name, part)
	}
	return ok && name == ""
}

func matchesAny(entries []string, name string) bool {
	return slices.ContainsFunc(entries, func(entry string) bool { return matches(entry, name) })
}

// selects reports whether the configuration would read a published table with a name.
func (c *Config) selects(table string) bool {
	return (len(c.Tables) == 0 || matchesAny(c.Tables, table)) && !matchesAny(c.ExcludeTables, table)
}

// splitColumn divides an entry of include_columns at its last dot.
func splitColumn(entry string) (table, column string) {
	dot := strings.LastIndex(entry, ".")
	return entry[:max(dot, 0)], entry[dot+1:]
}

// listedColumns returns the names and patterns that include_columns has for a table, or nil if all columns are read.
func (c *Config) listedColumns(table string) (columns []string) {
	for _, entry := range c.IncludeColumns {
		tables, column := splitColumn(entry)
		if matches(tables, table) {
			columns = append(columns, column)
		}
	}
	return columns
}

func (c *Config) listsColumnsOf(table string) bool { return c.listedColumns(table) != nil }

// excludes reports whether the values of a column must not be read.
func (c *Config) excludes(table, column string) bool {
	listed := c.listedColumns(table)
	return matchesAny(c.ExcludeColumns, table+"."+column) || listed != nil && !matchesAny(listed, column)
}

// KeepsExpired reports whether keep_expired lists a table. Migrations call it before they replace a replica.
func (c *Config) KeepsExpired(table string) bool { return matchesAny(c.KeepExpired, table) }

// selectsTableOf reports whether schema.table.column can belong to a selected table. Any of its parts may have dots.
func (c *Config) selectsTableOf(column string) bool {
	for i, r := range column {
		if r == '.' && matchesAny(c.Tables, column[:i]) {
			return true
		}
	}
	return len(c.Tables) == 0
}

// tables returns the selected tables that exist, or only those with the given names.
func (c *Config) tables(ctx context.Context, db *catalog.DB, names ...string) ([]catalog.Table, error) {
	var patterns []string
	if len(names) == 0 {
		names, patterns = exactNames(c.Tables), slices.DeleteFunc(slices.Clone(c.Tables), func(entry string) bool { return !isPattern(entry) })
	}
	tables, err := db.Tables(ctx, c.Publication, names, patterns)
	tables = slices.DeleteFunc(tables, func(t catalog.Table) bool { return matchesAny(c.ExcludeTables, t.Name) })
	for n, t := range tables {
		tables[n].Projected = c.Migrations == "follow"
		tables[n].Listed = c.listsColumnsOf(t.Name)
		tables[n].KeepsExpired = t.Partitioned && c.KeepsExpired(t.Name)
		for i, column := range t.Columns {
			if column.Published && c.excludes(t.Name, column.Name) {
				t.Columns[i].Published, t.Columns[i].Excluded = false, true
			}
		}
	}
	for i := range tables {
		if t := &tables[i]; c.marksDeletes() {
			t.Columns, t.Filled = append(t.Columns, marker), append(t.Filled, marker.Name)
		}
	}
	return tables, err
}

// exclusionProblem returns an error if an entry names a column that a table lacks, or if its key needs an excluded one.
func (c *Config) exclusionProblem(t *catalog.Table) error {
	for _, entry := range exactNames(c.ExcludeColumns) {
		if name, ok := strings.CutPrefix(entry, t.Name+"."); ok && !hasColumn(t, name) {
			return fmt.Errorf("table %s has no column %s, whose values may now have another name; correct or remove the entry in exclude_columns", t.Name, name)
		}
	}
	for _, entry := range exactNames(c.IncludeColumns) {
		table, name := splitColumn(entry)
		if table == t.Name && !hasColumn(t, name) {
			return fmt.Errorf("table %s has no column %s, whose values may now have another name; correct or remove the entry in include_columns", t.Name, name)
		}
	}
	for _, name := range t.Key {
		if matchesAny(c.ExcludeColumns, t.Name+"."+name) {
			return fmt.Errorf("the key of table %s has the column %s; remove it from exclude_columns, or exclude the table", t.Name, name)
		}
		if c.excludes(t.Name, name) {
			return fmt.Errorf("the key of table %s has the column %s; add %[1]s.%[2]s to include_columns", t.Name, name)
		}
	}
	return nil
}

func hasColumn(t *catalog.Table, name string) bool {
	return slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return c.Name == name })
}
