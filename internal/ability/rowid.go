package ability

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
)

// IDOf returns the record id in a row, or the zero value if it has none.
func IDOf(row sinks.StoredRow) (id record.ID) {
	i := slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return c.Name == "_twg_record_id" })
	if i < 0 {
		return id
	}
	return StoredID(row.Values[i].Text)
}

// StoredID returns the record id that a column stores as bytes or as text, or zero if it is neither.
func StoredID(text string) (id record.ID) {
	if len(text) == len(id) {
		return record.ID([]byte(text))
	}
	id, err := record.ParseID(text)
	if err != nil {
		return record.ID{}
	}
	return id
}

// MayBeOthers reports whether a row need not be that of the record at its offset, because another program has added
// it, or because it may belong to another topic of the same name.
func MayBeOthers(row sinks.StoredRow) bool {
	return row.Layout.Shared || record.IsForeignID(IDOf(row))
}
