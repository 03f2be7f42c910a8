package iceberg

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/table/committer"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/coverage"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// tableLoad is the part of a load that becomes one snapshot.
type tableLoad struct {
	*tablesink.Part
	table  *table
	prefix string // for the names of the files; empty for filePrefix

	upload    *upload // nil until files are stored
	uploadFor string  // the schema, partitioning and offsets for which upload was made
	lent      bool    // a committer may have added an earlier upload to the table
}

// Commit implements lakehouse.Appender. It reads the table again even if an earlier call has succeeded: the load may have
// been waiting for another table, and its receipt must be current.
func (l *tableLoad) Commit(ctx context.Context, mayOffer bool) (offer *committer.Offer, _ error) {
	key, err := l.table.sink.coverageKey(ctx)
	if err != nil {
		return nil, err
	}
	err = l.table.transact(ctx, l.table.loadOrCreate, func(v *view) (*catalog.Change, error) {
		a, change, err := l.prepare(ctx, v, key)
		if a == nil || err != nil {
			return change, err
		}
		if _, restores := overlap(a.have, a.absent); mayOffer && !restores {
			offer = &committer.Offer{Spans: a.missing, Rows: a.absent, Base: v.base(key)}
			offer.Files, err = snapshots.EncodeFiles(v.meta, l.upload.files)
			return nil, err
		}
		return l.upload.propose(ctx, v, snapshots.Edit{}, statement{key, a.have.With(a.missing, a.absent)})
	})
	return offer, err
}

// addition is what the uploaded files of a load add to a version of its table.
type addition struct {
	have    coverage.Coverage // of that version
	missing spans             // the offsets of the load that it does not cover
	absent  spans             // the rows of the load that it lacks
}

// prepare uploads the rows that the table lacks. It returns a change instead if the table must be altered first, and
// neither if the table has the load.
func (l *tableLoad) prepare(ctx context.Context, v *view, key string) (*addition, *catalog.Change, error) {
	have, err := v.coverage(ctx, key, v.sink.config.LostCoverage)
	if err != nil {
		return nil, nil, err
	}
	l.upload.review(ctx, v)
	missing, absent := have.Missing(l.Spans), spans{}
	if len(missing) > 0 || !l.upload.committed(v) && !l.lent {
		if absent, err = v.absent(ctx, l.Rows, have); err != nil {
			return nil, nil, err
		}
	}
	if len(missing) == 0 && len(absent) == 0 {
		l.covered(ctx, v, have)
		v.schedule()
		return nil, nil, nil
	}
	if err := v.checkOtherWriters(ctx, key, missing); err != nil {
		return nil, nil, err
	}
	if err := v.sink.shared.Encoder.CheckPositions(ctx, missing, v.twinFinder()); err != nil {
		return nil, nil, err
	}
	if change, err := v.evolve(l.Files); change != nil || err != nil {
		return nil, change, err
	}
	purpose := fmt.Sprint(v.meta.CurrentSchemaID, v.meta.DefaultSpecID, " ", tablesink.Signature(absent))
	if purpose != l.uploadFor || !l.upload.reusable(v) {
		l.upload.abandon(ctx)
		l.upload, l.uploadFor = &upload{view: v}, ""
		for _, f := range l.Files {
			if err := l.store(ctx, v, f, absent); err != nil {
				return nil, nil, err
			}
		}
		l.uploadFor = purpose
	}
	return &addition{have, missing, absent}, nil, nil
}

// covered ends the commit of a load that the table has.
func (l *tableLoad) covered(ctx context.Context, v *view, have coverage.Coverage) {
	l.upload.abandon(ctx)
	l.Holds = spans{}
	for p := range l.Spans {
		l.Holds[p] = have.Spans[p]
	}
	v.warnIfLarge()
}

// absent returns those of the rows that the table lacks, without empty sets. A replay looks up the covered ones, and so
// restores those that were deleted. Any other load must not: it may have waited while an erasure or an edit removed them.
// Where rows cannot be identified, coverage decides.
func (v *view) absent(ctx context.Context, rows spans, have coverage.Coverage) (out spans, err error) {
	out = have.Missing(rows)
	if !sinks.IsReplay(ctx) {
		return out, nil
	}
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
		present, err := s.rows.Offsets(ctx, datafile.OriginOf(p), covered)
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
func (l *tableLoad) store(ctx context.Context, v *view, f *tablesink.Encoded, wanted spans) error {
	fit, err := v.fit(f.Layout, false)
	if err != nil {
		return err
	}
	spec, _ := v.meta.Spec(v.meta.DefaultSpecID)
	return l.Split(ctx, f, tablesink.Target{Columns: v.columns, Fit: fit, Spec: spec}, wanted, func(s *datafile.Spool, at datafile.Placement) error {
		return l.upload.add(ctx, cmp.Or(l.prefix, filePrefix), s, at)
	})
}
