package avro

import (
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

// nanos returns the meaning of a timestamp in nanoseconds, or nil for other types. Even without
// Format.NanoTimestamps, a column that is already a timestamp takes such values.
func (s *schema) nanos() *semantic {
	switch s.logical {
	case "timestamp-nanos":
		return &semantic{typ: column.Type{Kind: column.Timestamp}, unit: time.Nanosecond}
	case "local-timestamp-nanos":
		return &semantic{typ: column.Type{Kind: column.LocalTimestamp}, unit: time.Nanosecond}
	}
	return nil
}

// markSemantics applies the options for semantic types to a schema and all below it.
func (f Format) markSemantics(s *schema, seen map[*schema]bool) {
	likeDebezium := f.Connector == DebeziumJDBCSink
	if !f.NanoTimestamps && !f.TruncateNanos && !likeDebezium || seen[s] {
		return
	}
	if seen[s] = true; f.NanoTimestamps && s.nanos() != nil {
		s.semantic = s.nanos()
	}
	if s.semantic != nil {
		s.semantic.truncate = f.TruncateNanos || likeDebezium
		s.semantic.round = likeDebezium
		s.semantic.verbatim = likeDebezium
	}
	for _, field := range s.fields {
		f.markSemantics(field.schema, seen)
	}
	for _, branch := range s.branches {
		f.markSemantics(branch, seen)
	}
}
