package schema

import (
	"iter"
	"slices"

	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks"
)

// extraFields yields the row and the name of each non-null field in the column _extra.
func extraFields(b *column.Batch) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		at := b.Shape().Index(column.Extra)
		if at < 0 {
			return
		}
		for row := range b.Rows() {
			v := b.Column(at).Value(row)
			if v.Null() {
				continue
			}
			for name, value := range json.Members(v.Bytes()) {
				if string(value) != "null" && !yield(row, name) {
					return
				}
			}
		}
	}
}

// surplusFields is how many fields are proposed beyond MaxColumns. It exceeds the default limit, so
// that reaching the limit is always reported.
const surplusFields = 1000

// infer looks for JSON fields that have no column yet and could get one.
func (d *BatchDecoder) infer(t *topic, b *sinks.Batch) {
	if d.Others != json.Infer || t.full || t.shape == nil || len(d.lacks.refs) > 0 {
		return
	}
	taken := func(name string) bool { return t.shape.Index(name) >= 0 || d.reserved(name) }
	var values [][]byte
	var schema Ref
	last := -1
	for row, name := range extraFields(d.batch) {
		if row == last || taken(string(name)) && !d.mayGainMembers(t, string(name)) {
			continue
		}
		last = row
		if ref, value := d.inferable(t, &b.Records[row], row); value != nil {
			values, schema = append(values, value), ref
		}
	}
	isTaken := func(f column.Field) bool { return taken(f.Name) }
	switch {
	case len(values) == 0:
	case d.Lenient:
		d.lacks.fields = append(d.grownFields(t.shape.Fields, values), slices.DeleteFunc(d.guessFields(values, t.whole), isTaken)...)
	case d.Connector == avro.IcebergSink && !d.keys:
		d.lacks.fields = slices.DeleteFunc(d.inferLikeIceberg(values), isTaken)
	default:
		d.lacks.fields = slices.DeleteFunc(json.Format{ByValue: true, Doubles: d.InferDoubles, Times: d.InferTimes, AllIDs: d.keys}.Infer(values), isTaken)
	}
	d.preferWrapped(d.lacks.fields, values)
	for i := 0; d.inferJSON && i < len(d.lacks.fields); i++ {
		d.lacks.fields[i].Type = column.Type{Kind: column.JSON}
	}
	d.lacks.fields = d.lacks.fields[:min(len(d.lacks.fields), d.MaxColumns+surplusFields)]
	if len(d.lacks.fields) > 0 {
		d.lacks.refs[schema] = len(values)
	}
}

func (d *BatchDecoder) mayGainMembers(t *topic, name string) bool {
	i := t.shape.Index(name)
	return d.Lenient && i >= 0 && isNested(t.shape.Fields[i].Type)
}

// ExtraExpected reports whether the configuration sends fields without a column to _extra, in the
// topic of the last Decode.
func (d *BatchDecoder) ExtraExpected() bool {
	return d.Evolve == "extra" || d.Others == json.Extra && d.topicOf(d.lacks.topic).hasJSON
}

// Misfits counts the values that the last successful Decode put in _extra instead of a column, by field.
func (d *BatchDecoder) Misfits() (out []sinks.Misfit) {
	shape, expected := d.batch.Shape(), d.ExtraExpected()
	if expected && !d.Lenient && !slices.ContainsFunc(shape.Fields, d.valuesOf(d.topicOf(d.lacks.topic)).mayMisfit) {
		return nil
	}
	places := map[string]int{} // in out; -1 for a field that belongs in _extra
	for _, name := range extraFields(d.batch) {
		at, known := places[string(name)]
		if !known {
			i := shape.Index(string(name))
			if at = -1; i < 0 && !expected || i >= 0 && (d.Others == json.Infer && !expected || !d.keepsRest(shape.Fields[i])) {
				at = len(out)
				out = append(out, sinks.Misfit{Topic: d.lacks.topic.Topic, Field: string(name)})
			}
			places[string(name)] = at
		}
		if at >= 0 {
			out[at].Values++
		}
	}
	for _, m := range out {
		d.advise(m.Field)
	}
	return out
}

// Intact returns the fields among the last Misfits whose columns have their values, apart from undeclared members.
func (d *BatchDecoder) Intact(misfits []sinks.Misfit) (fields []string) {
	shape := d.batch.Shape()
	for _, m := range misfits {
		if i := shape.Index(m.Field); i >= 0 && d.keepsRest(shape.Fields[i]) {
			fields = append(fields, m.Field)
		}
	}
	return fields
}

// keepsRest reports whether a column is a declared struct or list of JSON values. Such a value is also in _extra
// if it has members that are not declared. That is a misfit only if new fields are expected to get columns.
func (d *BatchDecoder) keepsRest(f column.Field) bool {
	t := d.topicOf(d.lacks.topic)
	return isNested(f.Type) && !d.Lenient && !d.valuesOf(t).mayMisfit(f) && t.hasJSON
}

// mayMisfit is false for a column with its declared type, which rejects what it cannot hold.
func (v *Values) mayMisfit(f column.Field) bool {
	return f.Name != column.Extra && !slices.ContainsFunc(v.Columns, func(c column.Field) bool { return c.Name == f.Name && v.holds(f.Type, c.Type) })
}

func (v *Values) holds(stored, declared column.Type) bool {
	return stored.Kind == column.JSON || alike(stored, v.WithGained(declared, stored), column.Type.Takes)
}

// maxWarnings limits the warnings about one topic, whose producers choose the field names.
const maxWarnings = 20

// warn logs an event about a topic once. more has further keys and values.
func (d *BatchDecoder) warn(t *topic, message, key, detail string, more ...any) {
	if d.Log == nil || len(t.warned) >= maxWarnings || slices.Contains(t.warned, message+detail) {
		return
	}
	t.warned = append(t.warned, message+detail)
	d.Log.Warn(message, append([]any{"topic", d.lacks.topic.Topic, key, detail, "event", true}, more...)...)
}

// warnMisfits reports the fields of a schema that the topic's columns do not cover.
func (d *BatchDecoder) warnMisfits(t *topic, writer []column.Field, rules column.Rules) {
	_, misfits := t.shape.Grow(writer, rules)
	if i := slices.IndexFunc(misfits, func(m column.Misfit) bool { return m.Reason == column.TooMany }); i >= 0 {
		d.warn(t, "column limit reached; new fields are stored in _extra until decode.max_columns is raised", "field", misfits[i].Path)
	}
	for _, m := range misfits {
		if m.Reason == column.Excluded && !d.declares(m.Path) {
			d.noteChangedType(t, m)
		}
	}
	d.warnEncodedTimes(t, writer)
	if d.keys {
		d.noteNumberedKeys(t, writer)
	}
}
