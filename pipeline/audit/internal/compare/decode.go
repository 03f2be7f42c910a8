package compare

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/avrovalue"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// field is a top-level field of a record.
type field struct {
	datum.Value
	optional bool // the row need not have it
	ignored  bool // because of others: ignore
	code     bool // a text such as 01234, which no number stores

	schemaless bool // it is from JSON without a schema

	// pending is the field's declaration until convert has been called. Most values match their column as
	// they are, and a conversion costs more than all the rest of the comparison.
	pending *declaration

	extra  *datum.Value // what the row has for it in _extra; nil instead of null
	placed bool         // a column has its value

	declaredPart *datum.Value // of a declared struct or list: its value, in which undeclared members may be missing
	partly       bool         // a column has only that
}

// declaration is a column of decode.value.columns.
type declaration struct {
	column.Type
	how     column.Conversion
	lenient bool
}

// convert adds the form that the field's declaration gives it, and reports whether that was still to be done.
func (f *field) convert() bool {
	d := f.pending
	if f.pending = nil; d != nil {
		f.allowDeclared(d)
	}
	return d != nil
}

// converted calls convert for all fields, and returns them.
func converted(fields []field) []field {
	for i := range fields {
		fields[i].convert()
	}
	return fields
}

// malformedError means that a value contradicts its schema.
type malformedError struct{ error }

func (e malformedError) Unwrap() error { return e.error }

// maxSchemas bounds the cache of parsed schemas.
const maxSchemas = 1000

// decoder decodes each record by its own schema. The topic's stored columns decide only which declarations are
// in effect, and which spellings of a name share a column.
type decoder struct {
	rules         // of the current record's topic
	stream  rules // as configured
	topics  map[string]rules
	aliases aliases
	schemas map[string]parsedSchema // by text
	protos  protoSchemas
	loose   map[string]func([]byte) bool // of the current record; see schema.Unframer.LooseFields
	keys    *decoder                     // nil until the first decoded key

	envelopes envelopes
	memory    *scratch // nil if the decoded values must stay valid
}

// rules are a configuration and what follows from its declarations.
type rules struct {
	config   *schema.Values
	unframer *schema.Unframer
	declared map[string]*declaration
	kept     []string // see schema.Values.KeptIfAbsent
}

func rulesOf(v *schema.Values) rules {
	r := rules{config: v, unframer: v.Unframer(), declared: map[string]*declaration{}}
	for _, c := range v.Columns {
		r.declared[c.Name] = &declaration{c.Type, v.Conversions[c.Name], v.Lenient}
	}
	return r
}

// useTopic selects the declarations that are in effect for a topic.
func (d *decoder) useTopic(ctx context.Context, topic string) error {
	r, known := d.topics[topic]
	if !known {
		v, err := d.stream.config.InEffect(ctx, topic)
		if err != nil {
			return err
		}
		r = d.stream
		if v != r.config {
			r = rulesOf(v)
		}
		r.kept, err = v.KeptIfAbsent(ctx, topic)
		if err != nil {
			return err
		}
		spellings, err := v.OtherSpellings(ctx, topic)
		if err != nil {
			return err
		}
		d.aliases.add(spellings)
		d.topics[topic] = r
	}
	d.rules = r
	return nil
}

type parsedSchema struct {
	*avrovalue.Schema
	references []string
}

// newDecoder reads the aliases of all schemas stored in raw, because a column may have its name
// from a schema that none of the compared records uses.
func newDecoder(ctx context.Context, v *schema.Values) (*decoder, error) {
	if v == nil {
		return nil, errors.New("the sink has typed rows, but decode.value is not set")
	}
	configured := rulesOf(v)
	d := &decoder{rules: configured, stream: configured, topics: map[string]rules{}, aliases: aliases{}, schemas: map[string]parsedSchema{}}
	err := v.EachStored(ctx, func(s schema.Schema) {
		if s.Encoding == schema.Avro {
			_, _ = d.parse(s) // an invalid schema is reported when a record uses it
		}
	})
	if err != nil {
		return nil, fmt.Errorf("read the schemas stored in raw: %w", err)
	}
	return d, nil
}

func (d *decoder) parse(s schema.Schema) (*avrovalue.Schema, error) {
	if known, ok := d.schemas[s.Text]; ok && slices.Equal(known.references, s.References) {
		return known.Schema, nil
	}
	p, err := avrovalue.Parse(s.Schema)
	if err != nil {
		return nil, err
	}
	p.NullDefaults = d.config.Unwrap.NullDefaults
	if len(d.schemas) >= maxSchemas {
		clear(d.schemas)
	}
	d.schemas[s.Text] = parsedSchema{p, s.References}
	d.aliases.add(p.Aliases)
	return p, nil
}

// fields returns the fields of a record. A tombstone has none.
func (d *decoder) fields(ctx context.Context, topic string, r *record.Record) ([]field, error) {
	if r.Value == nil {
		return nil, nil
	}
	s, payload, err := d.unframer.SchemaOf(ctx, topic, r)
	if err == nil {
		d.loose, err = d.unframer.LooseFields(ctx, r)
	}
	switch {
	case err != nil:
		return nil, err
	case s.Encoding == schema.Avro:
		return d.avroFields(s, payload)
	case s.Encoding == schema.XML:
		return d.xmlFields(payload)
	case s.Encoding == schema.Protobuf:
		return d.protobufFields(s, payload)
	case s.Encoding == schema.JSON:
		return d.jsonFields(payload, s.Text != "" || d.config.Others == json.Infer)
	}
	return nil, &schema.Refusal{Reason: s.Encoding + " is not supported"}
}

