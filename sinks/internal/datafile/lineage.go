package datafile

import (
	"slices"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// The columns of row lineage, which format version 3 reserves.
const (
	rowIDName, rowIDField       = "_row_id", 2147483540
	sequenceName, sequenceField = "_last_updated_sequence_number", 2147483539
)

// Lineage is what the rows of a data file inherit from its manifest entry.
type Lineage struct {
	FirstRowID int64
	Sequence   int64
}

// withLineage makes a copy keep the id of each row, and the sequence number of its last change. An imported file
// without field ids is left as it is: once a file has any id, readers no longer match its columns by name.
func withLineage(l layout) (layout, error) {
	if !hasFieldIDs(l.schema) {
		return l, nil
	}
	root, err := cloneRoot(l.schema)
	if err != nil {
		return l, err
	}
	fields := fieldsOf(root)
	for _, c := range []struct {
		name  string
		id    int
		value func(from *Lineage, position int64) int64
	}{
		{rowIDName, rowIDField, func(from *Lineage, position int64) int64 { return from.FirstRowID + position }},
		{sequenceName, sequenceField, func(from *Lineage, _ int64) int64 { return from.Sequence }},
	} {
		if leaf := mapping.LeafByID(l.schema, c.id); leaf >= 0 {
			l.sources[leaf] = inherited(leaf, c.value)
		} else {
			fields = append(fields, schema.NewInt64Node(c.name, parquet.Repetitions.Optional, int32(c.id)))
			l.sources = append(l.sources, inherited(leaf, c.value))
		}
	}
	if root, err = withFields(root, fields); err != nil {
		return l, err
	}
	return layout{schema.NewSchema(root), l.sources}, nil
}

// inherited copies a leaf, which may be -1, and replaces its nulls.
func inherited(leaf int, value func(from *Lineage, position int64) int64) source {
	return func(p part, g *file.RowGroupReader, to map[int32]file.ColumnChunkWriter) error {
		cells, err := Cells[int64](g, leaf)
		if err != nil {
			return err
		}
		values := make([]int64, len(cells))
		for i, cell := range cells {
			if values[i] = value(p.Lineage, p.position+int64(i)); cell != nil {
				values[i] = *cell
			}
		}
		return scatterValues(values, p.route, to)
	}
}

func hasFieldIDs(s *schema.Schema) bool {
	return slices.ContainsFunc(fieldsOf(s.Root()), func(n schema.Node) bool { return n.FieldID() > 0 })
}

// cloneRoot returns nodes that may be given another parent.
func cloneRoot(s *schema.Schema) (*schema.GroupNode, error) {
	root, err := schema.FromParquet(schema.ToThrift(s.Root()))
	if err != nil {
		return nil, err
	}
	return root.(*schema.GroupNode), nil
}

func fieldsOf(g *schema.GroupNode) []schema.Node {
	fields := make([]schema.Node, g.NumFields())
	for i := range fields {
		fields[i] = g.Field(i)
	}
	return fields
}

func withFields(g *schema.GroupNode, fields []schema.Node) (*schema.GroupNode, error) {
	logical := g.LogicalType()
	if logical.IsNone() {
		logical = nil
	}
	return schema.NewGroupNodeLogical(g.Name(), g.RepetitionType(), fields, logical, g.FieldID())
}
