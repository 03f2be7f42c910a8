package lakehouse

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Rows that another program has added and deleted stay in the table's files. Examine counts only visible rows, so a
// sweep looks for the others.

// NoteForeign remembers a file outside the current version whose rows another engine may have written.
func (s *Sweep) NoteForeign(in tablesink.File) {
	if !slices.Contains(s.unlabeled, in.Location) { // ReportUnlabeled deals with those
		s.foreign = append(s.foreign, in)
	}
}

// hasForeignHistory reports whether a file of NoteForeign, or a current one with deleted rows, may have rows of other
// programs.
func (s *Sweep) hasForeignHistory(ctx context.Context) (bool, error) {
	if len(s.foreign) == 0 && !s.usesForeign {
		return false, nil
	}
	v, err := s.table.Survey(ctx)
	var found bool
	if v != nil && err == nil {
		found, err = v.storesForeignRows(ctx, s.foreign)
	}
	unreadable := isLost(err) || isArchived(err) || errors.Is(err, ErrOutside) || errors.Is(err, objstore.ErrPermission)
	if unreadable || err != nil && sinks.KindOf(err) == sinks.Blocked { // an unrelated file must not hold up a request
		return true, nil
	}
	return found, err
}

// storesForeignRows searches some unused files, and the current files of other engines that have deleted rows.
func (v *Survey) storesForeignRows(ctx context.Context, unused []tablesink.File) (bool, error) {
	files := slices.Clone(unused)
	for _, f := range v.foreignFiles() {
		deleted, err := deletedIn(ctx, f)
		if err != nil {
			return false, err
		}
		if len(deleted) > 0 {
			files = append(files, f)
		}
	}
	covered := v.coveredByAnySink()
	for _, f := range files {
		found, err := v.mayHaveForeignRows(ctx, f, covered)
		if found || err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return found, err
		}
	}
	return false, nil
}

// mayHaveForeignRows includes the file's deleted rows.
func (v *Survey) mayHaveForeignRows(ctx context.Context, f tablesink.File, covered map[datafile.Origin]record.SpanSet) (bool, error) {
	if f.Format != "" {
		return true, nil
	}
	file, err := v.Rows.Open(ctx, f)
	if err != nil || hasPositionDeletes(file) {
		return false, err
	}
	f.Deleted = nil
	rows, err := v.foreignRowsIn(ctx, f, covered)
	return rows > 0, err
}
