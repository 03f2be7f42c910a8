package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/coverage"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// tableLoad is the part of a load that becomes one snapshot.
type tableLoad struct {
	table *table
	spans spans
	rows  spans // the offsets that have a row in files
	files []*openFile

	upload    *upload // nil until files are stored
	uploadFor string  // the schema, partitioning and offsets for which upload was made
	holds     spans   // the table's coverage of these partitions, from the last successful commit
}

// commit reads the table again even if an earlier call has succeeded: the load may have been waiting for
// another table, and its receipt must be current.
func (l *tableLoad) commit(ctx context.Context) error {
	key, err := l.finish(ctx)
	if err != nil {
		return err
	}
	return l.table.transact(ctx, l.table.loadOrCreate, func(v *view) (*catalog.Change, error) { return l.next(ctx, v, key) })
}

// finish completes the files, and returns the key of the sink's coverage.
func (l *tableLoad) finish(ctx context.Context) (key string, err error) {
	l.files = slices.DeleteFunc(l.files, func(f *openFile) bool { return f.writer.Rows() == 0 && f.writer.Err() == nil })
	for _, f := range l.files {
		if _, err := f.writer.Finish(nil); err != nil {
			return "", blocked("encode the file: %v", err)
		}
	}
	return l.table.sink.coverageKey(ctx)
}

// next returns the change that brings the load closer to being covered, or nil if it is.
func (l *tableLoad) next(ctx context.Context, v *view, key string) (*catalog.Change, error) {
	have, err := v.coverage(ctx, key, v.sink.config.LostCoverage)
	if err != nil {
		return nil, err
	}
	l.upload.review(ctx, v)
	missing, absent := have.Missing(l.spans), spans{}
	if len(missing) > 0 || !l.upload.committed(v) {
		if absent, err = v.absent(ctx, l.rows, have); err != nil {
			return nil, err
		}
	}
	if len(missing) == 0 && len(absent) == 0 {
		l.upload.abandon(ctx)
		l.holds = spans{}
		for p := range l.spans {
			l.holds[p] = have.Spans[p]
		}
		v.warnIfLarge()
		v.sink.upkeep.schedule(v)
		return nil, nil
	}
	if err := v.checkOtherWriters(ctx, key, missing); err != nil {
		return nil, err
	}
	if change, err := v.evolve(l.files); change != nil || err != nil {
		return change, err
	}
	if purpose := fmt.Sprint(v.meta.CurrentSchemaID, v.meta.DefaultSpecID, absent); purpose != l.uploadFor || !l.upload.reusable(v) {
		l.upload.abandon(ctx)
		l.upload, l.uploadFor = &upload{view: v}, ""
		for _, f := range l.files {
			if err := l.store(ctx, v, f, absent); err != nil {
				return nil, err
			}
		}
		l.uploadFor = purpose
	}
	return l.upload.propose(ctx, v, snapshots.Edit{Operation: "append"}, statement{key, have.With(missing, absent)})
}

// absent returns those of the rows that the table lacks, without empty sets. Covered rows are looked up,
// so that a replay restores rows that were deleted. Where rows cannot be identified, coverage decides.
func (v *view) absent(ctx context.Context, rows spans, have coverage.Coverage) (out spans, err error) {
	out = have.Missing(rows)
	var s *scan
	for p, set := range rows {
		covered := set.Intersection(have.Spans[p])
		all := covered.Spans()
		if len(all) == 0 {
			continue
		}
		twin, err := v.hasTwin(ctx, p, all[0].Hull(all[len(all)-1]))
		if s == nil && err == nil {
			s, err = v.scan(ctx)
		}
		if err != nil {
			return nil, err
		}
		present, err := s.offsets(ctx, datafile.OriginOf(p), covered)
		if twin || errors.Is(err, errEqualityDeletes) {
			continue
		} else if err != nil {
			return nil, err
		}
		if rest := set.Difference(present); rest.Len() > 0 {
			out[p] = rest
		}
	}
	return out, nil
}

// store uploads the wanted rows of f, as one data file per table partition.
func (l *tableLoad) store(ctx context.Context, v *view, f *openFile, wanted spans) error {
	file, err := v.label(ctx, f)
	if err != nil {
		return err
	}
	defaults, err := datafile.DefaultsFor(file.MetaData().Schema, v.meta.Schema())
	if err != nil {
		return blocked("%v", err)
	}
	spool := &f.spool
	if defaults != nil {
		if spool, err = v.sink.rewriter.AddDefaults(ctx, file, defaults); err != nil {
			return err
		}
		defer spool.Close()
		if file, err = spool.Open(ctx, "the temporary file"); err != nil {
			return err
		}
	}
	spec, _ := v.meta.Spec(v.meta.DefaultSpecID)
	if err := datafile.CheckSpec(spec); err != nil {
		return blocked("%v", err)
	}
	partitions, route, err := datafile.Partitions(file, v.meta.Schema(), spec)
	if err != nil {
		return err
	}
	if route, err = l.dropUnwanted(v, f, file, wanted, route); err != nil {
		return err
	}
	add := func(i int, s *datafile.Spool) error {
		return l.upload.add(ctx, filePrefix, s, datafile.Placement{Spec: spec, Partition: partitions[i]})
	}
	if len(partitions) == 1 && !slices.Contains(route, datafile.Drop) {
		return add(0, spool)
	}
	return v.sink.rewriter.Rewrite(ctx, []datafile.Input{{File: file, Route: route}}, len(partitions), add)
}

// label gives a file the table's field ids and opens it.
func (v *view) label(ctx context.Context, f *openFile) (*parquetfile.File, error) {
	fit, err := v.fit(f.layout, false)
	if err != nil {
		return nil, err
	}
	if err := v.sink.rewriter.Conform(ctx, &f.spool, f.layout.Schema(), fit.File); err != nil {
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
func (l *tableLoad) dropUnwanted(v *view, f *openFile, file *parquetfile.File, wanted spans, route []int32) (_ []int32, err error) {
	var index datafile.Index
	for origin, p := range f.sources {
		unwanted := l.rows[p].Difference(wanted[p])
		if unwanted.Len() == 0 {
			continue
		}
		if index == nil {
			if index, err = datafile.ReadIndex(file, v.columns); err != nil {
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
