package compare

import (
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/sinks"
)

// RowKey returns the Identity.Row of a stored row.
func RowKey(row sinks.StoredRow, k sinks.Keying) string {
	value := func(name string) datum.Value {
		if i := slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return strings.EqualFold(c.Name, name) }); i >= 0 {
			return row.Values[i]
		}
		return datum.Value{}
	}
	if !k.Typed || len(k.Columns) == 0 {
		return bytesKey([]byte(value(metaNames[keyColumn]).Text))
	}
	return joinKey(k, value)
}
