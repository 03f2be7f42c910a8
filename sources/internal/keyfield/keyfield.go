// Package keyfield takes a record's key from a top-level field of a JSON object.
package keyfield

import (
	"bytes"
	"encoding/json/jsontext"
	"iter"
	"strings"
)

// Of returns the key that the named field of a JSON object gives: the contents of a string, and any
// other value as written. It returns nil if the name is empty, the field is null or missing, or the
// value is not an object. As in typed sinks, the last of two equal names wins.
//
// Of does not validate the object. The result may share its memory.
func Of(object []byte, name string) []byte {
	if name == "" {
		return nil
	}
	var found []byte
	for field, value := range members(object) {
		if string(field) == name {
			found = value
		}
	}
	if len(found) == 0 || string(found) == "null" {
		return nil
	}
	found = unquote(found)
	return found[:len(found):len(found)]
}

// Has reports whether a JSON object has a field with the name, in any case.
func Has(object []byte, name string) bool {
	for field := range members(object) {
		if strings.EqualFold(string(field), name) {
			return true
		}
	}
	return false
}

// Names returns the fields of a JSON object, as far as it is well-formed.
func Names(object []byte) (names []string) {
	for field := range members(object) {
		names = append(names, string(field))
	}
	return names
}

// members yields the names and values of an object, as far as it is well-formed.
func members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		rest := skipSpace(bytes.TrimPrefix(object, []byte("\xef\xbb\xbf")))
		for separator := byte('{'); len(rest) > 0 && rest[0] == separator; separator = ',' {
			var field, value []byte
			if field, rest = cutValue(rest[1:]); len(rest) == 0 || rest[0] != ':' {
				return
			}
			if value, rest = cutValue(rest[1:]); !yield(unquote(field), value) {
				return
			}
		}
	}
}

// cutValue splits b after its first value, and drops the white space around that value.
func cutValue(b []byte) (value, rest []byte) {
	b = skipSpace(b)
	depth := 0
	for i := 0; i < len(b); i++ {
		switch b[i] {
		case '"':
			if i = closingQuote(b, i); i < 0 {
				return nil, nil
			}
			if depth == 0 {
				return b[:i+1], skipSpace(b[i+1:])
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth < 0 {
				return b[:i], b[i:]
			}
		case ',', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return b[:i], skipSpace(b[i:])
			}
		}
	}
	return nil, nil
}

// closingQuote returns the end of the string that opens at b[open], or -1.
func closingQuote(b []byte, open int) int {
	for i := open + 1; ; i++ {
		n := bytes.IndexByte(b[i:], '"')
		if n < 0 {
			return -1
		}
		i += n
		escapes := 0
		for b[i-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			return i
		}
	}
}

// unquote returns the contents of a string, and other values unchanged.
func unquote(value []byte) []byte {
	if len(value) < 2 || value[0] != '"' {
		return value
	}
	if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1]
	}
	text, _ := jsontext.AppendUnquote([]byte{}, value) // an unpaired surrogate becomes U+FFFD
	return text
}

func skipSpace(b []byte) []byte {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t' || b[0] == '\r' || b[0] == '\n') {
		b = b[1:]
	}
	return b
}
