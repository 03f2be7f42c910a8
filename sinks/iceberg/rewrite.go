package iceberg

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/iceberg/snapshots"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

var _ sinks.BulkRewriter = (*Sink)(nil)

// Rewrite implements sinks.TableRewriter.
func (s *Sink) Rewrite() (sinks.Writer, error) { return s.Replace() }

// Replace implements sinks.BulkRewriter.
func (s *Sink) Replace() (sinks.Replacement, error) {
	return &rewrite{load: &load{sink: s, spans: spans{}}, ids: map[record.ID]bool{}, removed: spans{}}, nil
}

// rewrite is a load that takes the place of stored rows. For each table, one snapshot adds its files and
// replaces those with the old rows by copies without them. Coverage stays as it is.
type rewrite struct {
	*load
	ids     map[record.ID]bool // of the added and the removed records
	removed spans
}

// Add implements sinks.Writer.
func (r *rewrite) Add(b *sinks.Batch) error {
	for _, id := range b.IDs {
		r.ids[id] = true
	}
	return r.load.Add(b)
}

// Remove implements sinks.Replacement.
func (r *rewrite) Remove(p record.Partition, records []sinks.Erased) {
	t, set := r.tableFor(p), r.removed[p]
	for _, gone := range records {
		r.ids[gone.ID] = true
		set.Add(record.Span{From: gone.Offset, To: gone.Offset + 1})
	}
	r.removed[p], t.spans[p] = set, r.spans[p] // the table now knows p, even if nothing is added
}

// Commit implements sinks.Writer.
func (r *rewrite) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	return r.commit(ctx, report, func(ctx context.Context, t *tableLoad) error {
		key, err := t.finish(ctx)
		if err != nil {
			return err
		}
		o := &overwrite{tableLoad: t, rewrite: r, key: key, found: map[string][]int64{}}
		return t.table.transact(ctx, t.table.load, func(v *view) (*catalog.Change, error) { return o.next(ctx, v) })
	})
}

// overwrite is the commit of a rewrite to one table.
type overwrite struct {
	*tableLoad
	rewrite *rewrite
	key     string             // of the sink's coverage
	found   map[string][]int64 // positions of the old rows, by data file
}

// next looks for the old rows in each version of the table that it is given. The catalog applies a change
// only to that version, so no concurrent commit can leave an old row behind or bring a deleted one back.
func (o *overwrite) next(ctx context.Context, v *view) (*catalog.Change, error) {
	if o.upload.review(ctx, v); o.upload.committed(v) {
		return nil, nil
	}
	have, err := v.coverage(ctx, o.key, v.sink.config.withoutRebuild())
	if err != nil {
		return nil, err
	}
	if len(have.Missing(o.spans)) > 0 { // the lane will write these rows, and would duplicate ours
		return nil, blocked("it was rolled back or replaced during the rebuild; let the sink catch up, and rebuild again")
	}
	if change, err := v.evolve(o.files); change != nil || err != nil {
		return change, err
	}
	old, err := o.oldRows(ctx, v)
	if err != nil || len(old)+len(o.files) == 0 {
		return nil, err
	}
	edit, purpose := snapshots.Edit{Operation: "overwrite"}, []string{fmt.Sprint(v.meta.CurrentSchemaID, v.meta.DefaultSpecID)}
	for _, m := range old {
		edit.Remove, purpose = append(edit.Remove, m.Location), append(purpose, fmt.Sprint(m.Location, m.drop))
	}
	if slices.Sort(purpose); strings.Join(purpose, " ") != o.uploadFor || !o.upload.reusable(v) {
		if err := o.storeAll(ctx, v, old); err != nil {
			return nil, err
		}
		o.uploadFor = strings.Join(purpose, " ")
	}
	gone := removal{}
	for p, set := range o.rewrite.removed {
		gone.add(datafile.OriginOf(p), set)
	}
	stated, err := v.restate(ctx, gone)
	if err != nil {
		return nil, err
	}
	return o.upload.propose(ctx, v, edit, stated)
}

// storeAll uploads the new rows, and what remains of the old files.
func (o *overwrite) storeAll(ctx context.Context, v *view, old []match) error {
	o.upload.abandon(ctx)
	o.upload, o.uploadFor = &upload{view: v}, ""
	for _, f := range o.files {
		if err := o.store(ctx, v, f, o.rows); err != nil {
			return err
		}
	}
	for _, m := range old {
		if int64(len(m.drop)) == m.Rows {
			continue
		}
		if err := o.upload.addCopy(ctx, m.Entry, m.drop); err != nil {
			return err
		}
	}
	return nil
}

// oldRows returns the data files with rows to replace. Each drop ascends, without repeats.
func (o *overwrite) oldRows(ctx context.Context, v *view) (old []match, err error) {
	s, err := v.scan(ctx)
	if err != nil {
		return nil, err
	}
	for _, e := range s.data {
		found, known := o.found[e.Location]
		if !known {
			if found, err = o.find(ctx, s, e); err != nil {
				return nil, err
			}
			o.found[e.Location] = found
		}
		if len(found) == 0 {
			continue
		}
		deleted, err := s.deletedIn(ctx, e)
		if err != nil {
			return nil, err
		}
		old = append(old, match{Entry: e, drop: slices.Compact(slices.Sorted(slices.Values(slices.Concat(found, deleted))))})
	}
	return old, nil
}

