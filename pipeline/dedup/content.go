package dedup

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/protobuf"
	"github.com/stream-arrow/twgd/pipeline/schema"
)

// content returns the bytes to hash for a record, or why there are none. docs/internals/formats/content-hash.md defines them.
func (w *work) content(topic string, r *record.Record) (bytes []byte, reason string) {
	switch {
	case r.Value == nil:
		return nil, NullValue
	case len(r.Value) == 0 && (w.on == OnValue || w.scan != nil):
		return nil, EmptyValue
	case w.on == OnValue:
		return r.Value, ""
	}
	w.joined = w.joined[:0]
	if w.scan != nil {
		reason = w.addValue(topic, r)
	}
	if w.scanKey != nil && reason == "" {
		reason = w.addKey(topic, r)
	}
	return w.joined, reason
}

// addValue appends the declared fields of the value. One that is JSON and has them is never decoded, since nodes
// of earlier releases share the hashes.
func (w *work) addValue(topic string, r *record.Record) (reason string) {
	d := w.decoders
	if w.scan.columns, reason = d.columns(r); reason != "" {
		return reason
	}
	reason = w.addFields(w.scan, r.Value, schema.JSON)
	if reason == "" || d == nil || d.values == nil {
		return reason
	}
	text, encoding, failed := d.document(d.values, topic, r)
	switch {
	case d.takesJSON && encoding == schema.JSON && (reason != MissingField || failed != ""):
		return reason // the value is not in an envelope
	case failed != "":
		return failed
	case !d.takesJSON: // sinks reject plain JSON, so it must not be the original of this record
		w.joined = append(w.joined, 'd')
	}
	return w.addFields(w.scan, text, encoding)
}

func (w *work) addFields(s *scanner, text []byte, encoding string) (reason string) {
	s.emptyIsMissing = encoding == schema.XML
	fields, reason := s.fields(text)
	w.joined = append(w.joined, fields...)
	return reason
}

// addKey appends the declared fields of the key, or all of it.
func (w *work) addKey(topic string, r *record.Record) (reason string) {
	if len(r.Key) == 0 {
		return NoKey
	}
	if w.on == OnKey && isNullMarker(r.Key) {
		if columns, reason := w.decoders.columns(r); reason != "" {
			return reason
		} else if columns != nil && columns[0].Markers { // that of Options.KeyField
			return NoKey
		}
	}
	text, encoding := r.Key, schema.JSON
	if d := w.decoders; d != nil && d.keys != nil {
		key := schema.KeyAsValue(r)
		if text, encoding, reason = d.document(d.keys, topic, &key); reason != "" {
			return reason
		}
	} else if w.on == OnKey {
		w.joined = append(append(w.joined, 'b'), r.Key...)
		return ""
	}
	if w.on != OnKey {
		return w.addFields(w.scanKey, text, encoding)
	}
	if !w.scanKey.valid(text) {
		return NotJSON
	}
	key, err := datum.ParseJSON(string(text))
	switch {
	case err != nil || encoding == schema.Protobuf && key.Member(column.Extra).Member(protobuf.Unknown).Kind != datum.Null:
		return Undecodable // the values of unknown fields are not in the text
	case key.Kind == datum.Null || key.Kind == datum.Object && !slices.ContainsFunc(key.Items, hasValue):
		return MissingField
	}
	var ok bool
	if w.joined, ok = appendWhole(w.joined, key); !ok {
		return FieldType
	}
	return ""
}

func hasValue(v datum.Value) bool { return v.Kind != datum.Null && (!v.Nested() || len(v.Items) > 0) }

// appendWhole appends a form of v that does not depend on the order of members, or on those that are null. It returns
// false for a number that appendNumber refuses.
func appendWhole(dst []byte, v datum.Value) (_ []byte, ok bool) {
	switch v.Kind {
	case datum.Null:
		return append(dst, '0'), true
	case datum.Bool:
		return append(dst, v.Plain()[0]), true
	case datum.Text:
		return appendSized(dst, 's', v.Text), true
	case datum.Number:
		digits, ok := appendNumber(nil, []byte(v.Text))
		return appendSized(dst, 'n', string(digits)), ok
	}
	brackets := "[]"
	if v.Kind == datum.Object {
		brackets, v.Items = "{}", slices.DeleteFunc(v.Items, func(m datum.Value) bool { return m.Kind == datum.Null })
		slices.SortFunc(v.Items, func(a, b datum.Value) int { return strings.Compare(a.Name, b.Name) })
	}
	dst = append(dst, brackets[0])
	for _, item := range v.Items {
		if v.Kind == datum.Object {
			dst = appendSized(dst, 's', item.Name)
		}
		if dst, ok = appendWhole(dst, item); !ok {
			return dst, false
		}
	}
	return append(dst, brackets[1]), true
}

func appendSized(dst []byte, kind byte, text string) []byte {
	return append(binary.BigEndian.AppendUint32(append(dst, kind), uint32(len(text))), text...)
}
