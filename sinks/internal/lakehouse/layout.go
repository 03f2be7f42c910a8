package lakehouse

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/convert"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// Layout is the definition that a replacement starts with.
type Layout struct {
	// Schema keeps the ids of the columns that stay. New ones have ids above Reserved.
	Schema *iceberg.Schema
	// Reserved is the highest id that other writers can give to a column while the replacement is staged.
	Reserved    int
	Key         string // the upsert.Key; empty if the first rows choose it
	Repartition bool
	Partial     bool // the fields of the records are not known yet
	// Renamed has the new name of each top-level column whose values move to a column with another name.
	Renamed map[string]string

	keyColumns  []string              // of the table as it is
	required    []string              // changes that need a replacement
	optional    []string              // changes that rows can do without
	managed     map[int]bool          // the table's columns whose values come from raw, or are removed on purpose
	unfit       error                 // why rows do not fit the table even so; Schema is then nil
	converted   []iceberg.NestedField // the columns that get another type, or are cleared
	carries     bool                  // rows keep their form and key, so they can be written again from their stored values
	concernsAll bool                  // the change needs all rows to be written again
}

// reservedIDs is the number of columns that can be added to a table during its replacement.
const reservedIDs = 1000

// planLayout compares the table with the one that a fresh load would create. Columns that the user has created stay.
func (r *repair) planLayout(ctx context.Context) (l Layout, err error) {
	have, encoder := r.survey.Columns, r.shared.Encoder
	l = Layout{Reserved: have.LastID() + reservedIDs, Key: r.survey.Key, managed: map[int]bool{}}
	l.required = encoder.Conflicts(have, r.survey.Written || len(r.survey.Rows.Files) > 0 && encoder.Latest)
	key, err := upsert.ParseKey(l.Key)
	if err != nil {
		return l, err
	}
	rekeyed := encoder.Latest && l.Key != "" && (r.goal.Rekeys(r.partitions) || upsert.CheckKey(keyOptions(r.table), key) != nil)
	if rekeyed {
		l.required = append(l.required, "its rows have another key")
	}
	if r.goal.Migration != nil {
		l.required = append(l.required, "its source has changed")
	}
	if rekeyed || !encoder.Latest {
		l.Key = ""
	}
	l.keyColumns = key.Columns
	sameForm := len(l.required) == 0
	shapes := r.shapes(&l)
	fresh, unfit := r.extend(have.WithColumns(nil, l.Reserved), shapes)
	if unfit != nil {
		fresh = have
	}
	removes := len(l.required) > 0 || (r.goal.Whole || len(r.goal.Obsolete) > 0) && len(r.survey.Others) == 0
	var kept []iceberg.NestedField
	for _, c := range have.Schema().Fields() {
		stays, err := r.planColumn(ctx, &l, c, shapes, fresh, removes)
		if err != nil {
			return l, err
		}
		if stays && l.Key == "" && l.ofKey(c) && !have.Predates(c) && slices.Contains(have.Schema().IdentifierFieldIDs, c.ID) {
			c.Required = false // as it was before it identified the rows
		}
		if stays {
			kept = append(kept, c)
		}
	}
	users := slices.ContainsFunc(kept, func(c iceberg.NestedField) bool { return have.Predates(c) && !metacol.Own(c.Name) })
	l.Repartition = r.survey.Repartitions && encoder.Alters && (r.goal.Whole || !users)
	if l.Repartition && r.goal.Whole && !r.survey.MixesPartitions {
		l.required = append(l.required, repartitioned)
	} else if l.Repartition {
		l.optional = append(l.optional, repartitioned)
	}
	sameKey := !slices.ContainsFunc(l.converted, l.ofKey) && !slices.Contains(r.goal.Retyped, column.Key)
	l.carries = sameForm && sameKey
	l.concernsAll = len(l.converted)+len(l.required)+len(r.goal.Filled)+len(r.goal.Cleared) > 0 || r.goal.Mask != nil
	target, unfit := r.extend(have.WithColumns(kept, l.Reserved), shapes)
	if unfit == nil {
		unfit = r.checkMigrated(target)
	}
	switch {
	case l.Key != "" && slices.Contains(key.Columns, keyed.RecordKey) && slices.Contains(r.goal.Cleared, keyed.RecordKey):
		l.unfit = tablesink.Blocked("metadata: %s omits the column %s, which is its key; set metadata: source, or give the table another key",
			encoder.Metadata.Metadata, keyed.RecordKey)
	case unfit != nil:
		l.unfit = unfit
	case len(kept) == have.Schema().NumFields() && (users || !r.goal.Whole):
		l.Schema = target.Schema()
	case users:
		l.Schema = orderedLike(target.Schema(), have.Schema())
	default:
		l.Schema = orderedLike(target.Schema(), fresh.Schema())
	}
	l.keepNamesAndComments(have)
	l.findRenamed(have, r.goal.Migration)
	return l, nil
}

