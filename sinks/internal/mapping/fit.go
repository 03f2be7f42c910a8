// Package mapping matches the columns of a Parquet file with those of an Iceberg table. It does no I/O.
package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/schema"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// RecordID is the name of the column of record ids.
const RecordID = metacol.RecordID

// Fit is how a file goes into a table.
type Fit struct {
	Table    *iceberg.Schema // that the table needs
	Changes  []string        // from its current schema to Table, such as "add column price double"
	File     *schema.Schema  // the file's schema with the field ids of Table
	NotNull  []NotNull
	Unfilled []string // required columns without a default that the file lacks
}

// NotNull is a column that the table requires and in which the file may have nulls.
type NotNull struct {
	Path  string
	Leaf  int   // a column of the file at or below it
	Level int16 // the definition level that means null
}

// Fit maps the columns of a file that twgd has encoded. Columns are added, widened or made optional, but never
// dropped or renamed. The error says which column cannot take its field.
func (t *Table) Fit(file *schema.Schema) (Fit, error) {
	f := fitter{Table: t, lastID: t.meta.LastColumnID, paths: paths{}}
	f.paths.add("", t.schema.Fields())
	columns, nodes := f.members(file.Root(), t.schema.Fields(), position{fresh: t.schema.NumFields() == 0})
	root := f.group(file.Root(), file.Root().Name(), -1, nodes...)
	if f.err != nil {
		return Fit{}, f.err
	}
	f.out.Table, f.out.File = t.schema, schema.NewSchema(root)
	if len(f.out.Changes) > 0 {
		newest := slices.MaxFunc(t.meta.Schemas, func(a, b *iceberg.Schema) int { return cmp.Compare(a.ID, b.ID) })
		f.out.Table = iceberg.NewSchemaWithIdentifiers(newest.ID+1, t.schema.IdentifierFieldIDs, columns...)
	}
	return f.out, nil
}

type fitter struct {
	*Table
	out    Fit
	lastID int
	paths  paths // includes the columns added so far
	leaves int   // visited so far
	err    error
}

// position describes the parent of a column.
type position struct {
	path  string
	level int16 // the definition level at which it is present
	fresh bool  // it is being added, so its children may be required
}

func (f *fitter) fail(format string, args ...any) {
	f.err = cmp.Or(f.err, fmt.Errorf(format, args...))
}

func (f *fitter) group(like *schema.GroupNode, name string, id int, nodes ...schema.Node) *schema.GroupNode {
	if f.err != nil {
		return nil
	}
	logical := like.LogicalType()
	if logical.IsNone() {
		logical = nil
	}
	n, err := schema.NewGroupNodeLogical(name, like.RepetitionType(), nodes, logical, int32(id))
	f.err = err
	return n
}

// members maps the fields of a struct.
func (f *fitter) members(g *schema.GroupNode, columns []iceberg.NestedField, at position) ([]iceberg.NestedField, []schema.Node) {
	names := make([]string, g.NumFields())
	for i := range names {
		names[i] = g.Field(i).Name()
	}
	matched := f.match(columns, names)
	columns, nodes := slices.Clone(columns), make([]schema.Node, len(names))
	for j, c := range columns {
		switch {
		case !c.Required || c.WriteDefault != nil || slices.Contains(matched, j):
		case at.path == "" && f.mayRelax(c):
			columns[j].Required = false
			f.out.Changes = append(f.out.Changes, "make column "+c.Name+" optional")
		default:
			f.out.Unfilled = append(f.out.Unfilled, at.path+c.Name)
		}
	}
	for i, j := range matched {
		if j < 0 {
			collides := func(name string) bool { return f.delta == nil && f.paths.collides(at.path+name, g.Field(i)) }
			j = len(columns)
			columns = append(columns, f.newColumn(columns, names[i], collides))
		}
		columns[j], nodes[i] = f.column(g.Field(i), columns[j], at)
	}
	return columns, nodes
}

// mayRelax reports whether a top-level column may stop being required: it is one that an Iceberg table got for metadata
// which the sink can omit later. twgd creates no required columns in Delta tables.
func (f *fitter) mayRelax(c iceberg.NestedField) bool {
	return f.delta == nil && metacol.PartOf(c.Name) != 0 && !slices.Contains(f.schema.IdentifierFieldIDs, c.ID)
}

// column maps a node to c, which has no type if it is new.
func (f *fitter) column(n schema.Node, c iceberg.NestedField, parent position) (iceberg.NestedField, schema.Node) {
	path, added := parent.path+c.Name, c.Type == nil
	_, untyped := c.Type.(iceberg.UnknownType) // it can be promoted to any type
	if untyped {
		c.Type = nil
	}
	at := position{path + ".", parent.level, added || untyped}
	optional := n.RepetitionType() == parquet.Repetitions.Optional
	if added {
		f.paths[strings.ToLower(path)] = true
		f.lastID++
		c.ID, c.Required = f.lastID, parent.fresh && !optional && (parent.path == "" || !f.rules.Portable)
	}
	if optional {
		at.level++
		if c.Required {
			f.out.NotNull = append(f.out.NotNull, NotNull{path, f.leaves, parent.level})
		}
	}
	name := n.Name()
	if strings.HasPrefix(c.Doc, docPrefix) {
		name = c.Name
	}
	if f.delta != nil {
		name = cmp.Or(f.delta.Physical[c.ID], name)
	}
	var node schema.Node
	if g, ok := n.(*schema.GroupNode); ok {
		var nodes []schema.Node
		c.Type, nodes = f.nested(g, c.Type, at)
		node = f.group(g, name, c.ID, nodes...)
	} else {
		c.Type, node = f.leaf(n.(*schema.PrimitiveNode), name, c, path)
	}
	if added && (!parent.fresh || parent.path == "") && f.err == nil {
		f.out.Changes = append(f.out.Changes, fmt.Sprintf("add column %s %s", path, describe(c.Type)))
	} else if untyped && f.err == nil {
		f.out.Changes = append(f.out.Changes, fmt.Sprintf("widen column %s to %s", path, describe(c.Type)))
	}
	return c, node
}

