package compare

import (
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// This file has what decode.value.connector changes in the rows.

// allowRounded lets the times in a value be stored with the nearest microsecond.
func allowRounded(v *datum.Value) {
	near := *v
	switch {
	case (v.Kind == datum.Timestamp || v.Kind == datum.LocalTimestamp) && v.Nanos%1000 != 0:
		at := time.Unix(v.Int, int64(v.Nanos)).Round(time.Microsecond)
		near.Int = at.Unix()
		near.Nanos = int32(at.Nanosecond())
		v.Or = &near
	case v.Kind == datum.Text && nanoseconds.MatchString(v.Text):
		near.Text = roundedText(v.Text)
		v.Or = &near
	}
	for i := range v.Items {
		allowRounded(&v.Items[i])
	}
}

// roundedText rounds the text of a time. The last microsecond of a time of day, or of the year 9999, is never rounded up.
func roundedText(text string) string {
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05.999999999", "15:04:05.999999999"} {
		at, err := time.Parse(layout, text)
		near := at.Round(time.Microsecond)
		leavesDay := at.Year() == 0 && near.Day() != at.Day()
		if err == nil && !leavesDay && near.Year() <= 9999 {
			return near.Format(layout)
		}
	}
	return nanoseconds.ReplaceAllString(text, "$1$2")
}

// keepAbsent adds to the unchanged fields those that the record's schema lacks. fields are the record's other fields.
func (d *decoder) keepAbsent(c *Change, fields []field) {
	for _, name := range d.kept {
		isSame := func(other string) bool { return other == name || slices.Contains(d.aliases[name], other) }
		has := slices.ContainsFunc(fields, func(f field) bool { return isSame(f.Name) }) || slices.ContainsFunc(c.Unchanged, isSame)
		if !has {
			c.absent = append(c.absent, name)
		}
	}
	c.Unchanged = append(c.Unchanged, c.absent...)
}

// hasAvroSchema reports whether the fields of a value were decoded from Avro, which alone adds the name of their type.
func hasAvroSchema(fields []field) bool {
	return slices.ContainsFunc(fields, func(f field) bool { return f.optional && f.Name == column.RecordType })
}
