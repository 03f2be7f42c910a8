package iceberg

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	ice "github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/snapshots"
	"github.com/stream-arrow/twgd/sinks/iceberg/internal/coverage"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Properties of a replacement that its table does not get.
const (
	lastIDProperty   = "twgd.staged.last-id"  // the table's last column id when the replacement began
	reservedProperty = "twgd.staged.reserved" // lakehouse.Layout.Reserved
	renamedPrefix    = "twgd.staged.renamed." // followed by a key of lakehouse.Layout.Renamed
)

// Create implements lakehouse.Table.
func (t *table) Create(ctx context.Context) error {
	if err := errors.Join(t.dropIfDangling(ctx), t.deletedKeys.dropIfDangling(ctx)); err != nil {
		return err
	}
	_, err := t.loadOrCreate(ctx)
	return err
}

// dropIfDangling frees the name of a table whose metadata file is gone. It deletes no files. t may be nil.
func (t *table) dropIfDangling(ctx context.Context) error {
	if t == nil || !t.sink.config.Create {
		return nil
	}
	if _, err := t.load(ctx); !isDangling(err) {
		return nil // the next request reports any other error
	}
	return t.sink.catalog.Unregister(ctx, t.name)
}

// define returns the change that gives the table a layout.
func (s *survey) define(l lakehouse.Layout) (*catalog.Change, error) {
	schema, order, err := s.schemaAndOrder(l.Schema)
	if err != nil {
		return nil, err
	}
	change := s.meta.Change().SetSchema(schema).Assign(keyProperty, l.Key)
	if !slices.Equal(order, s.meta.SortOrder().Fields) {
		change.SetSortOrder(order)
	}
	if l.Repartition || s.awaitsPartitioning() {
		spec, err := mapping.NextSpec(s.options.Terms, s.meta, schema)
		if err == nil {
			return change.SetSpec(spec).Assign(termsProperty, s.options.TermsText()).Assign(partitionPending, ""), nil
		} else if l.Repartition || !errors.Is(err, mapping.ErrNoSource) {
			return nil, blocked("%v", err)
		}
	}
	spec, _ := s.meta.Spec(s.meta.DefaultSpecID)
	for _, f := range spec.Fields() {
		if c, ok := schema.FindFieldByID(f.SourceID()); ok && !f.Transform.CanTransform(c.Type) {
			return nil, blocked("it is partitioned by %s(%s), which cannot be applied to the type %s; change partition_by too", f.Transform, c.Name, mapping.Describe(c.Type))
		}
	}
	return change, nil
}

// schemaAndOrder returns those of a replacement with some columns. If it has the columns of sort_by, that replaces the
// table's order, whose columns can then get other types.
func (s *survey) schemaAndOrder(columns *ice.Schema) (*ice.Schema, []catalog.SortField, error) {
	order, err := s.sink.preferences.orderFor(columns)
	if err != nil {
		return nil, nil, err
	}
	if len(order) == 0 {
		schema, err := s.keepPinned(columns, s.pinned)
		if err != nil {
			return nil, nil, err
		}
		return schema, remainingOrder(s.meta.SortOrder().Fields, schema), nil
	}
	schema, err := s.keepPinned(columns, s.inSpec)
	if err != nil {
		return nil, nil, err
	}
	order, err = s.sink.preferences.orderFor(schema) // which may have other ids
	return schema, order, err
}

// remainingOrder returns an order, or nil if a schema lacks one of its columns.
func remainingOrder(order []catalog.SortField, schema *ice.Schema) []catalog.SortField {
	for _, f := range order {
		if _, exists := schema.FindFieldByID(f.SourceID); !exists && f.SourceID != 0 {
			return nil
		}
	}
	return order
}

// keepPinned gives a pinned column that is added again its old id, and refuses another type for it. The specification
// requires a new id for that, and catalogs reject a schema in which the name of an earlier partition field has one.
func (s *survey) keepPinned(schema *ice.Schema, pinned func(id int) bool) (*ice.Schema, error) {
	columns := slices.Clone(schema.Fields())
	for i, c := range columns {
		old, ok := s.meta.Schema().FindFieldByName(c.Name)
		if !ok || old.ID == c.ID || !slices.ContainsFunc(idsIn(old), pinned) {
			continue
		}
		if !old.Type.Equals(c.Type) {
			return nil, blocked("column %s cannot change from %s to %s, because the table is or was partitioned or sorted by it; "+
				"select the new value under another column name in a derived table, use that in partition_by, and run `twgd apply`",
				c.Name, mapping.Describe(old.Type), mapping.Describe(c.Type))
		}
		columns[i].ID = old.ID
	}
	return s.meta.Numbered(ice.NewSchemaWithIdentifiers(0, schema.IdentifierFieldIDs, columns...)), nil
}

