package lakehouse

import (
	"context"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/internal/exportfile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// A sweep finds rows by their topic, partition and offset. A file without those, such as an export of some columns,
// can have anyone's rows.

// noteUnlabeled remembers a file outside the current version if none of its rows names a record.
func (s *Sweep) noteUnlabeled(ctx context.Context, v tablesink.Finder, in tablesink.File) error {
	index, err := v.Index(ctx, in, record.NewSpanSet(tablesink.AllOffsets))
	if len(index) > 0 || err != nil {
		return err
	}
	file, err := v.Open(ctx, in)
	if err != nil {
		return err
	}
	if file.NumRows() > 0 && !hasPositionDeletes(file) {
		s.unlabeled = append(s.unlabeled, in.Location)
	}
	return nil
}

// hasPositionDeletes recognizes a delete file of Iceberg, which has no values of rows.
func hasPositionDeletes(file *parquetfile.File) bool {
	columns := file.MetaData().Schema
	return columns.NumColumns() == 2 && columns.Column(0).Name() == "file_path" && columns.Column(1).Name() == "pos"
}

// ReportUnlabeled reports the files in the table's own folder that SearchUnused could not search for lack of metadata
// columns. Such files in other folders may belong to other tables.
func (s *Sweep) ReportUnlabeled(folder string) {
	folder = strings.TrimRight(folder, "/") + "/"
	for _, location := range s.unlabeled {
		if strings.HasPrefix(location, folder) {
			s.Report(location, -1, "it is not in the current version of "+s.table.Name()+", and cannot be searched without twgd's metadata columns")
		}
	}
}

// ReportExport reports a file that is not in the table's format if it is an export in the table's own folder.
func (s *Sweep) ReportExport(folder, location string) {
	key, inFolder := strings.CutPrefix(location, strings.TrimRight(folder, "/")+"/")
	if inFolder && exportfile.Is(key) {
		s.Report(location, -1, "it is in the folder of "+s.table.Name()+", in a format that is not searched")
	}
}
