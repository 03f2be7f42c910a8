package config

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"
)

// object is a part of a JSON Schema.
type object = map[string]any

// Schema returns the JSON Schema (draft 2020-12) of the file, for editors. It covers keys, types,
// allowed values and kinds. Only Load checks rules that involve several keys.
func (f Format) Schema() []byte {
	s := f.spec().schema()
	s["$schema"] = "https://json-schema.org/draft/2020-12/schema"
	s["title"] = "twgd"
	s["$defs"] = object{"expanded": object{
		"description": "A value with ${NAME}, ${NAME:-default} or ${file:/path} in it.",
		"type":        "string", "pattern": `\$\{`,
	}}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(s); err != nil {
		panic("config: " + err.Error())
	}
	return b.Bytes()
}

func (f *field) schema() object {
	s := f.typeSchema()
	if f.doc != "" {
		s["description"] = f.doc
	}
	if f.auto != "" {
		s["description"] = f.doc + " Default: " + f.auto + "."
	}
	if f.secret {
		s["writeOnly"] = true
	} else if f.def != nil {
		s["default"] = f.defaultValue()
	}
	return s
}

func (f *field) defaultValue() any {
	switch f.shape {
	case boolean:
		return *f.def == "true"
	case whole, number:
		return json.Number(*f.def)
	}
	return *f.def
}

func (f *field) typeSchema() object {
	switch f.shape {
	case mapping:
		return f.mappingSchema()
	case list:
		return f.listSchema()
	case table:
		return object{"type": []string{"object", "null"}, "additionalProperties": f.elem.schema()}
	}
	return object{"anyOf": []any{f.scalarSchema(), object{"$ref": "#/$defs/expanded"}}}
}

func (f *field) listSchema() object {
	s := object{"type": []string{"array", "null"}, "items": f.elem.schema()}
	if f.required != "" {
		s["type"], s["minItems"] = "array", 1
	}
	return s
}

func (f *field) scalarSchema() object {
	s := object{"type": "string"}
	switch {
	case f.shape == boolean:
		s["type"] = "boolean"
	case f.shape == whole:
		s["type"] = "integer"
		f.bounds(s)
	case f.shape == number:
		s["type"] = "number"
		f.bounds(s)
	case f.enum != nil:
		s["enum"] = f.enum
	case f.pattern != nil:
		s["pattern"] = f.pattern.String()
	}
	switch {
	case f.numbers():
		return object{"anyOf": []any{s, object{"type": "integer", "minimum": 0}}}
	case f.shape == formed && f.def != nil && *f.def == "":
		return object{"anyOf": []any{s, object{"const": ""}}}
	case f.shape == formed:
		return object{"anyOf": []any{s, object{"const": 0}}}
	}
	return s
}

func (f *field) bounds(s object) {
	for key, bound := range map[string]string{"minimum": f.min, "maximum": f.max} {
		if n, err := strconv.ParseFloat(bound, 64); err == nil {
			s[key] = n
		}
	}
}

func (f *field) mappingSchema() object {
	properties := object{}
	required, either := []string{}, []object{}
	for _, c := range f.fields {
		properties[c.name] = c.schema()
		if c.formerly != "" {
			former := c.typeSchema()
			former["deprecated"], former["description"] = true, "Deprecated: use "+c.name+"."
			properties[c.formerly] = former
		}
		if other := f.alternative(c); other != nil {
			either = append(either, object{"oneOf": []object{{"required": []string{c.name}}, {"required": []string{other.name}}}})
		} else if c.required != "" {
			required = append(required, c.name)
		}
	}
	s := object{"type": []string{"object", "null"}, "properties": properties, "additionalProperties": false}
	if f.choice != nil {
		if one := f.choice.schema(properties); !f.choice.optional {
			s["oneOf"] = one
		}
	}
	if len(either) > 0 {
		s["allOf"] = either
	}
	if len(required) > 0 || f.choice != nil && !f.choice.optional {
		s["type"], s["required"] = "object", required
	}
	return s
}

// schema adds each kind to the properties, and returns the rule that exactly one is given.
func (c *choice) schema(properties object) (one []any) {
	for _, k := range c.kinds {
		properties[k.name] = k.spec.schema()
		one = append(one, object{"required": []string{k.name}})
	}
	return one
}

// Show returns the effective configuration as YAML: every key with defaults, and with secrets
// hidden.
func (l *Loaded) Show() []byte {
	s := shower{l.hidden}
	return encode(s.node(l.spec, l.value, ""))
}

type shower struct{ hidden map[string]bool }

func (s shower) node(f *field, v reflect.Value, path string) *yaml.Node {
	switch f.shape {
	case mapping:
		return s.mapping(f, v, path)
	case list:
		n := &yaml.Node{Kind: yaml.SequenceNode, Style: f.style()}
		for i := range v.Len() {
			n.Content = append(n.Content, s.node(f.elem, v.Index(i), fmt.Sprintf("%s[%d]", path, i)))
		}
		return n
	case table:
		return s.table(f, v, path)
	}
	if v.String() != "" && (f.secret || s.hidden[path]) {
		return scalarNode(hidden, "!!str")
	}
	return valueNode(f, v)
}

// style keeps lists of short values on one line.
func (f *field) style() yaml.Style {
	if f.elem.shape == mapping {
		return 0
	}
	return yaml.FlowStyle
}

func (s shower) mapping(f *field, v reflect.Value, path string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for _, c := range f.fields {
		if c.omitted(v) {
			continue
		}
		if other := f.alternative(c); c.replaces != "" && v.FieldByIndex(c.index).IsZero() || other != nil && !v.FieldByIndex(other.index).IsZero() {
			continue
		}
		n.Content = append(n.Content, scalarNode(c.name, "!!str"), s.node(c, c.in(v), join(path, c.name)))
	}
	if f.choice != nil {
		chosen := v.FieldByIndex(f.choice.index)
		if k := f.choice.kind(chosen.FieldByName("Kind").String()); k != nil {
			options := chosen.FieldByName("Options").Elem().Elem()
			n.Content = append(n.Content, scalarNode(k.name, "!!str"), s.node(k.spec, options, join(path, k.name)))
		}
	}
	return n
}

func (s shower) table(f *field, v reflect.Value, path string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	var keys []string
	for _, k := range v.MapKeys() {
		keys = append(keys, k.String())
	}
	slices.Sort(keys)
	for _, k := range keys {
		value := s.node(f.elem, v.MapIndex(reflect.ValueOf(k)), join(path, word(k)))
		n.Content = append(n.Content, scalarNode(k, "!!str"), value)
	}
	return n
}

func valueNode(f *field, v reflect.Value) *yaml.Node {
	switch f.shape {
	case boolean:
		return scalarNode(strconv.FormatBool(v.Bool()), "!!bool")
	case whole:
		return scalarNode(strconv.FormatInt(v.Int(), 10), "!!int")
	case number:
		return scalarNode(strconv.FormatFloat(v.Float(), 'f', -1, 64), "")
	}
	text := fmt.Sprint(v.Interface())
	if f.numbers() && look(text) == isInt {
		return scalarNode(text, "!!int")
	}
	return scalarNode(text, "!!str")
}

// scalarNode adds quotes if YAML would parse the value differently, and escapes ${.
func scalarNode(value, tag string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: tag, Value: value}
	if tag == "!!str" {
		n.Value = literal(value)
		if look(value) != isText {
			n.Style = yaml.DoubleQuotedStyle
		}
	}
	return n
}

func encode(n *yaml.Node) []byte {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := e.Encode(n); err != nil {
		panic("config: " + err.Error())
	}
	return b.Bytes()
}
