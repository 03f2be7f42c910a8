// Package packed keeps the metadata of an idle table compressed, which takes a small part of the memory of its parsed
// form.
package packed

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/klauspost/compress/zstd"
)

// Bytes is compressed data. It never changes.
type Bytes struct{ compressed []byte }

// Compress does not retain data. It is called too rarely for an encoder to be worth keeping.
func Compress(data []byte) Bytes {
	const window = 64 << 10
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window)) // the options are valid
	return Bytes{bytes.Clone(e.EncodeAll(data, nil))}                                                                                  // the clone has no spare capacity
}

// Expand returns a copy of the data that was compressed.
func (b Bytes) Expand() ([]byte, error) {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.DecodeAll(b.compressed, nil)
}

// Value is a T as compressed JSON. It never changes.
type Value[T any] struct{ text Bytes }

// Of packs a value. It returns an error unless the value's JSON can be read back.
func Of[T any](value *T) (Value[T], error) {
	text, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(text, new(T))
	}
	if err != nil {
		return Value[T]{}, fmt.Errorf("pack %T: %w", value, err)
	}
	return Value[T]{Compress(text)}, nil
}

// Unpack returns a new copy of the value, with the fields that its JSON has. v must come from Of.
func (v Value[T]) Unpack() *T {
	value := new(T)
	text, err := v.text.Expand()
	if err == nil {
		err = json.Unmarshal(text, value)
	}
	if err != nil {
		panic(fmt.Errorf("unpack %T: %w", value, err)) // Of has read the same bytes
	}
	return value
}
