package delta

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/delta/internal/definition"
	"github.com/stream-arrow/twgd/sinks/delta/internal/txlog"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// twin implements lakehouse.Shared.Twin.
func (s *Sink) twin() (sinks.Sink, *lakehouse.Shared) {
	twin := &Sink{config: s.config, deps: s.deps, bucket: s.bucket, place: s.place, path: s.path, overrides: s.overrides, unborn: s.unborn}
	twin.share()
	return twin, twin.shared
}

// StageAt implements lakehouse.Table. A replacement is a table with the same id and folder, and a log of its own.
func (t *table) StageAt(p lakehouse.Place) {
	t.log.Store, t.tag = txlog.Store{Bucket: p.Bucket, Root: p.Dir}, p.Tag+"-"
	if t.index != nil {
		t.index = upsert.NewIndex("", t.name)
	}
	if t.deletedKeys != nil {
		t.deletedKeys.StageAt(p.OfKeys())
	}
}

// Create implements lakehouse.Table.
func (t *table) Create(ctx context.Context) error {
	if err := t.sink.bucket.Probe(ctx); err != nil {
		return err
	}
	return t.open(ctx, true)
}

// define returns the definition of a replacement.
func (s *survey) define(l lakehouse.Layout) (*definition.Definition, error) {
	if l.Repartition && s.Has("clustering") {
		return nil, errors.New("it has the table feature clustering, so it cannot be partitioned; remove partition_by")
	}
	d, err := s.Replaced(l.Schema, l.Repartition)
	if err == nil && l.Key == "" {
		d, err = d.Without(keyProperty)
	}
	if err != nil {
		return nil, err
	}
	if l.Repartition {
		if partitioned, err := d.Partitioned(s.options.Terms); err == nil {
			d = partitioned
		} else if !l.Partial || !errors.Is(err, mapping.ErrNoSource) {
			return nil, err
		}
	}
	_, err = s.Reclustered(s.state, d)
	return d, cmp.Or(err, d.CheckAppend(), d.CheckDelete())
}

// Check implements lakehouse.Surveyed.
func (s *survey) Check(_ context.Context, l lakehouse.Layout) error {
	d, err := s.define(l)
	if err != nil {
		return blocked("%v", err)
	}
	if !s.sink.KeepsLatest() {
		return nil
	}
	return (&view{table: s.table, description: &description{Definition: d}, state: &txlog.State{}}).checkKeyed()
}

// Seed implements lakehouse.Surveyed.
func (s *survey) Seed(ctx context.Context, to lakehouse.Table, l lakehouse.Layout) error {
	stage := to.(*table)
	d, err := s.define(l)
	if err == nil {
		err = stage.createAs(ctx, d)
	}
	if err != nil || s.deletedKeys == nil {
		return err
	}
	var keys *change
	err = s.deletedKeys.transact(ctx, func(deleted *view) (_ *change, err error) {
		if keys, err = s.adopt(deleted); deleted.exists() {
			return nil, err
		}
		return keys, err
	})
	if err != nil {
		return s.deletedKeys.wrap(err)
	}
	return stage.deletedKeys.createAs(ctx, keys.definition)
}

func (t *table) createAs(ctx context.Context, d *definition.Definition) error {
	return t.transact(ctx, func(v *view) (*change, error) {
		if v.exists() {
			return nil, nil
		}
		return &change{operation: "CREATE TABLE", definition: d}, nil
	})
}

// AddRows implements lakehouse.Table.
func (t *table) AddRows(ctx context.Context, rows *tablesink.Part, foreign bool) error {
	l := &tableLoad{Part: rows, table: t}
	if foreign {
		l.mark = copyMark
	}
	defer func() { l.upload.abandon() }()
	return t.transact(ctx, func(v *view) (*change, error) {
		if !v.exists() {
			return nil, lakehouse.ErrStale
		}
		if c, err := v.evolve(l.Files); c != nil || err != nil || l.upload.done() {
			return c, err
		}
		err := l.store(v, "all rows", func(u *upload) error { return l.addRows(ctx, u, l.Rows) })
		return &change{operation: "WRITE", upload: l.upload}, err
	})
}

// Swap implements lakehouse.Table. Staged files that it does not commit are left to the vacuum.
func (t *table) Swap(ctx context.Context, from lakehouse.Table, mask int64, admit func(*lakehouse.Survey) error) error {
	stage := from.(*table)
	staged, err := stage.snapshot(ctx)
	if err != nil {
		return err
	}
	if t.deletedKeys != nil {
		if err := t.deletedKeys.Swap(ctx, stage.deletedKeys, 0, func(*lakehouse.Survey) error { return nil }); err != nil {
			return t.deletedKeys.wrap(err)
		}
	}
	err = t.salvaging().repair(ctx, func(now *survey) (*change, error) {
		if err := admit(now.result); err != nil {
			return nil, err
		}
		c, err := now.replaceBy(staged)
		if err == nil && mask != 0 {
			c.txns[maskApp] = mask
		}
		return c, err
	})
	if err == nil {
		_, err = t.snapshot(ctx)
	}
	return err
}

// replaceBy returns the change that gives the table the definition, files and offsets of a replacement.
func (s *survey) replaceBy(staged *view) (*change, error) {
	if !staged.exists() || staged.Metadata.ID != s.Metadata.ID {
		return nil, lakehouse.ErrStale
	}
	d, err := s.Adopting(staged.Definition)
	if err == nil {
		err = d.CheckAppend()
	}
	if err != nil {
		return nil, blocked("%v", err)
	}
	if d.Rules() != staged.Rules() { // the staged rows were not checked
		return nil, lakehouse.ErrStale
	}
	c := &change{operation: "CREATE OR REPLACE TABLE AS SELECT", txns: map[string]int64{}, upload: s.newUpload(), remove: slices.DeleteFunc(s.adds, staged.state.Has)}
	c.domain, err = s.Reclustered(s.state, d)
	if err != nil {
		return nil, blocked("%v", err)
	}
	if len(s.result.Damage) > 0 || !reflect.DeepEqual(d.Metadata, s.Metadata) || d.Protocol != s.Protocol {
		c.definition = d
	}
	for _, a := range staged.scan().adds {
		add := *a
		add.BaseRowID, add.RowVersion = nil, nil // the table assigns its own
		c.upload.files = append(c.upload.files, &add)
	}
	for f := range s.offsets {
		c.txns[f.app()] = 0
	}
	for f, next := range staged.offsets {
		c.txns[f.app()] = next
	}
	return c, nil
}

// DeleteStaged implements lakehouse.Table.
func (t *table) DeleteStaged(ctx context.Context, staged func(string) bool) error {
	for ; t != nil; t = t.deletedKeys {
		listed, err := t.store.List(ctx, "twgd-", "")
		for _, f := range listed {
			if err == nil && staged(f.Key) {
				err = t.store.Delete(ctx, f.Key)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
