package origin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/avrovalue"
	"github.com/stream-arrow/twgd/pipeline/codec"
)

// Schemas finds the schemas that sources name in a header.
type Schemas interface {
	// AvroOf returns the Avro schema of a record's value, or an empty string if it has none.
	AvroOf(ctx context.Context, r *record.Record) (string, error)
}

// digest identifies the content of a record.
type digest [16]byte

// maxSchemas bounds the cache of parsed schemas.
const maxSchemas = 1000

// digester computes digests as sources.Original describes them.
type digester struct {
	schemas Schemas
	parsed  map[string]*avrovalue.Schema // nil for a schema that cannot be parsed
	buffer  []byte
}

func (d *digester) digest(ctx context.Context, r *record.Record, exact bool) (digest, error) {
	b := d.buffer[:0]
	if exact {
		b = binary.AppendVarint(appendBytes(appendBytes(b, r.Key), r.Value), r.Timestamp)
		for _, h := range r.Headers {
			b = appendBytes(appendText(b, h.Key), h.Value)
		}
	} else if schema, err := d.schemas.AvroOf(ctx, r); err != nil {
		return digest{}, err
	} else if v, ok := d.decode(schema, r.Value); ok {
		b = appendValue(append(b, 1), v)
	} else {
		b = appendBytes(append(b, 0), r.Value)
	}
	d.buffer = b
	sum := sha256.Sum256(b)
	return digest(sum[:]), nil
}

// decode returns false if the value can only be compared byte by byte.
func (d *digester) decode(schema string, value []byte) (datum.Value, bool) {
	if schema == "" {
		return datum.Value{}, false
	}
	s, known := d.parsed[schema]
	if !known {
		if len(d.parsed) >= maxSchemas {
			clear(d.parsed)
		}
		s, _ = avrovalue.Parse(codec.Schema{Text: schema})
		d.parsed[schema] = s
	}
	if s == nil {
		return datum.Value{}, false
	}
	v, err := s.Decode(value)
	return v, err == nil
}

// appendValue appends a form of v that does not depend on the order of fields, on null fields, or on
// the width of numbers. It reorders the fields of v.
func appendValue(b []byte, v datum.Value) []byte {
	switch v.Kind {
	case datum.Float32:
		v.Kind = datum.Float64
	case datum.Object:
		v.Items = slices.DeleteFunc(v.Items, func(f datum.Value) bool { return f.Kind == datum.Null })
		slices.SortStableFunc(v.Items, func(x, y datum.Value) int { return cmp.Compare(x.Name, y.Name) })
	}
	b = append(b, byte(v.Kind))
	if !v.Nested() {
		return appendText(binary.AppendVarint(binary.AppendVarint(b, v.Int), int64(v.Nanos)), v.Text)
	}
	b = binary.AppendUvarint(b, uint64(len(v.Items)))
	for _, item := range v.Items {
		b = appendValue(appendText(b, item.Name), item)
	}
	return b
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendVarint(b, int64(len(s))), s...)
}

// appendBytes tells null from empty.
func appendBytes(b, data []byte) []byte {
	if data == nil {
		return binary.AppendVarint(b, -1)
	}
	return append(binary.AppendVarint(b, int64(len(data))), data...)
}