func describe(t iceberg.Type) string {
	if children(t) != nil {
		return t.Type()
	}
	return t.String()
}

func (f *fitter) mismatch(path string, have iceberg.Type, want string) {
	f.fail("column %s has type %s, which cannot store the field's type %s; run `twgd apply`, which changes the type of a column that twgd has added; "+
		"for another column, first declare its type in decode.value.columns, or cast the field in the query of a derived table", path, describe(have), want)
}

// nested maps a struct, list or map. have is nil if the column is new.
func (f *fitter) nested(g *schema.GroupNode, have iceberg.Type, at position) (iceberg.Type, []schema.Node) {
	kind := cmp.Or(map[schema.ConvertedType]string{schema.ConvertedTypes.List: "list", schema.ConvertedTypes.Map: "map"}[g.ConvertedType()], "struct")
	if have != nil && have.Type() != kind {
		f.mismatch(strings.TrimSuffix(at.path, "."), have, kind)
		return have, nil
	}
	if kind == "struct" {
		columns, nodes := f.members(g, children(have), at)
		return &iceberg.StructType{FieldList: columns}, nodes
	}
	entries := g.Field(0).(*schema.GroupNode)
	parts, nodes := slices.Clone(children(have)), make([]schema.Node, entries.NumFields())
	at.level++
	for i := range nodes {
		if have == nil {
			parts = append(parts, iceberg.NestedField{Name: entries.Field(i).Name()})
		}
		parts[i], nodes[i] = f.column(entries.Field(i), parts[i], at)
	}
	nodes = []schema.Node{f.group(entries, entries.Name(), -1, nodes...)}
	if kind == "list" {
		return &iceberg.ListType{ElementID: parts[0].ID, Element: parts[0].Type, ElementRequired: parts[0].Required}, nodes
	}
	return &iceberg.MapType{KeyID: parts[0].ID, KeyType: parts[0].Type, ValueID: parts[1].ID, ValueType: parts[1].Type, ValueRequired: parts[1].Required}, nodes
}

func (f *fitter) leaf(n *schema.PrimitiveNode, name string, c iceberg.NestedField, path string) (iceberg.Type, schema.Node) {
	f.leaves++
	if n.Path() == RecordID {
		return f.recordID(name, c)
	}
	node, err := schema.NewPrimitiveNodeLogical(name, n.RepetitionType(), n.LogicalType(), n.PhysicalType(), n.TypeLength(), int32(c.ID))
	if err != nil {
		f.err = errors.Join(f.err, err)
		return c.Type, nil
	}
	switch want := TypeOf(node); {
	case want == nil:
		f.fail("field %s has no Iceberg type", path)
	case c.Type == nil:
		return want, node
	case !f.Widens() && !want.Equals(c.Type):
		f.mismatch(path, c.Type, want.String())
	case Promotes(want, c.Type):
	case Promotes(c.Type, want):
		f.out.Changes = append(f.out.Changes, fmt.Sprintf("widen column %s to %s", path, want))
		return want, node
	default:
		f.mismatch(path, c.Type, want.String())
	}
	return c.Type, node
}

// Promotes reports whether Iceberg reads values of one primitive type as another.
func Promotes(from, to iceberg.Type) bool {
	switch from := from.(type) {
	case iceberg.Int32Type:
		return to.Equals(from) || to.Equals(iceberg.Int64Type{})
	case iceberg.Float32Type:
		return to.Equals(from) || to.Equals(iceberg.Float64Type{})
	case iceberg.DecimalType:
		to, ok := to.(iceberg.DecimalType)
		return ok && to.Scale() == from.Scale() && to.Precision() >= from.Precision()
	}
	return from.Equals(to)
}

var plainTypes = map[parquet.Type]iceberg.Type{
	parquet.Types.Boolean: iceberg.BooleanType{}, parquet.Types.Int32: iceberg.Int32Type{}, parquet.Types.Int64: iceberg.Int64Type{},
	parquet.Types.Float: iceberg.Float32Type{}, parquet.Types.Double: iceberg.Float64Type{}, parquet.Types.ByteArray: iceberg.BinaryType{},
}

// TypeOf returns the Iceberg type whose values have the representation of a Parquet column, or nil.
func TypeOf(n *schema.PrimitiveNode) iceberg.Type {
	switch l := n.LogicalType().(type) {
	case schema.DecimalLogicalType:
		return iceberg.DecimalTypeOf(int(l.Precision()), int(l.Scale()))
	case schema.StringLogicalType:
		return iceberg.StringType{}
	case schema.UUIDLogicalType:
		return iceberg.UUIDType{}
	case schema.DateLogicalType:
		return iceberg.DateType{}
	case schema.TemporalLogicalType:
		_, isTime := l.(schema.TimeLogicalType)
		switch {
		case l.TimeUnit() != schema.TimeUnitMicros:
			return nil
		case isTime:
			return iceberg.TimeType{}
		case l.IsAdjustedToUTC():
			return iceberg.TimestampTzType{}
		}
		return iceberg.TimestampType{}
	case schema.IntLogicalType:
		if !l.IsSigned() {
			return nil
		}
	}
	if n.PhysicalType() == parquet.Types.FixedLenByteArray {
		return iceberg.FixedTypeOf(n.TypeLength())
	}
	return plainTypes[n.PhysicalType()]
}
