package schema

import "github.com/stream-arrow/twgd/pipeline/codec/column"

// sparseProgram is a codec.Program that can leave out the nulls of absent fields. With many columns, it is
// several times faster to append the nulls of many rows column by column than to visit each column for each row.
type sparseProgram interface {
	// AppendSparse is like Append, but the fields of a struct may end up with fewer rows than the struct.
	// The missing rows are nulls. It accepts a batch in that state.
	AppendSparse(to *column.Batch, value []byte) error
}

// appendValue appends a row with the current program. Until complete is called, the batch must not be
// read, and only nulls may be appended to it in other ways.
func (s *slicer) appendValue(value []byte) error {
	if p, ok := s.program.(sparseProgram); ok {
		s.incomplete = true
		return p.AppendSparse(s.d.batch, value)
	}
	s.complete()
	return s.program.Append(s.d.batch, value)
}

// complete appends the nulls that appendValue has left out.
func (s *slicer) complete() {
	if s.incomplete {
		appendMissingNulls(s.d.batch.Root())
		s.incomplete = false
	}
}

// appendMissingNulls gives the fields of all structs in c as many rows as their struct has.
func appendMissingNulls(c *column.Column) {
	t := c.Type()
	for i := range t.Fields {
		child := c.Child(i)
		if t.Kind == column.Struct {
			child.AppendNulls(c.Rows() - child.Rows())
		}
		if len(t.Fields[i].Type.Fields) > 0 {
			appendMissingNulls(child)
		}
	}
}
