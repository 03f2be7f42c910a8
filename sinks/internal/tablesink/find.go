package tablesink

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/change/filememo"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// File is a data file of a table.
type File struct {
	Location    string
	Size, Rows  int64
	Least, Most int64  // bounds of its offsets
	Format      string // empty for Parquet
	Foreign     bool   // another engine may have written its rows
	Loaded      bool   // twgd is known to have written them, even if the user's columns make the file Foreign
	Shared      datafile.Shared
	// Deleted returns the positions of the rows that readers do not see, in ascending order. It may be nil.
	Deleted func(context.Context) ([]int64, error)
	// Constants returns the named values that readers take from the table's metadata for all rows. It may be nil.
	Constants func() []sinks.Value
	// Periods returns its values in the columns that hold a period. It may be nil.
	Periods func() []sinks.StoredPeriod
}

// ID identifies the file in a memo.
func (f File) ID() filememo.ID { return filememo.IDOf(f.Location, f.Size) }

func (f File) deleted(ctx context.Context) ([]int64, error) {
	if f.Deleted == nil {
		return nil, nil
	}
	return f.Deleted(ctx)
}

// AllOffsets spans every offset.
var AllOffsets = record.Span{To: math.MaxInt64}

// Finder finds rows in the data files of one version of a table.
type Finder struct {
	Store   parquetfile.Ranger
	Columns *mapping.Table
	Indexes *IndexCache
}

// Open opens a data file.
func (v Finder) Open(ctx context.Context, e File) (*parquetfile.File, error) {
	if e.Format != "" {
		return nil, Blocked("%s is in the format %s; rewrite the table's files as Parquet", e.Location, e.Format)
	}
	return parquetfile.Open(ctx, v.Store, e.Location, e.Size)
}

// Runs returns the rows of a data file with these offsets, including those that delete files hide.
func (v Finder) Runs(ctx context.Context, e File, o datafile.Origin, offsets record.SpanSet) ([]datafile.Run, error) {
	if !e.MayHave(offsets) {
		return nil, nil
	}
	runs, known := v.Indexes.runs(e.Location, o, offsets)
	if !known && !v.Indexes.lacks(e, o, offsets) {
		index, err := v.readIndex(ctx, e)
		if runs = index[o]; err != nil {
			return nil, err
		}
	}
	return datafile.Within(runs, offsets), nil
}

// Index returns the index of a data file, or nil if its bounds exclude the offsets.
func (v Finder) Index(ctx context.Context, e File, offsets record.SpanSet) (datafile.Index, error) {
	if !e.MayHave(offsets) {
		return nil, nil
	}
	if index := v.Indexes.get(e.Location); index != nil {
		return index, nil
	}
	return v.readIndex(ctx, e)
}

// MayHave reports whether the file's bounds include one of the offsets.
func (f File) MayHave(offsets record.SpanSet) bool {
	return offsets.Overlaps(record.Span{From: max(f.Least, 0), To: min(f.Most, AllOffsets.To-1) + 1})
}

func (v Finder) readIndex(ctx context.Context, e File) (datafile.Index, error) {
	f, err := v.OpenForSearch(ctx, e)
	if err != nil {
		return nil, err
	}
	index, err := e.Shared.ReadIndex(f, v.Columns)
	if err != nil {
		return nil, err
	}
	v.Indexes.put(e.Location, index)
	v.Indexes.memoize(e, index)
	return index, nil
}

// Visible is Runs without the deleted rows.
func (v Finder) Visible(ctx context.Context, e File, o datafile.Origin, offsets record.SpanSet) ([]datafile.Run, error) {
	runs, err := v.Runs(ctx, e, o, offsets)
	if len(runs) == 0 {
		return nil, err
	}
	deleted, err := e.deleted(ctx)
	return datafile.Without(runs, deleted), err
}

// located holds rows of a file by source partition. Each entry has rows.
type located map[record.Partition][]datafile.Run

func (l located) all() (runs []datafile.Run) {
	for _, more := range l {
		runs = append(runs, more...)
	}
	return runs
}

// locate is Runs for several partitions.
func (v Finder) locate(ctx context.Context, e File, offsets Spans) (located, error) {
	found := located{}
	for p, set := range offsets {
		if runs, err := v.Runs(ctx, e, datafile.OriginOf(p), set); err != nil {
			return nil, err
		} else if len(runs) > 0 {
			found[p] = runs
		}
	}
	return found, nil
}

// locateVisible is Visible for several partitions.
func (v Finder) locateVisible(ctx context.Context, e File, offsets Spans) (located, error) {
	found, err := v.locate(ctx, e, offsets)
	if len(found) == 0 {
		return nil, err
	}
	deleted, err := e.deleted(ctx)
	for p, runs := range found {
		if found[p] = datafile.Without(runs, deleted); len(found[p]) == 0 {
			delete(found, p)
		}
	}
	return found, err
}

