package starter

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/infer"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// reading is one way to read dates that end with their year.
type reading struct {
	order  column.DateOrder
	option string
	column *column.Column // scratch space of its type
}

// dates finds the readings that fit all values of a field.
type dates struct {
	begun     bool
	readings  []reading // narrower types first
	converter json.Converter
}

func (d *dates) add(value []byte) {
	if d.begun && len(d.readings) == 0 || value[0] == 'n' || value[0] == '"' && infer.IsNullMarker(value[1:len(value)-1]) {
		return
	}
	if !d.begun {
		for _, kind := range []column.Kind{column.Date, column.LocalTimestamp, column.Timestamp} {
			c := column.New(column.Type{Kind: kind})
			d.readings = append(d.readings, reading{column.DayFirst, "dmy", c}, reading{column.MonthFirst, "mdy", c})
		}
	}
	d.begun = true
	d.readings = slices.DeleteFunc(d.readings, func(r reading) bool {
		r.column.Truncate(0)
		return d.converter.Append(r.column, value, column.Conversion{DateOrder: r.order}) != "" ||
			d.converter.Append(r.column, value, column.Conversion{}) == "" || // it begins with its year
			r.column.Type().Kind == column.Date && slices.Contains(value, ':')
	})
}

// guess returns an empty type unless the values are such dates, and an empty order if they do not show it.
func (d *dates) guess() (typ, order string) {
	if len(d.readings) == 0 {
		return "", ""
	}
	first := d.readings[0]
	if !slices.ContainsFunc(d.readings, func(r reading) bool { return r.order != first.order }) {
		order = first.option
	}
	return first.column.Type().Declared(), order
}
