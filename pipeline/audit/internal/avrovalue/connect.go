package avrovalue

import (
	"cmp"
	"encoding/base64"
	"errors"
	"strconv"

	"github.com/stream-arrow/twgd/internal/datum"
)

var errConnect = errors.New("the payload does not match its Connect schema")

// Connect is the schema of a Kafka Connect JSON envelope, or a part of it.
type Connect struct {
	node
	kind         string
	field        string    // its name in a struct
	fields       []Connect // of a struct
	keys, values *Connect  // of a map; an array has only values

	forNull     datum.Value // the default
	replaceNull bool
}

// ParseConnect reads a schema.
func ParseConnect(schema datum.Value) *Connect {
	c := &Connect{kind: schema.Member("type").Text, field: schema.Member("field").Text, forNull: schema.Member("default").Named(""),
		node: node{logical: schema.Member("name").Text, scale: whole(schema.Member("parameters").Member("scale"))}}
	if c.logical == Zoned {
		c.labels = []string{c.kind, Zoned}
	}
	switch c.kind {
	case "boolean":
		c.labels = []string{c.kind}
	case "struct":
		for _, f := range schema.Member("fields").Items {
			c.fields = append(c.fields, *ParseConnect(f))
		}
	case "array":
		c.values = ParseConnect(schema.Member("items"))
	case "map":
		c.keys, c.values = ParseConnect(schema.Member("keys")), ParseConnect(schema.Member("values"))
	}
	return c
}

// UseDefaults makes Apply replace each null with the default of its type.
func (c *Connect) UseDefaults() {
	if c == nil || c.replaceNull {
		return
	}
	c.replaceNull = true
	for i := range c.fields {
		c.fields[i].UseDefaults()
	}
	c.keys.UseDefaults()
	c.values.UseDefaults()
}

// Apply applies the schema to a payload. The result is what Decode returns for the same value in Avro. arena may be nil.
func (c *Connect) Apply(payload datum.Value, arena *datum.Arena) (datum.Value, error) {
	v := payload
	err := c.apply(&v, arena)
	switch {
	case c.kind != "struct":
		v = datum.Value{Kind: datum.Object, Items: []datum.Value{v.Named("value")}}
	case v.Kind != datum.Object && v.Or != nil: // a logical type that is carried in a struct
		v = *v.Or
	}
	return v, err
}

// apply replaces v by its typed form, without a name.
func (c *Connect) apply(v *datum.Value, arena *datum.Arena) (err error) {
	if c.replaceNull && v.Kind == datum.Null {
		*v = c.forNull
	}
	if v.Name = ""; v.Kind == datum.Null {
		return nil
	}
	switch c.kind {
	case "struct", "array", "map":
		*v, err = c.items(v, arena)
	case "bytes":
		if v.Kind == datum.Number {
			return nil
		}
		var b []byte
		b, err = base64.StdEncoding.DecodeString(v.Text)
		*v = datum.Value{Kind: datum.Bytes, Text: string(b)}
	case "float", "float32":
		*v, err = connectFloat(datum.Float32, v.Text, 32)
	case "double", "float64":
		*v, err = connectFloat(datum.Float64, v.Text, 64)
	}
	if err != nil {
		return errConnect
	}
	if c.logical != "" {
		*v = c.interpret(*v)
	}
	v.Type = c.labels
	return nil
}

func connectFloat(kind datum.Kind, text string, bits int) (datum.Value, error) {
	f, err := strconv.ParseFloat(text, bits)
	return datum.OfFloat(kind, f), err
}

func (c *Connect) items(v *datum.Value, arena *datum.Arena) (out datum.Value, err error) {
	if !v.Nested() {
		return out, errConnect
	}
	out = datum.Value{Kind: v.Kind, Items: arena.Values(max(len(c.fields), len(v.Items)))}
	add := func(to *datum.Value, schema *Connect, item *datum.Value, name string) {
		to.Items = append(to.Items, *item)
		added := &to.Items[len(to.Items)-1]
		err, added.Name = cmp.Or(err, schema.apply(added, arena)), name
	}
	if c.kind == "struct" {
		var members map[string]*datum.Value // only if the payload has another order
		for i := range c.fields {
			f := &c.fields[i]
			if i < len(v.Items) && v.Items[i].Name == f.field {
				add(&out, f, &v.Items[i], f.field)
				continue
			}
			if members == nil {
				members = make(map[string]*datum.Value, len(v.Items))
				for k := range v.Items {
					members[v.Items[k].Name] = &v.Items[k]
				}
			}
			add(&out, f, cmp.Or(members[f.field], new(datum.Value)), f.field)
		}
		return out, err
	}
	for i := range v.Items {
		switch item := &v.Items[i]; {
		case c.kind == "array":
			add(&out, c.values, item, "")
		case v.Kind == datum.Object:
			add(&out, c.values, item, item.Name)
		case len(item.Items) != 2:
			return out, errConnect
		default:
			entry := datum.Value{Kind: datum.Object}
			add(&entry, c.keys, &item.Items[0], "key")
			add(&entry, c.values, &item.Items[1], "value")
			out.Items = append(out.Items, entry)
		}
	}
	return out, err
}
