package lakehouse

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/change/filememo"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Survey is what can be read of one version of a table that may be damaged.
type Survey struct {
	Description
	Surveyed
	Rows *tablesink.Scan
	Keys *Survey // the table of deleted keys, if the sink has one and it exists

	Covered tablesink.Spans
	Others  tablesink.Spans // the coverage of other sinks and streams, without empty sets

	// Identity changes when a replacement that was staged for this version can no longer be committed, and after
	// each Mend and Swap.
	Identity string
	// Mask is the id of the latest ability.Mask that a Swap has committed, or 0.
	Mask int64
	// Terms are the items of partition_by.
	Terms []mapping.Term
	// Repartitions means that the table's partitioning should follow partition_by, and does not.
	Repartitions bool
	// MixesPartitions means that its files may be partitioned in different ways.
	MixesPartitions bool

	Damage   []string // to its metadata
	Undone   bool     // it was rolled back, and may have the rows that a Mend or Swap has replaced
	Ruined   bool     // only a replacement can repair that, and the coverage may be incomplete
	Unlisted bool     // the table has had files that Rows lacks
	Shared   bool     // with Unlisted: other programs have committed to it

	trustsListing bool // however few files there are
	skipped       int  // files that findLost has left to later audits
}

// Surveyed has the operations on the version that a Survey describes.
type Surveyed interface {
	// List returns the files in the table's data folder. Only the last part of their keys is used.
	List(context.Context) ([]objstore.Entry, error)
	// Removable reports whether twgd has added a column that does not predate it, and may remove it.
	// ofSource says that the source's table has had the column.
	Removable(ctx context.Context, c iceberg.NestedField, ofSource bool) (bool, error)
	// AllNull returns the locations of the data files whose statistics show that a column has only nulls.
	AllNull(context.Context, iceberg.NestedField) (map[string]bool, error)
	// ForeignDelete names the latest commit since the last Mend or Swap in which another program has deleted
	// rows. It returns "" if the table's history shows none.
	ForeignDelete(context.Context) (string, error)

	// Check returns why the table cannot be replaced by one with a layout.
	Check(context.Context, Layout) error
	// Seed creates an empty replacement with a layout in stage, on which StageAt was called.
	Seed(ctx context.Context, stage Table, l Layout) error
	// Mend takes unreadable metadata and some data files out of the table, in one commit.
	Mend(ctx context.Context, lost []string, repartition bool) error
}

// Unloadable is the error of Table.Survey for a table of which only the name is left. Table.Create replaces it.
type Unloadable struct {
	MayHaveFiles bool
}

func (*Unloadable) Error() string { return "the table's metadata file was deleted" }

// undone describes a table with Survey.Undone.
const undone = "the table was rolled back to before its last rebuild"

// damage returns Damage, and a clause for Undone.
func (v *Survey) damage() []string {
	if v.Undone {
		return append(slices.Clip(v.Damage), undone)
	}
	return v.Damage
}

// maxProbed is the number of files up to which each one's footer is read. For more, a listing has to suffice.
const maxProbed = 1000

// footerBytes estimates the memory of a footer while it is parsed.
const footerBytes = 256 << 10

