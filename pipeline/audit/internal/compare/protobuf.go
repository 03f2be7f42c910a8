package compare

import (
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/protovalue"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// protoSchemas caches parsed Protobuf schemas by their text and message type.
type protoSchemas map[[2]string]parsedProto

type parsedProto struct {
	*protovalue.Schema
	references []string
}

func (c *protoSchemas) parse(s schema.Schema) (*protovalue.Schema, error) {
	key := [2]string{s.Text, s.Message}
	if known, ok := (*c)[key]; ok && slices.Equal(known.references, s.References) {
		return known.Schema, nil
	}
	p, err := protovalue.Parse(s.Schema)
	if err != nil {
		return nil, err
	}
	if *c == nil || len(*c) >= maxSchemas {
		*c = protoSchemas{}
	}
	(*c)[key] = parsedProto{p, s.References}
	return p, nil
}

func (d *decoder) protobufFields(s schema.Schema, payload []byte) ([]field, error) {
	p, err := d.protos.parse(s)
	if err != nil {
		return nil, err
	}
	v, err := p.Decode(payload, d.config.TruncateNanos)
	if errors.Is(err, protovalue.ErrUnreadable) {
		return nil, &schema.Refusal{Reason: err.Error()}
	} else if err != nil {
		return nil, malformedError{err}
	}
	return append(d.fieldsFor(v.Items), field{Value: datum.OfText(p.Name).Named(column.RecordType), optional: true}), nil
}
