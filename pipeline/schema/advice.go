package schema

import (
	"slices"

	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/infer"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// advise logs, once per column, how to make room for a field's misfits in the last Decode.
func (d *BatchDecoder) advise(name string) {
	t, shape := d.topicOf(d.lacks.topic), d.batch.Shape()
	at := shape.Index(name)
	if d.Log == nil || at < 0 || !t.hasJSON {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(t.advised) >= maxWarnings || slices.Contains(t.advised, name) {
		return
	}
	t.advised = append(t.advised, name)
	switch f := shape.Fields[at]; {
	case d.Lenient && isNested(f.Type):
		d.Log.Info("a member of a declared struct or list has misfits; correct its type in decode.value.columns, and run `twgd apply`",
			"topic", d.lacks.topic.Topic, "column", name)
	case d.Lenient:
		d.Log.Info("another type would hold the misfits of a column; declare it in decode.value.columns, and run `twgd apply`",
			"topic", d.lacks.topic.Topic, "column", name, "type", TypeName(holding(f.Type, extraValues(d.batch, name))))
	case !d.mayMisfit(f):
		d.Log.Info("a declared struct lacks members of its values; add them to decode.value.columns, and run `twgd apply`",
			"topic", d.lacks.topic.Topic, "column", name)
	case !d.declares(name):
		wider := TypeName(holding(f.Type, extraValues(d.batch, name)))
		d.Log.Info("another type would hold the misfits of a column; run the command, or declare the type for all topics and run `twgd apply`",
			"topic", d.lacks.topic.Topic, "column", name, "type", wider, "command", remedy.RetypeCommand(d.Stream, d.lacks.topic.Topic, name, wider))
	}
}

// warnShortened logs, once per column, that its times lose digits. prefix precedes the column's name.
func (d *BatchDecoder) warnShortened(p record.Partition, prefix string, values *column.Batch) {
	if d.Log == nil || !values.Root().HasShortened() {
		return
	}
	t := d.topicOf(p)
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, f := range values.Shape().Fields {
		if values.Column(i).HasShortened() {
			d.warn(t, "times are cut to microseconds; the sinks do not get the further digits", "column", prefix+f.Name)
		}
	}
}

// extraValues returns the values of a field in the column _extra, which the batch must have.
func extraValues(b *column.Batch, field string) (values [][]byte) {
	extra := b.Column(b.Shape().Index(column.Extra))
	for row := range b.Rows() {
		if v := extra.Value(row); !v.Null() {
			for name, value := range json.Members(v.Bytes()) {
				if string(name) == field {
					values = append(values, value)
				}
			}
		}
	}
	return values
}

// holding returns the narrowest type for the values of a column and its misfits, which are JSON.
func holding(have column.Type, misfits [][]byte) column.Type {
	var wider []column.Type
	switch have.Kind {
	case column.Date:
		wider = []column.Type{{Kind: column.LocalTimestamp}}
	case column.Int32, column.Int64, column.Decimal:
		wider = []column.Type{{Kind: column.Decimal, Precision: column.MaxPrecision, Scale: have.Scale}, {Kind: column.Float64}}
	}
	if have.Kind < column.JSON {
		wider = append(wider, column.Type{Kind: column.Text})
	}
	var converter json.Converter
	isCode := infer.Spelling{}.Codes("")
	for _, t := range wider {
		c := column.New(t)
		fails := func(v []byte) bool {
			return isNumber(t.Kind) && v[0] == '"' && isCode(v[1:len(v)-1]) || converter.Append(c, v, column.Conversion{}) != ""
		}
		if !slices.ContainsFunc(misfits, fails) {
			return t
		}
	}
	return column.Type{Kind: column.JSON}
}
