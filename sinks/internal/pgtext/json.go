// Package pgtext finds the text and the JSON that PostgreSQL would refuse, without asking it.
package pgtext

import (
	"bytes"
	"encoding/hex"
	"unicode/utf8"
)

// JSONFault returns the SQLSTATE with which PostgreSQL would reject b as jsonb, or "". It is exact
// for syntax, encoding and escapes. What depends on the server, like the range of numbers and the
// depth of its stack, is left to the server.
func JSONFault(b []byte) string {
	if f := TextFault(b); f != "" {
		return f
	}
	s := jsonScan{b: b}
	if !s.document() && s.fault == "" {
		return InvalidText
	}
	return s.fault
}

// SQLSTATEs that are found without the server.
const (
	InvalidText    = "22P02" // invalid_text_representation
	Untranslatable = "22P05" // untranslatable_character: \u0000
	NotInEncoding  = "22021" // character_not_in_repertoire
)

// TextFault returns the SQLSTATE with which PostgreSQL would reject b as text, or "".
func TextFault(b []byte) string {
	if bytes.IndexByte(b, 0) >= 0 || !utf8.Valid(b) {
		return NotInEncoding
	}
	return ""
}

// IsNumber reports whether b is exactly one number in JSON's syntax.
func IsNumber(b []byte) bool {
	s := jsonScan{b: b}
	return s.number() && s.i == len(b)
}

// jsonScan parses one JSON document (RFC 8259) without recursion. Each open bracket costs one byte,
// and the first 64 need no allocation.
type jsonScan struct {
	b     []byte
	i     int
	depth int
	outer [64]bool // true for objects, of the outermost brackets
	inner []bool   // the same for deeper brackets
	fault string   // set if the SQLSTATE is not InvalidText
}

func (s *jsonScan) push(object bool) {
	if s.depth < len(s.outer) {
		s.outer[s.depth] = object
	} else {
		s.inner = append(s.inner[:s.depth-len(s.outer)], object)
	}
	s.depth++
}

// object reports whether the innermost bracket is an object.
func (s *jsonScan) object() bool {
	if at := s.depth - 1; at < len(s.outer) {
		return s.outer[at]
	}
	return s.inner[s.depth-1-len(s.outer)]
}

func (s *jsonScan) document() bool {
	for {
		if !s.value() {
			return false
		}
		done, ok := s.after()
		if !ok || done {
			return ok
		}
	}
}

// value parses a scalar or an empty container. For other containers it continues with the first
// value inside.
func (s *jsonScan) value() bool {
	for {
		switch c := s.peek(); {
		case c == '"':
			return s.str()
		case c == '{':
			s.i++
			if s.peek() == '}' {
				s.i++
				return true
			}
			s.push(true)
			if !s.key() {
				return false
			}
		case c == '[':
			s.i++
			if s.peek() == ']' {
				s.i++
				return true
			}
			s.push(false)
		default:
			return s.scalar(c)
		}
	}
}

// after parses what follows a value: the ends of containers, then a comma, and in an object the
// next key. done is true at the end of the document.
func (s *jsonScan) after() (done, ok bool) {
	for {
		c := s.peek()
		if s.depth == 0 {
			return true, s.i == len(s.b)
		}
		object := s.object()
		s.i++
		switch {
		case c == ',' && object:
			return false, s.key()
		case c == ',':
			return false, true
		case c == '}' && object, c == ']' && !object:
			s.depth--
		default:
			return false, false
		}
	}
}

func (s *jsonScan) key() bool {
	if s.peek() != '"' || !s.str() || s.peek() != ':' {
		return false
	}
	s.i++
	return true
}

// peek skips white space and returns the next byte, or 0 at the end. The document has no zero byte,
// as TextFault has checked.
func (s *jsonScan) peek() byte {
	for ; s.i < len(s.b); s.i++ {
		switch c := s.b[s.i]; c {
		case ' ', '\t', '\n', '\r':
		default:
			return c
		}
	}
	return 0
}

func (s *jsonScan) scalar(c byte) bool {
	switch c {
	case 't':
		return s.word("true")
	case 'f':
		return s.word("false")
	case 'n':
		return s.word("null")
	}
	return s.number()
}

func (s *jsonScan) word(w string) bool {
	if len(s.b)-s.i < len(w) || string(s.b[s.i:s.i+len(w)]) != w {
		return false
	}
	s.i += len(w)
	return true
}

func (s *jsonScan) number() bool {
	s.take('-')
	if !s.take('0') && s.digits() == 0 {
		return false
	}
	if s.take('.') && s.digits() == 0 {
		return false
	}
	if !s.take('e') && !s.take('E') {
		return true
	}
	if !s.take('+') {
		s.take('-')
	}
	return s.digits() > 0
}

func (s *jsonScan) take(c byte) bool {
	if s.i < len(s.b) && s.b[s.i] == c {
		s.i++
		return true
	}
	return false
}

func (s *jsonScan) digits() (n int) {
	for rest := s.b[s.i:]; n < len(rest) && rest[n]-'0' <= 9; {
		n++
	}
	s.i += n
	return n
}

// plain marks the bytes that need no escape in a string.
var plain = func() (p [256]bool) {
	for c := range p {
		p[c] = c >= 0x20 && c != '"' && c != '\\'
	}
	return p
}()

// str parses a string from its opening quote.
func (s *jsonScan) str() bool {
	for s.i++; ; s.i++ {
		rest := s.b[s.i:]
		n := 0
		for n < len(rest) && plain[rest[n]] {
			n++
		}
		s.i += n
		switch {
		case n == len(rest), rest[n] < 0x20:
			return false
		case rest[n] == '"':
			s.i++
			return true
		case !s.escape():
			return false
		}
	}
}

// escape parses an escape, from the backslash to its last byte.
func (s *jsonScan) escape() bool {
	s.i++
	if s.i >= len(s.b) {
		return false
	}
	switch s.b[s.i] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return true
	case 'u':
		return s.unicode()
	}
	return false
}

// unicode parses \uXXXX from the u on, with the second half of a surrogate pair.
func (s *jsonScan) unicode() bool {
	r, ok := s.hex4()
	switch {
	case !ok, r >= 0xdc00 && r < 0xe000:
		return false
	case r == 0:
		s.fault = Untranslatable
		return false
	case r < 0xd800 || r > 0xdfff:
		return true
	}
	if len(s.b)-s.i < 3 || s.b[s.i+1] != '\\' || s.b[s.i+2] != 'u' {
		return false
	}
	s.i += 2
	low, ok := s.hex4()
	return ok && low >= 0xdc00 && low < 0xe000
}

// hex4 parses the four digits after the current byte and moves to the last of them.
func (s *jsonScan) hex4() (r rune, ok bool) {
	if len(s.b)-s.i < 5 {
		return 0, false
	}
	var code [2]byte
	if _, err := hex.Decode(code[:], s.b[s.i+1:s.i+5]); err != nil {
		return 0, false
	}
	s.i += 4
	return rune(code[0])<<8 | rune(code[1]), true
}
