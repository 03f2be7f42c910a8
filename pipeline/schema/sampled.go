package schema

import (
	"context"
	stdjson "encoding/json"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/infer"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// A source that has sampled its JSON or XML values stores their column types beside raw, as an Avro schema,
// and names that in the header record.HeaderColumns. The values stay as they are.

// sampledRef returns the schema that a record's header names, or the zero Ref.
func (v *Values) sampledRef(r *record.Record) (ref Ref) {
	if !v.sampled || v.Unwrap.rewrites() {
		return ref
	}
	if h := r.Header(record.HeaderColumns); len(h) == 17 && h[0] == 1 {
		return Ref{GUID: [16]byte(h[1:]), sampled: true}
	}
	return ref
}

// sampledFields returns nil unless s is the schema of a sampledRef.
func (v *Values) sampledFields(s Schema) ([]column.Field, error) {
	if !v.sampled || !s.schemaless() || s.Text == "" {
		return nil, nil
	}
	fields, err := avro.Format{}.Fields(s.Schema)
	if err == nil && s.Encoding == XML {
		fields = v.mapped(fields)
	}
	return fields, err
}

// mapped adapts the fields of an XML sample to the mapping, which its source does not know. The result is not nil.
func (v *Values) mapped(sampled []column.Field) []column.Field {
	out := []column.Field{}
	if len(v.XML.Namespaces) > 0 { // the sample has no prefixes
		return out
	}
	for _, f := range sampled {
		if slices.Contains(v.XML.Repeated, f.Name) {
			f.Type = column.Type{Kind: column.JSON}
		}
		if f.Type.Kind != column.JSON {
			f.Name = v.mappedName(f.Name)
		}
		if !slices.ContainsFunc(out, func(earlier column.Field) bool { return earlier.Name == f.Name }) {
			out = append(out, f)
		}
	}
	return out
}

// mappedName returns the declared column that takes a field of an XML sample, or else the field's name.
func (v *Values) mappedName(name string) string {
	for _, c := range v.Columns {
		if slices.ContainsFunc(v.XML.Sources(c.Name), func(path []string) bool { return len(path) == 1 && path[0] == name }) {
			name = c.Name
		}
	}
	return name
}

// withSampled returns the declared columns, and the sampled ones that a topic lacks, in the order of the sample.
func (v *Values) withSampled(have *column.Shape, declared, sampled []column.Field) (out []column.Field) {
	rest := slices.Clone(declared)
	for _, f := range sampled {
		if i := slices.IndexFunc(rest, func(c column.Field) bool { return c.Name == f.Name }); i >= 0 {
			out = append(out, rest[i])
			rest = slices.Delete(rest, i, i+1)
		} else if v.Others == json.Infer && have.Index(f.Name) < 0 {
			out = append(out, f)
		}
	}
	return append(out, rest...)
}

// looseNames returns the fields in which a null marker is null: those that are declared, or else
// sampled, as something other than text.
func (v *Values) looseNames(sampled []column.Field) (names []string) {
	for _, f := range v.withSampled(noColumns, v.Columns, sampled) {
		if sampled != nil && isLoose(f.Type.Kind) {
			names = append(names, f.Name)
		}
	}
	return names
}

func isLoose(k column.Kind) bool { return k != column.Text && k != column.Bytes && k != column.JSON }

// codes returns json.Format.Codes for the schema of a sampledRef and its fields.
func (v *Values) codes(s Schema, sampled []column.Field) map[string]func([]byte) bool {
	var row struct {
		Fields []struct {
			Name string
			infer.Spelling
		}
	}
	if sampled == nil || stdjson.Unmarshal([]byte(s.Text), &row) != nil {
		return nil
	}
	spellings := map[string]infer.Spelling{}
	for _, f := range row.Fields {
		if s.Encoding == XML {
			f.Name = v.mappedName(f.Name)
		}
		spellings[f.Name] = f.Spelling
	}
	codes := map[string]func([]byte) bool{}
	for _, f := range v.withSampled(noColumns, v.Columns, sampled) {
		// The sample says nothing about a column that takes a nested XML path.
		if spelling, ok := spellings[f.Name]; (ok || s.Encoding != XML) && isNumber(f.Type.Kind) && !v.Conversions[f.Name].CodesAreNumbers {
			codes[f.Name] = spelling.Codes(f.Name)
		}
	}
	return codes
}

// jsonFormat returns the format of JSON objects. sampled is nil unless their source has sampled them, and s is then their schema.
func (v *Values) jsonFormat(s Schema, sampled []column.Field) json.Format {
	return json.Format{Columns: v.Columns, Others: max(v.Others, json.Extra), Conversions: v.Conversions, ByValue: true, Lenient: v.Lenient, Extended: v.ExtendedJSON,
		Doubles: v.InferDoubles, Times: v.CutsTimes(), Loose: v.looseNames(sampled), NullMarkers: infer.NullMarkers(), Codes: v.codes(s, sampled)}
}

// LooseFields returns the names that are in json.Format.Loose for a record, each with its entry of
// json.Format.Codes or nil. It is nil unless the record's source has sampled it.
func (u *Unframer) LooseFields(ctx context.Context, r *record.Record) (map[string]func([]byte) bool, error) {
	ref := u.values.sampledRef(r)
	if ref == (Ref{}) || u.loose[ref] != nil {
		return u.loose[ref], nil
	}
	s, err := u.source.Schema(ctx, ref)
	if err != nil {
		return nil, err
	}
	sampled, err := u.values.sampledFields(s)
	if err != nil {
		return nil, err
	}
	names, codes := map[string]func([]byte) bool{}, u.values.codes(s, sampled)
	for _, name := range u.values.looseNames(sampled) {
		names[name] = codes[name]
	}
	u.loose[ref] = names
	return names, nil
}
