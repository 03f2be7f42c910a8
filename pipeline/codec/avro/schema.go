package avro

import (
	"fmt"
	"strings"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/pipeline/codec"
)

// schema is a parsed schema whose references are pointers, so that a recursive one is a cycle.
type schema struct {
	kind    string // null, boolean, int, …, record, array, map, union
	logical string // empty if there is none, or if it is not valid for the kind
	name    string // of a record, enum or fixed, with its namespace
	aliases []string

	size             int // of a fixed
	precision, scale int // of a decimal

	symbols  []string // of an enum
	fallback string   // its default

	fields   []field   // of a record
	branches []*schema // of a union; an array has one, its items, and a map one, its values

	semantic *semantic // see connect.go
	ignored  string    // why a stated logical type does not apply
	origin   string    // the name of the type in Kafka Connect, if Avro has no such type

	leaf *leaf // see document.go
}

type field struct {
	name    string
	aliases []string
	schema  *schema
	// fallback is the default, encoded; nil if there is none.
	fallback []byte
	// writersDefault is the same for a writer's schema; see encodeWritersDefault.
	writersDefault []byte
	// misplaced is a logical type that was set on the field instead of its type.
	misplaced string
}

// duration returns what a fixed of this logical type has: three numbers of four bytes without a
// sign, the lowest byte first.
func duration() (out []field) {
	for _, name := range []string{"months", "days", "milliseconds"} {
		out = append(out, field{name: name, schema: &schema{kind: "uint32"}})
	}
	return out
}

// parser knows the named types of a schema and of those that it refers to.
type parser struct {
	cache  avro.SchemaCache
	names  map[string]*schema
	writer bool
}

func parse(s codec.Schema, writer bool) (*schema, *avro.Schema, error) {
	p := parser{names: map[string]*schema{}, writer: writer}
	for _, text := range s.References {
		if _, _, err := p.parse(text); err != nil {
			return nil, nil, fmt.Errorf("referenced schema: %w", err)
		}
	}
	return p.parse(s.Text)
}

func (p *parser) parse(text string) (*schema, *avro.Schema, error) {
	text, err := mend(text, p.writer)
	if err != nil {
		return nil, nil, fmt.Errorf("the schema is not JSON: %w", err)
	}
	// Registries have schemas with names that the specification does not allow, such as a namespace
	// with a hyphen.
	parsed, err := p.cache.Parse(text, avro.WithLaxNames(nil))
	if err != nil {
		return nil, nil, err
	}
	s, err := p.convert(parsed.Root(), "")
	return s, parsed, err
}

// convert makes a schema of a node that stands in a namespace.
func (p *parser) convert(n *avro.SchemaNode, namespace string) (s *schema, err error) {
	s = &schema{kind: n.Type, logical: logicalType(n), size: n.Size, precision: n.Precision, scale: n.Scale,
		symbols: n.Symbols, fallback: n.EnumDefault}
	switch n.Type {
	case "error":
		s.kind = "record"
		fallthrough
	case "record", "enum", "fixed":
		s.name = qualified(n.Name, n.Namespace)
		namespace = s.name[:max(0, strings.LastIndexByte(s.name, '.'))]
		for _, a := range n.Aliases {
			s.aliases = append(s.aliases, qualified(a, namespace))
		}
		p.names[s.name] = s
		if s.logical == "duration" {
			s.kind, s.fields = "record", duration()
			return s, nil
		}
		s.fields, err = p.fields(n.Fields, namespace)
		s.annotate(n)
		return s, err
	case "array":
		return s, p.below(s, n.Items, namespace)
	case "map":
		return s, p.below(s, n.Values, namespace)
	case "union":
		for i := range n.Branches {
			if err := p.below(s, &n.Branches[i], namespace); err != nil {
				return nil, err
			}
		}
		return s, nil
	case "null", "boolean", "int", "long", "float", "double", "bytes", "string":
		s.annotate(n)
		return s, nil
	}
	for _, name := range []string{qualified(n.Type, namespace), n.Type} {
		if named := p.names[name]; named != nil {
			return named, nil
		}
	}
	return nil, fmt.Errorf("the schema refers to undefined type %s", n.Type)
}

func (p *parser) below(s *schema, n *avro.SchemaNode, namespace string) error {
	b, err := p.convert(n, namespace)
	s.branches = append(s.branches, b)
	return err
}

func (p *parser) fields(nodes []avro.SchemaField, namespace string) ([]field, error) {
	var out []field
	for i := range nodes {
		n := &nodes[i]
		s, err := p.convert(&n.Type, namespace)
		if err != nil {
			return nil, err
		}
		f := field{name: n.Name, aliases: n.Aliases, schema: s}
		f.misplaced, _ = n.Props[misplacedType].(string)
		written, _ := n.Props[hiddenDefault].(string)
		f.writersDefault = encodeWritersDefault(s, written)
		if n.HasDefault {
			if f.fallback, err = encodeDefault(n); err != nil {
				return nil, fmt.Errorf("the default of field %s: %w", n.Name, err)
			}
		}
		out = append(out, f)
	}
	return out, nil
}

// encodeDefault encodes a default as a writer would, so that it is decoded like any other value.
func encodeDefault(f *avro.SchemaField) ([]byte, error) {
	s, err := f.Type.Schema(avro.WithLaxNames(nil))
	if err != nil {
		return nil, err
	}
	return s.AppendEncode([]byte{}, f.Default)
}

func qualified(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}

// simple returns a name without its namespace.
func simple(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

// logicalType returns a node's logical type if Avro has it for the node's type. All others are
// ignored, as the specification says.
func logicalType(n *avro.SchemaNode) string {
	valid := false
	switch n.LogicalType {
	case "decimal":
		valid = n.Type == "bytes" || n.Type == "fixed"
	case "big-decimal":
		valid = n.Type == "bytes"
	case "uuid":
		valid = n.Type == "string" || n.Type == "fixed" && n.Size == 16
	case "date", "time-millis":
		valid = n.Type == "int"
	case "time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos",
		"local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos":
		valid = n.Type == "long"
	case "duration":
		valid = n.Type == "fixed" && n.Size == 12
	}
	if !valid {
		return ""
	}
	return n.LogicalType
}
