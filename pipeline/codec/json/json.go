// Package json decodes JSON objects into columns.
//
// Declared columns come first: a value that such a column cannot hold exactly is refused. What else
// objects have can get columns of its own, which Infer proposes, or is kept as it is. There text
// stays text, also where it looks like a number or a time. A missing member and one that is null
// are both null in a column, and of a name that comes twice the last one counts.
package json

import (
	"hash/maphash"
	"iter"
	"slices"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Format is codec.Format for JSON. It needs no schema, and ignores the one that it is given.
type Format struct {
	// Columns are declared by the user. Their types can be nested.
	//
	// They accept every spelling that Converter reads.
	Columns []column.Field
	// Others says what becomes of members that have no column.
	Others Others
	// Conversions holds the options of columns by name, and of nested ones by a path such as items.element.price.
	Conversions map[string]column.Conversion
	// ByValue judges undeclared fields by their value and not by its JSON type. Their columns accept
	// other spellings with the same meaning, and Infer gives whole numbers a decimal column, so that
	// the result does not depend on which values it is shown together.
	ByValue bool
	// Doubles, together with ByValue, makes Infer give numbers a Float64 column. Only ids and whole
	// numbers of over 15 digits get an Int64, or a Decimal if they need one.
	Doubles bool
	// AllIDs makes Infer treat every field as if it were named like an id, as suits the fields of a key.
	AllIDs bool
	// Times makes Infer give RFC 3339 times a Timestamp column. Undeclared columns of timestamps then
	// drop digits beyond microseconds.
	Times bool
	// Lenient makes a value that a declared column cannot hold a misfit, which needs the column column.Extra. In all
	// columns but those of text, bytes and JSON, an empty string is null. Integers and decimals default to
	// column.RoundNoise, and timestamps drop digits beyond microseconds.
	Lenient bool
	// Loose names the top-level columns whose strings are read as in a CSV file, unless they hold text:
	// NullMarkers are null, surrounding white space is ignored, and +1.5 and .5 are numbers. That includes what is
	// nested in them.
	Loose, NullMarkers []string
	// Codes has, for top-level columns of numbers, a function that recognizes strings such as 01234, which
	// the column cannot hold without losing a character.
	Codes map[string]func(text []byte) bool
	// Extended reads the numbers, dates and ObjectIds of MongoDB's Extended JSON as plain numbers and strings.
	Extended bool
	// Wrapped, if not nil, receives the kinds that Extended JSON names for top-level members without a column.
	Wrapped map[string]column.Kind
}

// Others is what becomes of members that have no column.
type Others uint8

const (
	// Infer gives them a column by the value that comes first, and keeps what does not fit in the
	// column column.Extra.
	Infer Others = iota
	// Extra keeps them in the column column.Extra.
	Extra
	// Ignore leaves them out.
	Ignore
)

var _ codec.Format = Format{}

// Fields implements codec.Format. It returns the declared columns.
func (f Format) Fields(codec.Schema) ([]column.Field, error) { return f.Columns, nil }

// Infer returns the declared columns, and those that the members of some values ask for. Text is
// Text, numbers are Int64, or Float64 if one of them has a fraction, and objects and arrays are
// JSON. Values that are malformed, and whole numbers beyond 64 bits, ask for nothing. ByValue, Doubles
// and Times change these rules.
func (f Format) Infer(values [][]byte) []column.Field {
	fields := slices.Clone(f.Columns)
	if f.Others != Infer {
		return fields
	}
	places := map[string]int{column.Extra: -1} // -1 where the type stands
	for _, c := range fields {
		places[c.Name] = -1
	}
	fractions := map[string]bool{} // the fields with a number that is not whole
	for _, value := range values {
		s := scanner{replaceNonFinite(value, func(dst, _ []byte) []byte { return append(dst, " 0.0 "...) })}
		if !utf8.Valid(value) || !s.isObject() {
			continue
		}
		for name, i := range s.topLevel() {
			t := f.inferType(name, s, i)
			at, known := places[name]
			switch {
			case t.Kind == 0:
			case !known:
				places[name] = len(fields)
				fields = append(fields, column.Field{Name: name, Type: t})
			case at >= 0:
				fields[at].Type = f.either(fields[at].Type, t, fractions[name] || s.isFraction(i))
			}
			if f.Doubles && s.isFraction(i) {
				fractions[name] = true
			}
		}
	}
	return fields
}

// isObject tells whether the text is one well-formed object.
func (s scanner) isObject() bool {
	i := s.space(0)
	if s.at(i) != '{' {
		return false
	}
	i = s.skip(i)
	return i >= 0 && s.space(i) == len(s.b)
}

// topLevel goes through the members of a well-formed object: their names, and where their values
// begin.
func (s scanner) topLevel() iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		for i := s.space(s.space(0) + 1); s.at(i) != '}'; {
			end, _ := s.quote(i)
			name := string(s.unescape(nil, i, end))
			i = s.space(s.space(end) + 1)
			if !yield(name, i) {
				return
			}
			i, _ = s.comma(s.skip(i))
		}
	}
}

// infer returns the kind of column that a value asks for; 0 if it says nothing.
func (s scanner) infer(i int) column.Kind {
	switch s.at(i) {
	case '"':
		return column.Text
	case '{', '[':
		return column.JSON
	case 't', 'f':
		return column.Bool
	case 'n':
		return 0
	}
	end, whole := s.number(i)
	if !whole {
		return column.Float64
	}
	if _, ok := parseInt(s.b[i:end], whole); ok {
		return column.Int64
	}
	return 0
}

// Compile implements codec.Format.
func (f Format) Compile(_ codec.Schema, shape *column.Shape) (codec.Program, error) {
	root := compile(shape, f.Columns)
	for name, m := range root.names {
		f.adapt(name, m)
	}
	p := &program{
		decoder: decoder{ignore: f.Others == Ignore, byValue: f.ByValue, lenient: f.Lenient, markers: f.NullMarkers, rest: rest{kept: map[uint64]int{}, seed: maphash.MakeSeed()}},
		shape:   shape,
		object:  root,
	}
	if f.Extended {
		return &extendedProgram{row: p, shape: shape, wrapped: f.Wrapped}, nil
	}
	return p, nil
}
