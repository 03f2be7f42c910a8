package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sinks"
)

// This file rewrites the files that begin before raw. Their older rows are converted from the stored values.

// rewritesOld reports whether an edit replaces a file that begins before raw.
func (j *Job) rewritesOld(p record.Partition, file, raw record.Span) bool {
	if j.Shape == nil || j.OnlyRepairs || file.To > raw.To || ability.Of(j.Sink).Repairer == nil {
		return false
	}
	return file.Overlaps(raw) || j.Converts || len(j.Goal.Former)+len(j.Goal.Cleared) > 0 || j.Goal.Mask.Selects(p, file)
}

// errUnconvertible means that the rows of an old file cannot be read or identified.
var errUnconvertible = errors.New("its rows are older than raw, and cannot be converted")

// addOldRows adds the stored rows of a span to a load.
func (f *fileLoad) addOldRows(ctx context.Context, l *load, old record.Span, add func(slice) error) (err error) {
	file, exists := l.Writer.(replacer)
	if !exists {
		return fmt.Errorf("%w: it was deleted meanwhile", errUnconvertible)
	}
	if err := f.awaitTurn(ctx); err != nil { // so that one row group is decoded at a time
		return err
	}
	if f.shape == nil {
		f.shape, err = f.Shape(ctx, f.p)
		if err != nil {
			return err
		}
	}
	rows := recast.New(f.shape, &f.Goal)
	masker := recast.NewMasker(f.Goal.Mask)
	span := record.Span{From: old.From, To: old.From} // of the collected rows
	flush := func(to int64) error {
		span.To = to
		err := rows.Flush(f.p, span, func(b *sinks.Batch) error {
			if !ability.OmitsIDs(f.Sink) && slices.Contains(b.IDs, record.ID{}) {
				return fmt.Errorf("%w: they have no record ids", errUnconvertible)
			}
			return add(slice{Slice: tables.Slice{Rows: b}})
		})
		span.From = to
		f.Progress(f.before+to-old.From, f.total)
		return cmp.Or(err, f.lease.Keep(ctx))
	}
	for row, err := range file.ReplacedRows(ctx, record.NewSpanSet(old).Difference(f.erased).Difference(f.rewritten)) {
		if err != nil && sinks.KindOf(err) == sinks.Blocked {
			return fmt.Errorf("%w: %v", errUnconvertible, err)
		}
		if err == nil && rows.Full() && row.Offset >= span.To { // the rows of a record stay together
			err = flush(row.Offset)
		}
		if err == nil && !file.IsMasked(row.Layout.File) {
			row, err = masker.Apply(ctx, f.p, row)
		}
		if err == nil {
			err = rows.Add(row)
		}
		if errors.Is(err, recast.ErrNoExtra) {
			f.shape = recast.WithExtra(f.shape)
			return errNewColumns
		} else if err != nil {
			return err
		}
		span.To = row.Offset + 1
	}
	return flush(old.To)
}

// conform gives rows from raw the shape of the file's older rows. If that lacks one of their columns, conform adds
// it and returns errNewColumns.
func (f *fileLoad) conform(rows *sinks.Batch) (*sinks.Batch, error) {
	out := *rows
	out.Values = column.NewBatch(f.shape)
	if len(rows.Records) == 0 {
		return &out, nil
	}
	own := rows.Values.Shape()
	both := &column.Shape{Version: own.Version, Fields: slices.Clone(f.shape.Fields)}
	for _, field := range own.Fields {
		i := both.Index(field.Name)
		if i < 0 {
			both = recast.With(both, field)
		} else {
			both.Fields[i].Type = field.Type
		}
	}
	if !reflect.DeepEqual(both.Fields, f.shape.Fields) {
		f.shape = both
		return nil, errNewColumns
	}
	all := make([]int32, len(rows.Records))
	for i := range all {
		all[i] = int32(i)
	}
	for i, field := range both.Fields {
		from := own.Index(field.Name)
		if from >= 0 {
			out.Values.Column(i).Take(rows.Values.Column(from), all)
			continue
		}
		for range all {
			out.Values.Column(i).AppendNull()
		}
	}
	out.Values.EndRowsLike(rows.Values, all)
	return &out, nil
}
