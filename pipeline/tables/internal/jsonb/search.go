package jsonb

import (
	"errors"
	"strconv"
	"strings"

	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
)

// Trim removes the white space around a document.
func Trim(document string) string { return strings.Trim(document, " \t\n\r") }

// Valid reports whether s is JSON. It refuses what the decoder would repair, such as NaN.
func Valid(s string) bool {
	value, err := jsoncodec.Check(bytesOf(s))
	return err == nil && view(value) == Trim(s)
}

// IsContainer reports whether s is a JSON object or array.
func IsContainer(s string) bool { return Valid(s) && !isScalar(Trim(s)) }

// TypeOf returns object, array, string, number, boolean or null.
func TypeOf(document string) string {
	switch Trim(document)[0] {
	case '{':
		return "object"
	case '[':
		return "array"
	case '"':
		return "string"
	case 't', 'f':
		return "boolean"
	case 'n':
		return "null"
	}
	return "number"
}

func isScalar(value string) bool { return value[0] != '{' && value[0] != '[' }

// Length counts the elements of an array.
func Length(array string) (n int64) {
	for range jsoncodec.Elements(bytesOf(array)) {
		n++
	}
	return n
}

// Member returns the last member of an object with this name.
func Member(object, name string) (found string, ok bool) {
	for key, value := range jsoncodec.Members(bytesOf(object)) {
		if string(key) == name {
			found, ok = view(value), true
		}
	}
	return found, ok
}

// Element returns an element of an array. The first has index 0, and the last -1.
func Element(array string, index int64) (string, bool) {
	if index < 0 {
		index += Length(array)
	}
	for value := range jsoncodec.Elements(bytesOf(array)) {
		if index == 0 {
			return view(value), true
		} else if index < 0 {
			break
		}
		index--
	}
	return "", false
}

// indexOf reads a step of a path as the index of an element.
func indexOf(step string) (int64, bool) {
	index, err := strconv.ParseInt(strings.TrimLeft(step, " \t\n\r\v\f"), 10, 32)
	return index, err == nil
}

// At returns the part of a document that a path of names and indexes leads to.
func At(document string, path []string) (value string, ok bool) {
	value, ok = Trim(document), true
	for i := 0; i < len(path) && ok; i++ {
		if index, isIndex := indexOf(path[i]); isIndex && value[0] == '[' {
			value, ok = Element(value, index)
		} else {
			value, ok = Member(value, path[i])
		}
	}
	return value, ok
}

// Names calls visit with what the operator ? looks for: the names of an object, the strings of an array, or a
// string itself. Each is valid until the next call.
func Names(document string, visit func(name []byte)) {
	for name := range jsoncodec.Members(bytesOf(document)) {
		visit(name)
	}
	var content []byte
	ofString := func(value []byte) {
		if value[0] == '"' {
			content, _ = jsoncodec.AppendUnquoted(content[:0], value)
			visit(content)
		}
	}
	for value := range jsoncodec.Elements(bytesOf(document)) {
		ofString(value)
	}
	ofString(bytesOf(Trim(document)))
}

// MaxSearch limits the bytes that one Contains scans. Searching one array for the elements of another is quadratic.
const MaxSearch = 1 << 30

var errSearch = errors.New("the JSON values are too large to search one for the other")

// Contains is the operator @> for values in normal form.
func Contains(whole, part string) (bool, error) {
	if whole[0] == '[' && isScalar(part) { // only at the top
		part = "[" + part + "]"
	}
	s := search{left: MaxSearch}
	found := s.contains(whole, part)
	if s.left < 0 {
		return false, errSearch
	}
	return found, nil
}

type search struct{ left int }

func (s *search) contains(whole, part string) bool {
	if isScalar(part) || whole[0] != part[0] {
		return equalScalars(whole, part)
	}
	s.left -= len(part)
	for name, wanted := range jsoncodec.Members(bytesOf(part)) {
		s.left -= len(whole)
		if value, ok := Member(whole, view(name)); !ok || s.left < 0 || !s.contains(value, view(wanted)) {
			return false
		}
	}
	for wanted := range jsoncodec.Elements(bytesOf(part)) {
		if !s.inArray(whole, view(wanted)) {
			return false
		}
	}
	return true
}

func (s *search) inArray(array, wanted string) bool {
	const visit = 16 // the cost of an element beyond its bytes
	for value := range jsoncodec.Elements(bytesOf(array)) {
		if s.left -= visit + len(value) + len(wanted); s.left < 0 {
			break
		} else if s.contains(view(value), wanted) {
			return true
		}
	}
	return false
}

func equalScalars(a, b string) bool {
	if a == b || TypeOf(a) != "number" || TypeOf(b) != "number" {
		return a == b
	}
	x, _ := numeric.Parse(a) // a normal form has only valid numbers
	y, _ := numeric.Parse(b)
	return numeric.Compare(x, y) == 0
}
