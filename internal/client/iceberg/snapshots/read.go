// Package snapshots reads and writes the manifests of Iceberg tables in format versions 2 and 3, and finds
// the files that expired snapshots leave behind. It commits and deletes nothing.
package snapshots

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// Store holds a table's files.
type Store interface {
	Read(ctx context.Context, location string) ([]byte, error)
	Write(ctx context.Context, location string, data []byte) error
}

// ErrCorrupt is wrapped by the error about a manifest or manifest list that cannot be decoded.
var ErrCorrupt = errors.New("corrupt")

// Entry is a live data or delete file, without its statistics.
type Entry struct {
	Location   string
	Content    iceberg.ManifestEntryContent
	Format     iceberg.FileFormat
	Size, Rows int64
	Sequence   int64
	SpecID     int
	Partition  map[int]any // by partition field id
	Columns    uint64      // a hash of the field ids in the file, without the reserved ones

	Least, Most int64 // bounds of the column Tree.Bounded; the extremes of int64 if unknown

	FirstRowID *int64 // of a data file; nil until a snapshot in format version 3 has assigned it

	Referenced               string // the only data file that a delete file applies to, if that is known
	VectorOffset, VectorSize int64  // of a deletion vector; several may share a Location
}

// lastFieldID is the highest id of a column. The others are reserved, as for row lineage.
const lastFieldID = math.MaxInt32 - 200

// entryOf leaves out the fields that come from the statistics.
func entryOf(e iceberg.ManifestEntry) Entry {
	f := e.DataFile()
	out := Entry{Location: f.FilePath(), Content: f.ContentType(), Format: formatOf(f), Size: f.FileSizeBytes(), Rows: f.Count(),
		Sequence: e.SequenceNum(), SpecID: int(f.SpecID()), Partition: f.Partition(), FirstRowID: f.FirstRowID()}
	if referenced := f.ReferencedDataFile(); referenced != nil && out.Content == iceberg.EntryContentPosDeletes {
		out.Referenced = *referenced
	}
	if offset, size := f.ContentOffset(), f.ContentSizeInBytes(); offset != nil && size != nil {
		out.VectorOffset, out.VectorSize = *offset, *size
	}
	return out
}

// manifestKey identifies the entries of a manifest. They inherit their row ids from the manifest list, and lists
// from before and after an upgrade share manifests.
type manifestKey struct {
	location   string
	firstRowID int64
}

func keyOf(m iceberg.ManifestFile) manifestKey {
	if first := m.FirstRowID(); first != nil {
		return manifestKey{m.FilePath(), *first}
	}
	return manifestKey{m.FilePath(), -1}
}

// Tree accesses the manifests of one table. It is safe for concurrent use. Callers must not modify
// the slices that it returns.
type Tree struct {
	Store Store
	Cache *Cache
	// Bounded is the field id of the long column whose bounds entries keep.
	Bounded int
	// Unnumbered keeps data files from getting row ids, so that the table that adopts them can assign its own.
	Unnumbered bool
}

// Manifests returns the manifests of a snapshot, which may be nil.
func (t Tree) Manifests(ctx context.Context, s *catalog.Snapshot) ([]iceberg.ManifestFile, error) {
	if s == nil {
		return nil, nil
	}
	list, ok := t.Cache.list(t.Store, s.ManifestList)
	if ok {
		return list, nil
	}
	data, err := t.Store.Read(ctx, s.ManifestList)
	if err != nil {
		return nil, err
	}
	if list, err = iceberg.ReadManifestList(bytes.NewReader(data)); err != nil {
		return nil, fmt.Errorf("manifest list %s is %w: %v", s.ManifestList, ErrCorrupt, err)
	}
	for i := 0; t.Unnumbered && i < len(list); i++ {
		list[i] = withoutRowIDs(list[i])
	}
	t.Cache.putList(t.Store, s.ManifestList, list)
	return list, nil
}

// bytesAhead limits the size of the manifests that are fetched at once.
const bytesAhead = 8 << 20

