package json

import (
	"bytes"
	stdjson "encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"
)

// Normalize returns a value as standard JSON: without a byte order mark, and with quotes around NaN
// and Infinity, which Python writes bare. It returns other malformed text as it is.
func Normalize(value []byte) []byte {
	return replaceNonFinite(value, func(dst, word []byte) []byte { return append(append(append(dst, '"'), word...), '"') })
}

// replaceNonFinite skips a byte order mark and replaces each bare NaN or Infinity. It does not
// modify value.
func replaceNonFinite(value []byte, replace func(dst, word []byte) []byte) []byte {
	s := scanner{bytes.TrimPrefix(value, []byte("\ufeff"))}
	var out []byte
	copied := 0
	for i := 0; 0 <= i && i < len(s.b); {
		if s.b[i] == '"' {
			i, _ = s.quote(i)
		} else if end := i + nonFinite(s.b[i:]); end > i && s.at(s.space(end)) != ':' {
			out = replace(append(out, s.b[copied:i]...), s.b[i:end])
			i, copied = end, end
		} else {
			i++
		}
	}
	if out == nil {
		return s.b
	}
	return append(out, s.b[copied:]...)
}

// nonFinite returns the length of the NaN or Infinity that b starts with, or 0.
func nonFinite(b []byte) int {
	for _, word := range [...]string{"NaN", "Infinity", "-Infinity"} {
		if (scanner{b}).literal(0, word) > 0 {
			return len(word)
		}
	}
	return 0
}

// diagnose says what was found instead of one JSON object. It quotes nothing of the value.
func diagnose(value []byte) string {
	if found := otherEncoding(value); found != "" {
		return "expected a JSON object, found " + found
	}
	s := scanner{value}
	start := s.space(0)
	end := s.skip(start)
	var syntax *stdjson.SyntaxError
	switch {
	case start == len(value):
		return "expected a JSON object, found an empty value"
	case end >= 0 && s.at(s.space(end)) == '{':
		return "expected one JSON object, found several values; produce one object per record"
	case end >= 0 && s.space(end) == len(value) && value[start] == 'n':
		return "expected a JSON object, found null; if Kafka Connect has written it for a delete, set decode.value.unwrap: connect and run `twgd apply`"
	case end >= 0 && s.space(end) == len(value):
		return "expected a JSON object, found " + describe(value[start]) + "; produce one object per record, or use rows: bytes"
	case errors.As(stdjson.Unmarshal(value, new(stdjson.RawMessage)), &syntax):
		return fmt.Sprintf("invalid JSON at byte %d of %d", syntax.Offset, len(value))
	}
	return fmt.Sprintf("the JSON has an unpaired surrogate escape, or more than %d levels of nesting", maxDepth)
}

func otherEncoding(value []byte) string {
	starts := func(prefix string) bool { return bytes.HasPrefix(value, []byte(prefix)) }
	switch {
	case starts("\xff\xfe"), starts("\xfe\xff"), starts("{\x00"), starts("\x00{"):
		return "UTF-16 text; the producer must write UTF-8"
	case starts("\x00") && len(value) >= 5, starts("\x01") && len(value) >= 17:
		return "a schema registry frame; set decode.value.registry instead of format"
	case starts("\x1f\x8b"):
		return "gzip data; use the producer's compression.type instead"
	case starts("Obj\x01"), starts("\xc3\x01"):
		return "Avro data"
	case !utf8.Valid(value):
		return "bytes that are not UTF-8; check the producer's encoding and decode.value.format"
	}
	return ""
}
