package tablesink

import (
	"cmp"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/convert"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

// conversions is what a load remembers of converting its rows to the types of their tables.
type conversions struct {
	used    map[*convert.Converter]Table
	misfits map[sinks.Misfit]int64               // the keys have no count
	stored  map[*column.Shape]*convert.Converter // with Load.Stored

	// shared has those from the Encoder, which may drop one while the load is open. Its successor would give the rows
	// another shape, and so another file.
	shared map[conversion]*convert.Converter
}

// conversion identifies a Converter.
type conversion struct {
	from *column.Shape
	to   *mapping.Table
}

// maxMisfitFields bounds the fields that a load counts separately, since producers choose their names.
const maxMisfitFields = 1000

// convert returns the rows of b in the types of the table's columns, without those that it rejects.
func (l *Load) convert(t Table, b *sinks.Batch) *sinks.Batch {
	c, converter := &l.conversions, l.converterFor(t, b.Partition.Topic, b.Values.Shape())
	if c.used == nil {
		c.used, c.misfits = map[*convert.Converter]Table{}, map[sinks.Misfit]int64{}
	}
	c.used[converter] = t
	result := converter.Convert(b)
	for field, n := range result.Misfits {
		m := sinks.Misfit{Topic: b.Partition.Topic, Field: field}
		if c.misfits[m] == 0 && len(c.misfits) >= maxMisfitFields {
			m.Field = "(other)"
		}
		c.misfits[m] += n
	}
	converted := *b
	if converted.Values = result.Values; len(result.Rejects) == 0 {
		return &converted
	}
	good, rejected := converted.Filter(func(r *record.Record) bool { return result.Rejects[r.Offset] != "" })
	for _, i := range rejected {
		l.rejects.Add(b, i, sinks.ReasonSink, result.Rejects[b.Records[i].Offset])
	}
	return good
}

func (l *Load) converterFor(t Table, topic string, shape *column.Shape) *convert.Converter {
	if !l.Stored {
		return l.sharedConverter(topic, conversion{shape, t.Columns()})
	}
	c := &l.conversions
	if c.stored == nil {
		c.stored = map[*column.Shape]*convert.Converter{}
	}
	if c.stored[shape] == nil {
		c.stored[shape] = convert.ForStored(shape, t.Columns(), l.Alters)
	}
	return c.stored[shape]
}

func (l *Load) sharedConverter(topic string, key conversion) *convert.Converter {
	c := &l.conversions
	if c.shared == nil {
		c.shared = map[conversion]*convert.Converter{}
	}
	if c.shared[key] == nil {
		c.shared[key] = l.converters.Get(topic, key.from, key.to, l.Alters)
	}
	return c.shared[key]
}

func (c *conversions) misfitList() (out []sinks.Misfit) {
	for _, m := range slices.SortedFunc(maps.Keys(c.misfits), func(a, b sinks.Misfit) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Field, b.Field))
	}) {
		out = append(out, sinks.Misfit{Topic: m.Topic, Field: m.Field, Values: c.misfits[m]})
	}
	return out
}

// explain replaces the error of a blocked commit if the rows were converted for other types than the table now
// has. No retry could succeed, so the caller must discard the load and read its records again.
func (c *conversions) explain(t Table, err error) error {
	for converter, of := range c.used {
		if of == t && sinks.KindOf(err) == sinks.Blocked && converter.Outdated(t.Columns()) {
			return &sinks.Error{Kind: sinks.Fenced, Reason: "its columns were changed while the rows were waiting"}
		}
	}
	return err
}
