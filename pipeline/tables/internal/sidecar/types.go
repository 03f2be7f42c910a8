package sidecar

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

const maxType = 4096

var (
	structType = regexp.MustCompile(`(?is)^struct\s*\((.*)\)$`)
	field      = regexp.MustCompile(`(?s)^\s*([a-z_][a-z0-9_]{0,62})\s(.*)$`)
)

// ParseResult returns the type of a sidecar's results: a SQL type, a list as in real[], or a struct as in
// struct(tier text, score real).
func ParseResult(name string) (t column.Type, err error) {
	if name = strings.TrimSpace(name); len(name) > maxType {
		return t, fmt.Errorf("a type may have %d characters", maxType)
	}
	if element, ok := strings.CutSuffix(name, "[]"); ok {
		t, err = ParseResult(element)
		return column.ListOf(t), err
	}
	parts := structType.FindStringSubmatch(name)
	if parts == nil {
		return sql.ParseType(name)
	}
	t.Kind = column.Struct
	for _, text := range splitFields(parts[1]) {
		f := field.FindStringSubmatch(text)
		if f == nil {
			return t, errors.New("expected a lowercase name and a type for each field, as in struct(tier text, score real)")
		}
		if slices.ContainsFunc(t.Fields, func(other column.Field) bool { return other.Name == f[1] }) {
			return t, fmt.Errorf("the struct has two fields named %s", f[1])
		}
		child, err := ParseResult(f[2])
		if err != nil {
			return t, err
		}
		t.Fields = append(t.Fields, column.Field{Name: f[1], Type: child})
	}
	return t, nil
}

// splitFields splits at the commas outside parentheses.
func splitFields(text string) (fields []string) {
	depth, from := 0, 0
	for i, c := range text {
		switch {
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == ',' && depth == 0:
			fields, from = append(fields, text[from:i]), i+1
		}
	}
	return append(fields, text[from:])
}
