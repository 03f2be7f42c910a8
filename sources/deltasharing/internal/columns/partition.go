package columns

import (
	"errors"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

var errValue = errors.New("invalid value")

// partitionText returns the value of a column, which is empty for null.
func partitionText(values map[string]string, column string) string {
	if text, ok := values[column]; ok {
		return text
	}
	for name, text := range values {
		if strings.EqualFold(name, column) {
			return text
		}
	}
	return ""
}

// parsePartition returns an array with one element.
func parsePartition(t arrow.DataType, text string) (_ arrow.Array, err error) {
	b := array.NewBuilder(memory.DefaultAllocator, t)
	switch b := b.(type) {
	case *array.StringBuilder:
		b.Append(text)
	case *array.TimestampBuilder:
		err = appendTimestamp(b, text)
	case *array.Decimal128Builder:
		err = filerows.AppendDecimal(b, text)
	default:
		if err = errValue; text != array.NullValueStr && t.ID() != arrow.NULL {
			err = b.AppendValueFromString(text)
		}
	}
	return b.NewArray(), err
}

// appendTimestamp takes a time without a zone as UTC. The table does not record the writer's zone.
func appendTimestamp(b *array.TimestampBuilder, text string) error {
	for _, layout := range []string{time.DateTime, time.RFC3339} {
		if at, err := time.Parse(layout, text); err == nil && at.Nanosecond()%1000 == 0 {
			b.Append(arrow.Timestamp(at.UnixMicro()))
			return nil
		}
	}
	return errValue
}
