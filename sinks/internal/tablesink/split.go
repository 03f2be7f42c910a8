package tablesink

import (
	"context"
	"fmt"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// Target is one version of a table, as far as it shapes the data files.
type Target struct {
	Columns *mapping.Table
	Fit     mapping.Fit // of the encoded file, without changes
	Spec    iceberg.PartitionSpec
}

// Emit takes a data file. The spool is valid until it returns.
type Emit func(*datafile.Spool, datafile.Placement) error

// Split calls emit with the wanted rows of f, as one data file per table partition.
func (l *Part) Split(ctx context.Context, f *Encoded, to Target, wanted Spans, emit Emit) error {
	spool, file, err := l.Label(ctx, f, to.Fit)
	if err != nil {
		return err
	}
	unwanted, err := l.unwanted(to.Columns, f, file, wanted)
	if err != nil {
		return err
	}
	return to.Place(ctx, l.rewriter, spool, unwanted, emit)
}

// Place calls emit with the rows of a Parquet file that has the table's field ids, as one data file per table
// partition. It leaves out the rows at some positions.
func (to Target) Place(ctx context.Context, r datafile.Rewriter, spool *datafile.Spool, without []int64, emit Emit) error {
	file, err := spool.Open(ctx, "the temporary file")
	if err != nil {
		return err
	}
	defaults, err := datafile.DefaultsFor(file.MetaData().Schema, to.Columns.Schema())
	if err != nil {
		return Blocked("%v", err)
	}
	if defaults != nil {
		if spool, err = r.AddDefaults(ctx, file, defaults); err != nil {
			return err
		}
		defer spool.Close()
		if file, err = spool.Open(ctx, "the temporary file"); err != nil {
			return err
		}
	}
	if err := datafile.CheckSpec(to.Spec); err != nil {
		return Blocked("%v", err)
	}
	partitions, route, err := datafile.Partitions(file, to.Columns.Schema(), to.Spec)
	if err != nil {
		return err
	}
	add := func(i int, s *datafile.Spool) error {
		return emit(s, datafile.Placement{Spec: to.Spec, Partition: partitions[i]})
	}
	if len(partitions) == 1 && len(without) == 0 {
		return add(0, spool)
	}
	if route == nil {
		route = make([]int32, file.NumRows())
	}
	for _, position := range without {
		route[position] = datafile.Drop
	}
	return r.Rewrite(ctx, []datafile.Input{{File: file, Route: route}}, len(partitions), add)
}

// Label gives a file the table's field ids. It returns the file's spool, which the load owns, and opens it.
func (l *Part) Label(ctx context.Context, f *Encoded, fit mapping.Fit) (*datafile.Spool, *parquetfile.File, error) {
	if err := l.rewriter.Conform(ctx, &f.spool, f.Layout.Schema(), fit.File); err != nil {
		return nil, nil, fmt.Errorf("set the field ids: %w", err)
	}
	file, err := f.spool.Open(ctx, "the temporary file")
	if err != nil {
		return nil, nil, err
	}
	path, err := datafile.FirstNull(file, fit.NotNull)
	if path != "" {
		return nil, nil, requiredInDelete(path)
	}
	return &f.spool, file, err
}

// unwanted returns the positions of the other rows of f.
func (l *Part) unwanted(columns *mapping.Table, f *Encoded, file *parquetfile.File, wanted Spans) (positions []int64, err error) {
	var index datafile.Index
	for origin, p := range f.sources {
		offsets := l.Rows[p].Difference(wanted[p])
		if offsets.Len() == 0 {
			continue
		}
		if index == nil {
			if index, err = datafile.ReadIndex(file, columns); err != nil {
				return nil, err
			}
		}
		positions = append(positions, datafile.Positions(datafile.Within(index[origin], offsets))...)
	}
	return positions, nil
}
