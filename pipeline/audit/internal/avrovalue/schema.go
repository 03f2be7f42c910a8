// Package avrovalue decodes Avro into generic values for the audit. It shares no code with the
// decoder that fills the sinks, so that a bug in one shows up as a difference.
package avrovalue

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec"
)

// Schema is a parsed writer schema.
type Schema struct {
	Name    string      // the full name of the top-level type; empty if it has none
	Aliases [][2]string // the name and an alias of fields and types, at any level

	// NullDefaults makes Decode replace a null with the default of its field, if that is a scalar other than a fixed.
	NullDefaults bool

	root  *node
	named map[string]*node
}

type node struct {
	kind     string
	name     string        // the full name of a record, enum or fixed
	labels   []string      // see datum.Value.Type
	names    []string      // of fields or symbols
	children []*node       // fields, branches, or the type of the elements
	defaults []datum.Value // of fields, as JSON
	size     int
	logical  string // logicalType, or else connect.name
	scale    int
}

// Parse parses a schema. It checks only what decoding needs.
func Parse(s codec.Schema) (*Schema, error) {
	out := &Schema{named: map[string]*node{}}
	for _, text := range append(append([]string{}, s.References...), s.Text) {
		tree, err := datum.ParseJSON(text)
		if err == nil {
			out.root, err = out.parse(tree, "")
		}
		if err != nil {
			return nil, fmt.Errorf("parse Avro schema: %w", err)
		}
	}
	out.Name = out.root.name
	return out, nil
}

func (s *Schema) parse(v datum.Value, namespace string) (*node, error) {
	kind := v
	switch {
	case v.Kind == datum.List:
		return s.withChildren(&node{kind: "union"}, namespace, v.Items...)
	case v.Kind == datum.Object:
		if kind = v.Member("type"); kind.Nested() {
			return s.parse(kind, namespace)
		}
	}
	n := &node{kind: kind.Text, labels: []string{kind.Text}, size: whole(v.Member("size"))}
	n.logical, n.scale = logicalType(v)
	if n.logical == Zoned {
		n.labels = append(n.labels, Zoned)
	}
	switch n.kind {
	case "null", "boolean", "int", "long", "float", "double", "bytes", "string":
		return n, nil
	case "array":
		return s.withChildren(n, namespace, v.Member("items"))
	case "map":
		return s.withChildren(n, namespace, v.Member("values"))
	case "error":
		n.kind = "record"
		fallthrough
	case "record", "enum", "fixed":
		return s.define(n, v, namespace)
	}
	for _, name := range []string{qualify(n.kind, namespace), n.kind} {
		if known := s.named[name]; known != nil {
			return known, nil
		}
	}
	return nil, fmt.Errorf("unknown type %q", n.kind)
}

func (s *Schema) define(n *node, v datum.Value, namespace string) (*node, error) {
	if own := v.Member("namespace"); own.Kind == datum.Text {
		namespace = own.Text
	}
	n.name = qualify(v.Member("name").Text, namespace)
	namespace, short := split(n.name)
	n.labels, s.named[n.name] = []string{short, n.name}, n
	for _, a := range v.Member("aliases").Items {
		_, alias := split(a.Text)
		s.Aliases = append(s.Aliases, [2]string{short, alias})
	}
	if n.kind == "enum" {
		for _, symbol := range v.Member("symbols").Items {
			n.names = append(n.names, symbol.Text)
		}
		return n, nil
	}
	var types []datum.Value
	for _, f := range v.Member("fields").Items {
		name := f.Member("name").Text
		n.names, types = append(n.names, name), append(types, f.Member("type"))
		n.defaults = append(n.defaults, f.Member("default"))
		for _, a := range f.Member("aliases").Items {
			s.Aliases = append(s.Aliases, [2]string{name, a.Text})
		}
	}
	return s.withChildren(n, namespace, types...)
}

func (s *Schema) withChildren(n *node, namespace string, types ...datum.Value) (*node, error) {
	for _, t := range types {
		child, err := s.parse(t, namespace)
		if err != nil {
			return nil, err
		}
		n.children = append(n.children, child)
	}
	return n, nil
}

func qualify(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}

func split(full string) (namespace, name string) {
	i := strings.LastIndexByte(full, '.')
	return full[:max(0, i)], full[i+1:]
}

// whole reads an attribute spelled 12, 12.0 or "12". Anything else is 0.
func whole(v datum.Value) int {
	f, _ := strconv.ParseFloat(v.Text, 64)
	return int(int32(f))
}
