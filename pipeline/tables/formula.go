package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// Formula describes how a plan computes some columns.
type Formula struct {
	Text     string   // plans with the same text give the columns the same values
	Fields   []string // of the stream that it reads, in lower case; * stands for all
	Computed bool     // a column is not just a copy of a field
}

// Formula returns that of the configured or a stored plan. The empty hash stands for no query.
func (t *Tap) Formula(ctx context.Context, hash string, columns []string) (f Formula, err error) {
	p, err := t.planOrNone(ctx, hash)
	if err != nil {
		return f, err
	}
	formulas, err := t.graph.formulasOf(ctx, p, nil, func(field string) string {
		f.Fields = append(f.Fields, field)
		return field
	})
	if err != nil {
		return f, err
	}
	for _, name := range columns {
		text := formulas(strings.ToLower(name))
		f.Text += fmt.Sprintf("%q", text)
		f.Computed = f.Computed || !slices.Contains(f.Fields, text)
	}
	return f, nil
}

// planOrNone is Graph.loadPlan, but returns a plan without nodes for the empty hash.
func (t *Tap) planOrNone(ctx context.Context, hash string) (*plan, error) {
	if hash == "" {
		return new(plan), nil
	}
	return t.graph.loadPlan(ctx, hash)
}

// formulasOf returns the formulas of a plan's columns, given those of the stream's fields. Unless selection is nil, it
// receives the sql.Query.Selection of each node.
func (g *Graph) formulasOf(ctx context.Context, p *plan, selection *strings.Builder, formulas sql.Formulas) (sql.Formulas, error) {
	for _, n := range p.nodes {
		lookups, err := g.lookupsOf(ctx, n)
		if err != nil {
			return nil, err
		}
		if selection != nil {
			selection.WriteString(n.query.Selection(formulas, lookups, n.versions()))
		}
		formulas = n.query.Formulas(formulas, lookups, n.versions())
	}
	return formulas, nil
}

// versions identifies the contents of the table's functions, lookups and secrets by their names.
func (t storedTable) versions() map[string]string {
	all := map[string]string{}
	for _, f := range t.Functions {
		all[f.Name] += f.Module + f.Export
	}
	for _, l := range t.Lookups {
		all[l.Name] += l.Content
	}
	for _, s := range t.Secrets {
		all[s.Name] += s.Fingerprint
	}
	return all
}
