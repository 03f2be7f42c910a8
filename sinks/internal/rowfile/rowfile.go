// Package rowfile encodes and reads Arrow IPC, Avro and NDJSON files for package filesink. Unlike Parquet files they
// have no footer of twgd's and are always read from the start. docs/internals/formats/files-sink.md describes them.
package rowfile

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// codec is one file format with its compression.
type codec interface {
	// newWriter starts a file with the columns of l.
	newWriter(l *layout, out io.Writer) (chunkWriter, error)
	// newReader opens any file of the format. The values of columns that are not wanted may be null.
	newReader(in *io.SectionReader, wanted func(column string) bool) (rowReader, error)
	// copy writes the rows for which keep, which is called once for each, returns true.
	copy(out io.Writer, in *io.SectionReader, keep func() bool) error
}

// chunkWriter appends to one file.
type chunkWriter interface {
	write(c *chunk) error
	close() error
	memory() int64 // that it keeps between chunks
}

// rowReader reads one file.
type rowReader interface {
	// columns names the values of the last row. Before the first, it is nil unless the file has a schema.
	columns() []string
	// next returns a row that is valid until the next call, or io.EOF.
	next() ([]datum.Value, error)
}

// formats has the compressions of each format, with the default first, and the extensions of other programs' files.
var formats = map[string]struct{ compressions, extensions []string }{
	"arrow":  {[]string{"none", "zstd", "lz4"}, []string{".arrow", ".feather", ".ipc"}},
	"avro":   {[]string{"deflate", "snappy", "zstd", "none"}, []string{".avro"}},
	"ndjson": {[]string{"none", "gzip", "zstd"}, []string{".ndjson", ".jsonl", ".json"}},
}

// Compressions returns those of a format. The first is the default.
func Compressions(format string) []string { return formats[format].compressions }

// Options configure a Format.
type Options struct {
	Bucket      objstore.Bucket
	Format      string   // arrow, avro or ndjson
	Compression string   // empty selects the default
	FolderKeys  []string // the names of the columns that readers take from folder names
}

// Format implements filesink.Format, except for Prepare.
type Format struct {
	options Options
	codec   codec
	suffix  string
	ratio   atomic.Int64 // bytes in a file per ratioUnit bytes of memory, from the last chunk of any file
}

const ratioUnit = 1024

// New checks the options. It does no I/O.
func New(o Options) (*Format, error) {
	known := Compressions(o.Format)
	if known == nil {
		return nil, fmt.Errorf("unknown format %q: use arrow, avro or ndjson", o.Format)
	}
	if o.Compression = cmp.Or(o.Compression, known[0]); !slices.Contains(known, o.Compression) {
		return nil, fmt.Errorf("%s files have no compression %q: use one of %s", o.Format, o.Compression, strings.Join(known, ", "))
	}
	f := &Format{options: o, suffix: "." + o.Format}
	f.ratio.Store(ratioUnit)
	switch o.Format {
	case "arrow":
		f.codec = arrowCodec{o.Compression}
	case "avro":
		f.codec = avroCodec{o.Compression}
	default:
		f.codec = ndjsonCodec{o.Compression}
		f.suffix += map[string]string{"gzip": ".gz", "zstd": ".zst"}[o.Compression]
	}
	return f, nil
}

// Suffix returns the end of the files' names, such as .ndjson.gz.
func (f *Format) Suffix() string { return f.suffix }

// MayHave implements filesink.Format. Names without an extension are included, because Hive and Trino write them.
func (f *Format) MayHave(name string) bool {
	ext := path.Ext(strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(name), ".gz"), ".zst"))
	return slices.Contains(formats[f.options.Format].extensions, ext) || ext == "" && !strings.HasPrefix(name, "_")
}

// columnName returns the name of a top-level field's column. Readers replace a column with the folder key of the
// same name, so such a name, with any number of trailing underscores, gets one more. fieldName reverses that
// without a table of names, for which an NDJSON file has no place.
func (f *Format) columnName(field string) string {
	if f.likeFolderKey(field) {
		return field + "_"
	}
	return field
}

func (f *Format) fieldName(column string) string {
	if f.likeFolderKey(column) {
		return strings.TrimSuffix(column, "_")
	}
	return column
}

func (f *Format) likeFolderKey(name string) bool {
	return slices.Contains(f.options.FolderKeys, strings.ToLower(strings.TrimRight(name, "_")))
}
