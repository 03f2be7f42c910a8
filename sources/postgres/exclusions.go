package postgres

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources/postgres/internal/catalog"
)

// exclusions remembers, by table name, what exclude_columns and include_columns have applied to. Their entries are names, which a
// migration can separate from the values.
type exclusions map[string]exclusion

type exclusion struct {
	Parts   []uint32 `json:"parts"`   // the tables that have had the name, and their partitions
	Columns []string `json:"columns"` // excluded, and not published since
	// Numbers has the last name under which each column of the table with this OID was excluded.
	OID     uint32         `json:"oid,omitempty"`
	Numbers map[int]string `json:"numbers,omitempty"`
}

// with returns the exclusions after an inspection of tables, or nil if there are none.
func (e exclusions) with(tables []catalog.Table) exclusions {
	next := exclusions{}
	maps.Copy(next, e)
	for _, t := range tables {
		parts, columns := slices.Clone(e[t.Name].Parts), slices.Clone(e[t.Name].Columns)
		for _, c := range t.Columns {
			if c.Published {
				columns = slices.DeleteFunc(columns, func(name string) bool { return name == c.Name })
			} else if c.Excluded && !slices.Contains(columns, c.Name) {
				columns = append(columns, c.Name)
			}
		}
		for _, p := range t.Parts {
			parts = append(parts, p.OID)
		}
		slices.Sort(parts)
		x := next[t.Name]
		if x.OID != t.OID {
			x.OID, x.Numbers = t.OID, nil
		}
		x.Parts, x.Columns = slices.Compact(parts), columns
		next[t.Name] = x
		next.renumber(&t)
		if len(columns)+len(next[t.Name].Numbers) == 0 && !t.Listed {
			delete(next, t.Name)
		}
	}
	if len(next) == 0 {
		return nil
	}
	return next
}

// renumber updates Numbers under each name of a table. It replaces the maps, which the previous mark shares.
func (e exclusions) renumber(t *catalog.Table) {
	for name, x := range e {
		if x.OID != t.OID {
			continue
		}
		numbers := map[int]string{}
		for _, c := range t.Columns {
			former, known := x.Numbers[c.Number]
			switch {
			case c.Excluded && name == t.Name:
				numbers[c.Number] = c.Name
			case known && !c.Excluded && (former != c.Name || name != t.Name):
				numbers[c.Number] = former
			}
		}
		x.Numbers = numbers
		e[name] = x
	}
}

// renamedColumn returns an error if a column is no longer excluded only because it has another name.
func (p *publication) renamedColumn(t *catalog.Table) error {
	for _, name := range p.excluded.namesOf(t) {
		x := p.excluded[name]
		for _, c := range t.Columns {
			if former, ok := x.Numbers[c.Number]; ok && x.OID == t.OID && c.Published && former != c.Name && p.config.excludes(name, former) {
				return fmt.Errorf("the excluded column %s of table %s was renamed to %s; add %[2]s.%[3]s to exclude_columns, "+
					"and if the column may be read, remove that entry once the table has continued", former, t.Name, c.Name)
			}
		}
	}
	return nil
}

// namesOf returns the names under which rows of a table have had excluded columns.
func (e exclusions) namesOf(t *catalog.Table) (names []string) {
	for name, x := range e {
		if slices.ContainsFunc(t.Parts, func(p catalog.Part) bool { return slices.Contains(x.Parts, p.OID) }) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// strayEntries returns the exact entries of exclude_columns that name no selected table.
func (p *publication) strayEntries() []string {
	return slices.DeleteFunc(exactNames(p.config.ExcludeColumns), func(entry string) bool {
		return slices.ContainsFunc(p.selected, func(t catalog.Table) bool { return strings.HasPrefix(entry, t.Name+".") })
	})
}

// exposure returns an error if a table may have values that are excluded under another table.
func (p *publication) exposure(t *catalog.Table, stray []string) error {
	former := p.excluded.namesOf(t)
	for _, name := range slices.Concat(former, t.Ancestors) {
		if !t.Listed && p.config.listsColumnsOf(name) {
			return fmt.Errorf("table %s has rows of %s, of which only some columns are read; list those of %[1]s in include_columns", t.Name, name)
		}
	}
	for _, entry := range stray {
		for _, name := range former {
			if column, ok := strings.CutPrefix(entry, name+"."); ok && !hasColumn(t, column) {
				return fmt.Errorf("table %s has rows of %s but no column %s, whose values may now have another name; correct or remove the entry in exclude_columns", t.Name, name, column)
			}
		}
	}
	for _, c := range t.Columns {
		if !c.Published || c.Marker {
			continue
		}
		for _, name := range slices.Concat(former, t.Ancestors) {
			if matchesAny(p.config.ExcludeColumns, name+"."+c.Name) {
				return fmt.Errorf("table %s has rows of %s, whose column %s is excluded; add %[1]s.%[3]s to exclude_columns", t.Name, name, c.Name)
			}
		}
		for _, entry := range stray {
			// An entry that has applied before is not misspelled, so dropping its table stops no other.
			if name, ok := strings.CutSuffix(entry, "."+c.Name); ok && !slices.Contains(p.excluded[name].Columns, c.Name) && !matchesAny(p.config.ExcludeTables, name) {
				return fmt.Errorf("table %s has a column %s, and %s names no selected table; correct or remove the entry in exclude_columns", t.Name, c.Name, entry)
			}
		}
	}
	return nil
}

// strayLists returns the tables of include_columns, as names or patterns, that have never matched a selected table.
func (p *publication) strayLists() (stray []string) {
	known := slices.AppendSeq(slices.Collect(maps.Keys(p.names)), maps.Keys(p.excluded))
	for _, entry := range p.config.IncludeColumns {
		tables, _ := splitColumn(entry)
		if !slices.ContainsFunc(known, func(name string) bool { return matches(tables, name) }) && !matchesAny(p.config.ExcludeTables, tables) {
			stray = append(stray, tables)
		}
	}
	return stray
}

// strayList returns an error if a table would be read whole although it has all columns of a list that may be misspelled.
func (p *publication) strayList(t *catalog.Table, stray []string) error {
	lacks := func(entry string) bool {
		return !slices.ContainsFunc(t.Columns, func(c catalog.Column) bool { return matches(entry, c.Name) })
	}
	for _, name := range stray {
		if !t.Listed && !slices.ContainsFunc(p.config.listedColumns(name), lacks) {
			return fmt.Errorf("table %s has the columns that include_columns lists for %s, which is no selected table; correct or remove those entries", t.Name, name)
		}
	}
	return nil
}
