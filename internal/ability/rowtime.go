package ability

import (
	"cmp"
	"time"

	"github.com/stream-arrow/twgd/sinks"
)

// TimestampOf returns the timestamp of a row's record, or -1 if the sink does not show one.
func TimestampOf(row sinks.StoredRow) int64 {
	for i, c := range row.Layout.Columns {
		if v := row.Values[i]; c.Name == "__kafka_timestamp" && v.Kind != sinks.ValueNull {
			return time.Unix(v.Int, int64(v.Nanos)).UnixMilli()
		}
	}
	return cmp.Or(row.Timestamp, -1)
}
