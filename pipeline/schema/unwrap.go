package schema

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema/internal/connect"
	"github.com/stream-arrow/twgd/sinks"
)

// DefaultPlaceholder is the default of Debezium's unavailable.value.placeholder.
const DefaultPlaceholder = "__debezium_unavailable_value"

// Unwrapping says how to get from an encoded value to the fields of its row. With the zero value,
// they are the value's own fields.
type Unwrapping struct {
	// Connect means that JSON may be in Kafka Connect's envelope, with or without a schema.
	Connect bool
	// Debezium means that values are change events, whose field after is the row.
	Debezium bool
	// Flattened means that values are the rows of change events, and that all sinks are told which of
	// their fields are unchanged.
	Flattened bool
	// Replica means that the rows are for a table with one row per key; see Values.ForReplica.
	Replica bool
	// Truncates means that a replica applies truncate events. Otherwise their rows have a column.Refusal.
	Truncates bool
	// IgnoresTruncates means that this refusal is sinks.FilteredOut, so the events are not rejected.
	IgnoresTruncates bool
	// ForcesTruncates means that the topic's keys are not searched for the signs of several merged tables.
	ForcesTruncates bool
	// ReplacesOnSnapshot means that a replica removes the rows that a complete snapshot of Debezium's lacks.
	ReplacesOnSnapshot bool
	// NullDefaults means that a null is replaced with the default that the value's schema has for its field.
	NullDefaults bool
	// Snapshots means that a replica applies the truncate records of a source with snapshots. Otherwise they are refused.
	Snapshots bool
	// Placeholder is what change events have instead of an unchanged value.
	Placeholder string
	// Scalars means that JSON other than an object is the one field "value".
	Scalars bool
	// Text means that the encoded value is plain text, which is the one field "value".
	Text bool
}

// completeUnwrap checks unwrap and sets the defaults that depend on it.
func (v *ValueConfig) completeUnwrap(d *config.File, path string) {
	switch {
	case v.Unwrap == "":
	case v.Registry == "" && v.Format != "json" && (v.Format != "avro" || v.Unwrap == "connect"):
		d.Problem(path+".unwrap", config.Problem{Text: "requires format: json, or for debezium also format: avro or a registry"})
	case v.Registry != "" && v.Unwrap == "connect":
		d.Problem(path+".unwrap", config.Problem{Text: "values from a registry have no Connect envelope; remove unwrap"})
	case !d.Given(path+".others") && v.Format != "avro":
		v.Others = "infer"
	}
	if v.UnavailableValue != "" && !v.mayBeChangeEvent() {
		d.Problem(path+".unavailable_value", config.Problem{Text: "applies only to values in JSON or Avro"})
	} else if strings.HasPrefix(v.UnavailableValue, "hex:") {
		d.Problem(path+".unavailable_value", config.Problem{Text: "the hex: form is not supported; set a text placeholder in the connector"})
	}
	if d.Given(path+".truncates") && v.Truncates != "reject" && (v.key || v.Unwrap != "debezium") {
		d.Problem(path+".truncates", config.Problem{Text: "applies only to values with unwrap: debezium"})
	}
	if v.Snapshots == "replace" && !v.mayBeChangeEvent() {
		d.Problem(path+".snapshots", config.Problem{Text: "applies only to values in JSON or Avro"})
	}
	if v.Nulls == "default" && v.Registry == "" && v.Format != "avro" && v.Unwrap == "" {
		d.Problem(path+".nulls", config.Problem{Text: "needs a schema with defaults: format: avro, a registry, or unwrap"})
	}
	for name := range v.Columns {
		if u := v.unwrapping(); u.reserves(name) {
			d.Problem(path+".columns."+name, config.Problem{Text: "reserved column name with " + u.setting() + "; without a declaration, the field is stored in " + column.Extra})
		}
	}
}

// mayBeChangeEvent reports whether the configuration is for values in an encoding that Debezium writes.
func (v *ValueConfig) mayBeChangeEvent() bool {
	return !v.key && (v.Registry != "" || v.Format == "json" || v.Format == "avro")
}

func (v *ValueConfig) unwrapping() Unwrapping {
	return Unwrapping{Connect: v.Unwrap != "" && v.Format == "json", Debezium: v.Unwrap == "debezium" && !v.key,
		Flattened: v.Unwrap != "debezium" && v.UnavailableValue != "", Placeholder: cmp.Or(v.UnavailableValue, DefaultPlaceholder),
		Scalars: v.key && v.encoding() == JSON, Text: v.Format == "text", Truncates: v.Truncates == "apply" || v.Truncates == "force" || v.snapshots, Snapshots: v.snapshots,
		ForcesTruncates: v.Truncates == "force" || v.changes || v.snapshots, ReplacesOnSnapshot: v.Snapshots == "replace",
		IgnoresTruncates: v.Truncates == "ignore", NullDefaults: v.Nulls == "default"}
}

