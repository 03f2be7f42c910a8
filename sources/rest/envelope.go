package rest

import (
	"encoding/json/jsontext"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
)

// Limits of the search for fields that describe a page.
const (
	maxEnvelopeDepth  = 4
	maxEnvelopeFields = 1000
	maxFieldName      = 100
)

var (
	// envelopeWords are in the names of objects that commonly describe paging.
	envelopeWords = vocabulary("meta metadata page pages paging pagination pageinfo links cursor info")
	word          = regexp.MustCompile(`[A-Z]?[a-z]+|[A-Z]+`)
)

func vocabulary(words string) []string { return strings.Fields(words) }

// wordsOf splits a name into words in lower case.
func wordsOf(name string) (words []string) {
	for _, w := range word.FindAllString(name, -1) {
		words = append(words, strings.ToLower(w))
	}
	return words
}

// field is a part of a response's envelope: everything but the records.
type field struct {
	path, name string
	words      []string // of the name, in lower case
	value      jsontext.Value
	beside     bool // its object contains the records, at any depth
}

func (f field) has(words []string) bool {
	return slices.ContainsFunc(f.words, func(w string) bool { return slices.Contains(words, w) })
}

func (f field) hasOnly(some, others []string) bool {
	return !slices.ContainsFunc(f.words, func(w string) bool { return !slices.Contains(some, w) && !slices.Contains(others, w) })
}

// appendEnvelope appends the fields of an object, and those of nested objects that commonly describe
// paging or that contain the records. records is their path from the object, or nil.
func appendEnvelope(fields []field, object []byte, prefix string, records jsonpath.Path) []field {
	d := new(jsonpath.Finder).Decoder(object)
	if open, err := d.ReadToken(); err != nil || open.Kind() != '{' {
		return fields
	}
	for d.PeekKind() == '"' && len(fields) < maxEnvelopeFields {
		quoted, _ := d.ReadValue() // an error is repeated by the next read
		name := jsonpath.Text(quoted)
		value, err := d.ReadValue()
		if err != nil {
			break
		}
		end := int(d.InputOffset())
		f := field{path: prefix + name, name: name, value: object[end-len(value) : end], beside: records != nil}
		switch {
		case len(records) > 0 && name == records[0]:
			fields = appendEnvelope(fields, f.value, f.path+".", records[1:])
		case len(name) <= maxFieldName:
			f.words = wordsOf(name)
			if fields = append(fields, f); f.has(envelopeWords) && strings.Count(prefix, ".") < maxEnvelopeDepth {
				fields = appendEnvelope(fields, f.value, f.path+".", nil)
			}
		}
	}
	return fields
}

// isEmpty reports whether a value has nothing but null, false, 0 and empty strings, at any depth.
func isEmpty(value jsontext.Value) bool {
	d := new(jsonpath.Finder).Decoder(value)
	for {
		token, err := d.ReadToken()
		if err != nil {
			return true
		}
		parent, n := d.StackIndex(d.StackDepth())
		switch kind := token.Kind(); {
		case kind == '"' && parent == '{' && n%2 == 1: // a name
		case kind == 't', (kind == '"' || kind == '0') && token.String() != "" && token.String() != "0":
			return false
		}
	}
}
