package schema

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// checkExtendedJSON refuses the option extended_json where there are no documents.
func (v *ValueConfig) checkExtendedJSON(d *config.File, path string) {
	if v.ExtendedJSON && (v.key || v.changes || v.Format != "json" && v.Unwrap != "debezium") {
		d.Problem(path+".extended_json", config.Problem{Text: "applies only to values with format: json or unwrap: debezium, and not to the postgres source"})
	}
}

// preferWrapped gives each inferred field the type that its wrappers in Extended JSON have named, if that holds its values
// in these objects. Decimals that it does not hold become text, because a double would round them.
func (d *BatchDecoder) preferWrapped(fields []column.Field, objects [][]byte) {
	var converter json.Converter
	for i, f := range fields {
		t := column.Type{Kind: d.wrapped[f.Name]}
		if t.Kind == 0 {
			continue
		}
		if t.Kind == column.Decimal {
			t = column.Number()
		}
		c := column.New(t)
		misfit := func(v []byte) bool { return v[0] != 'n' && !converter.AppendUndeclared(c, v) }
		switch {
		case !slices.ContainsFunc(memberValues(objects, f.Name), misfit):
			fields[i].Type = t
		case t.Kind == column.Decimal && isNumber(f.Type.Kind):
			fields[i].Type = column.Type{Kind: column.Text}
		}
	}
}
