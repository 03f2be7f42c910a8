package iceberg

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// scan finds rows in the current snapshot. It is used by one goroutine at a time.
type scan struct {
	*view
	data, deletes []snapshots.Entry
	deleted       map[string][]int64 // positions in the position delete files, by data file; nil until they are needed
	vectors       map[string][]int64 // the deletion vectors that were read, by data file
}

func (v *view) scan(ctx context.Context) (s *scan, err error) {
	s = &scan{view: v, vectors: map[string][]int64{}}
	if s.data, err = v.tree.Data(ctx, v.meta.Current()); err == nil {
		s.deletes, err = v.tree.Deletes(ctx, v.meta.Current())
	}
	return s, err
}

func (v *view) openFile(ctx context.Context, e snapshots.Entry) (*parquetfile.File, error) {
	if e.Format != ice.ParquetFile {
		return nil, blocked("%s is in the format %s; rewrite the table's files as Parquet", e.Location, e.Format)
	}
	return parquetfile.Open(ctx, v.files, e.Location, e.Size)
}

// runs returns the rows of a data file with these offsets, including those that delete files hide.
func (v *view) runs(ctx context.Context, e snapshots.Entry, o datafile.Origin, offsets record.SpanSet) ([]datafile.Run, error) {
	index, err := v.index(ctx, e, offsets)
	return datafile.Within(index[o], offsets), err
}

// index returns the index of a data file, or nil if its bounds exclude the offsets.
func (v *view) index(ctx context.Context, e snapshots.Entry, offsets record.SpanSet) (datafile.Index, error) {
	if !offsets.Overlaps(record.Span{From: max(e.Least, 0), To: min(e.Most, allOffsets.To-1) + 1}) {
		return nil, nil
	}
	index := v.sink.indexes.get(e.Location)
	if index == nil {
		f, err := v.openFile(ctx, e)
		if err != nil {
			return nil, err
		}
		if index, err = datafile.ReadIndex(f, v.columns); err != nil {
			return nil, err
		}
		v.sink.indexes.put(e.Location, index)
	}
	return index, nil
}

// visible is runs without the deleted rows.
func (s *scan) visible(ctx context.Context, e snapshots.Entry, o datafile.Origin, offsets record.SpanSet) ([]datafile.Run, error) {
	runs, err := s.runs(ctx, e, o, offsets)
	if len(runs) == 0 {
		return nil, err
	}
	deleted, err := s.deletedIn(ctx, e)
	return datafile.Without(runs, deleted), err
}

// offsets returns those of the offsets that have a row.
func (s *scan) offsets(ctx context.Context, o datafile.Origin, among record.SpanSet) (found record.SpanSet, err error) {
	for _, e := range s.data {
		runs, err := s.visible(ctx, e, o, among)
		if err != nil {
			return record.SpanSet{}, err
		}
		found.Union(datafile.Offsets(runs))
	}
	return found, nil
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
	f, err := s.openFile(ctx, e)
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

// indexCache saves reading a file again for each of its source partitions.
type indexCache struct {
	mu    sync.Mutex
	runs  int
	files map[string]datafile.Index
}

// maxCachedRuns bounds the cache to about 20 MB.
const maxCachedRuns = 500_000

func (c *indexCache) get(location string) datafile.Index {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.files[location]
}

func (c *indexCache) put(location string, index datafile.Index) {
	n := 10
	for _, runs := range index {
		n += 3 + len(runs)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.runs += n; c.files == nil || c.runs > maxCachedRuns {
		c.runs, c.files = n, map[string]datafile.Index{}
	}
	c.files[location] = index
}
