package postgres

import (
	"bytes"
	"encoding/json/jsontext"
)

// jsonItems iterates over an array or an object that a decoder has already validated.
type jsonItems []byte

func itemsOf(container []byte) jsonItems { return container[1 : len(container)-1] }

var jsonSeparator = [256]bool{' ': true, '\t': true, '\r': true, '\n': true, ',': true, ':': true}

// next returns the next element, key or value as JSON, or nil at the end.
func (it *jsonItems) next() []byte {
	b := *it
	for len(b) > 0 && jsonSeparator[b[0]] {
		b = b[1:]
	}
	if len(b) == 0 {
		return nil
	}
	i := 0
	for depth := 0; i < len(b) && (depth > 0 || !jsonSeparator[b[i]]); i++ {
		switch b[i] {
		case '[', '{':
			depth++
		case ']', '}':
			depth--
		case '"':
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		}
	}
	i = min(i, len(b))
	*it = b[i:]
	return b[:i]
}

func (it *jsonItems) pair() (key, value []byte) { return it.next(), it.next() }

// unquoteJSON returns the content of a JSON string, which is in buffer if it has escapes. ok is false if
// it has a lone surrogate.
func unquoteJSON(buffer *[]byte, quoted []byte) (s []byte, ok bool) {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1], true
	}
	s, err := jsontext.AppendUnquote((*buffer)[:0], quoted)
	*buffer = s
	return s, err == nil
}
