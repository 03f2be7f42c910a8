// Package packed keeps the metadata of an idle table compressed, which takes a small part of the memory of its parsed
// form.
package packed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// window is how far back the compressor looks. A dictionary has at most half that size.
const window = 64 << 10

// Bytes is compressed data. It never changes.
type Bytes struct {
	compressed []byte
	dictionary *Dictionary // may be nil
}

// Dictionary is the start of the first value that was packed with it. The tables of a sink have similar metadata, so
// later values need little more than their differences. The zero value is ready, and safe for concurrent use.
type Dictionary struct {
	once    sync.Once
	content []byte
}

// dictionaryID is arbitrary, because a decoder has only one dictionary.
const dictionaryID = 1

// Compress does not retain data.
func Compress(data []byte) Bytes { return compress(data, nil) }

// compress is called too rarely for an encoder to be worth keeping.
func compress(data []byte, d *Dictionary) Bytes {
	options := []zstd.EOption{zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window)}
	if d != nil {
		d.once.Do(func() { d.content = bytes.Clone(data[:min(len(data), window/2)]) })
		options = append(options, zstd.WithEncoderDictRaw(dictionaryID, d.content))
	}
	e, _ := zstd.NewWriter(nil, options...)              // the options are valid
	return Bytes{bytes.Clone(e.EncodeAll(data, nil)), d} // the clone has no spare capacity
}

// Expand returns a copy of the data that was compressed.
func (b Bytes) Expand() ([]byte, error) {
	options := []zstd.DOption{zstd.WithDecoderConcurrency(1)}
	if b.dictionary != nil {
		options = append(options, zstd.WithDecoderDictRaw(dictionaryID, b.dictionary.content))
	}
	d, err := zstd.NewReader(nil, options...)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.DecodeAll(b.compressed, nil)
}

// Value is a T as compressed JSON. It never changes.
type Value[T any] struct{ text Bytes }

// Of packs a value. It returns an error unless the value's JSON can be read back.
func Of[T any](value *T, d *Dictionary) (Value[T], error) {
	text, err := json.Marshal(value)
	if err == nil {
		err = json.Unmarshal(text, new(T))
	}
	if err != nil {
		return Value[T]{}, fmt.Errorf("pack %T: %w", value, err)
	}
	return Value[T]{compress(text, d)}, nil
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
