// Package parquet is the sink that writes Parquet files. One commit stores one contiguous span of
// one partition: as one file, or with partition_by as one file per day or hour. A file changes only if
// records are erased or the sink is rebuilt.
// docs/internals/formats/parquet.md describes the files.
package parquet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// DefaultRowGroup is the amount of memory at which a row group is written to the staged file.
const DefaultRowGroup = 32 << 20

// Options configure a sink.
type Options struct {
	Bucket      objstore.Bucket
	Stream      string // the first folder of every key
	Compression string // zstd (default), snappy or none
	// Target names the destination without secrets, for Traits.
	Target string
	// RowGroup is the memory at which a row group is written to the staged file. 0 means
	// DefaultRowGroup.
	RowGroup int64
	// Typed writes a column for each field of the decoded values instead of their bytes.
	Typed bool
	// KeyOnly leaves out of typed files what does not tell a record from others: the columns from
	// __kafka_timestamp up to __kafka_key.
	KeyOnly bool
	// Indexed typed rows have the column _twg_index, and a record may have several.
	Indexed bool
	// Volatile rows may differ each time a range is written. An existing file then stays, whatever rows it has.
	Volatile bool
	// Retain is how long files are kept; 0 means for ever.
	Retain time.Duration
	// Types is portable, native or auto (default). With auto, Open adopts the types of existing files,
	// and a new destination gets portable types.
	Types string
	// ReadOnly keeps Open from recording the types in the destination.
	ReadOnly bool
	// Log receives warnings about column names. It may be nil.
	Log *slog.Logger
	// PartitionBy is none (default), day or hour. It needs portable types.
	PartitionBy string
	// SpoolDir holds the rows of spans with several days or hours. Empty means the system's directory.
	SpoolDir string
}

// Sink writes Parquet files below <stream>/ of a bucket. It closes the bucket.
//
// Besides sinks.Sink it implements sinks.Spot, Expirer, Eraser, CopyFinder, FileRewriter, RowReader and
// Inventory. Open selects the column types, so it must
// succeed before Begin is called.
type Sink struct {
	store
	lake *filesink.Sink // the same as store

	options  Options
	by       filesink.Partitioning
	catalog  *catalog          // nil without one
	pageSize int               // 0 except in tests
	ratio    parquetfile.Ratio // compressed to raw bytes, from the last row group of any load
	selected atomic.Int32      // a typeSet
	logged   map[parquetfile.Collision]bool
}

type store = filesink.Store

// Entry is one file of a partition, as listed.
type Entry struct {
	Key  string
	Span record.Span
	Size int64
}

// Footer is the description of a file in its footer.
type Footer struct {
	Stream    string
	Partition record.Partition
	Span      record.Span
	Rows      int64 // the sum over its row groups
	Erased    int64 // rows that were removed after the file was written
}

func (f Footer) String() string { return f.withMask(0).String() }

func (f Footer) withMask(id int64) filesink.Footer {
	return filesink.Footer{Stream: f.Stream, Partition: f.Partition, Span: f.Span, Rows: f.Rows, Erased: f.Erased, Mask: id}
}

const suffix = ".parquet"

// New creates a sink. It does no I/O.
func New(o Options) (*Sink, error) {
	if o.Compression == "" {
		o.Compression = "zstd"
	}
	if o.RowGroup <= 0 {
		o.RowGroup = DefaultRowGroup
	}
	if err := (parquetfile.Options{Compression: o.Compression}).Check(); err != nil {
		return nil, err
	}
	types, ok := typeSets[o.Types]
	if !ok {
		return nil, fmt.Errorf("unknown types %q: use auto, portable or native", o.Types)
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	by, ok := filesink.Partitionings[o.PartitionBy]
	if !ok {
		return nil, fmt.Errorf("unknown partitioning %q: use none, day or hour", o.PartitionBy)
	}
	s := &Sink{options: o, by: by, logged: map[parquetfile.Collision]bool{}}
	if types == native && s.needsPortable() {
		return nil, errors.New("partition_by and glue need portable types")
	}
	s.selected.Store(int32(cmp.Or(types, portable)))
	s.lake = filesink.New(filesink.Options{Kind: "parquet", Target: o.Target, Bucket: o.Bucket, Stream: o.Stream, Suffix: suffix, Typed: o.Typed, Indexed: o.Indexed,
		Volatile: o.Volatile, Retain: o.Retain, ReadOnly: o.ReadOnly, Log: o.Log, By: by, SpoolDir: o.SpoolDir, SpillMemory: o.RowGroup / 2}, format{s})
	s.store = s.lake
	if o.KeyOnly {
		s.lake.UsePolicy(metacol.Policy{Metadata: "key"})
	}
	return s, nil
}

// Files lists the files of p, ordered by first offset. others are Parquet files with names of another
// form.
func (s *Sink) Files(ctx context.Context, p record.Partition) (files, others []Entry, err error) {
	own, foreign, err := s.lake.Files(ctx, p)
	return entries(own), entries(foreign), err
}

func entries(listed []filesink.Entry) (out []Entry) {
	for _, e := range listed {
		out = append(out, Entry(e))
	}
	return out
}

// format implements filesink.Format.
type format struct{ sink *Sink }

func (f format) Prepare(ctx context.Context) error { return f.sink.selectTypes(ctx) }

func (f format) NewLayout(shape *column.Shape, metadata metacol.Layout) (filesink.Layout, error) {
	return f.sink.newLayout(shape, metadata)
}

func (f format) Open(ctx context.Context, e filesink.Entry) (filesink.File, error) {
	return f.sink.openAny(ctx, Entry(e))
}

// MayHave includes names without an extension, which Hive and Trino write.
func (format) MayHave(name string) bool {
	ext := strings.ToLower(path.Ext(name))
	return ext == suffix || ext == ".parq" || ext == "" && !strings.HasPrefix(name, "_")
}

func (f format) MergeRows(ctx context.Context, own, others []filesink.Entry, only *record.Partition, wanted record.SpanSet, yield func(sinks.StoredRow) bool) error {
	var from []parquetfile.Source
	for _, e := range own {
		from = append(from, parquetfile.Source{Key: e.Key, Size: e.Size, First: e.Span.From})
	}
	for _, e := range others {
		from = append(from, parquetfile.Source{Key: e.Key, Size: e.Size, Foreign: true})
	}
	return parquetfile.MergeRows(ctx, f.sink.options.Bucket, from, only, wanted, yield)
}
