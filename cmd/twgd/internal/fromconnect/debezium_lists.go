package fromconnect

import (
	"maps"
	"path"
	"regexp/syntax"
	"slices"
	"strings"
)

// This file converts Debezium's lists of regular expressions, which match whole names, to patterns with *.

// The number of dots in each kind of name.
const schemaDots, tableDots, columnDots = 0, 1, 2

// maxPatterns limits the patterns for one expression.
const maxPatterns = 1000

// convertTableLists returns the selected tables, or nil for those of the publication.
func (c *connector) convertTableLists(source *tree) []string {
	tableKey := c.first("table.whitelist", "table.include.list")
	tables, schemas := c.patterns(tableKey, tableDots), c.patterns(c.first("schema.whitelist", "schema.include.list"), schemaDots)
	const modeKey = "publication.autocreate.mode"
	mode := c.choice(modeKey, "all_tables", "filtered", "disabled", "no_tables")
	manual := mode == "disabled" || mode == "no_tables"
	if tables == nil && (schemas != nil || !manual) {
		tables = []string{"*.*"}
	}
	if schemas != nil {
		tables = c.withinSchemas(tableKey, tables, schemas)
	}
	if tables != nil {
		source.set("tables", literals(tables))
	}
	if tables != nil && manual {
		c.note(Action, modeKey, "twgd adds the selected tables to the publication; to read just those that it has, remove tables")
	}
	excluded := c.patterns(c.first("table.blacklist", "table.exclude.list"), tableDots)
	for _, schema := range c.patterns(c.first("schema.blacklist", "schema.exclude.list"), schemaDots) {
		excluded = append(excluded, schema+".*")
	}
	if excluded != nil {
		source.set("exclude_tables", literals(excluded))
	}
	return tables
}

// covers reports whether a pattern matches all names that another one does.
func covers(pattern, other string) bool {
	ok, _ := path.Match(pattern, other)
	return ok || pattern == other
}

// withinSchemas returns patterns for the tables that both lists select.
func (c *connector) withinSchemas(key string, tables, schemas []string) (both []string) {
	for _, table := range tables {
		own, name, _ := strings.Cut(table, ".")
		for _, schema := range schemas {
			switch {
			case covers(schema, own):
				both = append(both, table)
			case covers(own, schema):
				both = append(both, schema+"."+name)
			case strings.Contains(own, "*") && strings.Contains(schema, "*"):
				c.fail(key, "it cannot be combined with the list of schemas; keep only one of them")
			}
		}
	}
	if both == nil {
		c.fail(key, "none of these tables is in the listed schemas")
	}
	return distinct(both)
}

// convertColumnLists excludes every column whose values the connector keeps out of Kafka.
func (c *connector) convertColumnLists(source *tree, tables []string) {
	c.convertIncludedColumns(source, tables)
	excluded := c.patterns(c.first("column.blacklist", "column.exclude.list"), columnDots)
	for _, key := range slices.Sorted(maps.Keys(c.settings)) {
		if !strings.HasPrefix(key, "column.mask.") && !strings.HasPrefix(key, "column.truncate.") {
			continue
		}
		label, _, _ := strings.Cut(c.label(key), ".with.salt.") // which is secret
		c.settings[key] = property{c.settings[key].value, label}
		excluded = append(excluded, c.patterns(key, columnDots)...)
		c.note(Unsupported, key, "these columns are excluded instead; a derived table can mask or shorten them, but raw then has their values")
	}
	if excluded != nil {
		source.set("exclude_columns", literals(distinct(excluded)))
	}
}

// convertIncludedColumns requires an entry for each table, because Debezium omits the columns of any other and twgd does not.
func (c *connector) convertIncludedColumns(source *tree, tables []string) {
	key := c.first("column.whitelist", "column.include.list")
	included := c.patterns(key, columnDots)
	if included == nil {
		return
	}
	unlisted := func(table string) bool {
		return !slices.ContainsFunc(included, func(entry string) bool { return covers(entry[:strings.LastIndex(entry, ".")], table) })
	}
	if tables == nil && unlisted("*.*") || slices.ContainsFunc(tables, unlisted) {
		c.fail(key, "twgd would store all columns of the tables that it does not mention; limit table.include.list to those that it does")
	}
	c.note(Action, key, "add any key columns that it lacks; twgd stops a table whose key is not included")
	source.set("include_columns", literals(included))
}

func distinct(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }

// patterns converts a list of expressions for names with a number of dots.
func (c *connector) patterns(key string, dots int) (all []string) {
	for _, expression := range c.list(key) {
		var converted []string
		if parsed, err := syntax.Parse(expression, syntax.Perl); err == nil {
			for _, pattern := range expand(parsed) {
				converted = append(converted, qualify(pattern, dots)...)
			}
		}
		if converted == nil {
			c.fail(key, "expected qualified names, which may have .* and alternatives such as (a|b); rewrite the other expressions")
		}
		all = append(all, converted...)
	}
	if all != nil {
		c.note(Action, key, "check the case of the names, which Debezium ignores and twgd does not")
	}
	return distinct(all)
}

// qualify returns the patterns in which a * covers the missing dots.
func qualify(pattern string, dots int) (all []string) {
	const maxStars = 8
	if strings.Count(pattern, ".") >= dots {
		return []string{pattern}
	} else if strings.Count(pattern, "*") > maxStars {
		return nil
	}
	for i, r := range pattern {
		if r == '*' {
			all = append(all, qualify(pattern[:i]+"*."+pattern[i:], dots)...)
		}
	}
	return all
}

// expand returns the patterns for an expression, or nil if there are none or too many. A single dot is taken literally.
func expand(e *syntax.Regexp) (all []string) {
	switch e.Op {
	case syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpEndText:
		return []string{""}
	case syntax.OpAnyCharNotNL:
		return []string{"."}
	case syntax.OpLiteral:
		if e.Flags&syntax.FoldCase == 0 && !slices.Contains(e.Rune, '*') {
			return []string{string(e.Rune)}
		}
	case syntax.OpStar, syntax.OpPlus:
		if e.Sub[0].Op == syntax.OpAnyCharNotNL {
			return []string{"*"}
		}
	case syntax.OpCharClass:
		for bounds := range slices.Chunk(e.Rune, 2) {
			for r := bounds[0]; r <= bounds[1]; r++ {
				if all = append(all, string(r)); r == '*' || len(all) > maxPatterns {
					return nil
				}
			}
		}
	case syntax.OpQuest:
		all = []string{""}
		fallthrough
	case syntax.OpAlternate:
		for _, sub := range e.Sub {
			choices := expand(sub)
			if choices == nil || len(all)+len(choices) > maxPatterns {
				return nil
			}
			all = append(all, choices...)
		}
	case syntax.OpConcat, syntax.OpCapture:
		all = []string{""}
		for _, sub := range e.Sub {
			all = product(all, expand(sub))
		}
	}
	return all
}

func product(heads, tails []string) (all []string) {
	if len(heads)*len(tails) > maxPatterns {
		return nil
	}
	for _, head := range heads {
		for _, tail := range tails {
			all = append(all, head+tail)
		}
	}
	return all
}