// FindsUnchanged reports whether the placeholder in a field marks an unchanged value.
func (u Unwrapping) FindsUnchanged() bool { return u.Debezium || u.Flattened || u.Replica }

// reserves reports whether a name is that of a column which describes changes in all sinks.
func (u Unwrapping) reserves(name string) bool {
	return (u.Debezium || u.Snapshots) && strings.EqualFold(name, column.Operation) || (u.Debezium || u.Flattened) && strings.EqualFold(name, column.Unchanged)
}

// setting names the setting that reserves columns.
func (u Unwrapping) setting() string {
	if u.Debezium {
		return "unwrap: debezium"
	}
	if u.Snapshots {
		return "snapshot: true"
	}
	return "unavailable_value"
}

// reserved is like isReserved, and includes the columns that unwrapping adds.
func (v *Values) reserved(name string) bool {
	return isReserved(name) || v.Unwrap.reserves(name)
}

// unwrapped returns the format for the rows inside values of a format.
func (u Unwrapping) unwrapped(f codec.Format, s Schema) (codec.Format, error) {
	switch changes, ok := f.(changeFormat); {
	case ok && u.FindsUnchanged():
		rows := changes.Changes(codec.ChangeOptions{Placeholder: u.Placeholder, Flattened: !u.Debezium, FillFromBefore: u.Replica})
		if _, asJSON := f.(json.Format); asJSON && s.Encoding == Avro {
			return avro.Documents(rows), nil
		}
		return rows, nil
	case u.Debezium || u.Flattened:
		return nil, fmt.Errorf("%s supports Avro and JSON, but not %s", u.setting(), s.Encoding)
	}
	return f, nil
}

// changeFormat is a format in which Debezium writes change events.
type changeFormat interface {
	Changes(codec.ChangeOptions) codec.Format
}

// rewrites reports whether JSON needs envelopes.open before it is decoded.
func (u Unwrapping) rewrites() bool { return u.Connect || u.Scalars }

// envelopes takes JSON values out of Connect's envelopes. The zero value is ready to use.
type envelopes struct {
	keep     connect.Keep // nil selects all fields
	splitter connect.Splitter
	schemas  map[string]*inlineSchema // by their text
	size     int                      // of these texts
	last     *inlineSchema
	buffer   []byte
	quoted   []byte // scratch space for plain text
}

// inlineSchema is the schema in an envelope.
type inlineSchema struct {
	text   string
	parsed *connect.Schema
	err    error // why it cannot be used
	ref    Ref   // derived from the translation
}

func (s *inlineSchema) translation() Schema {
	return Schema{Encoding: Avro, Schema: codec.Schema{Text: s.parsed.Avro}}
}

// maxInlineBytes limits the texts of the cached schemas.
const maxInlineBytes = 8 << 20

func (e *envelopes) schema(text []byte) *inlineSchema {
	if e.last != nil && e.last.text == string(text) {
		return e.last
	}
	if e.last = e.schemas[string(text)]; e.last != nil {
		return e.last
	}
	s := &inlineSchema{text: string(text)}
	if s.parsed, s.err = connect.Parse(text, e.keep); s.err == nil {
		sum := sha256.Sum256([]byte(s.parsed.Avro))
		s.ref = Ref{GUID: [16]byte(sum[:])}
		_, s.err = avro.Format{}.Fields(s.translation().Schema)
	}
	if s.err != nil {
		s.err = &codec.Error{Reason: codec.Malformed, Detail: "invalid Connect schema: " + s.err.Error()}
	}
	if e.size += len(text); e.schemas == nil || e.size > maxInlineBytes {
		e.schemas, e.size = map[string]*inlineSchema{}, len(text)
	}
	e.schemas[s.text], e.last = s, s
	return s
}

