package avro

import (
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// maxTypes bounds the columns of a schema. Few lines can describe very many, since a record may
// name another one twice, and that again.
const maxTypes = 10_000

// typer finds out which columns a schema has.
type typer struct {
	open  []*schema // the records around what is looked at
	types int

	encodedDebezium bool // see Format.EncodedDebezium
	connector       Connector
}

func (f Format) typer() *typer {
	return &typer{encodedDebezium: f.EncodedDebezium, connector: f.Connector}
}

// fields returns the columns of a record. A field that can only be null has none.
func (t *typer) fields(record *schema) []column.Field {
	t.open = append(t.open, record)
	out := record.columns(t.column)
	t.open = t.open[:len(t.open)-1]
	if len(t.open) == 0 && (t.connector == JDBCSink || t.connector == DebeziumJDBCSink) {
		for i, f := range out {
			out[i].Type.Default = record.field(f.Name).defaultAs(f.Type)
		}
	}
	return out
}

// columns returns the fields of a record that can have a value.
func (s *schema) columns(typeOf func(*schema) column.Type) []column.Field {
	out := []column.Field{}
	for _, f := range s.fields {
		if f.schema.only().kind != "null" {
			out = append(out, column.Field{Name: f.name, Type: typeOf(f.schema), Aliases: f.aliases})
		}
	}
	return usableAliases(out)
}

// names returns the columns of a record without their types.
func (s *schema) names() []column.Field {
	return s.columns(func(*schema) column.Type { return column.Type{} })
}

// usableAliases removes the aliases that name another field or a generated column.
func usableAliases(fields []column.Field) []column.Field {
	taken := map[string]bool{"": true, column.Extra: true, column.RecordType: true}
	for _, f := range fields {
		taken[f.Name] = true
	}
	for i, f := range fields {
		fields[i].Aliases = nil
		for _, a := range f.Aliases {
			if !taken[a] {
				fields[i].Aliases = append(fields[i].Aliases, a)
			}
		}
	}
	return fields
}

// column returns the type of a schema's column. A record within itself is JSON, since columns
// cannot be nested without an end.
func (t *typer) column(s *schema) column.Type {
	s = s.only()
	if t.types++; t.types > maxTypes || slices.Contains(t.open, s) {
		return column.Type{Kind: column.JSON}
	}
	return t.connector.adapt(s, t.withFallback(s))
}

// withFallback returns the column type of s. If s has a semantic type, that and its carrier are the two alternatives.
func (t *typer) withFallback(s *schema) column.Type {
	out := t.plain(s)
	if !out.Union {
		out.Name = s.branchName()
	}
	if m := s.nanos(); m != nil && s.semantic == nil {
		timestamp := m.typ
		timestamp.Name, timestamp.Partial = out.Name, true
		out.Fallback = &timestamp
	}
	if s.semantic == nil {
		return out
	}
	logical := s.semantic.typ
	logical.Name, logical.Partial = out.Name, logical.Kind != column.JSON
	if t.encodedDebezium && s.semantic.debezium || t.connector.keepsEncoded(s) {
		out.Fallback = &logical
		return out
	}
	logical.Fallback = &out
	return logical
}

// plain returns the column type of s without regard to its semantic type.
func (t *typer) plain(s *schema) column.Type {
	switch s.kind {
	case "record":
		return column.Type{Kind: column.Struct, Fields: t.fields(s)}
	case "array":
		return column.ListOf(t.column(s.branches[0]))
	case "map":
		return column.MapOf(t.column(s.branches[0]))
	case "union":
		return t.union(s)
	}
	return s.scalar()
}

// union returns a struct with a member for each type. They are named by type and not by place, so
// that a union may get another type anywhere.
func (t *typer) union(s *schema) column.Type {
	return column.Type{Kind: column.Struct, Union: true, Fields: s.members(t.column)}
}

// only returns the type T of a union of T and null, and other schemas as they are.
func (s *schema) only() *schema {
	if s.kind != "union" {
		return s
	}
	found := s
	for _, b := range s.branches {
		if b.kind != "null" && found != s {
			return s
		}
		if b.kind != "null" || len(s.branches) == 1 {
			found = b
		}
	}
	return found
}

// member returns the name of a union's branch: its type, or how a record, enum or fixed is called,
// with the namespace if another branch has the same name in another one.
func (s *schema) member(branch *schema) string {
	if branch.name == "" {
		return branch.kind
	}
	for _, b := range s.branches {
		if b != branch && (simple(b.name) == simple(branch.name) || b.kind == simple(branch.name)) {
			return branch.name
		}
	}
	return simple(branch.name)
}

func (s *schema) isScalar() bool { return len(s.branches) == 0 && s.kind != "record" }

// scalar returns the type of a schema that has no others below it.
func (s *schema) scalar() column.Type {
	switch s.logical {
	case "decimal":
		if s.precision > column.MaxPrecision {
			return numericText
		}
		return column.Type{Kind: column.Decimal, Precision: s.precision, Scale: s.scale}
	case "big-decimal":
		return numericText
	case "uuid":
		return column.Type{Kind: column.UUID}
	case "date":
		return column.Type{Kind: column.Date}
	case "time-millis", "time-micros":
		return column.Type{Kind: column.Time}
	case "timestamp-millis", "timestamp-micros":
		return column.Type{Kind: column.Timestamp}
	case "local-timestamp-millis", "local-timestamp-micros":
		return column.Type{Kind: column.LocalTimestamp}
	}
	// Nanoseconds stay numbers, since a timestamp has microseconds.
	return column.Type{Kind: kinds[s.kind]}
}

var kinds = map[string]column.Kind{
	"null": column.JSON, "boolean": column.Bool, "int": column.Int32, "long": column.Int64,
	"float": column.Float32, "double": column.Float64, "bytes": column.Bytes, "string": column.Text,
	"fixed": column.Bytes, "enum": column.Text, "uint32": column.Int64,
}
