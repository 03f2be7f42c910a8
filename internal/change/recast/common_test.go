package recast

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func TestAdvisedTypeHoldsAColumnAndAllItsMisfits(t *testing.T) {
	number := func(text string) datum.Value { return datum.Value{Kind: datum.Number, Text: text} }
	for _, c := range []struct {
		have    column.Kind
		misfits []datum.Value
		want    string
	}{
		{column.Bool, []datum.Value{number("2")}, "bigint"},
		{column.Int32, []datum.Value{number("19.9"), number("-0.125")}, "decimal(38,3)"},
		{column.Int64, []datum.Value{number("18446744073709551615")}, "decimal(38,0)"},
		{column.Int32, []datum.Value{number("1e-3")}, "double"},
		{column.Int32, []datum.Value{number("0.5"), datum.OfText("x")}, "text"},
		{column.Date, []datum.Value{{Kind: datum.LocalTimestamp}}, "timestamp_ntz"},
		{column.Text, []datum.Value{datum.OfBytes([]byte{0xff})}, "bytes"},
		{column.Text, []datum.Value{{Kind: datum.Object}}, "json"},
		{column.Int32, []datum.Value{datum.OfBytes([]byte{0xff})}, ""},
		{column.Int64, []datum.Value{number("70000")}, ""}, // only a sink's own column is too narrow
	} {
		var misfits Misfits
		for _, v := range c.misfits {
			misfits = misfits.With(Misfits{Type: TypeOf(v)})
		}
		if got := misfits.Holding(column.Type{Kind: c.have}); got != c.want {
			t.Errorf("%v with %v: got %q, want %q", c.have, c.misfits, got, c.want)
		}
	}
}
