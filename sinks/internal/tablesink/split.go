package tablesink

import (
	"context"
	"fmt"
	"slices"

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

// Split calls emit with the wanted rows of f, as one data file per table partition. The spool is valid until emit returns.
func (l *Part) Split(ctx context.Context, f *Encoded, to Target, wanted Spans, emit func(*datafile.Spool, datafile.Placement) error) error {
	file, err := l.label(ctx, f, to.Fit)
	if err != nil {
		return err
	}
	defaults, err := datafile.DefaultsFor(file.MetaData().Schema, to.Columns.Schema())
	if err != nil {
		return Blocked("%v", err)
	}
	spool := &f.spool
	if defaults != nil {
		if spool, err = l.rewriter.AddDefaults(ctx, file, defaults); err != nil {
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
	if route, err = l.dropUnwanted(to.Columns, f, file, wanted, route); err != nil {
		return err
	}
	add := func(i int, s *datafile.Spool) error {
		return emit(s, datafile.Placement{Spec: to.Spec, Partition: partitions[i]})
	}
	if len(partitions) == 1 && !slices.Contains(route, datafile.Drop) {
		return add(0, spool)
	}
	return l.rewriter.Rewrite(ctx, []datafile.Input{{File: file, Route: route}}, len(partitions), add)
}

// label gives a file the table's field ids and opens it.
func (l *Part) label(ctx context.Context, f *Encoded, fit mapping.Fit) (*parquetfile.File, error) {
	if err := l.rewriter.Conform(ctx, &f.spool, f.Layout.Schema(), fit.File); err != nil {
		return nil, fmt.Errorf("set the field ids: %w", err)
	}
	file, err := f.spool.Open(ctx, "the temporary file")
	if err != nil {
		return nil, err
	}
	path, err := datafile.FirstNull(file, fit.NotNull)
	if path != "" {
		return nil, requiredInDelete(path)
	}
	return file, err
}

// dropUnwanted routes the other rows of f to datafile.Drop. route may be nil.
func (l *Part) dropUnwanted(columns *mapping.Table, f *Encoded, file *parquetfile.File, wanted Spans, route []int32) (_ []int32, err error) {
	var index datafile.Index
	for origin, p := range f.sources {
		unwanted := l.Rows[p].Difference(wanted[p])
		if unwanted.Len() == 0 {
			continue
		}
		if index == nil {
			if index, err = datafile.ReadIndex(file, columns); err != nil {
				return nil, err
			}
		}
		if route == nil {
			route = make([]int32, file.NumRows())
		}
		for _, position := range datafile.Positions(datafile.Within(index[origin], unwanted)) {
			route[position] = datafile.Drop
		}
	}
	return route, nil
}