func (d *decoder) avroFields(s schema.Schema, payload []byte) ([]field, error) {
	p, err := d.parse(s)
	if err != nil {
		return nil, err
	}
	v, err := p.DecodeIn(d.memory.arena(), payload)
	if err != nil {
		return nil, malformedError{err}
	}
	out := d.fieldsFor(v.Items)
	// Rows that were written before the topic got this column have null in it.
	return append(out, field{Value: datum.OfText(p.Name).Named(column.RecordType), optional: true}), nil
}

var nanoseconds = regexp.MustCompile(`^((?:[-\d]+T)?\d\d:\d\d:\d\d\.\d{6})\d+([-+:\dZ]*)$`)

// allowMicros lets the times in a value be stored without their digits beyond microseconds.
func allowMicros(v *datum.Value) {
	if (v.Kind == datum.Timestamp || v.Kind == datum.LocalTimestamp) && v.Nanos%1000 != 0 {
		truncated := *v
		truncated.Nanos -= v.Nanos % 1000
		v.Or = &truncated
	} else if v.Kind == datum.Text && nanoseconds.MatchString(v.Text) {
		truncated := *v
		truncated.Text = nanoseconds.ReplaceAllString(v.Text, "$1$2")
		v.Or = &truncated
	}
	for i := range v.Items {
		allowMicros(&v.Items[i])
	}
}

// doubleDigits is the number of decimal digits that a double always preserves.
const doubleDigits = 15

// jsonFields decodes an object. If doubles is true, undeclared fractions may be read as doubles.
func (d *decoder) jsonFields(payload []byte, doubles bool) ([]field, error) {
	v, err := d.memory.arena().ParseJSON(string(payload))
	if err == nil && v.Kind != datum.Object {
		err = errors.New("the value is not a JSON object")
	}
	if err != nil {
		return nil, malformedError{err}
	}
	if d.config.ExtendedJSON {
		unwrapExtended(&v)
	}
	out := d.memory.fields(len(v.Items))
	for i := range v.Items {
		item := &v.Items[i]
		_, loose := d.loose[item.Name]
		if d.isCode(item) {
			out[i] = field{Value: *item, code: true}
			continue
		}
		declared := d.setField(&out[i], item)
		out[i].schemaless = true
		if loose {
			out[i].convert()
			out[i].allowLoose()
		}
		if declared {
			continue
		}
		switch out[i].convert(); { // it may be declared under an alias
		case d.config.Others == json.Ignore:
			out[i].ignored, out[i].optional = true, true
		case doubles && item.Kind == datum.Number && len(item.Text) > doubleDigits && !isInteger(item.Text):
			out[i].allow(column.Type{Kind: column.Float64}, column.Conversion{})
		case d.config.CutsTimes() || loose:
			out[i].allowMicroseconds()
		}
		if d.config.Lenient {
			out[i].allowLenient(column.Type{})
		}
	}
	return out, nil
}

// isCode reports whether a field of the current record is a text such as 01234, which no number stores.
func (d *decoder) isCode(v *datum.Value) bool {
	if v.Kind != datum.Text {
		return false
	}
	isCode := d.loose[v.Name]
	return isCode != nil && isCode([]byte(strings.TrimSpace(v.Text)))
}

// fieldsFor returns a field for each member of a record.
func (d *decoder) fieldsFor(members []datum.Value) []field {
	out := d.memory.fields(len(members))
	for i := range members {
		d.setField(&out[i], &members[i])
	}
	return out
}

// setField gives an empty field its value, and reports whether a column is declared with exactly its name.
func (d *decoder) setField(f *field, v *datum.Value) (declared bool) {
	f.Value, f.optional = *v, v.Kind == datum.Null
	if d.config.Connector == avro.DebeziumJDBCSink {
		allowRounded(&f.Value)
	} else if d.config.TruncateNanos {
		allowMicros(&f.Value)
	}
	own := d.declared[v.Name]
	if !d.declare(f, own) {
		for _, name := range d.aliases[v.Name] {
			if d.declare(f, d.declared[name]) {
				break
			}
		}
	}
	return own != nil
}

// declare reports whether a declaration, which may be nil, applies to a field.
func (d *decoder) declare(f *field, as *declaration) bool {
	switch {
	case as == nil:
		return false
	case !f.Nested():
		f.pending = as
	case f.Text != "" && (as.Kind == column.Struct || as.Kind == column.List): // only JSON has its text
		d.declareNested(f, as.Type)
	default:
		return false
	}
	return true
}

// allowDeclared adds the forms that a declaration gives a scalar.
func (f *field) allowDeclared(d *declaration) {
	how := d.how
	if d.lenient && how.Round == column.RoundNever && (d.Kind == column.Timestamp || d.Kind == column.LocalTimestamp) {
		how.Round = column.RoundDown
	}
	f.allow(d.Type, how)
	if d.lenient {
		f.allowLenient(d.Type)
	}
}

// allow adds the result of a conversion to the forms in which the field may be stored.
func (f *field) allow(t column.Type, how column.Conversion) {
	for form := &f.Value; form != nil; form = form.Or {
		if v, ok := convert(*form, t, how); ok {
			v.Or = f.Or
			f.Or, f.optional = &v, v.Kind == datum.Null
			return
		}
	}
}