// findRenamed sets l.Renamed. m may be nil.
func (l *Layout) findRenamed(have *mapping.Table, m *ability.Migration) {
	if l.Schema == nil {
		return
	}
	l.Renamed = map[string]string{}
	for _, c := range l.Schema.Fields() {
		field := mapping.FieldOf(c)
		old, exists := have.Column(field)
		_, stays := l.Schema.FindFieldByID(old.ID)
		if exists && !stays && old.Name != c.Name { // see keepNamesAndComments
			l.Renamed[old.Name] = c.Name
		}
		if m == nil || m.Table.Column(field) == nil {
			continue
		}
		for _, former := range m.Table.Column(field).Former {
			if old, exists := have.Column(former); exists && old.Name != c.Name {
				l.Renamed[old.Name] = c.Name
			}
		}
	}
}

// keepNamesAndComments gives the columns with new types what the owner has given those that they replace. Iceberg
// needs the comment of a new column to name its field, so a renamed column with a comment gets its first name back.
func (l *Layout) keepNamesAndComments(have *mapping.Table) {
	if l.Schema == nil {
		return
	}
	columns := slices.Clone(l.Schema.Fields())
	for i, c := range columns {
		mark := mapping.Mark(mapping.FieldOf(c))
		old, exists := have.Column(mapping.FieldOf(c))
		switch {
		case !exists || !slices.ContainsFunc(l.converted, func(c iceberg.NestedField) bool { return c.ID == old.ID }):
		case old.Name != c.Name && cmp.Or(old.Doc, mark) == mark:
			columns[i].Name = old.Name
			columns[i].Doc = mark
		case old.Name != c.Name:
			l.optional = append(l.optional, "column "+old.Name+" is named "+c.Name+" again")
			fallthrough
		default:
			columns[i].Doc = cmp.Or(c.Doc, old.Doc)
		}
	}
	l.Schema = iceberg.NewSchemaWithIdentifiers(l.Schema.ID, l.Schema.IdentifierFieldIDs, columns...)
}

const repartitioned = "its partitioning differs from partition_by"

// shapes returns those of the table's rows, by topic. It sets l.Partial.
func (r *repair) shapes(l *Layout) (shapes []*column.Shape) {
	seen := map[string]bool{}
	for _, p := range r.partitions {
		if seen[p.Topic] || !r.shared.Encoder.Typed {
			continue
		}
		seen[p.Topic] = true
		shape := r.goal.Columns[p.Topic]
		if shape == nil || !slices.ContainsFunc(shape.Fields, func(f column.Field) bool { return !metacol.Own(f.Name) }) {
			l.Partial = true
			continue
		}
		if r.shared.Keeper != nil {
			shape = withState(shape)
		}
		shapes = append(shapes, shape)
	}
	return shapes
}

// envelope has the columns that decoding adds, and that the shapes of a goal lack.
var envelope = []string{column.Key, column.Operation, column.Unchanged, column.Before, column.RecordType}

// ofKey reports whether a column is part of the key that the table has now.
func (l *Layout) ofKey(c iceberg.NestedField) bool {
	return slices.ContainsFunc(l.keyColumns, func(key string) bool { return strings.EqualFold(key, mapping.FieldOf(c)) })
}

// planColumn reports whether a column stays as it is, and otherwise adds the change to l.
func (r *repair) planColumn(ctx context.Context, l *Layout, c iceberg.NestedField, shapes []*column.Shape, fresh *mapping.Table, removes bool) (stays bool, _ error) {
	have, alters := r.survey.Columns, r.shared.Encoder.Alters
	fields := fieldsFor(have, c, shapes)
	name := mapping.FieldOf(c)
	ofKey := l.ofKey(c)
	implied := ofKey || metacol.Own(name) || slices.Contains(envelope, name) // the first rows add it again if they have it
	l.managed[c.ID] = len(fields) > 0 || implied || have.GeneratorOf(c) != nil
	cleared := slices.Contains(r.goal.Cleared, name)
	if cleared {
		l.managed[c.ID] = true
		l.converted = append(l.converted, c)
	}
	switch {
	case !alters || have.Predates(c) && !metacol.Own(c.Name):
		return true, nil
	case len(fields) > 0:
		stays = r.planType(l, c, fields)
		former := r.goal.Former[name]
		reread := former.Kind != 0 && c.Type.Equals(iceberg.PrimitiveTypes.String) // as from text to uuid
		if !stays || reread || recast.Requotes(former, fields[0].Type) {
			l.converted = append(l.converted, c)
		}
		return stays, nil
	case r.older != nil && !cleared: // the carried rows may have values in it
		return true, nil
	case !removes || fresh.Has(name) || ofKey && l.Key != "" || l.Partial && !tablesink.ShowsForm(c.Name):
		return true, nil
	}
	removable, err := r.survey.Removable(ctx, c, isObsolete(r.goal.Migration, have, c))
	if removable && !implied {
		l.managed[c.ID], l.optional = true, append(l.optional, "column "+c.Name+" is removed")
	}
	return !removable, err
}

