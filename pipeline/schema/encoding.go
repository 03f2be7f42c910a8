package schema

import (
	"fmt"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/protobuf"
	"github.com/stream-arrow/twgd/pipeline/codec/xml"
)

// encoding describes how values of one encoding are decoded.
type encoding struct {
	name       string // in decode.value.format
	schemaFile bool   // that format needs decode.value.schema
	format     func(*Values) codec.Format

	typeName func(codec.Schema) string   // for the column _type; nil if types have no names
	warnings func(codec.Schema) []string // about ignored parts of a schema; may be nil
}

// encodings has an entry for each supported value of Schema.Encoding.
var encodings = map[string]encoding{
	Avro: {name: "avro", schemaFile: true, typeName: avro.RecordName, warnings: avro.Warnings, format: func(v *Values) codec.Format {
		format := avro.Format{NanoTimestamps: v.NanoTimestamps, TruncateNanos: v.TruncateNanos, EncodedDebezium: v.EncodedDebezium,
			Connector: v.Connector, NullDefaults: v.Unwrap.NullDefaults && !v.Unwrap.Connect} // envelopes.open has replaced them
		return format.Declare(v.scalarColumns(), v.Conversions)
	}},
	XML:  {name: "xml", format: xmlFormat},
	JSON: {name: "json", format: func(v *Values) codec.Format { return v.jsonFormat(Schema{}, nil) }},
	Protobuf: {name: "protobuf", schemaFile: true, typeName: protobuf.MessageName, format: func(v *Values) codec.Format {
		return protobuf.Format{Columns: v.scalarColumns(), Conversions: v.Conversions, TruncateNanos: v.TruncateNanos}
	}},
}

// format returns the format of a schema's values.
func (v *Values) format(s Schema) (codec.Format, error) {
	e, ok := encodings[s.Encoding]
	if !ok {
		return nil, fmt.Errorf("%s is not supported", s.Encoding)
	}
	switch sampled, err := v.sampledFields(s); {
	case v.Unwrap.hasDocuments(s):
		return encodings[JSON].format(v), err
	case sampled == nil:
		return e.format(v), err
	case s.Encoding == XML:
		return xml.Format{Mapping: v.XML, JSON: v.jsonFormat(s, sampled)}, nil
	default:
		return v.jsonFormat(s, sampled), nil
	}
}

// encoding returns the encoding that decode.value.format selects, or "".
func (v *ValueConfig) encoding() string {
	for id, e := range encodings {
		if e.name == v.Format || id == JSON && v.Format == "text" { // see Unwrapping.Text
			return id
		}
	}
	return ""
}

// needsSchemaFile reports whether decode.value.format requires decode.value.schema.
func (v *ValueConfig) needsSchemaFile() bool { return encodings[v.encoding()].schemaFile }

// typeName returns the full name of the type of the schema's values, or "".
func (s Schema) typeName() string {
	if name := encodings[s.Encoding].typeName; name != nil {
		return name(s.Schema)
	}
	return ""
}
