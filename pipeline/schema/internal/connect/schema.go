package connect

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
)

const (
	decimalName       = "org.apache.kafka.connect.data.Decimal"
	variableScaleName = "io.debezium.data.VariableScaleDecimal"

	// MaxSchema is the size of the largest schema, in bytes.
	MaxSchema = 1 << 20
	maxDepth  = 64
	maxScale  = 1000
)

// definition is a schema as JsonConverter writes it.
type definition struct {
	Type       string            `json:"type"`
	Name       string            `json:"name"`
	Field      string            `json:"field"`
	Default    json.RawMessage   `json:"default"`
	Parameters map[string]string `json:"parameters"`
	Fields     []*definition     `json:"fields"`
	Items      *definition       `json:"items"`
	Keys       *definition       `json:"keys"`
	Values     *definition       `json:"values"`
}

// node is a type of a parsed schema.
type node struct {
	avro     avroType
	path     string // for errors
	nullable bool
	forNull  []byte // the default as JSON, or nil
	bits     int    // of an integer
	decimal  bool   // bytes that hold an unscaled number
	scale    int
	item     *node // of an array or a map

	// Of a record.
	fields  []*node
	index   map[string]int // of fields, by name; -1 for one that is left out
	members [][]byte       // scratch space: the JSON of each field
	pair    bool           // it is an entry of a map, written as [key, value]
}

// avroType is the translation of a node.
type avroType struct {
	Type        string      `json:"type"`
	Name        string      `json:"name,omitempty"`
	Fields      []avroField `json:"fields,omitzero"`
	Items       any         `json:"items,omitempty"`
	Values      any         `json:"values,omitempty"`
	ConnectName string      `json:"connect.name,omitempty"`
	ConnectType string      `json:"connect.type,omitempty"`
	LogicalType string      `json:"logicalType,omitempty"`
	Precision   int         `json:"precision,omitempty"`
	Scale       *int        `json:"scale,omitempty"`
}

type avroField struct {
	Name    string          `json:"name"`
	Type    any             `json:"type"`
	Default json.RawMessage `json:"default,omitempty"`
}

// reference returns the type for use in another: an avroType, or its union with null.
func (n *node) reference() any {
	if n.nullable {
		return []any{"null", n.avro}
	}
	return n.avro
}

// avroDefault returns the default of a scalar as Avro spells it, or nil.
func (n *node) avroDefault() json.RawMessage {
	switch {
	case n.forNull == nil || n.avro.Type == "record" || n.item != nil:
		return nil
	case n.avro.Type != "bytes":
		return n.forNull
	}
	sized, ok := new(Schema).appendScalar(nil, n, n.forNull)
	if !ok {
		return nil
	}
	_, length := binary.Varint(sized)
	characters := make([]rune, len(sized)-length)
	for i, b := range sized[length:] {
		characters[i] = rune(b)
	}
	text, _ := json.Marshal(string(characters)) // a string cannot fail
	return text
}

var primitives = map[string]struct {
	avro string
	bits int
}{
	"boolean": {"boolean", 0}, "string": {"string", 0}, "bytes": {"bytes", 0},
	"int8": {"int", 8}, "int16": {"int", 16}, "int32": {"int", 32}, "int64": {"long", 64},
	"float": {"float", 0}, "float32": {"float", 0}, "double": {"double", 0}, "float64": {"double", 0},
}

// Schema is a parsed Connect schema. It is not safe for concurrent use.
type Schema struct {
	// Avro is the text of the equivalent Avro schema. All its fields and elements are nullable.
	Avro string
	// NullDefaults makes AppendAvro replace a null with the default of its type, as JsonConverter does.
	NullDefaults bool

	root         *node
	text, binary []byte // scratch space
}

// Keep selects the fields of a schema by their path, such as after.email.
type Keep func(path []string) bool

// Parse parses the schema of an envelope. keep may be nil to select all fields.
func Parse(text []byte, keep Keep) (*Schema, error) {
	if len(text) > MaxSchema {
		return nil, fmt.Errorf("it has more than %d bytes", MaxSchema)
	}
	var d *definition
	if err := json.Unmarshal(text, &d); err != nil {
		if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return nil, fmt.Errorf("the attribute %s has the wrong type", e.Field)
		}
		return nil, errors.New("it is not JSON")
	}
	p := parser{keep: keep}
	root, err := p.parse(d, "", 0)
	if err != nil {
		return nil, err
	}
	root.nullable = false
	avro, err := json.Marshal(root.avro)
	return &Schema{Avro: string(avro), root: root}, err
}

