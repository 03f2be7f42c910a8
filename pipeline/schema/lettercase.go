package schema

import (
	"context"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// MySQL ignores the case of column names, so a table's schemas can differ in it. In the records of a connector, such
// spellings share a column unless one schema has both.

// withOtherCase gives each of a writer's fields that has no column the name of a column as an alias, if they differ only
// in case and the writer has no other field for that column.
func withOtherCase(columns, writer []column.Field) []column.Field {
	places := column.Match(columns, writer)
	for i, w := range writer {
		for at := 0; places[i] < 0 && at < len(columns); at++ {
			if name := columns[at].Name; strings.EqualFold(name, w.Name) && name != column.Extra && !slices.Contains(places, at) {
				places[i] = at
				writer[i].Aliases = append(slices.Clip(w.Aliases), name)
			}
		}
	}
	return writer
}

// OtherSpellings returns the columns of a topic that have taken a field whose name differs in case, each with that name.
func (v *Values) OtherSpellings(ctx context.Context, topic string) (pairs [][2]string, _ error) {
	if !v.ignoresCase {
		return nil, nil
	}
	shapes, err := v.shapesOf(ctx, topic)
	for _, shape := range shapes {
		for _, f := range shape.Fields {
			for _, alias := range f.Aliases {
				if strings.EqualFold(alias, f.Name) {
					pairs = append(pairs, [2]string{f.Name, alias})
				}
			}
		}
	}
	return pairs, err
}
