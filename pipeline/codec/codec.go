// Package codec turns encoded values into columns. A Format compiles the schema that a value was
// written with into a Program, and the program appends values to a batch. Nothing here does I/O or
// starts a goroutine, so it works without a node. Package codec/arrow converts the columns to Apache Arrow.
package codec

import (
	"errors"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// Schema is what values were written with, as their producer or a registry has it.
type Schema struct {
	Text string
	// References are the texts of the schemas that this one refers to. Each comes after those that
	// it refers to itself.
	References []string
	// Message is the name of the values' type, in a Protobuf schema that has several.
	Message string
}

// Format is an encoding of values. codectest has the suite that all formats pass.
type Format interface {
	// Fields returns the fields of values with this schema, for Shape.Grow.
	Fields(s Schema) ([]column.Field, error)

	// Compile returns a program that decodes values with this schema into batches of this shape. A
	// field without a column, and one whose column cannot take it, go into the column
	// column.Extra; if the shape has none, they are left out. A column without a field is null.
	Compile(s Schema, shape *column.Shape) (Program, error)
}

// Program decodes values of one schema. It is not for use by several goroutines at a time.
type Program interface {
	// Append appends a value as one row, or returns an error and leaves the batch as it was. The
	// error is an *Error if the value is at fault, and column.ErrFull if the batch is. The batch
	// keeps no reference to value.
	Append(to *column.Batch, value []byte) error
}

// ErrShape says that a batch is not of the shape that the program was compiled for.
var ErrShape = errors.New("the batch's shape differs from the program's")

// MaxPlaces bounds how many places in nested columns the elements of one value may take. An element
// of a list takes one in each column of its type, also where it is a byte long and most are null.
const MaxPlaces = 1 << 24

// Reason is what is wrong with a value.
type Reason uint8

const (
	// Malformed values are not what the schema describes.
	Malformed Reason = iota + 1
	// Unfit values are well formed, and a column cannot hold them exactly.
	Unfit
)

// Error says why a value was refused. It names fields, and holds no part of the value.
type Error struct {
	Reason Reason
	Path   string // of the field: items.element.price; empty if it is the value as a whole
	Detail string
}

func (e *Error) Error() string {
	if e.Path == "" {
		return e.Detail
	}
	return "field " + e.Path + ": " + e.Detail
}
