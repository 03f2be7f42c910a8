package shape

import (
	"bytes"
	"strings"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// A value of an enum can be added, used and renamed between two inspections. Only the log then shows its first name.

// Enum is a logged column whose type is an enum, or an array of one.
type Enum struct {
	Name     string
	Position int // among the logged columns
	labels   map[string]bool
}

// EnumValue is the text that a change has in an Enum.
type EnumValue struct{ Column, Text string }

// Enums returns those of the logged columns that s knows as enums. s may be nil.
func (s *Shape) Enums(logged []pgoutput.Column) (enums []Enum) {
	if s == nil {
		return nil
	}
	for i, c := range logged {
		if e := s.enum(c.Name); e.labels != nil {
			e.Position = i
			enums = append(enums, e)
		}
	}
	return enums
}

func (s *Shape) enum(name string) Enum {
	e := Enum{Name: name}
	for _, c := range s.Columns {
		if c.Name != name || c.Hidden || len(c.Labels) == 0 {
			continue
		}
		e.labels = map[string]bool{}
		for _, entry := range c.Labels {
			_, label, _ := strings.Cut(entry, "=")
			e.labels[label] = true
		}
	}
	return e
}

// Has reports whether a text is a value of the enum, or an array of such values.
func (e Enum) Has(text []byte) bool {
	if e.labels[string(text)] {
		return true
	}
	_, elements, isArray := bytes.Cut(text, []byte("{")) // bounds may precede it
	if !isArray {
		return false
	}
	var label []byte
	var quoted, escaped bool
	for _, c := range elements {
		switch {
		case escaped:
			label = append(label, c)
			escaped = false
		case c == '\\':
			escaped = true
		case c == '"' && !quoted:
			quoted = true
		case c == '"', !quoted && (c == '{' || c == ',' || c == '}'):
			isValue := quoted || len(label) > 0 && string(label) != "NULL"
			if isValue && !e.labels[string(label)] {
				return false
			}
			label = label[:0]
			quoted = false
		default:
			label = append(label, c)
		}
	}
	return !quoted && len(label) == 0
}
