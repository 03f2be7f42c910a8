package sql

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Flag describes what queries do with a row in which a boolean column has become true.
type Flag struct {
	Names    []string // the columns that have its value unchanged
	Dropped  bool     // a condition drops the row, whatever its other values are
	Computed bool     // another value or condition may depend on it
}

// Follow returns the Flag of the query's result, given that of its input.
func (q *Query) Follow(f Flag) Flag {
	for _, s := range q.tree.Chain() {
		if len(f.Names) > 0 {
			f = flagScope{s, f.Names}.follow(f)
		}
	}
	return f
}

// flagScope is a select whose input has the flag in some columns.
type flagScope struct {
	*syntax.Select
	names []string
}

func (s flagScope) follow(f Flag) Flag {
	expressions := s.Where.Conjuncts()
	f.Dropped = f.Dropped || slices.ContainsFunc(expressions, s.drops)
	for _, j := range s.Joins {
		expressions = append(expressions, j.Source, j.On)
	}
	outputs := slices.Clone(s.names)
	for _, item := range s.Items {
		if s.isFlag(item.Node) {
			outputs = append(outputs, item.Alias)
		} else if item.Kind != syntax.Star {
			expressions = append(expressions, item.Node)
		}
		for _, c := range item.Changes {
			outputs = append(outputs, c.Name)
			expressions = append(expressions, c.Value)
		}
	}
	f.Computed = f.Computed || slices.ContainsFunc(expressions, s.reads)
	slices.Sort(outputs)
	f.Names = slices.DeleteFunc(slices.Compact(outputs), func(name string) bool { return name == "" || !s.hasFlag(selectedAs(s.Select, name)) })
	return f
}

func (s flagScope) hasFlag(column string) bool {
	return slices.ContainsFunc(s.names, func(name string) bool { return strings.EqualFold(name, column) })
}

func (s flagScope) isTable(n *syntax.Node) bool {
	return n != nil && n.Kind == syntax.Name && n.Text == cmp.Or(s.Alias, s.From.Text)
}

func (s flagScope) isFlag(n *syntax.Node) bool {
	return (n.Kind == syntax.Name || n.Kind == syntax.Field && s.isTable(n.Args[0])) && s.hasFlag(n.Text)
}

// reads reports whether an expression, which may be nil, names the flag or the whole row.
func (s flagScope) reads(expression *syntax.Node) bool {
	return s.isTable(expression) || expression.Has(func(n *syntax.Node) bool {
		return s.isFlag(n) || n.Kind != syntax.Field && slices.ContainsFunc(n.Args, s.isTable)
	})
}

// drops reports whether a condition reads only the flag, and does not hold if that is true.
func (s flagScope) drops(condition *syntax.Node) bool {
	readsOther := func(n *syntax.Node) bool {
		isColumn := n.Kind == syntax.Name && !s.isTable(n) || slices.ContainsFunc(n.Args, s.isTable)
		return isColumn && !s.isFlag(n)
	}
	if !s.reads(condition) || condition.Has(readsOther) {
		return false
	}
	shape := new(column.Shape)
	for i, name := range s.names {
		shape.Fields = append(shape.Fields, column.Field{ID: i + 1, Name: name, Type: column.Type{Kind: column.Bool}})
	}
	row := column.NewBatch(shape)
	for i := range s.names {
		row.Column(i).AppendBool(true)
	}
	row.EndRows(1)
	filter := Query{tree: &syntax.Select{Items: []syntax.Item{{Node: &syntax.Node{Kind: syntax.Star}}}, From: s.From, Alias: s.Alias, Where: condition}}
	p, err := filter.Compile(shape.Fields, false, nil)
	if err != nil { // it calls one of the user's functions
		return false
	}
	result, err := p.Run(context.Background(), Rows{Records: make([]record.Record, 1), Values: row}, column.NewBatch(&column.Shape{Fields: p.Fields()}))
	return err == nil && result.Filtered == 1
}
