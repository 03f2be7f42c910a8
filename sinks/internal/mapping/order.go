package mapping

import (
	"slices"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// OwnLast returns next, a schema with columns added at its end, with the user's columns before twgd's. It changes
// nothing if the table has them in another order.
func (t *Table) OwnLast(next *iceberg.Schema) *iceberg.Schema {
	own := func(c iceberg.NestedField) bool { return metacol.Own(c.Name) }
	users := func(c iceberg.NestedField) bool { return !own(c) }
	columns := t.schema.Fields()
	first := slices.IndexFunc(columns, own)
	if first >= 0 && slices.ContainsFunc(columns[first:], users) {
		return next
	}
	ordered := append(slices.DeleteFunc(slices.Clone(next.Fields()), own), slices.DeleteFunc(slices.Clone(next.Fields()), users)...)
	return iceberg.NewSchemaWithIdentifiers(next.ID, next.IdentifierFieldIDs, ordered...)
}
