package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/infer"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sources"
)

// converterFor returns what gives a sink's stored values the new type of a field.
func (s *Reader) converterFor(f column.Field) (ability.ValueConverter, error) {
	shape := &column.Shape{Fields: []column.Field{f, {Name: column.Extra, Type: column.Type{Kind: column.JSON}}}}
	program, err := s.formatOf(f).Compile(codec.Schema{}, shape)
	if err != nil {
		return nil, err
	}
	name := column.AppendQuoted(nil, []byte(f.Name))
	row := column.NewBatch(shape)
	return func(value []byte) (column.Value, bool) {
		row.Truncate(0)
		if err := program.Append(row, fmt.Appendf(nil, "{%s:%s}", name, value)); err != nil {
			return column.Value{}, false
		}
		misfit := row.Column(1).Value(0)
		return row.Column(0).Value(0), misfit.Null()
	}, nil
}

// formatOf declares one field, with the stream's options for it. A field that a query has given another type has none.
func (s *Reader) formatOf(f column.Field) json.Format {
	format := json.Format{Columns: []column.Field{f}, Others: json.Extra}
	values := s.Config.Decode.Values(s.Bucket, s.Config.Name)
	if !slices.ContainsFunc(values.Columns, func(c column.Field) bool { return c.Name == f.Name && c.Type.Kind == f.Type.Kind }) {
		return format
	}
	format.Conversions = values.Conversions
	format.Lenient = values.Lenient
	if _, files := s.Config.Source.(sources.Declarable); files && !values.Conversions[f.Name].CodesAreNumbers {
		format.Codes = map[string]func([]byte) bool{f.Name: infer.Spelling{}.Codes(f.Name)}
	}
	return format
}

// shapeOfRows is the value of rebuild.Job.Shape.
func (r *rebuilder) shapeOfRows(ctx context.Context, p record.Partition) (*column.Shape, error) {
	shape, _, err := r.Config.Decode.Known(ctx, r.Bucket, r.Config.Name, p, false)
	if err != nil || !r.job.Table.Derives() {
		return shape, err
	}
	return r.job.Table.Shape(ctx, shape)
}

// derivedShape returns the columns of the sink's query, without those that decoding adds. The query may read them.
func (r *rebuilder) derivedShape(ctx context.Context, p record.Partition, stored *column.Shape) (*column.Shape, error) {
	shape, err := r.job.Table.Shape(ctx, stored)
	if !errors.As(err, new(*tables.TableError)) {
		return shape, err
	}
	all, _, err := r.Config.Decode.Known(ctx, r.Bucket, r.Config.Name, p, false)
	if err != nil {
		return nil, err
	}
	added := column.Shape{Fields: slices.DeleteFunc(all.Fields, func(f column.Field) bool { return f.ID < column.FirstAddedID })}
	shape, err = r.job.Table.Shape(ctx, &column.Shape{Version: all.Version, Fields: slices.Concat(stored.Fields, added.Fields)})
	if err != nil {
		return nil, err
	}
	own := slices.DeleteFunc(slices.Clone(shape.Fields), func(f column.Field) bool { return added.Index(f.Name) >= 0 })
	return &column.Shape{Version: shape.Version, Fields: own}, nil
}