type parser struct {
	keep    Keep
	names   []string // of the fields around the current type
	records int
}

func invalid(path, problem string) error {
	if path == "" {
		return errors.New(problem)
	}
	return fmt.Errorf("field %s: %s", path, problem)
}

func (p *parser) parse(d *definition, path string, depth int) (n *node, err error) {
	switch {
	case d == nil:
		return nil, invalid(path, "a type is missing")
	case depth > maxDepth:
		return nil, fmt.Errorf("it has more than %d levels of nesting", maxDepth)
	}
	n = &node{avro: avroType{Type: d.Type, ConnectName: d.Name}, path: path, nullable: true, forNull: d.Default}
	switch {
	case d.Type == "struct":
		return n, p.record(n, d, depth)
	case d.Type == "array":
		if n.item, err = p.parse(d.Items, path, depth+1); err == nil {
			n.avro.Items = n.item.reference()
		}
	case d.Type == "map" && d.Keys != nil && d.Keys.Type == "string":
		if n.item, err = p.parse(d.Values, path, depth+1); err == nil {
			n.avro.Values = n.item.reference()
		}
	case d.Type == "map":
		return n, p.pairs(n, d, depth)
	case d.Type == "bytes" && d.Name == decimalName:
		return n, n.setDecimal(d.Parameters)
	default:
		primitive, ok := primitives[d.Type]
		if !ok {
			return nil, invalid(path, "the type is missing or not one of Kafka Connect's")
		}
		n.avro.Type, n.bits = primitive.avro, primitive.bits
		if n.bits > 0 && n.bits < 32 {
			n.avro.ConnectType = d.Type
		}
	}
	return n, err
}

func (p *parser) record(n *node, d *definition, depth int) error {
	p.records++ // Avro needs distinct names; a column keeps only the part after the namespace
	n.avro.Type, n.avro.Name, n.avro.Fields = "record", fmt.Sprintf("n%d.Struct", p.records), []avroField{}
	n.index = make(map[string]int, len(d.Fields))
	for _, f := range d.Fields {
		if f == nil || f.Field == "" {
			return invalid(n.path, "a field has no name")
		}
		path := f.Field
		if n.path != "" {
			path = n.path + "." + f.Field
		}
		if _, repeated := n.index[f.Field]; repeated {
			return invalid(path, "the name is repeated")
		}
		n.index[f.Field], p.names = -1, append(p.names, f.Field)
		if p.keep == nil || p.keep(p.names) {
			below, err := p.parse(f, path, depth+1)
			if err != nil {
				return err
			}
			below.nullable = d.Name != variableScaleName
			n.index[f.Field], n.fields = len(n.fields), append(n.fields, below)
			n.avro.Fields = append(n.avro.Fields, avroField{f.Field, below.reference(), below.avroDefault()})
		}
		p.names = p.names[:len(p.names)-1]
	}
	n.members = make([][]byte, len(n.fields))
	return nil
}

// pairs translates a map whose keys are not strings to an array of records.
func (p *parser) pairs(n *node, d *definition, depth int) error {
	if d.Keys == nil || d.Values == nil {
		return invalid(n.path, "a type is missing")
	}
	d.Keys.Field, d.Values.Field = "key", "value"
	n.item = &node{path: n.path, pair: true}
	keep := p.keep
	p.keep = nil
	err := p.record(n.item, &definition{Fields: []*definition{d.Keys, d.Values}}, depth)
	p.keep, n.avro.Type, n.avro.Items = keep, "array", n.item.reference()
	return err
}

func (n *node) setDecimal(parameters map[string]string) (err error) {
	if n.scale, err = strconv.Atoi(parameters["scale"]); err != nil || n.scale > maxScale || n.scale < -maxScale {
		return invalid(n.path, "the decimal has no valid scale")
	}
	n.decimal, n.avro.Scale = true, &n.scale
	if precision, _ := strconv.Atoi(parameters["connect.decimal.precision"]); precision > 0 && n.scale >= 0 && n.scale <= precision {
		n.avro.LogicalType, n.avro.Precision = "decimal", precision
	}
	return nil
}
