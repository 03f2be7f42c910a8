package ability

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Mask computes new values from those that a sink has stored, so that it reaches the rows whose records raw has deleted.
//
// Applying a mask twice would corrupt the values. A sink therefore commits ID together with the masked rows, and skips
// the table or file that already has it.
type Mask struct {
	ID      int64 // positive once the mask has begun, and the same when an interrupted apply is continued
	Columns []MaskedColumn
}

// MaskedColumn is the mask of one column in the rows of one topic.
type MaskedColumn struct {
	Topic string
	Name  string       // of the sink's column
	Type  column.Type  // of the masked values
	Field column.Field // of the stream; the rows have a copy of it in the column, unless the mask ignores the stored values
	// OnlyInExtra means that the rows have no such column, so the mask only removes the field from the column _extra.
	OnlyInExtra bool

	// Offsets selects the rows. The others may have been written with the mask.
	Offsets map[sinks.Partition]sinks.SpanSet
	// Compile returns a function for one goroutine, whose calls use the context. It is nil if all values become null.
	Compile func(context.Context) (MaskFunc, error)
}

// MaskFunc returns the masked value for a stored one, which is given as JSON and may be null. The result is null if the
// expression fails for the value, and is valid until the next call. An error means that the mask could not be run.
type MaskFunc func(value []byte) (column.Value, error)

// Removes reports whether the mask makes every value null. Only such a mask can apply to a nested column, or to _extra.
func (c *MaskedColumn) Removes() bool { return c.Compile == nil }

// IsLike reports whether two masks that lead to the same query treat a stored row alike.
func (c *MaskedColumn) IsLike(other *MaskedColumn) bool {
	return c.Name == other.Name && c.OnlyInExtra == other.OnlyInExtra && c.Removes() == other.Removes()
}

// Keys returns the names under which the column _extra may have the unmasked value. They match in any case.
func (c *MaskedColumn) Keys() []string {
	return append([]string{c.Name, c.Field.Name}, c.Field.Aliases...)
}

// Selects reports whether the mask applies to a row in a span. m may be nil.
func (m *Mask) Selects(p sinks.Partition, span sinks.Span) bool {
	return m != nil && slices.ContainsFunc(m.Columns, func(c MaskedColumn) bool { return c.Offsets[p].Overlaps(span) })
}
