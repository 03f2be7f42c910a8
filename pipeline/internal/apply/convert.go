package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/infer"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sources"
)

// converterFor returns what gives a sink's stored values the new type of a field.
func (r *rebuilder) converterFor(f column.Field) (ability.ValueConverter, error) {
	f.Name = cmp.Or(r.sourceOf(r.requestedTap(r.job.Table), f.Name), f.Name) // the stream has its options under that name
	return r.declaredConverter(f)
}

// declaredConverter is converterFor for a field of the stream.
func (s *Reader) declaredConverter(f column.Field) (ability.ValueConverter, error) {
	shape := &column.Shape{Fields: []column.Field{f, {Name: column.Extra, Type: column.Type{Kind: column.JSON}}}}
	program, err := s.formatOf(f).Compile(codec.Schema{}, shape)
	if err != nil {
		return nil, err
	}
	name := column.AppendQuoted(nil, []byte(f.Name))
	row := column.NewBatch(shape)
	ofConnector := s.Config.Decode.Value.Unwrap != ""
	return func(value []byte) (column.Value, bool) {
		if ofConnector {
			value = asInSchema(value, f.Type.Kind)
		}
		row.Truncate(0)
		if err := program.Append(row, fmt.Appendf(nil, "{%s:%s}", name, value)); err != nil {
			return column.Value{}, false
		}
		misfit := row.Column(1).Value(0)
		return row.Column(0).Value(0), misfit.Null()
	}, nil
}

var (
	booleanDigits = map[string][]byte{"false": {'0'}, "true": {'1'}}
	timeInUTC     = regexp.MustCompile(`^("[-\d]+T[:.\d]+)(?:Z|\+00:00)"$`)
)

// asInSchema respells a stored value that a column of another kind takes from a connector's schema, but not from plain JSON.
func asInSchema(value []byte, to column.Kind) []byte {
	switch digit := booleanDigits[string(value)]; {
	case digit != nil && to >= column.Int32 && to <= column.Decimal:
		return digit
	case to == column.LocalTimestamp:
		return timeInUTC.ReplaceAll(value, []byte(`$1"`))
	}
	return value
}

// sourceOf is tables.Tap.Source, with the spelling of the column's declaration.
func (r *rebuilder) sourceOf(tap *tables.Tap, name string) string {
	source := tap.Source(name)
	declared := column.Shape{Fields: r.Config.Decode.Values(r.Bucket, r.Config.Name).Columns}
	if !tap.Derives() || declared.Index(source) >= 0 {
		return source
	}
	for _, f := range declared.Fields {
		if strings.ToLower(f.Name) == source {
			return f.Name
		}
	}
	return source
}

// noteFormerTypes adds the copies of retyped columns in the shape of a topic to the job's goal.
func (r *rebuilder) noteFormerTypes(topic string, shape *column.Shape) {
	for _, f := range shape.Fields {
		source := r.sourceOf(r.job.Table.In(topic), f.Name)
		if r.opt.Former[f.Name] == "" && slices.Contains(r.opt.Retyped, source) {
			r.job.Goal.Former[f.Name] = typeNamed(r.opt.Former[source])
		}
	}
}

// columnsWithFilled is topicColumns with the newly declared columns. With some sources, only a decoder stores those.
func (r *rebuilder) columnsWithFilled(ctx context.Context, p record.Partition) (*column.Shape, error) {
	stored, err := r.topicColumns(ctx, p)
	if err != nil || len(r.opt.Filled) == 0 || len(stored.Fields) == 0 {
		return stored, err
	}
	known, _, err := r.Config.Decode.Known(ctx, r.Bucket, r.Config.Name, p, false)
	if err != nil {
		return nil, err
	}
	for _, f := range known.Fields {
		if slices.Contains(r.opt.Filled, f.Name) && stored.Index(f.Name) < 0 {
			stored = recast.With(stored, f)
		}
	}
	return stored, nil
}

// noteFilled adds the newly declared columns to the job's goal. The job no longer converts if the sink's rows have one of
// them under another name, or lack the column _extra.
func (r *rebuilder) noteFilled() {
	j := r.job
	var filled []string
	for topic, shape := range j.Goal.Columns {
		for _, f := range shape.Fields {
			if source := r.sourceOf(j.Table.In(topic), f.Name); slices.Contains(r.opt.Filled, source) {
				j.Converts = j.Converts && source == f.Name && shape.Index(column.Extra) >= 0
				filled = append(filled, f.Name)
			}
		}
	}
	if !j.Converts {
		return
	}
	slices.Sort(filled)
	j.Goal.Filled = slices.Compact(filled)
	for _, name := range j.Goal.Filled {
		if _, known := j.Goal.Former[name]; !known {
			j.Goal.Former[name] = column.Type{}
		}
	}
}

