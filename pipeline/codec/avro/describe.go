package avro

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/twmb/avro"

	"github.com/stream-arrow/twgd/pipeline/codec"
)

// RecordName returns the full name of a schema's top-level type, such as shop.OrderPlaced. It returns
// "" if the type has no name or the schema is invalid.
func RecordName(s codec.Schema) string {
	parsed, _, err := parse(s, true)
	if err != nil {
		return ""
	}
	return parsed.name
}

// Warnings describes each logical type in a schema that is ignored. It returns nil for an invalid
// schema, which Format.Fields reports.
func Warnings(s codec.Schema) []string {
	parsed, _, err := parse(s, true)
	if err != nil {
		return nil
	}
	return parsed.warnings(nil, "", map[*schema]bool{})
}

func (s *schema) warnings(out []string, path string, seen map[*schema]bool) []string {
	if seen[s] {
		return out
	}
	seen[s] = true
	if s.ignored != "" {
		out = append(out, fmt.Sprintf("field %q: %s; values are read as %s", cmp.Or(path, "value"), s.ignored, s.kind))
	}
	for _, b := range s.branches {
		out = b.warnings(out, path, seen)
	}
	for _, f := range s.fields {
		below := strings.TrimPrefix(path+"."+f.name, ".")
		if t := f.schema.only(); f.misplaced != "" && t.logical == "" && t.semantic == nil {
			out = append(out, fmt.Sprintf("field %q: logical type %q is ignored because it is set on the field; move it into the field's type", below, f.misplaced))
		}
		out = f.schema.warnings(out, below, seen)
	}
	return out
}

// annotate sets the semantic type of s, or the reason why the node's logical type is ignored.
func (s *schema) annotate(n *avro.SchemaNode) {
	name, _ := n.Props[connectName].(string)
	narrower, _ := n.Props[connectType].(string)
	s.origin = cmp.Or(name, narrower)
	switch s.semantic = semanticOf(n, s); {
	case s.logical != "" || s.semantic != nil:
	case n.Props[irregularDecimal] != nil || name == connectNumber:
		s.ignored = `logical type "decimal" is ignored because its precision or scale is missing or invalid`
	case n.LogicalType != "":
		s.ignored = fmt.Sprintf("logical type %q is ignored because Avro does not define it for this type", n.LogicalType)
	case connectTypes[name].carrier != "":
		s.ignored = fmt.Sprintf("logical type %q is ignored because it requires type %s", name, connectTypes[name].carrier)
	}
}