// find returns the positions of a file's old rows. Another topic of the same name may have their offsets.
func (o *overwrite) find(ctx context.Context, s *scan, e snapshots.Entry) (all []int64, err error) {
	for p := range o.spans {
		for i, offsets := range []record.SpanSet{o.rows[p], o.rewrite.removed[p]} {
			runs, err := s.visible(ctx, e, datafile.OriginOf(p), offsets)
			if err != nil {
				return nil, err
			}
			if len(runs) == 0 {
				continue
			}
			found, err := s.filter(ctx, e, runs, s.hasID(o.rewrite.ids))
			if replaced := i == 0; err == nil && replaced && len(found) > 0 && foreignRows(e.Location) {
				err = o.checkOwnColumns(ctx, s.view, e, found)
			}
			if all = append(all, found...); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// checkOwnColumns refuses to replace rows that another engine has written with a value in a column that
// the new rows lack. It may be the user's own data, which raw cannot restore.
func (o *overwrite) checkOwnColumns(ctx context.Context, v *view, e snapshots.Entry, positions []int64) error {
	written := map[int]bool{}
	for _, f := range o.files {
		fit, err := v.fit(f.layout, false)
		if err != nil {
			return err
		}
		for i := range fit.File.Root().NumFields() {
			written[int(fit.File.Root().Field(i).FieldID())] = true
		}
	}
	f, err := v.openFile(ctx, e)
	if err != nil {
		return err
	}
	checked := map[string]bool{}
	for leaf := range f.MetaData().Schema.NumColumns() {
		node := f.MetaData().Schema.ColumnRoot(leaf)
		c, ok := v.meta.Schema().FindFieldByID(int(node.FieldID()))
		if node.FieldID() <= 0 { // an imported file
			c, ok = v.columns.Column(node.Name())
		}
		if !ok || written[c.ID] || checked[c.Name] || c.Name == column.Extra {
			continue
		}
		checked[c.Name] = true
		if filled, err := datafile.HasValue(f, leaf, positions); err != nil {
			return err
		} else if filled {
			return blocked("another engine has written rows with values in column %s, which the sink does not fill, and a rebuild would discard them; drop the column, or use another table", c.Name)
		}
	}
	return nil
}

// hasID selects the rows with one of these record ids.
func (v *view) hasID(ids map[record.ID]bool) rowTest {
	return func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		stored, err := v.recordIDs(g)
		return func(row parquetfile.RowAt) bool { return ids[stored[row.Index]] }, err
	}
}

// seenTables returns the tables that the sink has used, ordered by name.
func (s *Sink) seenTables() (tables []*table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.tables)) {
		tables = append(tables, s.tables[name])
	}
	return tables
}

// WithRows implements sinks.TableRewriter. It searches the tables whose coverage was read.
func (s *Sink) WithRows(ctx context.Context, records []sinks.Erased) (stored record.SpanSet, err error) {
	if len(records) == 0 {
		return stored, nil
	}
	var offsets record.SpanSet
	ids := map[record.ID]bool{}
	for _, r := range records {
		ids[r.ID] = true
		offsets.Add(record.Span{From: r.Offset, To: r.Offset + 1})
	}
	for _, t := range s.seenTables() {
		scan, err := t.current(ctx)
		for i := 0; scan != nil && err == nil && i < len(scan.data); i++ {
			err = scan.addStored(ctx, scan.data[i], offsets, ids, &stored)
		}
		if err != nil {
			return stored, t.failure("look up rows of", err)
		}
	}
	return stored, nil
}

// addStored adds those offsets to stored that have a row with one of the ids in a file.
func (s *scan) addStored(ctx context.Context, e snapshots.Entry, offsets record.SpanSet, ids map[record.ID]bool, stored *record.SpanSet) error {
	index, err := s.index(ctx, e, offsets)
	var runs []datafile.Run
	for origin := range index {
		more, err := s.visible(ctx, e, origin, offsets)
		if runs = append(runs, more...); err != nil {
			return err
		}
	}
	if len(runs) == 0 {
		return err
	}
	_, err = s.filter(ctx, e, runs, func(g *file.RowGroupReader) (func(parquetfile.RowAt) bool, error) {
		hasID, err := s.hasID(ids)(g)
		return func(row parquetfile.RowAt) bool {
			if hasID(row) {
				stored.Add(record.Span{From: row.Offset, To: row.Offset + 1})
			}
			return false
		}, err
	})
	return err
}

// PlanRetype implements sinks.TableRewriter. A commit widens columns. Iceberg has no other change of a
// type, and dropping a column loses values, so that is left to the table's owner.
func (s *Sink) PlanRetype(f column.Field) sinks.Alteration {
	for _, t := range s.seenTables() {
		v := t.known()
		l, err := t.layout(&column.Shape{Fields: []column.Field{f}})
		if v == nil || err != nil {
			continue
		}
		if _, err := v.columns.Fit(l.Schema()); err != nil {
			c, _ := v.columns.Column(f.Name)
			return sinks.Alteration{Statement: fmt.Sprintf("ALTER TABLE %s DROP COLUMN `%s`", t.name, strings.ReplaceAll(c.Name, "`", "``")), Manual: true}
		}
	}
	return sinks.Alteration{}
}

// Retype implements sinks.TableRewriter. Every change is either Manual or made by the next commit.
func (*Sink) Retype(context.Context, column.Field) (string, error) { return "", nil }
