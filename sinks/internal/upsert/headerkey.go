package upsert

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	codecjson "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// hashHeader returns the key in a header, which is a JSON object with or without Connect's envelope.
func (r *keyReader) hashHeader(s *column.Shape, header []byte) (_ key, ok bool) {
	var h hasher
	if r.isBytes() {
		h.addBytes(header)
		return h.sum(), true
	}
	var members map[string]json.RawMessage
	if json.Unmarshal(header, &members) != nil {
		return key{}, false
	}
	if payload := members["payload"]; len(members) == 2 && members["schema"] != nil && payload != nil {
		if clear(members); json.Unmarshal(payload, &members) != nil {
			return key{}, false
		}
	}
	for n, column := range r.Columns {
		value := members[column]
		for name, other := range members { // a transformation may have replaced the record's key by its only field
			if value == nil && (strings.EqualFold(name, column) || len(members) == 1 && len(r.Columns) == 1 && !r.FromValue) {
				value = other
			}
		}
		var text string
		switch {
		case value == nil || bytes.Equal(value, []byte("null")):
			return key{}, false
		case json.Unmarshal(value, &text) == nil:
			h.addText(r.typeOf(s, n), text)
		default:
			h.addBytes(trimFraction(value))
		}
	}
	return h.sum(), true
}

// typeOf returns the type that the decoder gives key column n.
func (r *keyReader) typeOf(s *column.Shape, n int) column.Type {
	switch field := r.fields[n]; {
	case field == keyed.NoField:
		return column.Type{Kind: column.Text}
	case r.FromValue:
		return s.Fields[field].Type
	default:
		return s.Fields[r.key].Type.Fields[field].Type
	}
}

// addText adds a string from a header. For some types, the Postgres source writes PostgreSQL's text, which is not the
// text that a decoded value is hashed by.
func (h *hasher) addText(t column.Type, text string) {
	switch t.Kind {
	case column.Bytes, column.Float32, column.Float64, column.JSON, column.List:
		if c := column.New(t); appendParsed(c, t, text) {
			h.add(c.Value(0))
			return
		}
	}
	h.addBytes([]byte(text))
}

// appendParsed appends the value of PostgreSQL's text. If it returns false, c must be discarded.
func appendParsed(c *column.Column, t column.Type, text string) bool {
	var converter codecjson.Converter
	switch t.Kind {
	case column.Bool:
		c.AppendBool(text == "t")
		return true
	case column.Bytes:
		digits, isHex := strings.CutPrefix(text, `\x`)
		value, err := hex.DecodeString(digits)
		c.AppendBytes(value)
		return isHex && err == nil
	case column.Float32:
		value, err := strconv.ParseFloat(text, 32)
		c.AppendFloat32(float32(value))
		return err == nil
	case column.Float64:
		value, err := strconv.ParseFloat(text, 64)
		c.AppendFloat64(value)
		return err == nil
	case column.List:
		return appendArray(c, t.Fields[0].Type, text)
	case column.JSON:
		var compact bytes.Buffer
		err := json.Compact(&compact, []byte(text))
		c.AppendBytes(compact.Bytes())
		return err == nil
	}
	return converter.Append(c, column.AppendQuoted(nil, []byte(text)), column.Conversion{}) == ""
}

var (
	arrayElement = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"|[^{},"]+`)
	arrayEscapes = strings.NewReplacer(`\\`, `\`, `\"`, `"`)
)

// appendArray is appendParsed for an array of one dimension.
func appendArray(c *column.Column, element column.Type, text string) bool {
	for _, item := range arrayElement.FindAllString(text, -1) {
		if item == "NULL" {
			c.Child(0).AppendNull()
			continue
		}
		if item[0] == '"' {
			item = arrayEscapes.Replace(item[1 : len(item)-1])
		}
		if !appendParsed(c.Child(0), element, item) {
			return false
		}
	}
	c.End()
	return strings.HasPrefix(text, "{")
}
