package schema

import (
	"maps"
	"slices"

	planner "github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

var othersByName = map[string]json.Others{"": json.Extra, "extra": json.Extra, "infer": json.Infer, "json": json.Infer, "ignore": json.Ignore}

// Unedited returns the Values with the declared columns, their top-level options and the setting others of earlier
// rows. The types of those rows are the stored ones, which decoders use until an apply.
func (v *Values) Unedited(earlier planner.Settings) *Values {
	const section = "decode.value."
	out := *v
	out.Others = othersByName[earlier[section+"others"]]
	out.Columns = slices.DeleteFunc(slices.Clone(v.Columns), func(c column.Field) bool { return earlier[section+"columns."+c.Name] == "" })
	out.Conversions = map[string]column.Conversion{}
	maps.Copy(out.Conversions, v.Conversions)
	for _, c := range out.Columns {
		option := func(key string) string { return earlier[section+"column_options."+c.Name+"."+key] }
		options := ColumnOptions{Epoch: option("epoch"), Zone: option("zone"), DateOrder: option("date_order"), Round: option("round"),
			EmptyAsNull: option("empty_as_null") != "", CodesAsNumbers: option("codes_as_numbers") != ""}
		delete(out.Conversions, c.Name)
		if options != (ColumnOptions{}) {
			out.Conversions[c.Name] = options.conversion(c.Type.Kind, func(_, _, _ string) {}) // they were valid
		}
	}
	return &out
}
