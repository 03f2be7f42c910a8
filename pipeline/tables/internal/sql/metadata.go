package sql

import (
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/advice"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/syntax"
)

// perRow makes an expression from a function that returns a row's value, or false for null.
func perRow[T cell](c *compiler, t column.Type, at func(f *frame, row int32) (T, bool)) *expr {
	out := new(vector)
	return c.made(t, func(f *frame, rows []int32) *vector {
		values := fill[T](out, f.n)
		for _, i := range rows {
			var ok bool
			values[i], ok = at(f, i)
			out.null[i] = !ok
		}
		return out
	})
}

func perRecord[T cell](t column.Type, at func(*record.Record) (T, bool)) func(*compiler) *expr {
	return func(c *compiler) *expr {
		return perRow(c, t, func(f *frame, row int32) (T, bool) { return at(&f.in.Records[f.origin[row]]) })
	}
}

// metadataColumns come from the record and not from its decoded value.
var metadataColumns = map[string]func(*compiler) *expr{
	"__kafka_topic": func(c *compiler) *expr {
		return perRow(c, text, func(f *frame, _ int32) (string, bool) { return f.in.Partition.Topic, true })
	},
	"__kafka_partition": func(c *compiler) *expr {
		return perRow(c, integer, func(f *frame, _ int32) (int64, bool) { return int64(f.in.Partition.Number), true })
	},
	"__kafka_offset": perRecord(bigint, func(r *record.Record) (int64, bool) { return r.Offset, true }),
	"__kafka_timestamp": perRecord(timestamptz, func(r *record.Record) (int64, bool) {
		return 1000 * r.Timestamp, r.Timestamp != -1 && r.Timestamp >= firstInstant/1000 && r.Timestamp <= lastInstant/1000
	}),
	"__kafka_key":       perRecord(bytea, func(r *record.Record) (string, bool) { return view(r.Key), r.Key != nil }),
	"__kafka_value":     perRecord(bytea, func(r *record.Record) (string, bool) { return view(r.Value), r.Value != nil }),
	"__kafka_tombstone": perRecord(boolean, func(r *record.Record) (int64, bool) { return fromBool(r.Value == nil), true }),
}

// absentColumns explains names that look like metadata.
var absentColumns = map[string]string{
	"current_timestamp": advice.Unrepeatable, "current_date": advice.Unrepeatable, "current_time": advice.Unrepeatable, "localtimestamp": advice.Unrepeatable,
	"__kafka_headers": "header('NAME') returns the value of a header",
	"_twg_record_id":  "sinks add it to every row",
	column.RowIndex:   "only the rows below an unnest have it",
}

// isMetadata reports whether a name is reserved for the columns that sinks add. Decoded values have none.
func isMetadata(name string) bool {
	name = strings.ToLower(name)
	return strings.HasPrefix(name, "__kafka_") || strings.HasPrefix(name, "_twg_")
}

// metadata returns a metadata column, or nil if the name may be that of a decoded field.
func (c *compiler) metadata(name string) (e *expr) {
	switch {
	case metadataColumns[name] != nil:
		e = metadataColumns[name](c)
	case name == column.RowIndex && c.indexed:
		e = perRow(c, integer, func(f *frame, row int32) (int64, bool) { return int64(f.index[row]), true })
		e.ofElement = true
	case absentColumns[name] != "":
		c.fail("%s is not available: %s", name, absentColumns[name])
	case isMetadata(name):
		c.fail("unknown metadata column %s%s", syntax.Quote(name), advice.Suggest(name, sortedKeys(metadataColumns)))
	default:
		return nil
	}
	e.name = name
	return e
}

// header returns the value of the last header with a name.
func (c *compiler) header(args []*expr) *expr {
	name := c.fixed(args[0], "the name of a header")
	return perRecord(bytea, func(r *record.Record) (string, bool) {
		value := r.Header(name)
		return view(value), value != nil
	})(c)
}
