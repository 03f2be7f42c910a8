package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// decodeAs makes c decode values, and keys if the stream does.
func (c *cat) decodeAs(s *pipeline.RawReader) (err error) {
	if c.decoder, err = decoderOf(s); err == nil {
		c.keys, err = s.Config.Decode.KeyDecoder(s.Bucket, s.Config.Name, registryPatience)
	}
	return err
}

// decodeKey replaces the key by its JSON, or says why there is none.
func (c *cat) decodeKey(ctx context.Context, s *shown, r *record.Record) error {
	if c.keys == nil || r.Key == nil {
		return nil
	}
	key, err := c.keys.JSON(ctx, s.Topic, r)
	if fault, ok := errors.AsType[*schema.Refusal](err); ok {
		if s.KeyError = fault.Reason; c.keys.Masks() {
			s.Key, s.KeyB64 = nil, ""
		}
		return nil
	}
	if err != nil {
		return fmt.Errorf("decoding the key at offset %d: %w", r.Offset, err)
	}
	s.Key, s.KeyB64 = &text{s: string(r.Key), decoded: key}, ""
	return nil
}

// hideKeyHeaders removes the headers in which a change event names another key, if a mask may cover its fields.
func (c *cat) hideKeyHeaders(s *shown, r *record.Record) {
	if !c.decoder.Masks() && (c.keys == nil || !c.keys.Masks()) {
		return
	}
	for i, h := range slices.Backward(r.Headers) {
		if h.Key == "__debezium.oldkey" || h.Key == "__debezium.newkey" {
			s.Headers = slices.Delete(s.Headers, i, i+1)
		}
	}
}

// searchable returns the JSON in which --where looks for the fields of a decoded record.
func (c *cat) searchable(s *shown) []byte {
	value := c.decoder.Searchable(s.Value.decoded)
	if s.Key == nil || s.Key.decoded == nil {
		return value
	}
	return fmt.Appendf(nil, "[%s,{%q:%s}]", value, column.Key, s.Key.decoded)
}
