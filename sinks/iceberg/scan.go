package iceberg

import (
	"context"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// scan finds rows in the current snapshot. It is used by one goroutine at a time.
type scan struct {
	*view
	rows          *tablesink.Scan // its files are those of data
	data, deletes []snapshots.Entry
	deleted       map[string][]int64 // positions in the position delete files, by data file; nil until they are needed
	vectors       map[string][]int64 // the deletion vectors that were read, by data file
}

func (v *view) scan(ctx context.Context) (s *scan, err error) {
	s = &scan{view: v, vectors: map[string][]int64{}}
	if s.data, err = v.tree.Data(ctx, v.meta.Current()); err == nil {
		s.deletes, err = v.tree.Deletes(ctx, v.meta.Current())
	}
	s.rows = &tablesink.Scan{Finder: v.finder(), Encoder: v.sink.encoder, HasTwin: v.hasTwin}
	for _, e := range s.data {
		s.rows.Files = append(s.rows.Files, s.file(e))
	}
	return s, err
}

// file returns the file of a manifest entry with its deletes.
func (s *scan) file(e snapshots.Entry) tablesink.File {
	f := fileOf(e)
	f.Deleted = func(ctx context.Context) ([]int64, error) { return s.deletedIn(ctx, e) }
	return f
}

func (v *view) finder() tablesink.Finder {
	return tablesink.Finder{Store: v.files, Columns: v.columns, Indexes: &v.sink.indexes}
}

// fileOf returns the file of a manifest entry, without its deletes.
func fileOf(e snapshots.Entry) tablesink.File {
	f := tablesink.File{Location: e.Location, Size: e.Size, Rows: e.Rows, Least: e.Least, Most: e.Most, Foreign: foreignRows(e.Location)}
	if e.Format != ice.ParquetFile {
		f.Format = string(e.Format)
	}
	return f
}

var errEqualityDeletes = blocked("it has equality deletes, which twgd cannot read; compact the table with rewrite_data_files")

// deletedIn returns the positions of a file's deleted rows in ascending order.
func (s *scan) deletedIn(ctx context.Context, data snapshots.Entry) (_ []int64, err error) {
	if slices.ContainsFunc(s.deletes, func(d snapshots.Entry) bool { return d.Content == ice.EntryContentEqDeletes && d.Affects(data) }) {
		return nil, errEqualityDeletes
	}
	// A deletion vector includes the file's earlier position deletes.
	if i := slices.IndexFunc(s.deletes, func(d snapshots.Entry) bool { return d.IsVector() && d.Affects(data) }); i >= 0 {
		if s.vectors[data.Location] == nil {
			s.vectors[data.Location], err = snapshots.ReadVector(ctx, s.files, s.deletes[i], data)
		}
		return s.vectors[data.Location], err
	}
	if s.deleted == nil {
		deleted := map[string][]int64{}
		for _, d := range s.deletes {
			if d.Content != ice.EntryContentPosDeletes || d.IsVector() {
				continue
			}
			if err := s.readDeletes(ctx, d, deleted); err != nil {
				return nil, err
			}
		}
		for _, positions := range deleted {
			slices.Sort(positions)
		}
		s.deleted = deleted
	}
	return s.deleted[data.Location], nil
}

// The field ids of a position delete file.
const (
	deletePathID     = 2147483546
	deletePositionID = 2147483545
)

func (s *scan) readDeletes(ctx context.Context, e snapshots.Entry, into map[string][]int64) error {
	f, err := s.finder().Open(ctx, fileOf(e))
	if err != nil {
		return err
	}
	return f.Groups(func(g *file.RowGroupReader) error {
		paths, err := datafile.Cells[parquet.ByteArray](g, mapping.LeafByID(f.MetaData().Schema, deletePathID))
		if err != nil {
			return err
		}
		positions, err := datafile.Cells[int64](g, mapping.LeafByID(f.MetaData().Schema, deletePositionID))
		for i, position := range positions {
			if position == nil || paths[i] == nil {
				return errors.New("a position delete has no path or position")
			}
			into[string(*paths[i])] = append(into[string(*paths[i])], *position)
		}
		return err
	})
}