// inOrder returns the keys of a map in ascending order.
func inOrder[V any](m map[record.Partition]V) []record.Partition {
	return slices.SortedFunc(maps.Keys(m), record.Partition.Compare)
}

// RowTest reads the columns of a row group that it needs, and returns a predicate on its rows.
type RowTest func(*file.RowGroupReader) (func(parquetfile.RowAt) bool, error)

// Filter returns the positions of the rows in runs that pass a test, in ascending order.
func (v Finder) Filter(ctx context.Context, e File, runs []datafile.Run, test RowTest) (positions []int64, err error) {
	f, err := v.Open(ctx, e)
	if err != nil {
		return nil, err
	}
	var next int64
	err = f.Groups(func(g *file.RowGroupReader) error {
		first := next
		next += g.NumRows()
		rows := datafile.Rows(runs, first, g.NumRows())
		if len(rows) == 0 {
			return nil
		}
		passes, err := test(g)
		if err != nil {
			return err
		}
		for _, row := range rows {
			if passes(row) {
				positions = append(positions, first+int64(row.Index))
			}
		}
		return nil
	})
	slices.Sort(positions)
	return slices.Compact(positions), err // partitions with the same origin may bring the same runs
}

func (v Finder) recordIDs(g *file.RowGroupReader) ([]record.ID, error) {
	return datafile.RecordIDs(g, v.Columns.Leaf(g.MetaData().Schema, mapping.RecordID))
}

// HasID selects the rows with one of these record ids.
func (v Finder) HasID(ids map[record.ID]bool) RowTest {
	return func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		stored, err := v.recordIDs(g)
		return func(row parquetfile.RowAt) bool { return ids[stored[row.Index]] }, err
	}
}

// HasForeignID is the RowTest for the rows whose record id another program has made up.
func (v Finder) HasForeignID(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
	stored, err := v.recordIDs(g)
	return func(row parquetfile.RowAt) bool { return record.IsForeignID(stored[row.Index]) }, err
}

// HasOwnID is the RowTest for the rows that have a record id, unless another program has made it up.
func (v Finder) HasOwnID(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
	stored, err := v.recordIDs(g)
	return func(row parquetfile.RowAt) bool {
		return stored[row.Index] != record.ID{} && !record.IsForeignID(stored[row.Index])
	}, err
}

// identities has what tells the rows of some records from others at their offsets.
type identities struct {
	ids       map[record.ID]bool
	positions map[string]bool // as in their versions
}

func positionIn(version []byte) []byte { return version[keyed.VersionLog:keyed.VersionKey] }

func identitiesOf(records map[record.Partition][]sinks.Erased) identities {
	out := identities{map[record.ID]bool{}, map[string]bool{}}
	for p, of := range records {
		partition := keyed.VersionOf(p)
		for _, r := range of {
			version := partition.At(r.Offset)
			out.ids[r.ID], out.positions[string(positionIn(version[:]))] = true, true
		}
	}
	return out
}

// isOf selects the rows of some records, among the rows at their offsets. A file with neither ids nor versions has no
// others there; see metacol.CheckPositions.
func (v Finder) isOf(records identities) RowTest {
	return func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		leaf := v.Columns.Leaf(g.MetaData().Schema, datafile.Version)
		switch {
		case v.Columns.Leaf(g.MetaData().Schema, mapping.RecordID) >= 0:
			return v.HasID(records.ids)(g)
		case leaf < 0:
			return func(parquetfile.RowAt) bool { return true }, nil
		}
		versions, err := datafile.Cells[parquet.ByteArray](g, leaf)
		return func(row parquetfile.RowAt) bool {
			version := parquetfile.Own(versions[row.Index])
			return len(version) == len(keyed.Version{}) && records.positions[string(positionIn(version))]
		}, err
	}
}

// Passes selects the rows that pass a filter, and adds their keys to a set. It calls blind for the rows that
// lack a column of the filter.
func Passes(f sinks.Filter, found map[string]bool, blind func(parquetfile.RowAt)) RowTest {
	return func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		keys := map[int][]byte{}
		matches, err := parquetfile.MatchRows(g, f, time.Microsecond, func(row int, key []byte) { keys[row] = key })
		if errors.Is(err, parquetfile.ErrNoColumn) {
			return func(row parquetfile.RowAt) bool { blind(row); return false }, nil
		}
		return func(row parquetfile.RowAt) bool {
			if key := keys[row.Index]; key != nil {
				found[string(key)] = true
			}
			return matches[row.Index]
		}, err
	}
}
