package tables

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
	"github.com/stream-arrow/twgd/sinks"
)

// A sink that keeps the latest row of each key needs a change for every record. Its queries compute only
// the rows of creates and updates. The columns that the decoder adds to describe a change bypass them.

// KeepLatest makes the tap derive changes. Its workers need the values of schema.Values.ForReplica, so
// they share nothing with others. It is called before any tap is used.
func (t *Tap) KeepLatest(options sinks.Config) {
	k, _ := sinks.KeyingOf(options)
	t.latest = &k
	t.graph.sharers--
}

// RefuseLatest returns why a sink with these options cannot keep the latest rows of a table, or "".
func (t Traits) RefuseLatest(options sinks.Config) string {
	k, ok := sinks.KeyingOf(options)
	switch {
	case !sinks.KeepsLatest(options):
		return ""
	case !ok:
		return "this sink cannot keep the latest rows of a derived table; use keep: all"
	case t.Indexed:
		return "keep: latest has one row per key, and cannot take a table with unnest; use keep: all"
	case t.Filters && k.IgnoreDeletes:
		return "an update that the query filters out must remove its row, which deletes: ignore prevents; remove that option or the filter"
	}
	return cmp.Or(t.refuseKeyByTopic(options), t.refuseValueKey(k))
}

// addedColumn returns a column that the decoder has added, or nil.
func addedColumn(values *column.Batch, name string) *column.Column {
	i := slices.IndexFunc(values.Shape().Fields, func(f column.Field) bool { return f.Name == name && isAdded(f) })
	if i < 0 {
		return nil
	}
	return values.Column(i)
}

func isAdded(f column.Field) bool { return f.ID >= column.FirstAddedID }

// textAt returns "" for a null, or if there is no column.
func textAt(c *column.Column, row int) string {
	if c == nil || c.Value(row).Null() {
		return ""
	}
	return string(c.Value(row).Bytes())
}

// unchangedFields returns the fields that a row leaves out. list may be nil.
func unchangedFields(list *column.Column, row int) (fields []string) {
	for n := 0; list != nil && !list.Value(row).Null() && n < list.Value(row).Len(); n++ {
		fields = append(fields, string(list.Value(row).At(n).Bytes()))
	}
	return fields
}

// upserts returns the input of the first query: the rows other than deletes, truncates and those that the
// decoder has refused.
func upserts(all sql.Rows) sql.Rows {
	values, columns := all.Values, columnsByField(all.Values.Root())
	operation, refusal, unchanged := addedColumn(values, column.Operation), addedColumn(values, column.Refusal), addedColumn(values, column.Unchanged)
	all.Origin, all.Unchanged = []int32{}, sql.Unchanged{}
	mark := func(name string, row int) {
		if all.Unchanged[name] == nil {
			all.Unchanged[name] = make([]bool, values.Rows())
		}
		all.Unchanged[name][row] = true
	}
	var others []int
	for row := range values.Rows() {
		if all.Records[row].Value == nil || textAt(operation, row) == "t" || textAt(refusal, row) != "" {
			others = append(others, row)
			continue
		}
		all.Origin = append(all.Origin, int32(row))
		for _, field := range unchangedFields(unchanged, row) {
			if name, ok := columns[field]; ok {
				mark(name, row)
			} else {
				mark(field, row)
				mark(column.Extra, row)
			}
		}
	}
	all.Values = values.Without(others)
	return all
}

// changeLayout relates the columns of a plan's changes to those of its result and of the stream.
type changeLayout struct {
	values  *column.Shape // the result's columns, except the decoder's
	shape   *column.Shape // of the changes: values, and then the decoder's columns
	results []int         // for each of values, its place in the result
	sources []string      // for each of values, the stream's column that it selects, or ""
	key     *valueKey     // nil unless deletes have their keys in column.Before

	sweep *tablecopy.Effect // nil unless the changes have a tablecopy.EffectColumn
}

