package lakehouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/change/recast"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/datafile"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
	"github.com/stream-arrow/twgd/sinks/internal/upsert"
)

// A replacement is loaded from raw. If it keeps the form and the key of the rows, it is first given those that raw
// cannot reproduce, converted from their stored values. This file carries them over.

// planCarry sets r.older if there are rows to carry, and then plans the layout for them. Unless the change concerns
// those rows, a rewrite in place is cheaper, so they are carried only once a replacement was chosen for another reason.
func (r *repair) planCarry(ctx context.Context) error {
	wanted := r.layout.concernsAll || r.replacing && !r.needsReplacement()
	if !wanted || r.older != nil {
		return nil
	}
	if !r.layout.carries || r.goal.Convert == nil || !r.shared.Encoder.Typed || r.survey.Ruined || r.sharesOrigins() {
		return nil
	}
	older := tablesink.Spans{}
	for _, p := range r.partitions {
		before, err := r.coveredBeforeRaw(ctx, p)
		if err != nil {
			return err
		}
		if before.Len() > 0 {
			older[p] = before
		}
	}
	rows, err := r.countCarried(ctx, r.survey, older, 1)
	if rows == 0 || err != nil {
		return err
	}
	r.older = older
	r.layout, err = r.planLayout(ctx)
	return err
}

// coveredBeforeRaw returns the offsets of a partition that the table covers, and that precede those in raw.
func (r *repair) coveredBeforeRaw(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	inRaw, err := r.goal.InRaw(ctx, p)
	before := tablesink.AllOffsets
	if inRaw.Len() > 0 {
		before.To = inRaw.Spans()[0].From
	}
	return r.survey.Covered[p].Within(before), err
}

// sharesOrigins reports whether the rows of two partitions look alike, as after a topic was recreated.
func (r *repair) sharesOrigins() bool {
	origins := map[datafile.Origin]bool{}
	for _, p := range slices.AppendSeq(slices.Clone(r.partitions), maps.Keys(r.survey.Others)) {
		origins[datafile.OriginOf(p)] = true
	}
	return len(origins) < len(r.partitions)+len(r.survey.Others)
}

// carriedIn returns the visible rows of a file whose records have the older offsets, or that have unchanged values from such records.
func (r *repair) carriedIn(ctx context.Context, v *Survey, f tablesink.File, older tablesink.Spans) (found map[record.Partition][]datafile.Run, err error) {
	if len(older) == 0 || f.Format != "" || r.isLost(f) {
		return nil, nil
	}
	if err := guard.ClaimAll(ctx); err != nil {
		return nil, err
	}
	var heirs []int64
	if v.Columns.Has(datafile.Unchanged) {
		sought := map[record.Partition]sinks.Sought{}
		for p, offsets := range older {
			sought[p] = sinks.Sought{Offsets: offsets}
		}
		heirs, err = upsert.NewErasure(sinks.NewFilter(), sought).Select(ctx, v.Rows.Finder, f)
		if err != nil {
			return nil, err
		}
	}
	found = map[record.Partition][]datafile.Run{}
	for _, p := range r.partitions {
		wanted := older[p]
		if len(heirs) > 0 {
			wanted = record.NewSpanSet(tablesink.AllOffsets)
		}
		runs, err := v.Rows.Visible(ctx, f, datafile.OriginOf(p), wanted)
		if err != nil {
			return nil, err
		}
		fromRaw := datafile.Positions(datafile.Without(datafile.Within(runs, wanted.Difference(older[p])), heirs))
		slices.Sort(fromRaw)
		runs = datafile.Without(runs, fromRaw)
		if len(runs) > 0 {
			found[p] = runs
		}
	}
	return found, nil
}

// countCarried counts those rows in the readable files of a version, until it has enough.
func (r *repair) countCarried(ctx context.Context, v *Survey, older tablesink.Spans, enough int64) (rows int64, _ error) {
	for i := 0; i < len(v.Rows.Files) && rows < enough; i++ {
		found, err := r.carriedIn(ctx, v, v.Rows.Files[i], older)
		if err != nil && !isLost(err) {
			return 0, err
		}
		rows += countRuns(found)
	}
	return rows, nil
}

func countRuns(found map[record.Partition][]datafile.Run) (rows int64) {
	for _, runs := range found {
		rows += int64(len(datafile.Positions(runs)))
	}
	return rows
}

