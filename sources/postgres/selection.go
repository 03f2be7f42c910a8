package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// This file applies the options tables, exclude_tables and exclude_columns.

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
		for i, column := range t.Columns {
			if column.Published && matchesAny(c.ExcludeColumns, t.Name+"."+column.Name) {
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

// exclusionProblem returns an error if exclude_columns names a column that a table lacks, or that its key needs.
func (c *Config) exclusionProblem(t *catalog.Table) error {
	for _, entry := range exactNames(c.ExcludeColumns) {
		if name, ok := strings.CutPrefix(entry, t.Name+"."); ok && !hasColumn(t, name) {
			return fmt.Errorf("table %s has no column %s, whose values may now have another name; correct or remove the entry in exclude_columns", t.Name, name)
		}
	}
	for _, name := range t.Key {
		if matchesAny(c.ExcludeColumns, t.Name+"."+name) {
			return fmt.Errorf("the key of table %s has the column %s; remove it from exclude_columns, or exclude the table", t.Name, name)
		}
	}
	return nil
}

func hasColumn(t *catalog.Table, name string) bool {
	return slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return c.Name == name })
}

// columnFilter removes excluded columns from the messages of one replication stream. A column list in the publication
// would do that on the server, but it omits later columns, and makes updates fail with REPLICA IDENTITY FULL.
type columnFilter struct {
	entries []string // see Config.ExcludeColumns
	tables  []catalog.Table
	omitted map[uint32][]int // positions in each table's messages
	marks   bool             // it also adds the marker of deleted rows

	// Commits before began may have excluded columns that are gone, and that no entry names any more.
	excluded      exclusions
	began, commit pgoutput.LSN
}

func (s *session) columnFilter() columnFilter {
	return columnFilter{entries: s.config.ExcludeColumns, tables: s.tables, omitted: map[uint32][]int{}, marks: s.config.marksDeletes(),
		excluded: s.mark.Excluded, began: s.began}
}

func (f *columnFilter) apply(m *pgoutput.Message) {
	if len(f.entries)+len(f.excluded) > 0 {
		f.exclude(m)
	}
	if f.marks {
		addMarker(m)
	}
}

func (f *columnFilter) exclude(m *pgoutput.Message) {
	switch r := m.Relation; m.Kind {
	case pgoutput.Begin:
		f.commit = m.LSN
	case pgoutput.Describe:
		if i := slices.IndexFunc(f.tables, func(t catalog.Table) bool { return t.OID == r.OID }); i >= 0 {
			f.omitted[r.OID] = f.positions(&f.tables[i], r)
			r.Columns = without(r.Columns, f.omitted[r.OID])
		}
	case pgoutput.Insert, pgoutput.Update, pgoutput.Delete:
		m.Old, m.New = without(m.Old, f.omitted[m.Table]), without(m.New, f.omitted[m.Table])
	}
}

// positions finds the excluded columns of a relation, which may be older or newer than t. An unknown column in the place
// of an excluded one is that column under another name. In a newer relation, it may instead replace a dropped column,
// which stops no table if a pattern has excluded it. Such a change waits for the next inspection.
func (f *columnFilter) positions(t *catalog.Table, r *pgoutput.Relation) (omitted []int) {
	sent := slices.DeleteFunc(slices.Clone(t.Columns), func(c catalog.Column) bool { return !c.Published && !c.Excluded })
	for i, column := range r.Columns {
		displaces := i < len(sent) && (slices.Contains(f.entries, t.Name+"."+sent[i].Name) || sent[i].Excluded && f.commit < f.began)
		renamed := displaces && !hasColumn(t, column.Name) &&
			!slices.ContainsFunc(r.Columns, func(c pgoutput.Column) bool { return c.Name == sent[i].Name })
		remembered := f.commit < f.began && slices.Contains(f.excluded[t.Name].Columns, column.Name)
		if renamed || remembered || matchesAny(f.entries, t.Name+"."+column.Name) {
			omitted = append(omitted, i)
		}
	}
	return omitted
}

// without deletes the elements at ascending positions.
func without[T any](row []T, positions []int) []T {
	for _, i := range slices.Backward(positions) {
		if i < len(row) {
			row = slices.Delete(row, i, i+1)
		}
	}
	return row
}