// layOut returns the layout for a plan that has just run on the stream's columns.
func (w *Worker) layOut(p *plan, stream *column.Shape) (changeLayout, error) {
	l, known := w.layouts[programKey{p.hash, stream}]
	if known {
		return l, nil
	}
	t, result := w.tap, stream
	var programs []*sql.Program
	for _, n := range p.nodes {
		c := w.programs[programKey{n.key, result}]
		programs, result = append(programs, c.Program), c.shape
	}
	added := slices.DeleteFunc(slices.Clone(stream.Fields), func(f column.Field) bool { return !isAdded(f) })
	var fields, key []column.Field
	if i := slices.IndexFunc(added, func(f column.Field) bool { return f.Name == column.Key }); i >= 0 && !t.latest.FromValue {
		key = added[i].Type.Fields
	}
	last := p.nodes[len(p.nodes)-1]
	for n, f := range result.Fields {
		source := f.Name
		for _, program := range slices.Backward(programs) {
			source = program.Source(source)
		}
		isKey := func(k column.Field) bool { return strings.EqualFold(k.Name, f.Name) && k.Name != column.Extra }
		switch {
		case slices.ContainsFunc(added, func(a column.Field) bool { return a.Name == f.Name }):
			continue
		case slices.ContainsFunc(key, isKey) && !strings.EqualFold(source, f.Name):
			return l, &TableError{last.Name, last.query.FromError(fmt.Sprintf(
				"keep: latest fills the column %s from the record's key, so the query cannot compute it; give it another name", f.Name))}
		}
		fields, l.results, l.sources = append(fields, f), append(l.results, n), append(l.sources, source)
	}
	added = slices.DeleteFunc(added, func(f column.Field) bool { return f.Name == column.Before })
	if names := deletesBy(*t.latest); len(names) > 0 {
		located, computed := locateKey(names, fields, l.sources, stream)
		if computed != "" {
			return l, &TableError{last.Name, last.query.FromError(unknownKey(computed))}
		}
		if l.key = &located; len(fields) > 0 {
			added = append(added, beforeField(fields))
		}
	}
	l.sweep = p.sweepEffect(stream)
	if l.sweep != nil {
		added = append(added, effectField)
	}
	l.values, l.shape = t.graph.shapeOf(fields, result.Version), t.graph.shapeOf(slices.Concat(fields, added), result.Version)
	w.layouts[programKey{p.hash, stream}] = l
	return l, nil
}

// changes is derived.into for a tap that keeps the latest rows. A record that a query has filtered out
// becomes a delete. One that has failed gets a column.Refusal, and the values that later updates may leave
// unchanged.
func (w *Worker) changes(p *plan, s Slice, r derived) (Slice, error) {
	in := s.Rows.Values
	l, err := w.layOut(p, in.Shape())
	if err != nil {
		return s, err
	}
	s.Misfits, s.Misreads = r.misfits(s)
	rows := *s.Rows
	o := r.outcomes(&rows, w.tap.latest.Rereads && addedColumn(in, column.Unchanged) != nil)
	l.refuseSweeps(rows.Records, o)
	rows.Values = l.fill(in, r.Values, o).Extend(l.shape, l.describe(in, o)...)
	var keyless []int // no row can exist for these
	before := addedColumn(rows.Values, column.Before)
	for i := range o {
		if o[i].filtered && (l.key == nil && rows.Records[i].Key == nil || l.key != nil && (before == nil || before.Value(i).Null())) {
			keyless = append(keyless, i)
		}
	}
	s.Rows, s.Passed = rows.Without(keyless), len(keyless)
	return s, nil
}

// outcome is what the queries have made of a record.
type outcome struct {
	result   int32 // its row, or -1
	deleted  bool
	filtered bool
	supplies bool // it is filtered, and the sink gets its values; see sinks.FilteredOut
	refusal  string
}