// each decodes the live entries of manifests one at a time, in order. It fetches several manifests at once, because
// a commit that waits for each in turn is likely to lose to another writer.
func (t Tree) each(ctx context.Context, manifests []iceberg.ManifestFile, visit func(iceberg.ManifestEntry) error) error {
	type fetched struct {
		manifest iceberg.ManifestFile
		data     []byte
	}
	fetch := func(ctx context.Context, m iceberg.ManifestFile) (fetched, error) {
		data, err := t.Store.Read(ctx, m.FilePath())
		return fetched{m, data}, err
	}
	return objstore.Ahead(ctx, mergeAt, bytesAhead, manifests, iceberg.ManifestFile.Length, fetch, func(f fetched) error {
		return walk(f.manifest, f.data, func(e iceberg.ManifestEntry) error {
			if e.Status() == iceberg.EntryStatusDELETED {
				return nil
			}
			return visit(e)
		})
	})
}

// Walk decodes all entries of a manifest one at a time, including those of removed files.
func (t Tree) Walk(ctx context.Context, m iceberg.ManifestFile, visit func(iceberg.ManifestEntry) error) error {
	data, err := t.Store.Read(ctx, m.FilePath())
	if err != nil {
		return err
	}
	return walk(m, data, visit)
}

func walk(m iceberg.ManifestFile, data []byte, visit func(iceberg.ManifestEntry) error) error {
	for entry, err := range decode(m, data) {
		if err != nil {
			return fmt.Errorf("manifest %s is %w: %v", m.FilePath(), ErrCorrupt, err)
		}
		if err := visit(entry); err != nil {
			return err
		}
	}
	return nil
}

// Entries returns the live files of a manifest.
func (t Tree) Entries(ctx context.Context, m iceberg.ManifestFile) ([]Entry, error) {
	entries, ok := t.Cache.manifest(t.Store, keyOf(m))
	if ok {
		return entries, nil
	}
	err := t.each(ctx, []iceberg.ManifestFile{m}, func(e iceberg.ManifestEntry) error {
		f, columns := e.DataFile(), fnv.New64a()
		fmt.Fprint(columns, slices.DeleteFunc(slices.Sorted(maps.Keys(f.ColumnSizes())), func(id int) bool { return id > lastFieldID }))
		entry := entryOf(e)
		entry.Columns = columns.Sum64()
		entry.Least, entry.Most = bound(f.LowerBoundValues()[t.Bounded], math.MinInt64), bound(f.UpperBoundValues()[t.Bounded], math.MaxInt64)
		entries = append(entries, entry)
		return nil
	})
	if err != nil {
		return nil, err
	}
	t.Cache.putManifest(t.Store, keyOf(m), entries)
	return entries, nil
}

// formatOf normalizes the case, since DuckDB writes "parquet".
func formatOf(f iceberg.DataFile) iceberg.FileFormat {
	return iceberg.FileFormat(strings.ToUpper(string(f.FileFormat())))
}

func bound(encoded []byte, unknown int64) int64 {
	if len(encoded) != 8 {
		return unknown
	}
	return int64(binary.LittleEndian.Uint64(encoded))
}

// Data returns the data files of a snapshot, which may be nil.
func (t Tree) Data(ctx context.Context, s *catalog.Snapshot) ([]Entry, error) {
	return t.files(ctx, s, iceberg.ManifestContentData)
}

// Deletes returns the delete files of a snapshot, which may be nil.
func (t Tree) Deletes(ctx context.Context, s *catalog.Snapshot) ([]Entry, error) {
	return t.files(ctx, s, iceberg.ManifestContentDeletes)
}

func (t Tree) files(ctx context.Context, s *catalog.Snapshot, content iceberg.ManifestContent) (out []Entry, err error) {
	manifests, err := t.Manifests(ctx, s)
	if err != nil {
		return nil, err
	}
	manifests = slices.DeleteFunc(slices.Clone(manifests), func(m iceberg.ManifestFile) bool { return m.ManifestContent() != content })
	err = objstore.Ahead(ctx, mergeAt, bytesAhead, manifests, iceberg.ManifestFile.Length, t.Entries, func(entries []Entry) error {
		out = append(out, entries...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func decode(m iceberg.ManifestFile, data []byte) iter.Seq2[iceberg.ManifestEntry, error] {
	return func(yield func(iceberg.ManifestEntry, error) bool) {
		data, err := withASCIINames(data)
		if err != nil {
			yield(nil, err)
			return
		}
		r, err := iceberg.NewManifestReader(m, bytes.NewReader(data))
		if err != nil {
			yield(nil, err)
			return
		}
		defer r.Close()
		for {
			entry, err := r.ReadEntry()
			if err == io.EOF || !yield(entry, err) || err != nil {
				return
			}
		}
	}
}