// field is a top-level field with its shape.
type field struct {
	column.Field
	of *column.Shape
}

// fieldsFor returns the fields that a column stores.
func fieldsFor(have *mapping.Table, c iceberg.NestedField, shapes []*column.Shape) (fields []field) {
	for _, shape := range shapes {
		for _, f := range shape.Fields {
			if have.Match([]iceberg.NestedField{c}, []string{f.Name})[0] < 0 {
				continue
			}
			if best, _ := have.Column(f.Name); best.ID == c.ID {
				fields = append(fields, field{f, shape})
			}
		}
	}
	return fields
}

// planType reports whether a column keeps its type. Of several topics, the first one decides, unless another has it.
func (r *repair) planType(l *Layout, c iceberg.NestedField, fields []field) bool {
	have := r.survey.Columns
	var want iceberg.Type
	for _, f := range slices.Backward(fields) {
		fresh, err := r.shared.columnFor(have.WithColumns(nil, l.Reserved), f.Field)
		if err != nil || mapping.Extends(fresh.Type, c.Type) {
			return true
		}
		want = fresh.Type
	}
	f := fields[0]
	converted := convert.New(f.of, have, true).Shape()
	_, unfit := r.shared.columnFor(have, converted.Fields[converted.Index(f.Name)])
	if unfit == nil && !slices.Contains(r.goal.Retyped, f.Name) {
		return true
	}
	text := fmt.Sprintf("column %s changes from %s to %s", c.Name, mapping.Describe(c.Type), mapping.Describe(want))
	widened, err := r.shared.columnFor(have, f.Field)
	if err != nil {
		l.required = append(l.required, text)
		return false
	}
	l.optional = append(l.optional, text)
	return mapping.Extends(want, widened.Type)
}

// columnFor returns the column that a table would have after it was given a field, without a conversion.
func (s *Shared) columnFor(columns *mapping.Table, f column.Field) (c iceberg.NestedField, _ error) {
	l, err := s.Encoder.Layout(columns, &column.Shape{Fields: []column.Field{f}})
	if err != nil {
		return c, err
	}
	fit, err := columns.Fit(l.Schema())
	c, _ = columns.ColumnIn(fit.Table, f.Name)
	return c, err
}

// extend returns the columns that a table has after loads of these shapes.
func (r *repair) extend(columns *mapping.Table, shapes []*column.Shape) (*mapping.Table, error) {
	encoder := r.shared.Encoder
	for i, shape := range slices.Concat([]*column.Shape{encoder.EmptyShape()}, shapes) {
		if i > 0 {
			shape = convert.New(shape, columns, encoder.Alters).ShapeKeeping(r.survey.Columns)
		}
		l, err := encoder.Layout(columns, shape)
		if err != nil {
			return nil, err
		}
		fit, err := encoder.Fit(columns, false, l, i == 0 || encoder.Latest) // whose shapes lack the fields of the key
		if err != nil {
			return nil, err
		}
		columns = columns.WithColumns(fit.Table.Fields(), max(columns.LastID(), fit.Table.HighestFieldID()))
	}
	return columns, nil
}

// orderedLike sorts the columns of s like those with the same names in model. Any other stays after its predecessor.
func orderedLike(s, model *iceberg.Schema) *iceberg.Schema {
	rank := map[string]int{}
	for i, c := range model.Fields() {
		rank[c.Name] = i + 1
	}
	last := 0
	for _, c := range s.Fields() {
		last = cmp.Or(rank[c.Name], last)
		rank[c.Name] = last
	}
	columns := slices.SortedStableFunc(slices.Values(s.Fields()), func(a, b iceberg.NestedField) int { return cmp.Compare(rank[a.Name], rank[b.Name]) })
	return iceberg.NewSchemaWithIdentifiers(s.ID, s.IdentifierFieldIDs, columns...)
}
