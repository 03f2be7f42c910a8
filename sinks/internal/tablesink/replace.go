package tablesink

import (
	"context"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Replacement is what a Load takes the place of, when a sink is rebuilt. Coverage stays as it is.
type Replacement struct {
	Removed Spans // the records that lose their rows and get no others

	load  *Load
	ids   map[[8]byte]struct{} // the tails of those of the added and the removed records
	found map[string][]int64   // positions of the old rows, by data file
}

// NewReplacement returns the Replacement of an empty Load, which must get its batches through it.
func NewReplacement(l *Load) *Replacement {
	return &Replacement{Removed: Spans{}, load: l, ids: map[[8]byte]struct{}{}, found: map[string][]int64{}}
}

// Add implements sinks.Writer.
func (r *Replacement) Add(b *sinks.Batch) error {
	for _, id := range b.IDs {
		r.ids[id.Tail()] = struct{}{}
	}
	before := len(r.load.rejects.List)
	err := r.load.Add(b)
	for _, rejected := range r.load.rejects.List[before:] { // these keep their old rows, unless Remove is called
		delete(r.ids, rejected.ID.Tail())
	}
	return err
}

// Remove implements sinks.Replacement.
func (r *Replacement) Remove(p record.Partition, records []sinks.Erased) {
	t, set := r.load.PartFor(p), r.Removed[p]
	for _, gone := range records {
		r.ids[gone.ID.Tail()] = struct{}{}
		set.Add(record.Span{From: gone.Offset, To: gone.Offset + 1})
	}
	r.Removed[p], t.Spans[p] = set, r.load.spans[p] // the table now knows p, even if nothing is added
}

// OldRows returns the data files with rows that a part replaces. The table must have the columns of the part's files.
func (r *Replacement) OldRows(ctx context.Context, s *Scan, part *Part) ([]Match, error) {
	return s.Matches(ctx, func(e File) (found []int64, err error) {
		found, known := r.found[e.Location]
		if !known {
			if found, err = r.find(ctx, s, part, e); err == nil {
				r.found[e.Location] = found
			}
		}
		return found, err
	})
}

// find returns the positions of a file's old rows. Another topic of the same name may have their offsets.
func (r *Replacement) find(ctx context.Context, s *Scan, part *Part, e File) ([]int64, error) {
	replaced, err := s.locateVisible(ctx, e, part.Rows)
	if err != nil {
		return nil, err
	}
	removed := Spans{}
	for p := range part.Spans {
		removed[p] = r.Removed[p]
	}
	gone, err := s.locateVisible(ctx, e, removed)
	if len(replaced)+len(gone) == 0 || err != nil {
		return nil, err
	}
	found, err := s.Filter(ctx, e, append(replaced.all(), gone.all()...), func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		if r.load.Metadata.OmitsIDs() {
			return func(parquetfile.RowAt) bool { return true }, nil
		}
		stored, err := s.recordIDs(g)
		return func(row parquetfile.RowAt) bool { _, ours := r.ids[stored[row.Index].Tail()]; return ours }, err
	})
	if err == nil && e.Foreign {
		err = s.checkReplaced(ctx, part, e, replaced, found)
	}
	return found, err
}

// checkReplaced calls checkOwnColumns for the found rows of the partitions whose new rows are in the same files.
func (v Finder) checkReplaced(ctx context.Context, part *Part, e File, replaced located, found []int64) error {
	files, positions := map[string][]*Encoded{}, map[string][]int64{}
	for p, runs := range replaced {
		own := slices.DeleteFunc(slices.Clone(part.Files), func(f *Encoded) bool { return f.sources[datafile.OriginOf(p)] != p })
		key := fmt.Sprint(own) // their addresses
		files[key] = own
		for _, position := range datafile.Positions(runs) {
			if _, old := slices.BinarySearch(found, position); old {
				positions[key] = append(positions[key], position)
			}
		}
	}
	for key, of := range positions {
		slices.Sort(of)
		if err := v.checkOwnColumns(ctx, files[key], e, of); err != nil {
			return err
		}
	}
	return nil
}

// checkOwnColumns refuses to replace rows that another engine has written with a value in a column that
// the new files lack. It may be the user's own data, which raw cannot restore.
func (v Finder) checkOwnColumns(ctx context.Context, files []*Encoded, e File, positions []int64) error {
	written := map[int]bool{}
	for _, f := range files {
		fit, err := v.Columns.Fit(f.Layout.Schema())
		if err != nil {
			return err
		}
		for i := range fit.File.Root().NumFields() {
			written[int(fit.File.Root().Field(i).FieldID())] = true
		}
	}
	f, err := v.Open(ctx, e)
	if err != nil {
		return err
	}
	checked := map[string]bool{}
	for leaf := range f.MetaData().Schema.NumColumns() {
		c, ok := v.Columns.ColumnOf(f.MetaData().Schema.ColumnRoot(leaf))
		if !ok || written[c.ID] || checked[c.Name] || c.Name == column.Extra || e.Loaded && v.Columns.Supplies(c) {
			continue
		}
		checked[c.Name] = true
		if filled, err := datafile.HasValue(f, leaf, positions); err != nil {
			return err
		} else if filled {
			return Blocked("another engine has written rows with values in column %s, which the sink does not fill, and a rebuild would discard them; move the values elsewhere, and drop the column", c.Name)
		}
	}
	return nil
}
