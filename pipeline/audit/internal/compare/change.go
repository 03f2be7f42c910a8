package compare

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/avrovalue"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// Change is what a record does to the row with its key.
type Change struct {
	Key       datum.Value // an Object; null if the key is null or is not decoded
	Deleted   bool        // the record is a tombstone or a delete event
	Filtered  bool        // or a query has filtered it out, and later records may take its values; see sinks.FilteredOut
	Op        string      // of a change event
	Unchanged []string    // the fields that keep their values

	origin Origin   // only for a replica, and not for twgd's own events
	before []field  // of the row that an event deletes or updates; only for a replica
	absent []string // those of Unchanged that the record's schema lacks, which no earlier record needs to have
}

// IsUndecodable reports whether an error of Identify is about the record, and not about a registry or raw.
func IsUndecodable(err error) bool {
	return errors.Is(err, datum.ErrTooLarge) || errors.As(err, new(*schema.Refusal)) || errors.As(err, new(malformedError))
}

// row returns all that the row of a record stores: the fields of its unwrapped value, its key, and the
// description of its change.
func (d *decoder) row(ctx context.Context, topic string, r *record.Record) ([]field, Change, error) {
	fields, c, err := d.unwrapped(ctx, topic, r)
	if err == nil && d.config.Key != nil {
		c.Key, err = d.key(ctx, topic, r)
	}
	if c.Key.Kind != datum.Null {
		fields = append(fields, field{Value: c.Key.Named(column.Key)})
	}
	if u := d.config.Unwrap; u.Replica { // which applies the change instead of storing it
		if !u.Debezium && !u.Snapshots && !c.Deleted {
			c.origin = flattenedOrigin(fields, c.Key, r.Headers, u)
		}
		return fields, c, err
	}
	if c.Op != "" {
		fields = append(fields, field{Value: datum.OfText(c.Op).Named(column.Operation)})
	}
	if len(c.Unchanged) > 0 {
		list := datum.Value{Kind: datum.List, Name: column.Unchanged}
		for _, name := range c.Unchanged {
			list.Items = append(list.Items, datum.OfText(name))
		}
		fields = append(fields, field{Value: list})
	}
	return fields, c, err
}

func (d *decoder) key(ctx context.Context, topic string, r *record.Record) (_ datum.Value, err error) {
	if d.keys == nil {
		if d.keys, err = newDecoder(ctx, d.config.Key); err != nil {
			return datum.Value{}, err
		}
		d.keys.aliases = d.aliases
	}
	d.keys.memory = d.memory
	asValue := schema.KeyAsValue(r)
	fields, c, err := d.keys.unwrapped(ctx, topic, &asValue)
	if err != nil || c.Deleted {
		return datum.Value{}, err
	}
	key := datum.Value{Kind: datum.Object}
	for _, f := range converted(fields) {
		switch {
		case f.ignored || f.optional && f.Name == column.RecordType:
		case f.optional: // null, or read as null
			key.Items = append(key.Items, datum.Value{Name: f.Name})
		default:
			key.Items = append(key.Items, f.Value)
		}
	}
	return key, nil
}

// hoistKeyExtra moves the members of _key._extra, which did not fit their columns, up into _key.
func (p *pair) hoistKeyExtra() {
	at, ok := p.index[column.Key]
	if !ok || p.config.Key == nil {
		return
	}
	key := parsed(p.row.Values[at])
	extra := key.Member(column.Extra)
	if extra.Kind == datum.Text {
		extra.Kind = datum.JSON
	}
	if extra = parsed(extra); extra.Kind == datum.Object {
		own := slices.DeleteFunc(slices.Clone(key.Items), func(v datum.Value) bool { return v.Name == column.Extra })
		p.row.Values[at] = datum.OfMembers(append(own, extra.Items...))
	}
}

