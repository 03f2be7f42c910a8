// Package jsonpath finds a value in a JSON document by the names that lead to it.
package jsonpath

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"slices"
	"strings"
)

// Path lists field names, outermost first. A nil Path finds nothing, and an empty one the whole document.
type Path []string

// Parse reads names separated by dots, or a JSON Pointer if text starts with a slash. "." is the whole
// document, and an empty text gives a nil Path.
func Parse(text string) (Path, error) {
	switch {
	case text == "":
		return nil, nil
	case text == ".":
		return Path{}, nil
	case text[0] == '/' && jsontext.Pointer(text).IsValid():
		return slices.Collect(jsontext.Pointer(text).Tokens()), nil
	}
	names := strings.Split(text, ".")
	if slices.Contains(names, "") || strings.ContainsAny(text[:1], "/$") || strings.Contains(text, "[") {
		return nil, errors.New("must be field names separated by dots, such as meta.next, or a JSON Pointer, such as /@odata.nextLink")
	}
	return names, nil
}

// Option parses the value of a configuration key, and reports it if it is invalid.
func Option(key, text string, report func(key, found, problem string)) Path {
	p, err := Parse(text)
	if err != nil {
		report(key, text, err.Error())
	}
	return p
}

// Finder reads documents without copying them. Its zero value is ready; one goroutine may use it.
type Finder struct {
	buffer  bytes.Buffer
	decoder jsontext.Decoder
}

// Decoder returns a decoder for a document, which accepts duplicate names and invalid UTF-8. It is
// valid until the Finder's next use.
func (f *Finder) Decoder(document []byte) *jsontext.Decoder {
	f.buffer = *bytes.NewBuffer(document)
	f.decoder.Reset(&f.buffer, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return &f.decoder
}

// Find returns the value at a path as a part of the document, or nil if it is missing or the document
// is malformed up to there. A null on the way is the result. The first of two equal names wins.
func (f *Finder) Find(document []byte, path Path) jsontext.Value {
	if path == nil {
		return nil
	}
	d := f.Decoder(document)
	for _, name := range path {
		if d.PeekKind() == 'n' {
			break
		}
		if !enter(d, name) {
			return nil
		}
	}
	value, err := d.ReadValue()
	if err != nil {
		return nil
	}
	end := int(d.InputOffset())
	return document[end-len(value) : end : end]
}

// enter moves to the value of a field of the next object.
func enter(d *jsontext.Decoder, name string) bool {
	if open, err := d.ReadToken(); err != nil || open.Kind() != '{' {
		return false
	}
	for d.PeekKind() == '"' {
		field, err := d.ReadValue()
		if err != nil {
			return false
		}
		if string(field[1:len(field)-1]) == name && !strings.Contains(name, `\`) || bytes.IndexByte(field, '\\') >= 0 && Text(field) == name {
			return true
		}
		if d.SkipValue() != nil {
			return false
		}
	}
	return false
}

// Text returns the contents of a string, or a number as written. It is empty for any other value.
func Text(value jsontext.Value) string {
	switch value.Kind() {
	case '"':
		text, _ := jsontext.AppendUnquote(nil, value) // invalid UTF-8 becomes U+FFFD
		return string(text)
	case '0':
		return string(value)
	}
	return ""
}