// open returns the payload of a JSON value: as Avro if its envelope has a schema, and otherwise as
// JSON. It is nil for a tombstone, and valid until the next call. The error is a *codec.Error.
func (e *envelopes) open(u Unwrapping, value []byte) (s *inlineSchema, payload []byte, err error) {
	var text []byte
	switch {
	case u.Text && !utf8.Valid(value):
		err = &codec.Error{Reason: codec.Malformed, Detail: "the text is not UTF-8"}
	case u.Text:
		e.quoted = column.AppendQuoted(e.quoted[:0], value)
		payload = e.quoted
	case u.Connect:
		text, payload, err = e.splitter.Split(value)
	default:
		payload, err = json.Check(value)
	}
	switch {
	case err != nil || connect.IsNull(payload):
		return nil, nil, err
	case text == nil && u.Scalars && payload[0] != '{':
		e.buffer = append(append(append(e.buffer[:0], `{"value":`...), payload...), '}')
		return nil, e.buffer, nil
	case text == nil:
		return nil, payload, nil
	}
	if s = e.schema(text); s.err != nil {
		return nil, nil, s.err
	}
	if e.buffer == nil {
		e.buffer = []byte{} // a struct without fields takes no bytes
	}
	s.parsed.NullDefaults = u.NullDefaults
	e.buffer, err = s.parsed.AppendAvro(e.buffer[:0], payload)
	return s, e.buffer, err
}

// keeps selects the fields of a Connect schema that rows need.
func (v *Values) keeps(path []string) bool {
	if v.Unwrap.Debezium {
		if len(path) == 1 {
			return path[0] == "op" || path[0] == "after" || path[0] == "source" || path[0] == "before" && v.Unwrap.Replica
		}
		if path[0] == "source" { // even without fields, the name of its type identifies the connector
			return v.Unwrap.Replica && path[1] == "snapshot"
		}
		path = path[1:]
	}
	return len(path) > 1 || v.Others != json.Ignore || v.declares(path[0])
}

// unwrap replaces the JSON value of record i by its payload. If ok is false, it has added the row.
func (s *slicer) unwrap(i int, r *record.Record, value []byte) (ref Ref, payload []byte, ok bool) {
	if r.Value == nil || s.bounds.Record > 0 && r.Payload() > s.bounds.Record {
		return ref, value, true
	}
	d := s.d
	inline, payload, err := d.envelopes.open(d.Unwrap, value)
	switch {
	case err != nil:
		s.refuse(i, sinks.ReasonDecode, located(r, err.Error()))
	case payload == nil:
		s.null()
	case inline != nil:
		if ref = inline.ref; s.t.programs[ref] == nil {
			d.newInline[ref] = inline
		}
	}
	return ref, payload, err == nil && payload != nil
}

// maxInlinePrograms limits the schemas per topic that producers can make a decoder keep.
const maxInlinePrograms = 1000

// adoptInline gives the topic of the last Decode the schemas that its envelopes had.
func (d *BatchDecoder) adoptInline() {
	if len(d.newInline) == 0 {
		return
	}
	t := d.topicOf(d.lacks.topic)
	if len(t.programs) >= maxInlinePrograms && d.finished.Load() {
		t.invalidate()
		for ref := range t.programs {
			if d.lacks.refs[ref] == 0 {
				delete(t.programs, ref)
			}
		}
	}
	for ref, s := range d.newInline {
		if t.programs[ref] == nil {
			t.programs[ref] = &columnProgram{schema: s.translation(), stale: true}
		}
	}
}

// inferable returns the JSON object from which columns can be inferred for a decoded row, or nil.
func (d *BatchDecoder) inferable(t *topic, r *record.Record, row int) (Ref, []byte) {
	ref, value, _ := d.open(r)
	if ref == (Ref{}) && d.Unwrap.rewrites() {
		if inline, _, _ := d.envelopes.open(d.Unwrap, value); inline != nil {
			ref = inline.ref
		}
	}
	switch {
	case t.programs[ref] == nil || !t.programs[ref].schemaless:
		return ref, nil
	case d.Lenient || d.ExtendedJSON || d.Unwrap.FindsUnchanged() || d.Unwrap.rewrites() || t.programs[ref].schema.Encoding != JSON:
		return ref, d.batch.Column(t.shape.Index(column.Extra)).Value(row).Bytes()
	}
	return ref, value
}

// hasDocuments reports whether a schema is that of change events in Avro whose rows are JSON.
func (u Unwrapping) hasDocuments(s Schema) bool {
	return u.Debezium && s.Encoding == Avro && avro.HasDocuments(s.Schema)
}

// schemaless reports whether rows may have fields that the schema does not describe.
func (u Unwrapping) schemaless(s Schema) bool { return s.schemaless() || u.hasDocuments(s) }

// schemaless reports whether values may have fields that the schema does not describe.
func (s Schema) schemaless() bool { return s.Encoding == JSON || s.Encoding == XML }
