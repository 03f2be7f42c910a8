// Package columns gives the rows of a Delta table's files the table's schema: it adds partition
// columns, fills columns that a file lacks with nulls, and converts timestamps to microseconds.
package columns

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
)

const maxDepth = 32

// Table is the schema of a table. It is safe for concurrent use.
type Table struct {
	fields    []arrow.Field
	partition map[string]bool // by the name of a field
}

// deltaType is a type in Spark's JSON form: a name, or an object for a nested type.
type deltaType struct {
	name  string
	parts deltaParts
}

type deltaParts struct {
	Type                            string
	ElementType, KeyType, ValueType *deltaType
	Fields                          []struct {
		Name     string
		Type     *deltaType
		Metadata struct {
			PhysicalName string `json:"delta.columnMapping.physicalName"`
		}
	}
}

func (t *deltaType) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, &t.name)
	}
	return json.Unmarshal(text, &t.parts)
}

var primitives = map[string]arrow.DataType{
	"boolean": arrow.FixedWidthTypes.Boolean, "byte": arrow.PrimitiveTypes.Int8, "short": arrow.PrimitiveTypes.Int16,
	"integer": arrow.PrimitiveTypes.Int32, "long": arrow.PrimitiveTypes.Int64,
	"float": arrow.PrimitiveTypes.Float32, "double": arrow.PrimitiveTypes.Float64,
	"string": arrow.BinaryTypes.String, "binary": arrow.BinaryTypes.Binary, "date": arrow.FixedWidthTypes.Date32,
	"timestamp":     &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"},
	"timestamp_ntz": &arrow.TimestampType{Unit: arrow.Microsecond},
	"void":          arrow.Null,
}

// Parse reads a table's schemaString. An error names the column that is not supported.
func Parse(schema string, partitionColumns []string) (*Table, error) {
	var root deltaType
	if json.Unmarshal([]byte(schema), &root) != nil || root.parts.Type != "struct" {
		return nil, errors.New("the schema is not a valid Delta schema")
	}
	row, err := root.arrow(0)
	if err != nil {
		return nil, err
	}
	s, ok := row.(*arrow.StructType)
	if !ok {
		return nil, errors.New("the schema is not a valid Delta schema")
	}
	t := &Table{fields: s.Fields(), partition: map[string]bool{}}
	for _, name := range partitionColumns {
		i := find(t.fields, name)
		if i < 0 {
			return nil, fmt.Errorf("the partition column %.100q is not in the schema", name)
		}
		// Writers disagree on how binary partition values are escaped.
		if id := t.fields[i].Type.ID(); id == arrow.BINARY || arrow.IsNested(id) {
			return nil, fmt.Errorf("column %.100q: partitions of type %s are not supported", name, t.fields[i].Type)
		}
		t.partition[t.fields[i].Name] = true
	}
	return t, nil
}

// Schema returns the columns of the table.
func (t *Table) Schema() *arrow.Schema { return arrow.NewSchema(t.fields, nil) }

// find returns the index of a field, or -1. Delta's names are case-insensitive.
func find(fields []arrow.Field, name string) int {
	if i := slices.IndexFunc(fields, func(f arrow.Field) bool { return f.Name == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(fields, func(f arrow.Field) bool { return strings.EqualFold(f.Name, name) })
}

func (t *deltaType) arrow(depth int) (arrow.DataType, error) {
	switch {
	case t == nil:
		return nil, errors.New("the type is missing")
	case depth > maxDepth:
		return nil, fmt.Errorf("types are nested more than %d deep", maxDepth)
	case primitives[t.name] != nil:
		return primitives[t.name], nil
	case t.parts.Type == "struct":
		return t.parts.structure(depth)
	case t.parts.Type == "array":
		element, err := t.parts.ElementType.arrow(depth + 1)
		if err != nil {
			return nil, err
		}
		return arrow.ListOf(element), nil
	case t.parts.Type == "map":
		key, keyErr := t.parts.KeyType.arrow(depth + 1)
		value, err := t.parts.ValueType.arrow(depth + 1)
		if err = cmp.Or(keyErr, err); err != nil {
			return nil, err
		}
		return arrow.MapOf(key, value), nil
	}
	var d arrow.Decimal128Type
	_, err := fmt.Sscanf(strings.ReplaceAll(t.name, " ", ""), "decimal(%d,%d)", &d.Precision, &d.Scale)
	if err != nil || d.Precision < 1 || d.Precision > 38 || d.Scale < 0 || d.Scale > d.Precision {
		return nil, fmt.Errorf("the type %.100q is not supported", t.name+t.parts.Type)
	}
	return &d, nil
}

func (p *deltaParts) structure(depth int) (arrow.DataType, error) {
	fields := make([]arrow.Field, len(p.Fields))
	for i, f := range p.Fields {
		if physical := f.Metadata.PhysicalName; physical != "" && physical != f.Name {
			return nil, fmt.Errorf("column %.100q: column mapping is not supported", f.Name)
		}
		t, err := f.Type.arrow(depth + 1)
		if err != nil {
			return nil, fmt.Errorf("column %.100q: %w", f.Name, err)
		}
		fields[i] = arrow.Field{Name: f.Name, Type: t, Nullable: true}
	}
	return arrow.StructOf(fields...), nil
}