// outcomes returns those of the decoded rows, and gives these a copy of their records in which the filtered
// ones are tombstones.
func (r derived) outcomes(decoded *sinks.Batch, rereads bool) []outcome {
	out := slices.Repeat([]outcome{{result: -1}}, len(decoded.Records))
	for row, i := range r.Origin {
		out[i].result = int32(row)
	}
	for _, f := range r.failures {
		out[f.Record].refusal = sinks.ReasonQuality + ": table " + f.table + ", " + f.String()
	}
	operation, refusal := addedColumn(decoded.Values, column.Operation), addedColumn(decoded.Values, column.Refusal)
	decoded.Records = slices.Clone(decoded.Records)
	for i := range out {
		o, rec := &out[i], &decoded.Records[i]
		if text := textAt(refusal, i); text != "" {
			o.refusal = text
		}
		if o.filtered = o.result < 0 && o.refusal == "" && rec.Value != nil && textAt(operation, i) != "t"; o.filtered {
			rec.Value = nil
		}
		o.deleted, o.supplies = rec.Value == nil, o.filtered && rereads
	}
	return out
}

// fill returns a row of values for each outcome.
func (l changeLayout) fill(stream, result *column.Batch, outcomes []outcome) *column.Batch {
	out := column.NewBatch(l.values)
	for from, to := 0, 0; from < len(outcomes); from = to {
		var computed []int32
		for ; to < len(outcomes) && outcomes[to].result >= 0; to++ {
			computed = append(computed, outcomes[to].result)
		}
		if to = max(to, from+1); outcomes[from].deleted && !outcomes[from].supplies {
			out.AppendNull()
			continue
		}
		for n, source := range l.sources {
			switch at := stream.Shape().Index(source); {
			case computed != nil:
				out.Column(n).Take(result.Column(l.results[n]), computed)
			case at >= 0 && source != column.Extra: // a query may remove members of _extra
				out.Column(n).Take(stream.Column(at), []int32{int32(from)})
			default:
				out.Column(n).AppendNull()
			}
		}
		if outcomes[from].deleted {
			_ = out.EndNullRow() // the stream's batch has had room for these values
		} else {
			out.EndRows(to - from)
		}
	}
	return out
}

// describe returns the columns that follow the values.
func (l changeLayout) describe(stream *column.Batch, outcomes []outcome) (added []*column.Column) {
	columns := columnsByField(stream.Root())
	for _, f := range l.shape.Fields[len(l.values.Fields):] {
		from := addedColumn(stream, f.Name)
		if f.Name == column.Key {
			added = append(added, from)
			continue
		}
		if f.Name == column.Before {
			added = append(added, l.key.before(f.Type, stream, outcomes))
			continue
		}
		if f.Name == tablecopy.EffectColumn {
			added = append(added, l.effectColumn(len(outcomes)))
			continue
		}
		to := column.New(f.Type)
		for i, o := range outcomes {
			switch {
			case f.Name == column.Unchanged && (!o.deleted || o.supplies):
				appendList(to, l.unchanged(unchangedFields(from, i), columns))
			case f.Name == column.Refusal && o.refusal != "":
				to.AppendBytes([]byte(o.refusal))
			case f.Name == column.Refusal && o.supplies:
				to.AppendBytes([]byte(sinks.FilteredOut))
			case f.Name == column.Operation && o.filtered:
				to.AppendBytes([]byte("d"))
			case f.Name == column.Operation, f.Name == tablecopy.BoundColumn:
				to.Take(from, []int32{int32(i)})
			default:
				to.AppendNull()
			}
		}
		added = append(added, to)
	}
	return added
}

// unchanged returns the names that the unchanged fields of a record have in its row.
func (l changeLayout) unchanged(fields []string, columns map[string]string) (names []string) {
	for _, field := range fields {
		name, hasColumn := columns[field]
		for n, source := range l.sources {
			if source != "" && (source == name || !hasColumn && source == field) {
				names = append(names, l.values.Fields[n].Name)
			}
		}
		taken := slices.ContainsFunc(l.values.Fields, func(f column.Field) bool { return strings.EqualFold(f.Name, field) })
		if !hasColumn && !taken && slices.Contains(l.sources, column.Extra) {
			names = append(names, field)
		}
	}
	return names
}

func appendList(to *column.Column, texts []string) {
	if len(texts) == 0 {
		to.AppendNull()
		return
	}
	for _, text := range texts {
		to.Child(0).AppendBytes([]byte(text))
	}
	to.End()
}
