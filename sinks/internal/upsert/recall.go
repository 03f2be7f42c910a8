package upsert

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// sought is a field of a record.
type sought struct {
	version keyed.Version
	field   string
}

// supply is what raw has for it.
type supply struct {
	from      *change // nil unless fate is present
	fate      fate
	unchanged bool // the record does not carry the field after all
}

// supply completes a value that was sought in raw. It returns false if its record has turned out not to carry it.
func (s *scope) supply(v *value) bool {
	if s.again && v.origin.fate == lost { // the cause may have been fixed
		v.origin.fate = present
	}
	if !v.pending() {
		return true
	}
	found := s.supplies[sought{v.origin.version, v.field}]
	v.from, v.origin.fate = found.from, found.fate
	return !found.unchanged
}

// recall reads values from raw, and adds temporary files with them to a plan.
type recall struct {
	*Changes
	load     *tablesink.Load
	supplies map[sought]supply
	fields   map[keyed.Version][]string // those sought of each record
	shapes   map[string]*column.Shape   // of the files, by their fields
}

// recall adds a supply for each of the values.
func (c *Changes) recall(ctx context.Context, t Table, values map[sought]bool, s *scope, p *Plan) error {
	r := recall{Changes: c, supplies: s.supplies, fields: map[keyed.Version][]string{}, shapes: map[string]*column.Shape{}}
	offsets := map[log][]record.Span{}
	for v := range values {
		r.supplies[v], r.fields[v.version] = supply{fate: lost}, append(r.fields[v.version], v.field)
		offsets[logOf(&v.version)] = append(offsets[logOf(&v.version)], offsetOf(&v.version))
	}
	if c.keeper.Reread == nil {
		return nil
	}
	// Its own Encoder keeps these shapes out of the sink's caches.
	table := unchecked{c.table, c.table.Columns().Unchecked()}
	r.load = tablesink.NewEncoder(c.keeper.encoder.Options).Begin(func(string) tablesink.Table { return table }, false)
	c.recalled = append(c.recalled, r.load)
	gone := map[log]record.SpanSet{}
	for _, partition := range slices.Compact(slices.SortedFunc(slices.Values(t.Partitions), record.Partition.Compare)) {
		spans := offsets[logFor(partition)]
		if len(spans) == 0 {
			continue
		}
		slices.SortFunc(spans, func(a, b record.Span) int { return int(a.From - b.From) })
		var err error
		if gone[logFor(partition)], err = c.keeper.Reread(ctx, partition, record.NewSpanSet(spans...), r.add); err != nil {
			return fmt.Errorf("read unchanged values of %v from raw: %w", partition, err)
		}
	}
	for v := range values {
		if gone[logOf(&v.version)].Overlaps(offsetOf(&v.version)) {
			r.supplies[v] = supply{fate: erased}
		}
	}
	_, err := r.load.CommitWith(ctx, func(context.Context, []sinks.Reject) error { return nil }, func(ctx context.Context, part *tablesink.Part) error {
		return r.addFiles(ctx, t, part, p)
	})
	return err
}

// unchecked is a table that takes single values of rows, which its constraints would reject.
type unchecked struct {
	tablesink.Table
	columns *mapping.Table
}

func (t unchecked) Columns() *mapping.Table { return t.columns }

// add encodes the sought fields of a batch. It leaves out the others, for which the table may have rejected a record.
func (r *recall) add(b *sinks.Batch) error {
	if len(b.Records) == 0 {
		return nil
	}
	in := b.Values.Shape()
	a := adder{form: &form{unchanged: keyed.EnvelopeField(in, column.Unchanged)}, batch: b, partition: keyed.VersionOf(b.Partition)}
	fields, taken, state := valueFields(in), map[int]bool{}, stateColumns()
	for i := range b.Records {
		version := a.partition.With(&b.Records[i])
		r.fields[version] = slices.DeleteFunc(r.fields[version], func(field string) bool {
			if slices.Contains(a.unchanged(i), field) {
				r.supplies[sought{version, field}] = supply{unchanged: true}
				return true
			}
			holders := holdersOf(b.Values, fields, i, field)
			for _, at := range holders {
				taken[at] = true
			}
			return len(holders) == 0 // null is never left unchanged, so the value was not decoded
		})
		state[0].AppendBytes(version[len(version)-len(keyed.KeyHash{}):]) // any hash will do
		state[1].AppendBytes(version[:])
		state[2].AppendNull()
	}
	var columns []*column.Column
	shape := &column.Shape{Version: in.Version}
	for _, at := range slices.Sorted(maps.Keys(taken)) {
		shape.Fields, columns = append(shape.Fields, in.Fields[at]), append(columns, b.Values.Column(at))
	}
	shape.Fields = append(shape.Fields, tablesink.StateFields()...)
	id := fmt.Sprintf("%p %v", in, slices.Sorted(maps.Keys(taken)))
	if r.shapes[id] == nil {
		r.shapes[id] = shape
	}
	rows, root := *b, column.NewBatch(&column.Shape{})
	root.EndRows(len(b.Records))
	rows.Values = root.Extend(r.shapes[id], append(columns, state...)...)
	return r.load.Add(&rows)
}

// holdersOf returns the columns in which row i has a value for a field: its own, column.Extra, or both.
func holdersOf(values *column.Batch, fields []column.Field, i int, field string) (holders []int) {
	if at := keyed.FieldFor(fields, field); at != keyed.NoField && !values.Column(at).Value(i).Null() {
		holders = append(holders, at)
	}
	if at := values.Shape().Index(column.Extra); at >= 0 {
		for name := range json.Members(values.Column(at).Value(i).Bytes()) {
			if string(name) == field {
				return append(holders, at)
			}
		}
	}
	return holders
}

// addFiles notes the places of the values. Those that the table's columns cannot hold stay lost.
func (r *recall) addFiles(ctx context.Context, t Table, part *tablesink.Part, p *Plan) error {
	for _, f := range part.Files {
		fit, err := t.Rows.Columns.Fit(f.Layout.Schema())
		if err != nil || len(fit.Changes) > 0 {
			continue
		}
		_, file, err := part.Label(ctx, f, fit)
		if err != nil {
			return err
		}
		at := change{file: int32(len(p.files))}
		p.files = append(p.files, file)
		err = readStates(file, t.Rows.Columns, func(row *state) {
			for _, field := range r.fields[row.version] {
				r.supplies[sought{row.version, field}] = supply{from: new(at)}
			}
			at.position++
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// discardRecalled deletes the temporary files of the last plan.
func (c *Changes) discardRecalled() {
	for _, l := range c.recalled {
		l.Discard()
	}
	c.recalled = nil
}
