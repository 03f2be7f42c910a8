package broker

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/sources"
)

// HeaderID is the message id. It is not sources.HeaderOrigin, which the reject log repeats, because
// the producer chooses it and erasure must be able to remove it.
const HeaderID = "__amqp_message_id"

// Prefixes of header names.
const (
	AnnotationPrefix = "__amqp_annotation_"
	// escapePrefix is put before an application's name that twgd would otherwise interpret.
	escapePrefix = "__amqp_property_"
)

// Headers collects the headers of a record.
type Headers []sources.Header

// Add adds a header unless the value is empty.
func (h *Headers) Add(name, value string) {
	if value != "" {
		*h = append(*h, sources.Header{Key: name, Value: []byte(value)})
	}
}

// AddApplication adds the properties that the producer has named, sorted by name.
func (h *Headers) AddApplication(properties map[string]any) {
	first := len(*h)
	for name, value := range properties {
		if strings.HasPrefix(name, "__twg_") || strings.HasPrefix(name, "__amqp_") || name == "__value_schema_id" || name == "__key_schema_id" {
			name = escapePrefix + name
		}
		*h = append(*h, sources.Header{Key: name, Value: Text(value)})
	}
	h.SortFrom(first)
}

// Plausible reports whether a producer's time, in seconds since 1970, is within the years 1971 to 2099.
// Other values are usually in the wrong unit. The limits do not depend on the clock, so that all
// deliveries of a message are equal.
func Plausible(seconds int64) bool { return seconds >= 31_536_000 && seconds < 4_102_444_800 }

// SortFrom sorts the headers from an index on, so that all deliveries of a message are equal.
func (h Headers) SortFrom(first int) {
	slices.SortFunc(h[first:], func(a, b sources.Header) int { return strings.Compare(a.Key, b.Key) })
}

// Text converts an AMQP value. Strings and binary values keep their bytes, null is nil, other
// scalars become text, and lists and maps become JSON.
func Text(value any) []byte {
	switch v := value.(type) {
	case nil:
		return nil
	case string:
		return append([]byte{}, v...)
	case []byte:
		if v == nil {
			return []byte{}
		}
		return v
	}
	if text, _, ok := scalar(value); ok {
		return append([]byte{}, text...)
	}
	return appendJSON(nil, value)
}

// scalar returns the text of a value, and whether JSON needs quotes around it.
func scalar(value any) (text string, quoted, ok bool) {
	switch v := value.(type) {
	case json.Number:
		return string(v), false, true
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano), true, true
	}
	switch v := reflect.ValueOf(value); {
	case v.Kind() == reflect.String:
		return v.String(), true, true
	case v.Kind() == reflect.Bool:
		return strconv.FormatBool(v.Bool()), false, true
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10), false, true
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10), false, true
	case v.CanFloat():
		f := v.Float()
		return strconv.FormatFloat(f, 'g', -1, v.Type().Bits()), math.IsNaN(f) || math.IsInf(f, 0), true
	case v.Kind() == reflect.Array: // a UUID
		return fmt.Sprint(value), true, true
	}
	return "", false, false
}

func appendJSON(b []byte, value any) []byte {
	if binary, ok := value.([]byte); ok {
		return appendString(b, base64.StdEncoding.EncodeToString(binary))
	}
	if text, quoted, ok := scalar(value); ok && quoted {
		return appendString(b, text)
	} else if ok {
		return append(b, text...)
	}
	var members [][]byte
	switch v := reflect.Indirect(reflect.ValueOf(value)); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			members = append(members, appendJSON(nil, v.Index(i).Interface()))
		}
		return enclose(b, '[', members, ']')
	case reflect.Map:
		for name, field := range v.Seq2() {
			members = append(members, member(string(Text(name.Interface())), field.Interface()))
		}
	case reflect.Struct: // a described type
		for field, content := range v.Fields() {
			if field.IsExported() {
				members = append(members, member(strings.ToLower(field.Name), content.Interface()))
			}
		}
	default:
		return append(b, "null"...)
	}
	slices.SortFunc(members, bytes.Compare)
	return enclose(b, '{', members, '}')
}

func member(name string, value any) []byte {
	return appendJSON(append(appendString(nil, name), ':'), value)
}

func enclose(b []byte, open byte, members [][]byte, end byte) []byte {
	return append(append(append(b, open), bytes.Join(members, []byte{','})...), end)
}

// appendString writes text that is not UTF-8 like a binary value.
func appendString(b []byte, text string) []byte {
	if !utf8.ValidString(text) {
		text = base64.StdEncoding.EncodeToString([]byte(text))
	}
	b, _ = jsontext.AppendQuote(b, text) // fails only for invalid UTF-8
	return b
}
