package compare

import (
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/sinks"
)

// ShowKey returns the key of a stored row for a report.
func ShowKey(row sinks.StoredRow, k sinks.Keying) string {
	show := func(name string) string {
		i := slices.IndexFunc(row.Layout.Columns, func(c sinks.StoredColumn) bool { return strings.EqualFold(c.Name, name) })
		switch {
		case i < 0:
			return "null"
		case row.Values[i].Kind == datum.Bytes || row.Values[i].Kind == datum.Text:
			return termtext.Quote(row.Values[i].Text)
		}
		return termtext.Line(row.Values[i].Plain())
	}
	if !k.Typed || len(k.Columns) == 0 {
		return show(metaNames[keyColumn])
	}
	var parts []string
	for _, name := range k.Columns {
		parts = append(parts, termtext.Line(name)+"="+show(name))
	}
	return strings.Join(parts, ", ")
}
