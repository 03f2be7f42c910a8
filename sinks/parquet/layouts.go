package parquet

import (
	"cmp"
	"context"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// typeSet selects the Parquet types of a sink. Its value is the format version in the footer. Zero
// means that no set has been selected.
type typeSet = parquetfile.Types

const (
	native   = parquetfile.Native
	portable = parquetfile.Portable
)

// typeSets maps the values of `types` in the configuration.
var typeSets = map[string]typeSet{"": 0, "auto": 0, "native": native, "portable": portable}

// encoding returns the options of files with these types.
func (s *Sink) encoding(types typeSet) parquetfile.Options {
	return parquetfile.Options{Compression: s.options.Compression, Types: types, PageSize: s.pageSize}
}

// layout is the encoder's layout with the footer entries that the sink adds for it. It implements filesink.Layout.
type layout struct {
	*parquetfile.Layout
	sink       *Sink
	fieldNames [][2]string
}

// newLayout returns the layout of new files with these columns, or with bytes if shape is nil.
func (s *Sink) newLayout(shape *column.Shape, metadata metacol.Layout) (_ *layout, err error) {
	l, options := &layout{sink: s}, s.encoding(s.types())
	options.Metadata = metadata
	if shape != nil {
		collisions := collisionsOf(s.by, shape)
		for _, c := range collisions {
			s.logCollision(c, options.Types)
		}
		options.Target, l.fieldNames = rename(shape, collisions)
	}
	l.Layout, err = parquetfile.NewLayout(shape, options)
	return l, err
}

func (l *layout) Refusals(b *sinks.Batch) (out []filesink.Refusal) {
	for i := range b.Records {
		if detail := l.Refusal(&b.Records[i]); detail != "" {
			out = append(out, filesink.Refusal{Row: i, Reason: sinks.ReasonSink, Detail: detail})
		}
	}
	return out
}

func (l *layout) Announce(ctx context.Context, p record.Partition, periods []filesink.Period) error {
	return l.sink.register(ctx, p, l, periods)
}

func (l *layout) NewEncoder(out *filesink.Spool) filesink.Encoder {
	return &encoder{parquetfile.NewWriter(l.Layout, out, l.sink.options.RowGroup, &l.sink.ratio), l}
}

// encoder implements filesink.Encoder.
type encoder struct {
	*parquetfile.Writer
	layout *layout
}

func (e *encoder) Add(b *sinks.Batch, from, to int) { e.Writer.Add(b, from, to, nil) }

func (e *encoder) Finish(f filesink.Footer) error {
	_, err := e.Writer.Finish(append(describe(f, e.layout.Types()), e.layout.fieldNames...))
	return err
}

// ColumnNames returns the name of the column of each top-level field. Call it after Open.
func (s *Sink) ColumnNames(shape *column.Shape) []string {
	names := s.types().ColumnNames(shape)
	if target, _ := rename(shape, collisionsOf(s.by, shape)); target != nil {
		for i, f := range shape.Fields {
			names[i] = cmp.Or(target([]string{f.Name}).Name, f.Name)
		}
	}
	return names
}

// logCollision warns once per field. Its calls do not overlap.
func (s *Sink) logCollision(c parquetfile.Collision, types typeSet) {
	if s.logged[c] {
		return
	}
	if len(s.logged) >= filesink.ManyShapes {
		clear(s.logged)
	}
	s.logged[c] = true
	if types == portable {
		s.options.Log.Warn("field name collides with another column when case is ignored; column renamed", "field", c.Parent+c.Name, "column", c.Unique)
		return
	}
	s.options.Log.Warn("field name collides with another column when case is ignored; queries may read the wrong column; a new sink with types: portable renames it", "field", c.Parent+c.Name)
}