// confirmCarried fails if the table's older rows have changed, or if its replacement has another number of them.
// The older rows of a replica are replaced all the time.
func (r *replacement) confirmCarried(ctx context.Context) error {
	if r.older == nil || r.shared.Keeper != nil {
		return nil
	}
	if err := r.confirmChecksum(ctx, r.survey); err != nil {
		return err
	}
	staged, err := r.stage.Survey(ctx)
	if staged == nil || err != nil {
		return cmp.Or(err, ErrStale)
	}
	carried, err := r.countCarried(ctx, staged, r.older, math.MaxInt64)
	if err != nil {
		return err
	}
	stored, err := r.countCarried(ctx, r.survey, r.older, math.MaxInt64)
	if err == nil && carried != stored {
		return ErrStale
	}
	return err
}

// carry gives an empty replacement the older rows and deleted keys.
func (r *replacement) carry(ctx context.Context) error {
	if err := r.carryDeletedKeys(ctx); err != nil || r.older == nil {
		return err
	}
	if _, err := r.currentStage(ctx); err != nil { // the rows get the columns that were seen last
		return err
	}
	c := &carrier{replacement: r, shapes: map[string]*column.Shape{}, masker: r.newMasker()}
	c.begin()
	defer func() { c.load.Discard() }()
	for _, f := range r.survey.Rows.Files {
		found, err := r.carriedIn(ctx, r.survey, f, r.older)
		if err == nil && len(found) > 0 {
			err = c.addFile(ctx, f, found)
		} else if isLost(err) { // the last check before the swap reports it
			continue
		}
		if err != nil {
			return err
		}
	}
	return c.commit(ctx)
}

// carryDeletedKeys copies the deletes that raw no longer has. Even without older rows, raw may still have an earlier
// record of such a key: in another partition, or after a restore.
func (r *replacement) carryDeletedKeys(ctx context.Context) error {
	keys := r.survey.Keys
	sameKeys := r.shared.Keeper != nil && r.layout.Key == r.survey.Key && r.goal.Migration == nil
	if keys == nil || r.older == nil && !sameKeys {
		return nil
	}
	gone := tablesink.Spans{}
	for _, p := range r.partitions {
		inRaw, err := r.goal.InRaw(ctx, p)
		if err != nil {
			return err
		}
		if offsets := r.survey.Covered[p].Difference(inRaw); offsets.Len() > 0 {
			gone[p] = offsets
		}
	}
	if len(gone) == 0 {
		return nil
	}
	v, err := r.currentStage(ctx)
	if err != nil {
		return err
	}
	for _, f := range keys.Rows.Files {
		err := upsert.ReadDeleted(ctx, keys.Rows.Finder, f, gone, func(rows []upsert.Deletion) error {
			if r.older == nil {
				rows = slices.DeleteFunc(rows, upsert.Deletion.IsNote)
			}
			return v.AddDeleted(ctx, rows)
		})
		if r.older == nil && isLost(err) { // a replacement is what repairs it
			continue
		}
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return err
		}
	}
	return nil
}

// carrier writes converted rows to a replacement.
type carrier struct {
	*replacement
	shapes map[string]*column.Shape // by the names of their fields, so that equal files are merged
	masker *recast.Masker

	load    *tablesink.Load
	foreign bool // another engine may have written rows of the load

	rows      *recast.Rows // that are not in the load yet; nil between files
	partition record.Partition
}

// The limits of one commit.
const (
	carriedRows  = 1_000_000
	carriedBytes = 128 << 20
)

func (c *carrier) begin() {
	c.load = c.shared.Encoder.Begin(func(string) tablesink.Table { return c.stage }, false)
	c.load.Stored = true
	c.foreign = false
}