// noteUnknownTypes adds the columns to the job's goal that may have another type in rows older than raw. The trial of
// an edit misses those if it cannot run the former query.
func (r *rebuilder) noteUnknownTypes(ctx context.Context) error {
	unmasked, err := r.unmasked(ctx)
	if err != nil {
		return err
	}
	begun, err := r.job.WasConverting(ctx)
	if err != nil {
		return err
	}
	former := r.job.Goal.Former
	for _, name := range slices.Concat(unmasked, begun) {
		_, known := former[name]
		if !known {
			former[name] = column.Type{}
		}
	}
	return nil
}

// unmasked returns the columns that the former query has computed, and that the sink now takes from the stream.
func (r *rebuilder) unmasked(ctx context.Context) ([]string, error) {
	edited := r.formerTable || r.replans() && r.otherQuery
	if !edited {
		return nil, nil
	}
	var copies []string
	for topic, shape := range r.job.Goal.Columns {
		if r.job.Table.ByTopic() && r.opt.Narrow && !slices.Contains(r.opt.Topics, topic) {
			continue
		}
		for _, f := range shape.Fields {
			if r.job.Table.In(topic).Source(f.Name) != "" {
				copies = append(copies, f.Name)
			}
		}
	}
	return tables.Computed(ctx, r.Bucket, r.Config.Name, r.sink.Name, r.job.Partitions, copies)
}

// typeNamed reverses schema.TypeName. Of a type that cannot be declared, it returns only the kind.
func typeNamed(name string) column.Type {
	t, err := schema.ParseType(name)
	if err == nil {
		return t
	}
	numeric := column.Type{Kind: column.Text, Numeric: true}
	if name == numeric.String() {
		return numeric
	}
	kind, _, _ := strings.Cut(name, "<")
	return column.Type{Kind: column.ParseKind(kind)}
}

// formatOf declares one field, with the stream's options for it. A field that a query has given another type has none,
// and keeps a text such as 007 in _extra.
func (s *Reader) formatOf(f column.Field) json.Format {
	format := json.Format{Columns: []column.Field{f}, Others: json.Extra}
	codes := map[string]func([]byte) bool{f.Name: infer.Spelling{}.Codes(f.Name)}
	values := s.Config.Decode.Values(s.Bucket, s.Config.Name)
	format.Extended = values.ExtendedJSON
	if !slices.ContainsFunc(values.Columns, func(c column.Field) bool { return c.Name == f.Name && c.Type.Kind == f.Type.Kind }) {
		format.Codes = codes
		return format
	}
	format.Conversions = values.Conversions
	format.Lenient = values.Lenient
	if _, files := s.Config.Source.(sources.Declarable); files && !values.Conversions[f.Name].CodesAreNumbers {
		format.Codes = codes
	}
	return format
}

// shapeOfRows is the value of rebuild.Job.Shape.
func (r *rebuilder) shapeOfRows(ctx context.Context, p record.Partition) (*column.Shape, error) {
	shape, _, err := r.Config.Decode.Known(ctx, r.Bucket, r.Config.Name, p, false)
	if err != nil || !r.job.Table.Derives() {
		return shape, err
	}
	return r.job.Table.In(p.Topic).Shape(ctx, shape)
}

// derivedShape returns the columns of the sink's query, without those that decoding adds. The query may read them.
func (r *rebuilder) derivedShape(ctx context.Context, p record.Partition, stored *column.Shape) (*column.Shape, error) {
	tap := r.job.Table.In(p.Topic)
	shape, err := tap.Shape(ctx, stored)
	if !errors.As(err, new(*tables.TableError)) {
		return shape, err
	}
	all, _, err := r.Config.Decode.Known(ctx, r.Bucket, r.Config.Name, p, false)
	if err != nil {
		return nil, err
	}
	added := column.Shape{Fields: slices.DeleteFunc(all.Fields, func(f column.Field) bool { return f.ID < column.FirstAddedID })}
	shape, err = tap.Shape(ctx, &column.Shape{Version: all.Version, Fields: slices.Concat(stored.Fields, added.Fields)})
	if err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(slices.Clone(shape.Fields), func(f column.Field) bool { return added.Index(f.Name) >= 0 })
	return &column.Shape{Version: shape.Version, Fields: own}, nil
}