// Check implements lakehouse.Surveyed.
func (s *survey) Check(ctx context.Context, l lakehouse.Layout) error {
	if _, err := s.define(l); err != nil || s.deletedKeys == nil {
		return err
	}
	if s.result.Keys == nil && !s.sink.config.Create {
		return s.deletedKeys.missing()
	}
	if keys := s.deletedKeys.known(); s.result.Keys != nil && keys.meta.Properties[ownerProperty] == "" {
		if _, err := keys.takeOver(ctx, s.view); err != nil {
			return keys.Failure("use", err)
		}
	}
	return nil
}

// Seed implements lakehouse.Surveyed.
func (s *survey) Seed(ctx context.Context, to lakehouse.Table, l lakehouse.Layout) error {
	staged := to.(*table)
	staged.latest = lastSeen{} // it may be that of a discarded replacement with the same schema id
	change, err := s.define(l)
	if err != nil {
		return err
	}
	s.moveColumnProperties(change, l.Renamed, func(string) bool { return true }) // the rows may bring further columns
	s.sink.preferences.setNewProperties(change, s.meta, l.Schema)
	for old, name := range l.Renamed {
		change.SetProperty(renamedPrefix+old, name)
	}
	err = staged.stage.seed(ctx, change, s.meta.LastColumnID, l.Reserved)
	if err != nil || s.deletedKeys == nil {
		return err
	}
	if err := s.deletedKeys.dropIfDangling(ctx); err != nil {
		return err
	}
	keys, err := s.deletedKeys.loadOrCreateKeys(ctx)
	if err != nil {
		return err
	}
	return staged.deletedKeys.stage.seed(ctx, keys.meta.Change().SetProperty(ownerProperty, s.meta.UUID), keys.meta.LastColumnID, keys.meta.LastColumnID)
}

// seed stores the result of a change, without the table's rows and coverage.
func (s *stage) seed(ctx context.Context, change *catalog.Change, lastID, reserved int) error {
	m := change.SetProperty("write.metadata.path", s.Dir+"manifests").
		SetProperty(lastIDProperty, strconv.Itoa(lastID)).SetProperty(reservedProperty, strconv.Itoa(reserved)).Result()
	m.Snapshots, m.Refs, m.CurrentSnapshotID, m.LastColumnID = nil, nil, 0, max(m.LastColumnID, reserved)
	maps.DeleteFunc(m.Properties, func(key, _ string) bool {
		return strings.HasPrefix(key, coveragePrefix) || strings.HasPrefix(key, commitPrefix)
	})
	return s.store(ctx, m)
}

// AddRows implements lakehouse.Table.
func (t *table) AddRows(ctx context.Context, rows *tablesink.Part, foreign bool) error {
	l := &tableLoad{Part: rows, table: t}
	if foreign {
		l.prefix = copyPrefix
	}
	return t.transact(ctx, t.load, func(v *view) (*catalog.Change, error) {
		if change, err := v.evolve(l.Files); change != nil || err != nil || l.upload.committed(v) {
			return change, err
		}
		l.upload = &upload{view: v} // the swap deletes the files of a failed attempt
		for _, f := range l.Files {
			if err := l.store(ctx, v, f, l.Rows); err != nil {
				return nil, err
			}
		}
		return l.upload.propose(ctx, v, snapshots.Edit{}, statement{})
	})
}

// Swap implements lakehouse.Table.
func (t *table) Swap(ctx context.Context, from lakehouse.Table, mask int64, admit func(*lakehouse.Survey) error) error {
	stage, used := from.(*table), fileSet{}
	if t.deletedKeys != nil {
		if err := t.deletedKeys.swap(ctx, stage.deletedKeys, used, 0, func(*lakehouse.Survey) error { return nil }); err != nil {
			return fmt.Errorf("commit to table %s: %w", t.deletedKeys.name, err)
		}
	}
	if err := t.swap(ctx, stage, used, mask, admit); err != nil {
		return err
	}
	return t.DeleteStaged(ctx, func(location string) bool {
		return strings.Contains(path.Base(location), t.known().fileTag()+"-"+stage.stage.Tag) && !used.has(location)
	})
}

