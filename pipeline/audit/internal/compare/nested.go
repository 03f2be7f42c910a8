package compare

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// declareNested gives a field the forms in which a declared struct or list stores it.
func (d *decoder) declareNested(f *field, t column.Type) {
	_, loose := d.loose[f.Name]
	whole := d.conform(f.Value, t, f.Name, loose, false)
	whole.Or, f.Or = f.Or, &whole
	f.declaredPart = new(d.conform(f.Value, t, f.Name, loose, true))
}

// conform returns a copy of v in which each declared scalar may also have its converted form. If partly is true,
// the members that t does not declare may be missing. loose is as in json.Format.
func (d *decoder) conform(v datum.Value, t column.Type, path string, loose, partly bool) datum.Value {
	if !v.Nested() {
		f := field{Value: v}
		f.allowDeclared(&declaration{t, d.config.Conversions[path], d.config.Lenient})
		if loose && t.Kind != column.Text && t.Kind != column.Bytes && t.Kind != column.JSON {
			f.allowLoose()
		}
		return f.Value
	}
	if t.Kind != column.Struct && t.Kind != column.List {
		return v
	}
	v.Items, v.Text, v.Or = slices.Clone(v.Items), "", nil // without its text, it is not compared as a document
	for i, item := range v.Items {
		at := slices.IndexFunc(t.Fields, func(f column.Field) bool { return t.Kind == column.List || f.Name == item.Name })
		if at >= 0 {
			v.Items[i] = d.conform(item, t.Fields[at].Type, path+"."+t.Fields[at].Name, loose, partly)
		} else if d.config.Lenient {
			v.Items[i] = gained(item, loose)
		} else if partly {
			v.Items[i].Or = &datum.Value{Or: item.Or}
		}
	}
	return v
}

// accountRest reports where the members are that a field's declared struct lacks.
func (p *pair) accountRest(f *field) {
	switch {
	case f.extra != nil:
		p.result.Add(Extra, f.Name, p.record.Offset)
	case p.config != nil && p.config.Others == json.Ignore, p.layout.OmitsFields:
		p.result.Add(Ignored, f.Name, p.record.Offset)
	case p.layout.UserDefined && !p.has(extraColumn):
		p.result.Add(Dropped, f.Name, p.record.Offset)
	default:
		p.report(Lost, f.Name, &mismatch{want: f.Value})
	}
}
