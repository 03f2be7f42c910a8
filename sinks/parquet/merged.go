package parquet

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/sinks"
)

// mergedOffsets reads the offsets of the rows in files of a partition that have names of another form:
// other programs merge small files into large ones, or write them anew without some rows. What cannot be
// read, or has no column of offsets, has no rows for anybody else either.
func (s *Sink) mergedOffsets(ctx context.Context, others []Entry) (out []int64, err error) {
	for _, e := range others {
		offsets, err := readOffsets(ctx, s.options.Bucket, e)
		if unreadable(err) {
			continue
		}
		if err != nil {
			return nil, classify("read "+e.Key, err)
		}
		out = append(out, offsets...)
	}
	return out, nil
}

// unreadable reports whether an error concerns the file and not the store.
func unreadable(err error) bool {
	var fault *sinks.Error
	return errors.As(err, &fault)
}

// readOffsets reads the column of offsets. If there is none, the file is unreadable.
func readOffsets(ctx context.Context, b ranger, e Entry) (out []int64, err error) {
	err = eachGroup(ctx, b, e, func(g *file.RowGroupReader) error {
		offsets, err := readNamed[int64](g, "__kafka_offset")
		out = append(out, offsets.values...)
		return err
	})
	return out, err
}

// eachGroup visits the row groups of any Parquet file. If visit fails, the file is unreadable.
func eachGroup(ctx context.Context, b ranger, e Entry, visit func(*file.RowGroupReader) error) (err error) {
	source := &ranges{ctx: ctx, bucket: b, key: e.Key, size: e.Size}
	defer damaged(e.Key, source, &err)
	f, err := file.NewParquetReader(io.NewSectionReader(source, 0, e.Size))
	if err != nil {
		return fmt.Errorf("read the footer: %w", err)
	}
	for i := range f.NumRowGroups() {
		if err := visit(f.RowGroup(i)); err != nil {
			return err
		}
	}
	return nil
}
