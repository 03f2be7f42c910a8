package audit

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/sinks"
)

// readRestores reads what restores have left, and excludes those offsets from all comparisons.
func (a *auditor) readRestores(ctx context.Context) error {
	for i := range a.facts.Partitions {
		f := &a.facts.Partitions[i]
		if f.Chain == nil || len(f.Chain.Damage) > 0 || a.Reread != nil {
			continue
		}
		var err error
		if f.restore, err = restore.Load(ctx, a.Raw, f.Partition); errors.Is(err, avrofile.ErrDamaged) {
			f.Chain.Damage = append(f.Chain.Damage, err.Error())
		} else if err != nil && !errors.Is(err, objstore.ErrArchived) {
			return err
		}
		a.facts.restored = max(a.facts.restored, f.restore.Noticed)
		for n, s := range a.Sinks {
			h := &f.Sinks[n]
			if h.Coverage.Overlaps(record.Span{From: f.Chain.End, To: Never}) { // no node has noticed it yet
				a.facts.restored = a.facts.At.UnixMilli()
			}
			if h.unchecked, err = f.restore.Doubtful(ctx, a.Bucket, a.Stream, s.Name, h.Coverage); err != nil {
				return err
			}
			if h.unchecked.Len() > 0 { // no node has checked this sink yet
				a.facts.restored = a.facts.At.UnixMilli()
			}
			unrelated := f.restore.Unrelated(s.Name)
			unrelated.Union(h.unchecked)
			if unrelated.Len() > 0 {
				h.Trail[rowstate.Restored], h.Coverage = unrelated, h.Coverage.Difference(unrelated)
			}
		}
	}
	a.dateRestore(ctx)
	return nil
}

// dateRestore finds the offsets that existed before the latest restore, also in partitions that have lost nothing.
func (a *auditor) dateRestore(ctx context.Context) {
	for i := range a.facts.Partitions {
		if f := &a.facts.Partitions[i]; a.facts.restored > 0 && f.Chain != nil {
			within := record.Span{From: f.Chain.Genesis, To: f.Chain.Next}
			end, err := sinks.StoredBefore(ctx, archivedIsOld{a.Raw}, f.Partition, within, time.UnixMilli(a.facts.restored), a.facts.At)
			if err != nil { // which reading raw reports
				end = within.To
			}
			f.beforeRestore = max(end, f.restore.End)
		}
	}
}

// withoutCopies is raw with each record of the source once.
type withoutCopies struct{ Raw }

func (r withoutCopies) Read(ctx context.Context, p record.Partition, s record.Span, f func(*record.Batch) error) error {
	l, err := restore.Load(ctx, r.Raw, p)
	if err != nil {
		return err
	}
	return restore.Reader(r.Raw.Read).Without(l.Hidden(""))(ctx, p, s, f)
}

// findOrphanedKeys reads the keys of the rows whose records raw has lost. Their earlier records have no row.
func (t *latestTable) findOrphanedKeys(ctx context.Context) error {
	wanted := map[record.Partition]record.SpanSet{}
	for _, p := range t.partitions {
		if set := p.Sinks[t.sink].Trail[rowstate.Restored]; set.Len() > 0 {
			wanted[p.Partition] = set
		}
	}
	t.orphaned = map[string]orphanedRow{}
	return t.readRows(ctx, wanted, func(rows rowSource) error {
		for p, offsets := range wanted {
			for row, err := range rows(ctx, p, offsets) {
				if err != nil {
					return err
				}
				if offsets.Overlaps(only(row.Offset)) {
					t.orphaned[compare.RowKey(row, t.keying)] = orphanedRow{&p, row.Offset}
				}
			}
		}
		return nil
	})
}

// orphanedRow is the position of a replica's row whose record raw has lost.
type orphanedRow struct {
	partition *record.Partition
	offset    int64
}

// replacedByLost reports whether the table has a row of a later record with this key, which raw has lost.
func (p *latestPartition) replacedByLost(key string, offset int64) bool {
	row, found := p.table.orphaned[key]
	if found && *row.partition == p.Partition {
		return offset < row.offset
	}
	return found && offset < p.beforeRestore
}

// restoreGaps returns the losses of a partition that are no gaps of its chain.
func restoreGaps(f *PartitionFacts) (gaps []Gap) {
	within := record.Span{From: f.Chain.Genesis, To: f.Chain.Next}
	lost := record.NewSpanSet(f.restore.Lost...).Within(within)
	for _, c := range f.restore.Clashes {
		lost.Add(c.Rows.Intersect(within))
	}
	for _, g := range f.Chain.Gaps {
		lost.Remove(g.Span)
	}
	for _, s := range lost.Spans() {
		gaps = append(gaps, Gap{s, restore.Reason})
	}
	return gaps
}

// restores reports sinks that no node has compared with raw yet, what an operator must do after a restore, and which rows the audit leaves out.
func (j *judge) restores() {
	for _, f := range j.facts.Partitions {
		for i, h := range f.Sinks {
			if name := j.facts.Sinks[i].Name; h.unchecked.Len() > 0 {
				j.found(f.Partition, "ahead", name, new(hull(h.unchecked)), "sink %s has %s of %v, which were assigned while it was unavailable, as after raw is restored from a backup; "+
					"a running node keeps those rows, and delivers the new records", name, plural.Count(h.unchecked.Len(), "offset"), f.Partition)
			}
		}
	}
	if j.facts.restored > 0 {
		j.note("raw went back to an earlier state before %s, and lost the forget requests between its backup and then; repeat those, unless you have. See docs/production/backup.md",
			time.UnixMilli(j.facts.restored).UTC().Format(time.RFC3339))
	}
	if slices.ContainsFunc(j.facts.Partitions, func(f PartitionFacts) bool { return f.restore.OrphanedEnd() > 0 }) {
		j.note("not checked: whether the sinks still have their rows at the offsets that raw lost in a restore; a repair or rebuild does not write those rows again")
	}
}

// mayBeErased reports whether a forget request that raw has lost may be why rows are missing.
func (j *judge) mayBeErased(p record.Partition, from int64) bool {
	return j.facts.restored > 0 && slices.ContainsFunc(j.facts.Partitions, func(f PartitionFacts) bool { return f.Partition == p && from < f.beforeRestore })
}

const erasedAfterBackup = "they may have been erased or rejected after the backup from which raw was restored: repeat those forget requests before any row is written again, and then see docs/production/backup.md"

// missingRowsAdvice ends a finding about rows that a sink lacks. A restore that has lost no record leaves no trace.
func (j *judge) missingRowsAdvice(p record.Partition, sink string, s record.Span) string {
	if j.mayBeErased(p, s.From) {
		j.erased = append(j.erased, sink)
		return erasedAfterBackup
	}
	const caution = "if raw was restored, first repeat the forget requests since its backup"
	if j.rebuilds(sink) {
		return caution
	}
	return caution + "; to restore the rows of a table, run this while the node is running:\n" + j.replay(p, sink, s)
}
