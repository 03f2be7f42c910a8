package column

import "slices"

// Names of the columns that describe a record instead of holding a field of its value. They may have
// a value in a row that is null.
const (
	// Key is a Struct with the fields of the record's key.
	Key = "_key"
	// Operation is the Text with which a change event names its operation, such as "u".
	Operation = "_op"
	// Unchanged is a List with the names of the fields that an update has left out, because their
	// values are the same as before. It is null if there are none.
	Unchanged = "_unchanged"
	// Before is a Struct with the same fields as the value. It has the key fields of the row that a change
	// event deletes or updates. Only a sink that takes its key from the value gets it.
	Before = "_before"
	// Refusal is a Text with the reason of a reject, a colon, a space and its detail. It marks a record of
	// which only some fields could be decoded. Only a sink with one row per key gets it, and must reject the record.
	Refusal = "_refusal"
)

// FirstAddedID is the lowest Field.ID of these columns and of those below them. The fields of values
// have lower ids.
const FirstAddedID = 1 << 30

// Extend returns a read-only view of b with more columns, each of which has b.Rows() values. s has
// the fields of b's shape, followed by one for each of these columns. The view is valid until b or
// one of the columns changes.
func (b *Batch) Extend(s *Shape, more ...*Column) *Batch {
	root := *b.root
	root.typ.Fields, root.children = s.Fields, slices.Concat(root.children, more)
	return &Batch{s, &root}
}

// EndNullRow is like EndRow for a row that is null itself, although some of its columns have a value.
func (b *Batch) EndNullRow() error {
	if err := b.EndRow(); err != nil {
		return err
	}
	root := b.root
	if root.nulls == 0 {
		root.valid = root.appendValid(root.valid[:0], 0, root.rows)
	}
	root.valid[root.rows-1] = 0
	root.nulls++
	return nil
}
