// Package fieldname decides which field a name in a query means, and which fields an input may still gain.
package fieldname

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Matches reports whether a name in the query may mean a field.
func Matches(n *syntax.Node, field string) bool {
	return field == n.Text || !n.Quoted && strings.ToLower(field) == n.Text
}

// Among reports whether one of the names may mean a field.
func Among(names []*syntax.Node, field string) bool {
	return slices.ContainsFunc(names, func(n *syntax.Node) bool { return Matches(n, field) })
}

// Find returns the index of a field, or -1. An unquoted name also matches the only field that differs in case.
func Find(fields []column.Field, n *syntax.Node) int {
	if i := slices.IndexFunc(fields, func(f column.Field) bool { return f.Name == n.Text }); i >= 0 || n.Quoted {
		return i
	}
	folds := func(f column.Field) bool { return strings.ToLower(f.Name) == n.Text }
	i := slices.IndexFunc(fields, folds)
	if i >= 0 && slices.ContainsFunc(fields[i+1:], folds) {
		syntax.Fail(n.Pos, "%s matches several columns that differ only in case; use double quotes", syntax.Quote(n.Text))
	}
	return i
}

// Of returns the names of fields.
func Of(fields []column.Field) (out []string) {
	for _, f := range fields {
		out = append(out, f.Name)
	}
	return out
}

// Misspelled reports whether a name without a field probably means one of these: it differs only in case, or by one
// changed, added, missing or swapped letter. Names such as line1 and line2, or id and ip, are different fields.
func Misspelled(name string, fields []column.Field) bool {
	return slices.ContainsFunc(fields, func(f column.Field) bool {
		a, b := strings.ToLower(name), strings.ToLower(f.Name)
		return a == b || max(len(a), len(b)) > 2 && config.Distance(a, b) == 1 && withoutDigits(a) != withoutDigits(b)
	})
}

func withoutDigits(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, s)
}

// PlaceChanges matches the except, replace and rename of a star with its fields. It returns the change of each
// field, the changes that have no field, and the names that _extra must not have.
func PlaceChanges(fields []column.Field, changes []syntax.Change) (placed []*syntax.Change, absent []syntax.Change, hidden []*syntax.Node) {
	placed = make([]*syntax.Change, len(fields))
	for _, change := range changes {
		found := false
		for i, f := range fields {
			if !Matches(change.Column, f.Name) {
				continue
			}
			placed[i], found = &change, true
			if (change.Value != nil || change.Name != "") && Find(fields, change.Column) != i {
				if placed[i] = nil; change.Value == nil {
					continue
				}
				placed[i] = &syntax.Change{Column: change.Column} // another spelling of a masked field is dropped
			}
			for _, alias := range f.Aliases {
				hidden = append(hidden, &syntax.Node{Text: alias, Quoted: true})
			}
		}
		if hidden = append(hidden, change.Column); !found {
			absent = append(absent, change)
		}
	}
	return placed, absent, hidden
}

// OfItem returns the name of an item's column, given that of its expression. It may be empty.
func OfItem(item syntax.Item, own string) string {
	name := cmp.Or(item.Alias, own)
	if name == "" && (item.Kind == syntax.Call && !syntax.IsOperator(item.Text) || item.Kind == syntax.Aggregate) {
		return item.Text
	}
	return name
}
