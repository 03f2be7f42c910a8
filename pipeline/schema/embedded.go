package schema

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
)

// Sources such as files describe their own values. A value is JSON unless its header names an Avro
// or Protobuf schema, which the source has stored beside raw before the value.

// embeddedRegistry is the folder of those schemas. A configured registry cannot have this name.
const embeddedRegistry = "@source"

// RefusedError is returned by Embed for a schema that the decoder does not accept.
type RefusedError struct{ Cause error }

func (e RefusedError) Error() string { return e.Cause.Error() }
func (e RefusedError) Unwrap() error { return e.Cause }

// Embed stores the schema of a source's values, and returns the header that names it. The text is Avro, or
// from record.Schema.Document. The name is derived from it, so repeating the call is harmless.
func Embed(ctx context.Context, raw objstore.Bucket, stream, text string) (record.Header, error) {
	s, ref, h, err := nameEmbedded(text)
	if err != nil {
		return record.Header{}, err
	}
	kept := newEmbedded(raw, stream).kept
	if err := kept.store(ctx, kept.key(ref), ref, s); err != nil {
		return record.Header{}, fmt.Errorf("storing a schema in raw: %w", err)
	}
	return h, nil
}

// nameEmbedded returns a header that also has the message type of a Protobuf schema, as Confluent's does.
func nameEmbedded(text string) (s Schema, ref Ref, h record.Header, err error) {
	given := record.ParseSchemaDocument(text)
	s = Schema{given.Encoding, codec.Schema{Text: given.Text, References: given.References, Message: given.Message}}
	if _, decoded := encodings[s.Encoding]; decoded {
		err = compile(s).refused
	}
	sum := sha256.Sum256([]byte(text))
	ref, h.Key = Ref{GUID: [16]byte(sum[:])}, header
	if err == nil {
		h.Value, err = Frame{}.appendMessageType(append([]byte{1}, ref.GUID[:]...), s)
	}
	if err != nil {
		return s, Ref{}, record.Header{}, RefusedError{err}
	}
	return s, ref, h, nil
}

// FindEmbedded returns what reads a stream's schemas by the value of a header from Embed. Its result is
// zero if there is no such schema.
func FindEmbedded(raw objstore.Bucket, stream string) func(context.Context, []byte) (record.Schema, error) {
	return func(ctx context.Context, id []byte) (record.Schema, error) {
		ref, _, _ := openEmbedded(&record.Record{Headers: []record.Header{{Key: header, Value: id}}})
		s, err := newEmbedded(raw, stream).Schema(ctx, ref)
		if ref == (Ref{}) || errors.Is(err, ErrUnknown) {
			return record.Schema{}, nil
		}
		return record.Schema{Encoding: s.Encoding, Text: s.Text, References: s.References}, err
	}
}

// Embedded names and finds the schemas of a source's values without writing to raw. One goroutine uses it.
type Embedded struct {
	stored embedded
	texts  map[Ref]string
}

// NewEmbedded returns an Embedded for the schemas of a stream.
func NewEmbedded(raw objstore.Bucket, stream string) *Embedded {
	return &Embedded{newEmbedded(raw, stream), map[Ref]string{}}
}

// Header is like Embed, but keeps the schema in memory.
func (e *Embedded) Header(text string) (record.Header, error) {
	_, ref, h, err := nameEmbedded(text)
	if err == nil {
		e.texts[ref] = text
	}
	return h, err
}

// AvroOf returns the schema that a record's header names, or an empty string if it names none.
func (e *Embedded) AvroOf(ctx context.Context, r *record.Record) (string, error) {
	ref, _, _ := openEmbedded(r)
	if text, known := e.texts[ref]; known || ref == (Ref{}) {
		return text, nil
	}
	s, err := e.stored.Schema(ctx, ref)
	if err == nil {
		e.texts[ref] = s.Text
	}
	return s.Text, err
}