func (c *carrier) addFile(ctx context.Context, f tablesink.File, found map[record.Partition][]datafile.Run) error {
	groups, err := c.survey.Rows.GroupsAt(ctx, f, found)
	if err != nil {
		return err
	}
	c.rows = nil
	for _, group := range groups {
		c.foreign = c.foreign || f.Foreign
		err := group(func(p record.Partition, row sinks.StoredRow) error { return c.addRow(ctx, p, row) })
		if err == nil {
			err = c.flush()
		}
		size := c.load.Size()
		if err == nil && (size.Rows >= carriedRows || size.Out >= carriedBytes) {
			err = c.commit(ctx)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (c *carrier) addRow(ctx context.Context, p record.Partition, row sinks.StoredRow) error {
	row, err := c.masker.Apply(ctx, p, row)
	if err != nil {
		return err
	}
	if c.rows == nil {
		c.rows = c.rowsFor(row.Layout, false)
	} else if p != c.partition || c.rows.Full() {
		if err := c.flush(); err != nil {
			return err
		}
	}
	c.partition = p
	err = c.rows.Add(row)
	if !errors.Is(err, recast.ErrNoExtra) {
		return err
	}
	if err := c.flush(); err != nil {
		return err
	}
	c.rows = c.rowsFor(row.Layout, true)
	return c.rows.Add(row)
}

// rowsFor returns a collection for the rows of a file. They keep their columns, with the types of the replacement.
func (c *carrier) rowsFor(l *sinks.RowLayout, extra bool) *recast.Rows {
	goal := c.goal
	shape := &column.Shape{}
	var names []string
	for _, stored := range l.Columns {
		own, exists := c.survey.Columns.Column(stored.Name)
		staged, stays := c.stage.Columns().Column(stored.Name)
		switch {
		case recast.IsMetadata(stored.Name):
		case !exists || c.survey.Columns.GeneratorOf(own) != nil: // the table computes it again
			goal.Cleared = append(slices.Clip(goal.Cleared), stored.Name)
		case stored.Name == column.Extra:
			extra = true
		case stays:
			f, known := fieldOf(staged, stored.Name)
			if known {
				shape = recast.With(shape, c.asDeclared(f))
				names = append(names, f.Name)
			}
		}
	}
	for _, name := range c.goal.Filled { // the file is older than the column
		staged, exists := c.stage.Columns().Column(name)
		if !extra || !exists || slices.Contains(names, name) {
			continue
		}
		if f, known := fieldOf(staged, name); known {
			shape = recast.With(shape, c.asDeclared(f))
			names = append(names, name)
		}
	}
	if extra {
		shape = recast.WithExtra(shape)
	}
	key := fmt.Sprintf("%q %v", names, extra)
	c.shapes[key] = cmp.Or(c.shapes[key], shape)
	return recast.New(c.shapes[key], &goal)
}

// asDeclared gives a retyped field the type that the stream decodes. Tables store several of those as text.
func (c *carrier) asDeclared(f column.Field) column.Field {
	declared := c.goal.Columns[c.partitions[0].Topic]
	former, retyped := c.goal.Former[f.Name]
	if !retyped || declared == nil || declared.Index(f.Name) < 0 {
		return f
	}
	to := declared.Fields[declared.Index(f.Name)].Type
	if former.Kind != column.Time || to.Kind != column.Time { // otherwise the stored microseconds stay, and may exceed a day
		f.Type = to
	}
	return f
}

// fieldOf returns the field that holds the values of a column, or false if twgd has no such type.
func fieldOf(c iceberg.NestedField, name string) (column.Field, bool) {
	f := column.Field{ID: c.ID, Name: name, Type: mapping.ValueType(c.Type)}
	if nested, ok := c.Type.(iceberg.NestedType); ok {
		for _, child := range nested.Fields() {
			member, known := fieldOf(child, mapping.FieldOf(child))
			if !known {
				return f, false
			}
			f.Type.Fields = append(f.Type.Fields, member)
		}
	}
	return f, f.Type.Kind != 0 && (f.Type.Kind != column.Map || f.Type.Fields[0].Type.Kind == column.Text)
}

// flush adds the collected rows to the load. They cover no offsets; coverExpired does that.
func (c *carrier) flush() error {
	if c.rows == nil {
		return nil
	}
	return c.rows.Flush(c.partition, record.Span{}, c.load.Add)
}

func (c *carrier) commit(ctx context.Context) error {
	refuse := func(_ context.Context, rejects []sinks.Reject) error {
		return tablesink.Blocked("it would reject the row at offset %d of %v, which is older than raw: %s", rejects[0].Offset, rejects[0].Partition, rejects[0].Detail)
	}
	_, err := c.load.CommitWith(ctx, refuse, func(ctx context.Context, part *tablesink.Part) error { return c.stage.AddRows(ctx, part, c.foreign) })
	c.load.Discard()
	c.begin()
	return err
}
