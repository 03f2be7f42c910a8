package schema

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/codec/xml"
)

// fields returns the fields of a schema's values, and how the topic's columns may grow for them.
func (v *Values) fields(have *column.Shape, s Schema) ([]column.Field, column.Rules, error) {
	open := v.Unwrap.schemaless(s) && v.Others != json.Ignore
	rules := column.Rules{Extra: open || s.Encoding == Protobuf || v.Evolve == "hold", Reserved: v.reserved, Closed: v.Evolve == "extra" && begun(have), MaxColumns: v.MaxColumns}
	if typed, ok := tabledef.Typed(s.Text); ok {
		s.Text, rules.Extra = typed, true
	}
	format, err := v.format(s)
	if err == nil {
		format, err = v.Unwrap.unwrapped(format, s)
	}
	if err != nil {
		return nil, rules, err
	}
	writer, err := format.Fields(s.Schema)
	if v.ignoresCase && !v.Unwrap.schemaless(s) {
		writer = withOtherCase(have.Fields, writer)
	}
	if sampled, _ := v.sampledFields(s); sampled != nil { // format has checked them
		return v.withSampled(have, writer, sampled), rules, err
	}
	if err != nil || !open || s.Text == "" || v.Unwrap.Debezium {
		return writer, rules, err
	}
	properties, err := json.SchemaFields(s.Schema)
	return slices.Concat(writer, slices.DeleteFunc(properties, func(f column.Field) bool { return v.declares(f.Name) })), rules, err
}

func (v *Values) declares(name string) bool {
	return slices.ContainsFunc(v.Columns, func(c column.Field) bool { return c.Name == name })
}

func (d *BatchDecoder) compile(t *topic, ref Ref, s Schema) (codec.Program, error) {
	v := d.valuesOf(t)
	s, projection := projected(t.definition, s)
	format, err := v.format(s)
	if err != nil {
		return nil, err
	}
	if other := d.ineffective(t.shape); len(other) > 0 {
		d.warn(t, "declared type has no effect on an existing column; run twgd apply", "columns", strings.Join(other, "; "))
	}
	if t.programs[ref] == nil {
		for _, text := range s.warnings(d.declaredFor(s), d.Unwrap) {
			d.warn(t, "part of the schema or of decode.value.columns is ignored", "detail", d.nameOf(ref)+text)
		}
	}
	if t.shape.Index(column.Extra) >= 0 {
		// A column that no declaration has fitted rejects nothing: misfits go to _extra.
		strict := slices.DeleteFunc(slices.Clone(t.shape.Fields), v.mayMisfit)
		switch f := format.(type) {
		case json.Format:
			f.Columns, f.Wrapped = strict, d.wrapped
			format = f
		case xml.Format:
			f.JSON.Columns = strict
			format = f
		}
	}
	if format, err = d.Unwrap.unwrapped(format, s); err != nil {
		return nil, err
	}
	p, err := format.Compile(s.Schema, t.shape)
	if err == nil && d.Registry != "" && d.Frame.omitsLength(s) && !d.Unwrap.Debezium {
		p = &unsized{Program: p}
	}
	if changes, ok := p.(codec.ReplicaProgram); ok && projection != nil {
		p = &projecting{ReplicaProgram: changes, projection: projection}
	}
	return p, err
}

// declaredFor returns the declarations that are meant for a schema. The files of one source may have different
// columns, so a declaration that one of their schemas lacks is only noted.
func (d *BatchDecoder) declaredFor(s Schema) []column.Field {
	if !d.embedded || s.Encoding != Avro {
		return d.Columns
	}
	fields, err := avro.Format{}.Fields(s.Schema)
	if err != nil {
		return d.Columns
	}
	var present []column.Field
	var absent []string
	for i, at := range column.Match(fields, d.Columns) {
		if at >= 0 {
			present = append(present, d.Columns[i])
		} else {
			absent = append(absent, d.Columns[i].Name)
		}
	}
	if len(absent) > 0 && d.Log != nil {
		d.Log.Info("declared columns are null in the rows of a schema that lacks them", "topic", d.lacks.topic.Topic, "columns", strings.Join(absent, ", "))
	}
	return present
}

// warnings describes the parts of a schema and the declared columns that do not apply.
func (s Schema) warnings(declared []column.Field, u Unwrapping) []string {
	e := encodings[s.Encoding]
	if !e.schemaFile || u.hasDocuments(s) {
		return nil
	}
	var out []string
	if e.warnings != nil {
		out = e.warnings(s.Schema)
	}
	format, err := u.unwrapped(e.format(&Values{}), s)
	if err != nil {
		return out
	}
	fields, err := format.Fields(s.Schema)
	for _, c := range declared {
		if isNested(c.Type) {
			out = append(out, fmt.Sprintf("declared column %s is nested, and only JSON values can declare such types; the schema's type applies", c.Name))
		} else if err == nil && !slices.ContainsFunc(fields, func(f column.Field) bool { return f.Name == c.Name || slices.Contains(f.Aliases, c.Name) }) {
			out = append(out, fmt.Sprintf("declared column %s is not a top-level field of the schema", c.Name))
		}
	}
	return out
}
