package keylist

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/sinks"
)

// encoders has the key formats. The format is never guessed, because the same bytes can be
// different people's keys: the text "1234" is the int32 825373492.
var encoders = map[string]func(string) (forget.Key, error){
	"text":     func(s string) (forget.Key, error) { return exact([]byte(s), nil) },
	"hex":      fromHex,
	"base64":   fromBase64,
	"json":     toJSON,
	"avro":     avroString,
	"avro-int": avroInteger,
	"int32":    func(s string) (forget.Key, error) { return bigEndian(s, 32) },
	"int64":    func(s string) (forget.Key, error) { return bigEndian(s, 64) },
}

// Formats lists the names of the key formats.
func Formats() []string { return slices.Sorted(maps.Keys(encoders)) }

// Encode converts each key to every format in which it is valid, and fails if there is none.
func Encode(keys []Entry, formats ...string) (out []forget.Key, err error) {
	if len(formats) == 0 || slices.ContainsFunc(formats, func(f string) bool { return encoders[f] == nil }) {
		return nil, fmt.Errorf("got %q, expected one or more of %s", strings.Join(formats, ","), strings.Join(Formats(), ", "))
	}
	for _, e := range keys {
		k, ok := e.encode(formats...)
		if !ok {
			return nil, e.invalid(formats)
		}
		out = append(out, k)
	}
	return out, nil
}

func (e Entry) invalid(formats []string) error {
	err := fmt.Errorf("key %.100q is not valid as %s", e.Text, strings.Join(formats, " or "))
	if e.Line > 0 {
		return fmt.Errorf("line %d: %w; if the file has a header, set --keys-column", e.Line, err)
	}
	return err
}

func (e Entry) encode(formats ...string) (all forget.Key, ok bool) {
	for _, text := range append([]string{e.Text}, e.Also...) {
		for _, format := range formats {
			if k, err := encoders[format](text); err == nil {
				all.Exact, all.Framed, ok = append(all.Exact, k.Exact...), append(all.Framed, k.Framed...), true
			}
		}
	}
	return all, ok
}

func exact(b []byte, err error) (forget.Key, error) { return forget.Key{Exact: [][]byte{b}}, err }

// fromHex also accepts 0x0a, Postgres's \x0a, separated bytes and UUIDs.
func fromHex(s string) (forget.Key, error) {
	digits := strings.NewReplacer(`\x`, "", " ", "", ":", "", "-", "").Replace(strings.TrimPrefix(strings.ToLower(s), "0x"))
	if digits == "" {
		return forget.Key{}, hex.ErrLength
	}
	return exact(hex.DecodeString(digits))
}

// fromBase64 accepts both alphabets, with or without padding.
func fromBase64(s string) (forget.Key, error) {
	if s = strings.TrimRight(s, "="); s == "" {
		return forget.Key{}, errors.New("empty key")
	}
	return exact(base64.RawStdEncoding.Strict().DecodeString(strings.NewReplacer("-", "+", "_", "/").Replace(s)))
}

func bigEndian(s string, bits int) (forget.Key, error) {
	n, err := strconv.ParseInt(s, 10, bits)
	return exact(binary.BigEndian.AppendUint64(nil, uint64(n))[8-bits/8:], err)
}

// avroForms returns a datum on its own and as the second branch of a union with null. A record with
// one such field has the same encoding.
func avroForms(datum []byte) [][]byte { return [][]byte{datum, append([]byte{2}, datum...)} }

// avroString includes unframed keys, whose schema id is in a record header.
func avroString(s string) (forget.Key, error) {
	forms := avroForms(append(binary.AppendVarint(nil, int64(len(s))), s...))
	return forget.Key{Exact: forms, Framed: forms}, nil
}

func avroInteger(s string) (forget.Key, error) {
	n, err := strconv.ParseInt(s, 10, 64)
	return forget.Key{Framed: avroForms(binary.AppendVarint(nil, n))}, err
}

// toJSON returns a string with the escapes of Jackson, Go and Python, and an integer as a number
// too: plain, framed, and in the envelope of Kafka Connect's JsonConverter.
func toJSON(s string) (k forget.Key, err error) {
	minimal, err := jsontext.AppendQuote(nil, s)
	if err != nil {
		return k, err
	}
	html, err := json.Marshal(s)
	for _, form := range slices.Compact([]string{string(html), string(minimal), asciiOnly(string(minimal))}) {
		k.Framed = append(k.Framed, []byte(form))
	}
	k.Exact = envelopes("string", string(minimal))
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && strconv.FormatInt(n, 10) == s {
		k.Framed = append(k.Framed, []byte(s))
		k.Exact = slices.Concat(k.Exact, envelopes("int32", s), envelopes("int64", s))
	}
	k.Exact = append(k.Exact, k.Framed...)
	return k, err
}

func envelopes(kind, payload string) [][]byte {
	const layout = `{"schema":{"type":"%s","optional":%t},"payload":%s}`
	return [][]byte{fmt.Appendf(nil, layout, kind, false, payload), fmt.Appendf(nil, layout, kind, true, payload)}
}

func asciiOnly(s string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		if unit < 0x80 {
			out = append(out, byte(unit))
		} else {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return string(out)
}

// Hints counts the records that other key formats would select.
type Hints struct {
	Records map[string]int64 // by format
	formats []string
	filters []sinks.Filter
}

// NewHints tries the first 1,000 keys in all formats, within the time range of s.
func NewHints(keys []Entry, s forget.Selection) *Hints {
	h := &Hints{Records: map[string]int64{}}
	for _, format := range Formats() {
		s.Encoded = nil
		for _, e := range keys[:min(len(keys), 1000)] {
			if k, ok := e.encode(format); ok {
				s.Encoded = append(s.Encoded, k)
			}
		}
		if len(s.Encoded) > 0 {
			h.formats, h.filters = append(h.formats, format), append(h.filters, s.Filter())
		}
	}
	return h
}

// Observe takes a record that the chosen formats did not select.
func (h *Hints) Observe(r *record.Record) {
	for i := range h.filters {
		if h.filters[i].Matches(r) {
			h.Records[h.formats[i]]++
		}
	}
}
