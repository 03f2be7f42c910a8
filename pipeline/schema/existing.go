package schema

import (
	"context"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// tablePatience is how long a new column waits for the answer of a table, which may be that of another sink.
const tablePatience = 5 * time.Second

// preference says how the type of a new column depends on that in an existing table.
type preference struct {
	concerns func(field column.Type) bool
	choose   func(field, stored column.Type) (chosen column.Type, ok bool)
}

// inferredType gives a field without a schema the type of its column.
var inferredType = preference{
	concerns: func(column.Type) bool { return true },
	choose: func(field, stored column.Type) (column.Type, bool) {
		switch {
		case stored.Kind == 0:
		case stored.Kind == column.Text && field.Kind == column.JSON: // tables without a JSON type store documents as text
		case stored.Kind == column.Text && field.Kind == column.List:
			return column.Type{Kind: column.JSON}, true
		case stored.Kind == column.Timestamp && field.Kind == column.LocalTimestamp: // no value would fit, which the sink reports
		default:
			stored.Fallback = nil
			return stored, true
		}
		return field, false
	},
}

// timeEncoding chooses between the two types of a field such as Debezium's Date: the time, and the number or text that
// encodes it. One is the field's type, and the other its fallback.
var timeEncoding = preference{
	concerns: func(field column.Type) bool {
		return field.Fallback != nil && (isTime(field.Kind) || isTime(field.Fallback.Kind))
	},
	choose: func(field, stored column.Type) (column.Type, bool) {
		other := *field.Fallback
		if isTime(other.Kind) {
			return other, stored.Kind == other.Kind
		}
		storesTime := stored.Fallback != nil && stored.Fallback.Kind == field.Kind
		return other, isInteger(other.Kind) && isInteger(stored.Kind) && !storesTime
	},
}

func isTime(k column.Kind) bool { return k >= column.Date && k <= column.LocalTimestamp }

func isInteger(k column.Kind) bool { return k == column.Int32 || k == column.Int64 }

// preferTables adapts the undeclared fields that a topic lacks to their columns in existing tables. The first table
// that changes a field's type decides.
func (d *BatchDecoder) preferTables(ctx context.Context, t *topic, writer []column.Field, prefer preference) []column.Field {
	if !d.InferFromTables {
		return writer
	}
	var names []string
	var places []int
	for i, f := range writer {
		if t.shape.Index(f.Name) < 0 && !d.declares(f.Name) && prefer.concerns(f.Type) {
			names, places = append(names, f.Name), append(places, i)
		}
	}
	if len(names) == 0 {
		return writer
	}
	var tables []sinks.Typer
	for _, list := range []func() []sinks.Typer{d.Tables, d.DerivedTables} {
		if list != nil {
			tables = append(tables, list()...)
		}
	}
	out := slices.Clone(writer)
	for _, table := range slices.Backward(tables) {
		for i, stored := range d.columnTypes(ctx, t, table, names) {
			if chosen, ok := prefer.choose(writer[places[i]].Type, stored); ok {
				out[places[i]].Type = chosen
			}
		}
	}
	return out
}

// columnTypes returns nil if the table does not answer, since one sink must not hold up the others.
func (d *BatchDecoder) columnTypes(ctx context.Context, t *topic, table sinks.Typer, names []string) []column.Type {
	within, cancel := context.WithTimeout(ctx, tablePatience)
	defer cancel()
	types, err := table.ColumnTypes(within, d.lacks.topic.Topic, names)
	if err != nil {
		d.warn(t, "cannot read the column types of a sink's table; new columns get the types of their values", "error", err.Error())
		return nil
	}
	return types
}