// swap commits the replacement of one table, and adds its files to used.
func (t *table) swap(ctx context.Context, stage *table, used fileSet, mask int64, admit func(*lakehouse.Survey) error) error {
	v, err := stage.load(ctx)
	if err != nil {
		return err
	}
	staged, err := v.survey(ctx, v.tree.Cache)
	if err != nil {
		return err
	}
	maps.Copy(used, newFileSet(slices.Concat(staged.data, staged.deletes)))
	return t.repair(ctx, func(now *survey, u *upload, edit snapshots.Edit) (*catalog.Change, error) {
		if err := admit(now.result); err != nil {
			return nil, err
		}
		change, err := now.adopt(staged.meta)
		if err != nil {
			return nil, err
		}
		for _, key := range now.writers() { // their rows are gone
			edit.Summary[key] = coverage.Coverage{}.String()
			change.SetProperty(key, edit.Summary[key])
		}
		if mask != 0 {
			change.SetProperty(maskProperty, strconv.FormatInt(mask, 10))
		}
		next := *now.view
		next.meta, edit.Adopt = change.Result(), &snapshots.Staged{Tree: staged.tree, Manifests: staged.readable}
		if err := now.removeAll(ctx, &edit, next.meta.Schema(), used); err != nil {
			return nil, err
		}
		return u.proposeIn(ctx, change, &next, edit, staged.own)
	})
}

// adopt returns the change that gives the table the schema, partitioning, sort order and key of a replacement. Columns
// that were added to the table in the meantime stay.
func (s *survey) adopt(staged *catalog.Metadata) (*catalog.Change, error) {
	lastID, _ := strconv.Atoi(staged.Properties[lastIDProperty]) // seed has written both
	reserved, _ := strconv.Atoi(staged.Properties[reservedProperty])
	spec, _ := staged.Spec(staged.DefaultSpecID)
	same, taken := s.meta.Spec(spec.ID())
	if staged.UUID != s.meta.UUID || s.meta.LastColumnID > reserved || taken && !same.Equals(spec) {
		return nil, lakehouse.ErrStale
	}
	columns := slices.Clone(staged.Schema().Fields())
	for _, c := range s.meta.Schema().Fields() {
		if _, has := staged.Schema().FindFieldByNameCaseInsensitive(c.Name); !has && c.ID > lastID {
			columns = append(columns, c)
		}
	}
	change := s.meta.Change()
	schema := s.meta.Numbered(ice.NewSchemaWithIdentifiers(0, staged.Schema().IdentifierFieldIDs, columns...))
	if schema.ID != s.meta.CurrentSchemaID {
		change.SetSchema(schema)
	}
	renamed := map[string]string{}
	for key, name := range staged.Properties {
		if old, ok := strings.CutPrefix(key, renamedPrefix); ok {
			renamed[old] = name
		}
	}
	s.moveColumnProperties(change, renamed, func(name string) bool {
		_, exists := schema.FindFieldByName(name)
		return exists
	})
	s.sink.preferences.setNewProperties(change, s.meta, schema)
	if spec.ID() != s.meta.DefaultSpecID {
		change.SetSpec(spec)
	}
	if staged.DefaultSortOrderID != s.meta.DefaultSortOrderID {
		change.SetSortOrder(staged.SortOrder().Fields)
	}
	if change.Result().DefaultSortOrderID != staged.DefaultSortOrderID { // the staged files name that id
		return nil, lakehouse.ErrStale
	}
	for _, key := range []string{keyProperty, ownerProperty, termsProperty, partitionPending} {
		change.Assign(key, staged.Properties[key])
	}
	return change, nil
}

// removeAll makes an edit remove all files. It drops a manifest unread if its partition values do not have the types
// of the next schema, or if it lists a staged file, which the entry of a removal would let an expiry delete.
func (s *survey) removeAll(ctx context.Context, edit *snapshots.Edit, next *ice.Schema, staged fileSet) error {
	for _, m := range s.readable {
		entries, err := s.tree.Entries(ctx, m)
		if err != nil {
			return err
		}
		spec, _ := s.meta.Spec(int(m.PartitionSpecID()))
		drop := slices.ContainsFunc(entries, func(e snapshots.Entry) bool { return staged.has(e.Location) })
		for _, f := range spec.Fields() {
			before, had := s.meta.Schema().FindTypeByID(f.SourceID())
			after, has := next.FindTypeByID(f.SourceID())
			drop = drop || !had || !has || !before.Equals(after)
		}
		if drop {
			edit.Drop = append(edit.Drop, m.FilePath())
			continue
		}
		for _, e := range entries {
			edit.Remove = append(edit.Remove, e.ID())
		}
	}
	return nil
}