// unwrapped returns the fields of a value, or of the row inside it.
func (d *decoder) unwrapped(ctx context.Context, topic string, r *record.Record) ([]field, Change, error) {
	if err := d.useTopic(ctx, topic); err != nil {
		return nil, Change{}, err
	}
	u := d.config.Unwrap
	if u.Snapshots && record.IsTruncate(r) {
		return nil, Change{Op: "t"}, nil
	}
	if r.Value == nil || !u.Connect && !u.Scalars && !u.Debezium {
		fields, err := d.fields(ctx, topic, r)
		c := Change{Deleted: r.Value == nil}
		if u.FindsUnchanged() {
			fields = c.omitUnchanged(fields, u.Placeholder, false)
		}
		if len(d.kept) > 0 && hasAvroSchema(fields) {
			d.keepAbsent(&c, fields)
		}
		return fields, c, err
	}
	v, err := d.payload(ctx, topic, r)
	if err != nil || v.Kind == datum.Null {
		return nil, Change{Deleted: true}, err
	}
	var c Change
	var listed datum.Value // the unchanged fields, in an Avro envelope that has no placeholders
	if u.Debezium {
		if !v.schemaless {
			listed = v.Member("unchanged")
		}
		if u.Replica && v.Member("before").Kind != datum.Null {
			c.before, _ = d.fieldsOf(v.document("before"))
		}
		c.Op = v.Member("op").Text
		if u.Replica && listed.Kind != datum.List {
			c.origin = originOf(c.Op, v.Member("source").Member)
		}
		if c.Op == "d" || c.Op == "t" {
			c.Deleted = c.Op == "d"
			return nil, c, nil
		}
		if c.Op == string(tablecopy.End) && listed.Kind == datum.List {
			if u.Replica {
				c.Op = "t"
			}
			return nil, c, nil
		}
		if v = v.document("after"); c.Op != "c" && c.Op != "u" && c.Op != "r" {
			return nil, c, malformedError{errors.New("the value is not a change event")}
		}
	}
	fields, err := d.fieldsOf(v)
	if listed.Kind == datum.List {
		for _, name := range listed.Items {
			c.Unchanged = append(c.Unchanged, name.Text)
		}
		fields = slices.DeleteFunc(fields, func(f field) bool { return slices.Contains(c.Unchanged, f.Name) })
	} else if u.FindsUnchanged() && c.Op != "r" {
		fields = c.omitUnchanged(fields, u.Placeholder, v.connect)
	}
	if err == nil && !v.schemaless {
		d.keepAbsent(&c, fields)
	}
	return fields, c, err
}

// omitUnchanged moves the fields that hold the placeholder to c.Unchanged, unless c.before has their
// values. connect says that the value had a schema, from which ignored fields are removed.
func (c *Change) omitUnchanged(fields []field, placeholder string, connect bool) []field {
	kept := 0
	for n := range fields {
		f := &fields[n]
		if isPlaceholder(f.Value, placeholder) {
			i := slices.IndexFunc(c.before, func(old field) bool { return old.Name == f.Name })
			if i < 0 || isBlank(c.before[i].Value) || isPlaceholder(c.before[i].Value, placeholder) {
				if !f.ignored || !connect {
					c.Unchanged = append(c.Unchanged, f.Name)
				}
				continue
			}
			f = &c.before[i]
		}
		if f != &fields[kept] {
			fields[kept] = *f
		}
		kept++
	}
	return fields[:kept]
}

// payload is a value outside its Connect envelope.
type payload struct {
	datum.Value
	schemaless bool
	connect    bool   // its envelope had a schema
	typeName   string // of an Avro record
}

func (d *decoder) payload(ctx context.Context, topic string, r *record.Record) (p payload, err error) {
	s, encoded, err := d.unframer.SchemaOf(ctx, topic, r)
	if err != nil {
		return p, err
	}
	if s.Encoding != schema.JSON {
		fields, err := d.fields(ctx, topic, r)
		p.Kind = datum.Object
		for _, f := range converted(fields) {
			if f.optional && f.Name == column.RecordType {
				p.typeName = f.Text
			} else {
				p.Items = append(p.Items, f.Value)
			}
		}
		return p, err
	}
	u := d.config.Unwrap
	var definition *avrovalue.Connect
	switch {
	case u.Text:
		p.Value = datum.OfText(string(encoded))
	case u.Connect:
		p.Value, definition, err = d.envelopes.open(encoded, d.memory.arena())
	default:
		p.Value, err = d.memory.arena().ParseJSON(string(encoded))
	}
	if p.connect = definition != nil && p.Kind != datum.Null; p.connect {
		if u.NullDefaults {
			definition.UseDefaults()
		}
		p.Value, err = definition.Apply(p.Value, d.memory.arena())
	}
	if err != nil {
		return p, malformedError{err}
	}
	if p.schemaless = !p.connect; u.Scalars && p.Kind != datum.Object && p.Kind != datum.Null {
		p.Value = datum.Value{Kind: datum.Object, Text: `{"value":` + p.String() + `}`}
	}
	return p, nil
}

func (d *decoder) fieldsOf(p payload) ([]field, error) {
	if p.Kind != datum.Object {
		return nil, malformedError{errors.New("the value has no row")}
	}
	if p.schemaless {
		return d.jsonFields([]byte(p.Text), d.config.Others == json.Infer)
	}
	out := d.memory.fields(len(p.Items))
	for i := range p.Items {
		if declared := d.setField(&out[i], &p.Items[i]); p.connect && !declared && d.config.Others == json.Ignore {
			out[i].convert() // it may be declared under an alias
			out[i].ignored, out[i].optional = true, true
		}
	}
	if p.typeName != "" && d.config.Unwrap.Debezium {
		out = append(out, field{Value: datum.OfText(p.typeName).Named(column.RecordType), optional: true})
	}
	return out, nil
}