// findLost returns the locations of the data files that are missing or corrupt, or whose deleted rows are unknown.
// If rewritten is not nil, it also decodes what a rewrite of those rows in place would read.
func (v *Survey) findLost(ctx context.Context, rewritten *reach) (lost []string, _ error) {
	verify := rewritten != nil
	doubtful := v.Rows.Files
	if (v.trustsListing || len(v.Rows.Files) > maxProbed) && !verify {
		var err error
		if doubtful, err = v.unlisted(ctx); err != nil {
			return nil, err
		}
	}
	parallel := 16
	if verify { // each holds a column chunk
		parallel = 4
	}
	if err := guard.Claim(ctx, int64(min(parallel, len(doubtful)))*footerBytes); err != nil {
		return nil, err
	}
	probe := func(ctx context.Context, f tablesink.File) (location string, err error) {
		if f.Format == "" {
			err = v.decode(ctx, f, rewritten)
		}
		if isLost(err) {
			return f.Location, nil
		}
		// An archived file exists, which is enough unless its rows are to be rewritten.
		if err == nil || isArchived(err) && (!verify || !rewritten.touches(f)) {
			v.Rows.Indexes.Memo.Checked(f.ID())
			return "", nil
		}
		return "", err
	}
	err := objstore.Ahead(ctx, parallel, int64(parallel), doubtful, func(tablesink.File) int64 { return 1 }, probe, func(location string) error {
		if location != "" {
			lost = append(lost, location)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for _, f := range v.Rows.Files {
		if _, err := deletedIn(ctx, f); isLost(err) {
			lost = append(lost, f.Location)
		} else if err != nil && !isArchived(err) {
			return nil, err
		}
	}
	slices.Sort(lost)
	return slices.Compact(lost), nil
}

// unlisted returns the files that a listing does not show with their size. If the store refuses to list, as S3 Tables
// does, it returns those that are due for a check.
func (v *Survey) unlisted(ctx context.Context) ([]tablesink.File, error) {
	files := slices.Clone(v.Rows.Files)
	listed, err := v.List(ctx)
	if errors.Is(err, objstore.ErrPermission) {
		ids := make([]filememo.ID, len(files))
		for i, f := range files {
			ids[i] = f.ID()
		}
		due := v.Rows.Indexes.Memo.Due(ids)
		files = slices.DeleteFunc(files, func(f tablesink.File) bool { return !due[f.ID()] })
		v.skipped = len(ids) - len(files)
		return files, nil
	}
	sizes := map[string]int64{}
	for _, f := range listed {
		sizes[path.Base(f.Key)] = f.Size
	}
	return slices.DeleteFunc(files, func(f tablesink.File) bool { return sizes[path.Base(f.Location)] == f.Size }), err
}

func isArchived(err error) bool { return errors.Is(err, objstore.ErrArchived) }

// ErrOutside is wrapped by the error about a file that the sink has no access to, and that may well be sound.
var ErrOutside = errors.New("the file is outside the table")

func isLost(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || parquetfile.Unreadable(err) && !errors.Is(err, ErrOutside)
}

func deletedIn(ctx context.Context, f tablesink.File) ([]int64, error) {
	if f.Deleted == nil {
		return nil, nil
	}
	return f.Deleted(ctx)
}

// identifying has the columns that are read to find a row.
var identifying = []string{mapping.RecordID, "__kafka_topic", "__kafka_partition", "__kafka_offset", datafile.KeyHash, datafile.Version, datafile.Unchanged}

// decode reads the footer of a file, and the columns that findLost describes. Other engines may use encodings that
// twgd does not know, which is no damage.
func (v *Survey) decode(ctx context.Context, in tablesink.File, rewritten *reach) error {
	f, err := v.Rows.OpenForSearch(ctx, in)
	if err != nil || rewritten == nil || in.Foreign || v.Columns.Has(metacol.Offset) && !rewritten.touches(in) {
		return err
	}
	return f.Groups(func(g *file.RowGroupReader) error {
		for leaf := range g.NumColumns() {
			if rewritten.has(in) && !slices.Contains(identifying, f.MetaData().Schema.Column(leaf).Path()) {
				continue
			}
			if err := datafile.Walk(g, leaf, func(_, _ int16, _ []byte) {}); err != nil {
				return err
			}
		}
		return nil
	})
}

// DescribeLost returns a clause about some files of a kind, or none if there are no files.
func DescribeLost(kind string, locations []string) []string {
	switch len(locations) {
	case 0:
		return nil
	case 1:
		return []string{fmt.Sprintf("the %s %s is missing or corrupt", kind, path.Base(locations[0]))}
	}
	return []string{fmt.Sprintf("%s are missing or corrupt, such as %s", plural.Count(len(locations), kind), path.Base(locations[0]))}
}
