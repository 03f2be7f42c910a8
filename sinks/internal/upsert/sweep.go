package upsert

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// sweep has the sweeps of one topic. A row that precedes one is written with its markers set, and keeps its version.
type sweep struct {
	tablecopy.Effect
	events keyed.Truncations
	loaded bool // the load has one of them, so stored rows may lack their markers
}

// sweeps has the sweep for each source partition of a load's topics, if there is one.
type sweeps map[log]*sweep

// sweeps returns those among the known events.
func (c *Changes) sweeps(t Table, known keyed.Truncates) sweeps {
	out := sweeps{}
	for topic, effect := range c.effects {
		name := keyed.SweepsOf(topic)
		s := &sweep{Effect: effect, events: known.Of(name), loaded: len(c.truncates.Of(name)) > 0}
		for _, p := range t.Partitions {
			if p.Topic == topic && len(s.events) > 0 {
				out[logFor(p)] = s
			}
		}
	}
	return out
}

// after returns the sweep that follows a record, or nil.
func (ss sweeps) after(v *keyed.Version) *sweep {
	if s := ss[logOf(v)]; s != nil && s.events.Removes(v) {
		return s
	}
	return nil
}

// marks returns the fields that must be true in the row of a record.
func (ss sweeps) marks(v *keyed.Version) []string {
	if s := ss.after(v); s != nil {
		return s.Marks
	}
	return nil
}

// sweptRows are rows of one stored file.
type sweptRows struct {
	file      int
	positions *roaring.Bitmap
	marks     []string
}

// sweepStored replaces the rows that precede a sweep of the load, unless they are marked or the plan hides them already.
func (p *Plan) sweepStored(ctx context.Context) error {
	done := map[*sweep]bool{}
	for _, id := range slices.SortedFunc(maps.Keys(p.sweeps), func(a, b log) int { return bytes.Compare(a[:], b[:]) }) { // for Signature
		s := p.sweeps[id]
		if done[s] || !s.loaded || len(s.Marks) == 0 {
			continue
		}
		done[s] = true
		for i := range p.table.Files {
			if err := p.sweepFile(ctx, i, s); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Plan) sweepFile(ctx context.Context, i int, s *sweep) error {
	f := &p.table.Files[i]
	hidden, err := f.hidden(ctx)
	if err != nil {
		return err
	}
	if planned := p.Hide[f.Location]; planned != nil {
		hidden = roaring.Or(hidden, planned)
	}
	earlier := roaring.New()
	err = p.table.each(ctx, i, func(position uint32) bool { return !hidden.Contains(position) }, func(row *stored) {
		if p.sweeps.after(&row.version) == s {
			earlier.Add(row.position)
		}
	})
	if err != nil || earlier.IsEmpty() {
		return err
	}
	var unmarked *roaring.Bitmap
	err = withinMemory(ctx, f.File, func() (err error) {
		unmarked, err = p.table.unmarked(ctx, f, s.Marks)
		return err
	})
	if err != nil || !earlier.Intersects(unmarked) {
		return err
	}
	earlier.And(unmarked)
	p.swept = append(p.swept, sweptRows{i, earlier, s.Marks})
	for position := range roaring.Values(earlier) {
		p.Hide.Add(f.Location, position)
	}
	return nil
}

// unmarked returns the rows of a file in which one of the fields is not true.
func (s Files) unmarked(ctx context.Context, f *File, fields []string) (*roaring.Bitmap, error) {
	content, err := s.Open(ctx, f.File)
	if err != nil {
		return nil, err
	}
	columns := content.MetaData().Schema
	out := roaring.New()
	for _, field := range fields {
		leaf := s.Columns.Leaf(columns, field)
		position := uint32(0)
		err := content.Groups(func(g *file.RowGroupReader) error {
			return datafile.Walk(g, leaf, func(_, _ int16, value []byte) {
				if value == nil || !bytes.Equal(value, markerValue(columns.Column(leaf).SchemaNode())) {
					out.Add(position)
				}
				position++
			})
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// sweptAtOnce bounds the patches in memory, because a sweep may mark all rows of a table.
const sweptAtOnce = 1 << 18

func (p *Plan) writeSwept(ctx context.Context, to tablesink.Target, emit tablesink.Emit) error {
	var patches []patch
	for _, rows := range p.swept {
		for position := range roaring.Values(rows.positions) {
			patches = append(patches, patch{base: p.placeOf(&stored{file: int32(rows.file), position: position}), marks: rows.marks})
			if len(patches) < sweptAtOnce {
				continue
			}
			if err := p.writePatches(ctx, patches, to, emit); err != nil {
				return err
			}
			patches = patches[:0]
		}
	}
	return p.writePatches(ctx, patches, to, emit)
}

// markerValue returns true as a boolean or a text column stores it.
func markerValue(column schema.Node) []byte {
	if leaf, ok := column.(*schema.PrimitiveNode); ok && leaf.PhysicalType() == parquet.Types.Boolean {
		return []byte{1}
	}
	return []byte("true")
}

// withMarkers returns a schema that has the columns which some patches mark. Their files may be older than these.
func (w *writer) withMarkers(s *schema.Schema, patches []patch) (*schema.Schema, error) {
	fields := map[string]bool{}
	for i := range patches {
		for _, field := range patches[i].marks {
			fields[field] = true
		}
	}
	var columns []iceberg.NestedField
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		c, ok := w.table.Columns.Column(field)
		if !ok || !c.Type.Equals(iceberg.PrimitiveTypes.Bool) && !c.Type.Equals(iceberg.PrimitiveTypes.String) {
			return nil, tablesink.Blocked("the rows that a repeated copy lacks cannot be marked as deleted; give the table a boolean column %s", field)
		}
		columns = append(columns, iceberg.NestedField{ID: c.ID, Name: c.Name, Type: c.Type, WriteDefault: "true"})
	}
	added, err := datafile.DefaultsFor(s, iceberg.NewSchema(0, columns...))
	if added == nil {
		return s, err
	}
	return added.Schema(), nil
}
