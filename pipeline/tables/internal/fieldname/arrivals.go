package fieldname

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// Arrivals describes the columns that the input of a query may still gain. The zero value allows none.
type Arrivals struct {
	has    func(name *syntax.Node) bool
	format jsoncodec.Format
}

// Inferred returns the arrivals of a stream that infers its columns in this way.
func Inferred(format jsoncodec.Format) Arrivals {
	return Arrivals{func(*syntax.Node) bool { return true }, format}
}

// Has reports whether the input may gain a column of this name.
func (a Arrivals) Has(name *syntax.Node) bool { return a.has != nil && a.has(name) }

// NumberType returns the type that a column gets if its first value is a whole number.
func (a Arrivals) NumberType(name string) column.Type {
	sample := append(column.AppendQuoted([]byte{'{'}, []byte(name)), ":0}"...)
	return a.format.Infer([][]byte{sample})[0].Type
}

// After returns the arrivals of a query's result, given those of the table that it reads in the end.
func (a Arrivals) After(s *syntax.Select) Arrivals {
	if s == nil || a.has == nil {
		return a
	}
	in := a.After(s.Inner)
	a.has = func(name *syntax.Node) bool {
		return slices.ContainsFunc(s.Items, func(item syntax.Item) bool { return yields(item, name, in) })
	}
	return a
}

// yields reports whether an item may have a column of this name.
func yields(item syntax.Item, name *syntax.Node, in Arrivals) bool {
	if item.Kind != syntax.Star {
		own := OfItem(item, "")
		return own != "" && Matches(name, own) || own == "" && (Matches(name, item.Text) || Matches(item.Node, name.Text))
	}
	passes := true
	for _, change := range item.Changes {
		if change.Name != "" && Matches(name, change.Name) {
			return true
		} else if change.Value == nil && (Matches(name, change.Column.Text) || Matches(change.Column, name.Text)) {
			passes = false
		}
	}
	return passes && in.has(name)
}
