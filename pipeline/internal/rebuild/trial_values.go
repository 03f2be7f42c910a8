package rebuild

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
)

// yield is what a decoder and a query make of one record.
type yield struct {
	rows     int
	reject   *sinks.Reject
	deletes  bool // it removes the row of its key, or all rows
	inherits bool // it leaves values of that row unchanged

	shape  *column.Shape // nil without typed rows
	values []string      // of the first row, as JSON
}

func yieldOf(d lane.Derived, replica bool) (y yield) {
	if d.Reject != nil {
		return yield{reject: new(*d.Reject)}
	}
	values := d.Rows.Values
	if values == nil || d.From == d.To {
		return yield{rows: d.To - d.From}
	}
	if replica {
		refusal := refusalOf(values, d.From)
		y.inherits = inherits(values, d.From)
		y.deletes = refusal == "" && (values.Row(d.From).Null() || textOf(values, column.Operation, d.From) == "t")
		if refusal != "" && refusal != sinks.FilteredOut {
			reason, detail, _ := strings.Cut(refusal, ": ")
			y.reject = &sinks.Reject{Partition: d.Rows.Partition, Offset: d.Record.Offset, Reason: reason, Detail: detail}
		}
		if refusal != "" || y.deletes {
			return y
		}
	}
	y.rows = d.To - d.From
	y.shape = values.Shape()
	for i := range y.shape.Fields {
		y.values = append(y.values, string(values.Column(i).Value(d.From).AppendJSON(nil)))
	}
	return y
}

// refusalOf returns the column.Refusal of a replica's row, or "".
func refusalOf(values *column.Batch, row int) string { return textOf(values, column.Refusal, row) }

func textOf(values *column.Batch, name string, row int) string {
	i := values.Shape().Index(name)
	if i < 0 {
		return ""
	}
	return string(values.Column(i).Value(row).Bytes())
}

// inherits reports whether a replica's row takes values from earlier records, as a marked delete does.
func inherits(values *column.Batch, row int) bool {
	i := values.Shape().Index(column.Unchanged)
	return i >= 0 && values.Column(i).Value(row).Len() > 0
}

const null = "null"

// compareValues adds the differences between the first rows of a record to an effect. key is the record's.
func compareValues(e *change.Effect, was, now yield, key []byte) {
	if was.shape == nil || now.shape == nil {
		return
	}
	for i, f := range now.shape.Fields {
		old := was.shape.Index(f.Name)
		if old < 0 {
			noteValue(e, f, null, now.values[i], key)
			continue
		}
		noteValue(e, f, was.values[old], now.values[i], key)
		if !schema.SameType(was.shape.Fields[old].Type, f.Type) && f.ID < column.FirstAddedID {
			e.Former[f.Name] = schema.TypeName(was.shape.Fields[old].Type)
		}
	}
	for i, f := range was.shape.Fields {
		if now.shape.Index(f.Name) < 0 {
			noteValue(e, f, was.values[i], null, key)
		}
	}
}

// noteValue counts a value that differs. The first one that becomes null is the best example.
func noteValue(e *change.Effect, f column.Field, was, now string, key []byte) {
	if was == now || f.ID >= column.FirstAddedID || datum.IsNumber(was) && datum.IsNumber(now) && datum.SameNumber(was, now) {
		return
	}
	i := slices.IndexFunc(e.Columns, func(c change.ColumnEffect) bool { return c.Name == f.Name })
	if i < 0 {
		i = len(e.Columns)
		e.Columns = append(e.Columns, change.ColumnEffect{Name: f.Name})
	}
	c := &e.Columns[i]
	if c.Old == "" || now == null && c.Nulled == 0 {
		c.Old = shortened(was)
		c.New = shortened(now)
	}
	c.InKey = c.InKey || isInKey(was, key) && !isInKey(now, key)
	if now == null {
		c.Nulled++
	} else {
		c.Changed++
	}
}

// shortestPart is the length from which a value is unlikely to be a part of a key by chance.
const shortestPart = 5

// isInKey reports whether a record's key is a value, which is given as JSON, or contains it, as a JSON or Avro key does.
func isInKey(value string, key []byte) bool {
	if value == null || len(key) == 0 {
		return false
	}
	plain := strings.Trim(value, `"`)
	return string(key) == plain || len(plain) >= shortestPart && strings.Contains(string(key), plain)
}

func shortened(value string) string {
	short := fmt.Sprintf("%.60s", value)
	if len(short) < len(value) {
		return short + "…"
	}
	return value
}
