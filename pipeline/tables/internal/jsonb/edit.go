package jsonb

import (
	"errors"
	"slices"

	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
)

// The functions of this file append an edited copy of a value in normal form. Normal puts added members in
// their place.

var (
	errScalar      = errors.New("a JSON scalar has no parts to remove or set")
	errObjectIndex = errors.New("a member of a JSON object is removed by its name, not by a number")
	errStep        = errors.New("a step of the path leads into an array, but is not an integer")
)

// container writes an object or an array.
type container struct {
	out   []byte
	start int
}

func open(dst []byte, like string) container { return container{append(dst, like[0]), len(dst)} }

// element starts another element, and returns the output.
func (c *container) element() []byte {
	if len(c.out) > c.start+1 {
		return append(c.out, ", "...)
	}
	return c.out
}

func (c *container) member(name string) []byte {
	return append(AppendString(c.element(), name), ": "...)
}

func (c *container) close() []byte {
	if c.out[c.start] == '{' {
		return append(c.out, '}')
	}
	return append(c.out, ']')
}

// Concat is the operator ||. It merges two objects, and otherwise joins arrays.
func Concat(dst []byte, a, b string) []byte {
	kind := "["
	if a[0] == '{' && b[0] == '{' {
		kind = "{"
	}
	c := open(dst, kind)
	for _, value := range []string{a, b} {
		if value[0] == kind[0] {
			value = value[1 : len(value)-1]
		}
		if value != "" {
			c.out = append(c.element(), value...)
		}
	}
	return c.close()
}

// Remove removes the members with these names, or the elements that are these strings.
func Remove(dst []byte, value string, names map[string]bool) ([]byte, error) {
	if isScalar(value) {
		return dst, errScalar
	}
	c := open(dst, value)
	for name, member := range jsoncodec.Members(bytesOf(value)) {
		if !names[string(name)] {
			c.out = append(c.member(view(name)), member...)
		}
	}
	var content []byte
	for element := range jsoncodec.Elements(bytesOf(value)) {
		if element[0] == '"' {
			if content, _ = jsoncodec.AppendUnquoted(content[:0], element); names[string(content)] {
				continue
			}
		}
		c.out = append(c.element(), element...)
	}
	return c.close(), nil
}

// RemoveElement removes an element of an array, if it has one with this index.
func RemoveElement(dst []byte, value string, index int64) ([]byte, error) {
	if value[0] == '{' {
		return dst, errObjectIndex
	} else if isScalar(value) {
		return dst, errScalar
	}
	return Edit{}.inArray(dst, value, index)
}

// Edit changes the part of a value that a path leads to.
type Edit struct {
	Path   []string
	Value  string // replaces the part; empty to remove it
	Create bool   // adds Value if only the last step is missing
}

// Apply is jsonb_set, or the operator #-.
func (e Edit) Apply(dst []byte, value string) ([]byte, error) {
	if isScalar(value) {
		return dst, errScalar
	} else if len(e.Path) == 0 || len(value) == len("[]") && !e.Create {
		return append(dst, value...), nil
	}
	return e.inside(dst, value)
}

// inside takes the first step of the path.
func (e Edit) inside(dst []byte, value string) ([]byte, error) {
	step := e.Path[0]
	switch e.Path = e.Path[1:]; value[0] {
	case '{':
		return e.inObject(dst, value, step)
	case '[':
		if index, ok := indexOf(step); ok {
			return e.inArray(dst, value, index)
		}
		return dst, errStep
	}
	return append(dst, value...), nil
}

// edited appends the part that a step has reached.
func (e Edit) edited(dst, part []byte) ([]byte, error) {
	if len(e.Path) == 0 {
		return append(dst, e.Value...), nil
	}
	return e.inside(dst, view(part))
}

func (e Edit) removes() bool { return len(e.Path) == 0 && e.Value == "" }
func (e Edit) creates() bool { return len(e.Path) == 0 && e.Create }

func (e Edit) inObject(dst []byte, object, step string) (_ []byte, err error) {
	c, found := open(dst, object), false
	for name, member := range jsoncodec.Members(bytesOf(object)) {
		if string(name) != step {
			c.out = append(c.member(view(name)), member...)
		} else if found = true; !e.removes() {
			c.out, err = e.edited(c.member(step), member)
		}
	}
	if !found && e.creates() {
		c.out = append(c.member(step), e.Value...)
	}
	return c.close(), err
}

func (e Edit) inArray(dst []byte, array string, index int64) (_ []byte, err error) {
	c := open(dst, array)
	if index < 0 {
		index += Length(array)
	}
	if index < 0 && e.creates() {
		c.out = append(c.element(), e.Value...)
	}
	for element := range jsoncodec.Elements(bytesOf(array)) {
		if index != 0 {
			c.out = append(c.element(), element...)
		} else if !e.removes() {
			c.out, err = e.edited(c.element(), element)
		}
		index--
	}
	if index >= 0 && e.creates() {
		c.out = append(c.element(), e.Value...)
	}
	return c.close(), err
}

// StripNulls appends any document without white space and without the members that are null, at every depth.
func StripNulls(dst []byte, document string) []byte {
	var content []byte
	start, lastString := len(dst), 0
	for rest := document; rest != ""; {
		size, previous := 1, byte(0)
		if len(dst) > start {
			previous = dst[len(dst)-1]
		}
		switch c := rest[0]; {
		case c <= ' ', c == ',' && (previous == '{' || previous == ','):
		case c == '}' && previous == ',':
			dst[len(dst)-1] = c
		case slices.Contains([]byte("{}[],:"), c):
			dst = append(dst, c)
		case c == 'n' && previous == ':':
			size, dst = len("null"), dst[:lastString]
		case c == '"':
			size, lastString = tokenSize(rest), len(dst)
			content, _ = jsoncodec.AppendUnquoted(content[:0], bytesOf(rest[:size]))
			dst = AppendString(dst, view(content))
		default:
			size = tokenSize(rest)
			dst = append(dst, rest[:size]...)
		}
		rest = rest[size:]
	}
	return dst
}
