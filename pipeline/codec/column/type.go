// Package column keeps decoded values as columns: buffers that are laid out as in Apache Arrow and
// used again from batch to batch. It does no I/O, starts no goroutine and imports nothing beyond
// the standard library.
//
// A Shape says which columns there are. A Batch has a column for each of its fields, and is
// appended to by the programs of package codec. A Value is a view of one of its values.
package column

import (
	"fmt"
	"slices"
)

// Kind is what a column holds.
type Kind uint8

const (
	Bool Kind = iota + 1
	Int32
	Int64
	Float32
	Float64
	Decimal // a whole number of 128 bits, with precision and scale in its Type
	Bytes
	Text           // UTF-8
	UUID           // 16 bytes
	Date           // days since 1970-01-01
	Time           // microseconds since midnight
	Timestamp      // an instant, in microseconds since 1970-01-01 UTC
	LocalTimestamp // what a calendar and a clock show, in microseconds since 1970-01-01 00:00
	JSON           // JSON text
	Struct
	List
	Map // keys are Text
)

var kinds = [...]string{"", "bool", "int32", "int64", "float32", "float64", "decimal", "bytes",
	"text", "uuid", "date", "time", "timestamp", "local timestamp", "json", "struct", "list", "map"}

func (k Kind) String() string { return kinds[k] }

// ParseKind returns the kind with this name, 0 if there is none.
func ParseKind(name string) Kind { return Kind(max(0, slices.Index(kinds[:], name))) }

// Type is the type of a column.
type Type struct {
	Kind      Kind
	Precision int     // of a Decimal: its digits, 1 to MaxPrecision
	Scale     int     // of a Decimal: how many of its digits are behind the point
	Fields    []Field // of a Struct; a List has one, its element; a Map has two, key and value

	// Numeric marks a Text whose values are numbers that may exceed a Decimal, such as -12.50. They
	// have no exponent.
	Numeric bool
	// Length is the size of every value of a Bytes, or 0 if sizes vary. Only a sink that converts values sets it.
	Length int
	// Name is what the type is called as a branch of a union. A shape keeps it only for a Struct.
	Name string
	// Origin is the name of the writer's type in Kafka Connect, such as int16 or io.debezium.time.ZonedTime. It is set
	// only if the stream replaces a sink connector, and the column that this connector would add depends on it.
	// It can also be Interval.
	Origin string
	// Default is the default of the writer's field, as JSON. It is set only if the stream replaces a JDBC sink, which
	// gives it to a new column.
	Default string

	// The remaining fields describe a writer's type to Shape.Grow. They are zero in a shape.

	// Union marks a Struct whose fields are the branches of a union.
	Union bool
	// Partial reports that some values may not fit the type, so the shape needs the column Extra.
	Partial bool
	// Fallback is used instead of this type if an existing column cannot take it.
	Fallback *Type
}

// Interval is the Origin of a Time whose field can be negative or exceed a day. Such values are in the column Extra,
// from which a sink takes them if its column can hold them.
const Interval = "interval"

// MaxPrecision is how many digits a Decimal can have.
const MaxPrecision = 38

// ListOf returns the type of a list.
func ListOf(element Type) Type {
	return Type{Kind: List, Fields: []Field{{Name: "element", Type: element}}}
}

// MapOf returns the type of a map.
func MapOf(value Type) Type {
	return Type{Kind: Map, Fields: []Field{{Name: "key", Type: Type{Kind: Text}}, {Name: "value", Type: value}}}
}

func (t Type) String() string {
	if t.Kind == Decimal {
		return fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
	}
	if t.Numeric {
		return "numeric"
	}
	if t.Origin == Interval {
		return Interval
	}
	return t.Kind.String()
}

// Declared is like String, with the names that a configuration uses, such as bigint.
func (t Type) Declared() string {
	switch t.Kind {
	case Bool:
		return "boolean"
	case Int64:
		return "bigint"
	case Float64:
		return "double"
	case LocalTimestamp:
		return "timestamp_ntz"
	}
	return t.String()
}

// Width returns how many columns the type has, itself included.
func (t Type) Width() int {
	n := 1
	for _, f := range t.Fields {
		n += f.Type.Width()
	}
	return n
}

// Takes tells whether a column of type t holds every value of type w exactly. It compares the
// types as such, not the fields below them.
func (t Type) Takes(w Type) bool {
	switch {
	case t.Kind == Decimal && w.Kind == Decimal:
		return t.Scale == w.Scale && t.Precision >= w.Precision
	case t.Numeric:
		return w.Numeric
	case t.Kind == w.Kind, t.Kind == JSON:
		return true
	case t.Kind == Int64:
		return w.Kind == Int32
	case t.Kind == Float64:
		return w.Kind == Int32 || w.Kind == Float32
	}
	return false
}

// Field is a column with its name.
type Field struct {
	// ID names the column for ever, in files too: no other column of the shape ever gets it.
	// Shape.Grow gives it; in a writer's fields it is 0.
	ID   int
	Name string
	Type Type
	// Aliases are other names of the field. A column keeps the name that it was created with.
	Aliases []string
}

// Extra is the name of the column that keeps what has no column, or does not fit its own: a JSON
// object with the values by their field's name. Shape.Grow adds it when it is needed.
const Extra = "_extra"

// Shape is the columns that values of one origin have. It is not changed once it is in use.
type Shape struct {
	Version int // grows with every change
	Fields  []Field
}

// Index returns the place of the field with this name, -1 if there is none.
func (s *Shape) Index(name string) int { return index(s.Fields, name) }

func index(fields []Field, name string) int {
	for i := range fields {
		if fields[i].Name == name {
			return i
		}
	}
	return -1
}
