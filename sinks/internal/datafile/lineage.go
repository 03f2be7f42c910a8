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

// Lineage is what the rows of a data file inherit from its manifest entry or log entry.
type Lineage struct {
	FirstRowID int64
	Sequence   int64
	// Names has those of the columns for both values in a Delta table, which have no field ids. It is empty for Iceberg.
	Names [2]string
}

// lineageColumn is a column that overrides a value of Lineage where it is not null.
type lineageColumn struct {
	name  string
	id    int // -1 if it is found by name
	value func(from *Lineage, position int64) int64
}

func (l *Lineage) columns() []lineageColumn {
	columns := []lineageColumn{
		{rowIDName, rowIDField, func(from *Lineage, position int64) int64 { return from.FirstRowID + position }},
		{sequenceName, sequenceField, func(from *Lineage, _ int64) int64 { return from.Sequence }},
	}
	for i, name := range l.Names {
		if name != "" {
			columns[i].name, columns[i].id = name, -1
		}
	}
	return columns
}

func (c lineageColumn) leaf(s *schema.Schema) int {
	if c.id < 0 {
		return s.ColumnIndexByName(c.name)
	}
	return mapping.LeafByID(s, c.id)
}

// Form is equal for inputs that can be rewritten together. It is the text of the file's schema, without the columns
// of lineage at its end.
func (in Input) Form() string {
	s := in.File.MetaData().Schema
	if in.Lineage == nil {
		return s.String()
	}
	root, err := cloneRoot(s)
	if err != nil {
		return s.String()
	}
	fields := fieldsOf(root)
	for _, c := range slices.Backward(in.Lineage.columns()) {
		if last := len(fields) - 1; c.leaf(s) >= 0 && s.ColumnRoot(c.leaf(s)) == s.Root().Field(last) {
			fields = fields[:last]
		}
	}
	if root, err = withFields(root, fields); err != nil {
		return s.String()
	}
	return schema.NewSchema(root).String()
}

// withLineage makes a copy keep the id of each row, and the sequence number of its last change. A file without field ids
// that was imported into Iceberg is left as it is: once a file has any id, readers no longer match its columns by name.
func withLineage(l layout, columns []lineageColumn) (layout, error) {
	if columns[0].id >= 0 && !hasFieldIDs(l.schema) {
		return l, nil
	}
	root, err := cloneRoot(l.schema)
	if err != nil {
		return l, err
	}
	fields := fieldsOf(root)
	for _, c := range columns {
		if leaf := c.leaf(l.schema); leaf >= 0 {
			l.sources[leaf] = c.inherit
		} else {
			fields = append(fields, schema.NewInt64Node(c.name, parquet.Repetitions.Optional, int32(c.id)))
			l.sources = append(l.sources, c.inherit)
		}
	}
	if root, err = withFields(root, fields); err != nil {
		return l, err
	}
	return layout{schema.NewSchema(root), l.sources}, nil
}

// inherit is the source that copies the column, which an input may lack, and replaces its nulls.
func (c lineageColumn) inherit(p part, g *file.RowGroupReader, to map[int32]file.ColumnChunkWriter) error {
	cells, err := Cells[int64](g, c.leaf(p.File.MetaData().Schema))
	if err != nil {
		return err
	}
	values := make([]int64, len(cells))
	for i, cell := range cells {
		if values[i] = c.value(p.Lineage, p.position+int64(i)); cell != nil {
			values[i] = *cell
		}
	}
	return scatterValues(values, p.route, to)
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