// CompleteEmbedded sets the defaults for a source that describes its values. It is called before
// Complete, and has no effect on values if the configuration names a registry, a schema file or XML.
func (c *Config) CompleteEmbedded(d *config.File, path string) {
	v := &c.Value
	c.Key.embedded = c.Key.Format == "json" // unless a header names its schema
	if v.described = true; v.Registry != "" || v.needsSchemaFile() || v.Format == "xml" {
		return
	}
	v.Format, v.embedded = "json", true
	if !d.Given(path + ".value.others") {
		v.Others = "infer"
	}
}

// CompleteXML sets the defaults for a source whose values are XML documents. It is called before CompleteEmbedded.
func (c *Config) CompleteXML(d *config.File, path string) {
	v := &c.Value
	if v.Registry != "" || v.Format != "" && v.Format != "xml" {
		d.Problem(path+".value", config.Problem{Text: "the source reads XML; remove format and registry"})
		return
	}
	if v.Format = "xml"; !d.Given(path + ".value.others") {
		v.Others = "infer"
	}
}

// CompleteChanges sets the defaults for a source of change events. It is called before CompleteEmbedded.
func (c *Config) CompleteChanges(d *config.File, path string) {
	fixed := func(key, found, want, reason string) string {
		if d.Given(path+key) && found != want {
			d.Problem(path+key, config.Problem{Text: reason + "; remove this key"})
		}
		return want
	}
	const described = "the source writes change events with its own schemas"
	for name, v := range map[string]*ValueConfig{".value": &c.Value, ".key": &c.Key} {
		v.changes = true
		v.Registry = fixed(name+".registry", v.Registry, "", described)
		v.Format = fixed(name+".format", v.Format, "json", described) // which a header overrides
	}
	c.Value.Unwrap = fixed(".value.unwrap", c.Value.Unwrap, "debezium", described)
	c.Value.UnavailableValue = fixed(".value.unavailable_value", c.Value.UnavailableValue, "", "the source uses no placeholder")
	c.Value.Truncates = fixed(".value.truncates", c.Value.Truncates, "apply", "a repeated copy of a table starts with a truncate, which sinks must apply")
	c.Value.Snapshots = fixed(".value.snapshots", c.Value.Snapshots, "keep", "the source itself removes the rows that a repeated copy lacks")
}

// embedded is the Source of such values. The zero Ref is JSON, or XML if that is configured.
type embedded struct {
	kept  Kept
	plain string // the encoding of the zero Ref, and of a sampledRef
}

func newEmbedded(raw objstore.Bucket, stream string) embedded {
	return embedded{Kept{Bucket: raw, Stream: stream, Registry: embeddedRegistry}, JSON}
}

func (e embedded) Schema(ctx context.Context, ref Ref) (Schema, error) {
	if ref == (Ref{}) {
		return Schema{Encoding: e.plain}, nil
	}
	s, err := e.kept.read(ctx, e.kept.key(ref))
	if errors.Is(err, objstore.ErrNotFound) {
		return s, fmt.Errorf("%s is missing from raw: %w", e.kept.key(ref), ErrUnknown)
	}
	if ref.sampled {
		s.Encoding = e.plain
	}
	return s, err
}

// openEmbedded is like open. ok is false if the source could not parse the value.
func openEmbedded(r *record.Record) (ref Ref, value []byte, ok bool) {
	for i := range r.Headers {
		switch h := &r.Headers[i]; {
		case h.Key == record.HeaderInvalid:
			return Ref{}, nil, false
		case h.Key == header && len(trimIndexes(h.Value)) == 17 && h.Value[0] == 1:
			ref.GUID = [16]byte(h.Value[1:])
		}
	}
	return ref, r.Value, true
}

// located puts the record's place in its origin before the detail of a refusal.
func located(r *record.Record, detail string) string {
	if origin := r.Header(record.HeaderOrigin); origin != nil && detail != "" {
		return string(origin) + ": " + detail
	}
	return detail
}
