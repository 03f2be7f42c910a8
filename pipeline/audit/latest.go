package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/process/extsort"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tablecopy"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/compare"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/fold"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/spool"
	"github.com/stream-arrow/twgd/pipeline/internal/proof"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// latestTable is the comparison of a table that keeps one row per key with raw, folded by key. Rows and
// coverage come from one snapshot, because a running node replaces rows.
type latestTable struct {
	*auditor
	sink       int
	team       *compare.Team
	partitions []*latestPartition
	shared     bool // they have several topics
	name       string
	window     *replicaWindow // nil while the records up to the end are compared

	snapshot sinks.Snapshot
	keying   sinks.Keying
	keys     *fold.Keys
	winners  *fold.Cursor                       // at the row that is being compared
	ahead    *fold.Cursor                       // for suppliers
	orphaned map[string]orphanedRow             // by key
	sources  map[string]map[string]*sourceTable // by topic and compare.Origin.Table

	lacksRows bool // a missing row has been reported
}

// latestPartition is one of the partitions that share a table.
type latestPartition struct {
	*PartitionFacts
	table   *latestTable
	values  *valueFacts
	from    int64          // earlier records are not read
	covered record.SpanSet // within raw
	ignored record.SpanSet // see ignoredRecords
	cursor  string         // of the last covered commit
	rowless extsort.Sorter // latest records for which the snapshot has no row

	suppliers *suppliers

	keylessDeletes record.SpanSet // rejected deletes without a key

	oldestRow fold.Position // among those that were compared

	previous   fold.Position // the last record that noteOrigin has got
	inSnapshot bool          // it is in a snapshot, and not its last record
}

// replicaTeam returns the comparers for the records of sink i, which is a replica.
func (a *auditor) replicaTeam(i int) *compare.Team {
	decode := a.Decode
	if decode != nil {
		decode = decode.ForReplica(nil).Following(a.definitionsFor(i))
	}
	comparers := a.comparers(i, decode)
	for _, c := range comparers {
		if a.Sinks[i].Table != nil {
			c.Derive = deriveLatest(func(ctx context.Context, p record.Partition) (*derivation, error) { return a.derivation(ctx, p, i) })
		}
	}
	return compare.NewTeam(comparers...)
}

// compareLatest compares each table of sink i.
func (a *auditor) compareLatest(ctx context.Context, i int) {
	team := a.replicaTeam(i)
	tables := map[string]*latestTable{}
	for n := range a.facts.Partitions {
		f := &a.facts.Partitions[n]
		if f.Chain == nil || f.Sinks[i].Coverage.Len() == 0 || f.Sinks[i].unusable != "" {
			continue
		}
		name := ability.TableName(a.Sinks[i].Sink, f.Partition.Topic)
		if tables[name] == nil {
			tables[name] = &latestTable{auditor: a, sink: i, team: team, name: name}
		}
		t := tables[name]
		f.Sinks[i].values = &valueFacts{}
		t.partitions = append(t.partitions, &latestPartition{PartitionFacts: f, table: t, values: f.Sinks[i].values})
		t.shared = t.shared || f.Partition.Topic != t.partitions[0].Partition.Topic
	}
	began, allowed := time.Now(), a.timeFor(i)
	a.facts.Sinks[i].passes = &tablePasses{byTable: map[string]proof.Pass{}}
	for name, t := range tables {
		t.setPass(a.checkpoints[i].Passes[name])
		if t.reuse() {
			continue
		}
		err := t.compareScoped(ctx, (allowed-time.Since(began))/time.Duration(len(tables)))
		erasing := a.erasing(ctx)
		for _, p := range t.partitions {
			if p.values.erasing = erasing; p.values.err == nil {
				p.values.err = err
			}
		}
		delete(tables, name) // frees its buffers
	}
}

func (t *latestTable) compareTopic(ctx context.Context, topic string) error {
	sink, err := sinks.ForTopic(ctx, t.Sinks[t.sink].Sink, topic)
	if err != nil {
		return err
	}
	source := ability.Of(sink).Snapshotter
	if source == nil {
		return errors.New("this type of sink cannot read its rows back")
	}
	var partitions []*record.Partition
	for _, p := range t.partitions {
		partitions = append(partitions, &p.Partition)
	}
	t.keys = fold.New(partitions)
	defer t.keys.Close()
	t.sources = map[string]map[string]*sourceTable{}
	return source.Snapshot(ctx, func(s sinks.Snapshot) error {
		t.snapshot, t.keying = s, s.Keying()
		if d := t.Decode; !t.keying.AllowMerges && (d == nil || d.Key == nil || !d.Key.TruncateNanos) {
			t.keying.Shortened = nil
		}
		if err := t.checkDefinitions(ctx); err != nil {
			return err
		}
		rejected, err := t.rejected(ctx)
		if err != nil {
			return fmt.Errorf("read the reject log: %w", err)
		}
		if err := t.fold(ctx, rejected); err != nil {
			return err
		}
		if err := t.findOrphanedKeys(ctx); err != nil {
			return err
		}
		err = t.compareRows(ctx)
		if err == nil {
			err = t.checkSnapshots(ctx)
		}
		return cmp.Or(t.checkDefinitions(ctx), err)
	})
}

// readRows calls f with a source of the rows that have these offsets. It reads each file once, if the snapshot can.
func (t *latestTable) readRows(ctx context.Context, offsets map[record.Partition]record.SpanSet, f func(rowSource) error) error {
	if scanner := ability.OfSnapshot(t.snapshot).RowScanner; scanner != nil && len(offsets) > 0 {
		rows, err := spool.Scan(ctx, scanner, offsets, min(t.cores, maxReaders))
		if err != nil {
			return err
		}
		defer rows.Close()
		return f(scannedRows(rows))
	}
	if ability.OfSnapshot(t.snapshot).UnorderedSnapshot == nil {
		return f(t.snapshot.ReadRows)
	}
	return f(func(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
		return spool.ByOffset(ctx, t.snapshot.ReadRows(ctx, p, offsets))
	})
}

// dropRepaired removes the offsets from rejected that have been written since, according to a rewrite or to their rows.
func (t *latestTable) dropRepaired(ctx context.Context, rejected map[record.Partition]record.SpanSet) error {
	hulls := map[record.Partition]record.SpanSet{}
	for _, p := range t.partitions {
		if rejected[p.Partition].Len() == 0 {
			continue
		}
		rewritten, err := rejects.Repairs{Bucket: t.Bucket, Stream: t.Stream}.Offsets(ctx, t.Sinks[t.sink].Name, p.Partition)
		if err != nil && !errors.Is(err, rejects.ErrCorrupt) { // findDismissed reports that
			return err
		}
		rejected[p.Partition] = rejected[p.Partition].Difference(rewritten)
		if set := rejected[p.Partition]; set.Len() > 0 {
			hulls[p.Partition] = record.NewSpanSet(hull(set))
		}
	}
	return t.readRows(ctx, hulls, func(rows rowSource) error {
		for p, offsets := range hulls {
			var repaired record.SpanSet
			for row, err := range rows(ctx, p, offsets) {
				if err != nil {
					return err
				}
				if !row.Layout.Shared && rejected[p].Overlaps(only(row.Offset)) {
					repaired.Add(only(row.Offset))
				}
			}
			rejected[p] = rejected[p].Difference(repaired)
		}
		return nil
	})
}

// fold finds the latest record of each key, and reports those that the table has rejected, even outside a sample.
func (t *latestTable) fold(ctx context.Context, rejected map[record.Partition]record.SpanSet) error {
	if err := t.dropRepaired(ctx, rejected); err != nil {
		return err
	}
	for _, p := range t.partitions {
		if err := p.fold(ctx, rejected[p.Partition]); err != nil {
			return err
		}
	}
	for _, p := range t.partitions { // a snapshot may end in any of them
		p.reportKeylessDeletes()
	}
	if t.window != nil && !t.window.lacksKeys() {
		if err := t.window.addOtherRows(ctx); err != nil {
			return err
		}
	}
	t.Progress("sorting the keys of sink " + t.Sinks[t.sink].Name)
	if err := t.keys.Fold(ctx); err != nil {
		return err
	}
	values := map[*record.Partition]*valueFacts{}
	for _, p := range t.partitions {
		values[&p.Partition] = p.values
	}
	for _, at := range t.keys.IgnoredTruncates() {
		values[at.Partition].Add(compare.Untruncated, "", at.Offset)
	}
	if err := t.keys.Merges(ctx, func(at fold.Position) { values[at.Partition].Add(compare.Merged, "", at.Offset) }); err != nil {
		return err
	}
	if t.window.lacksKeys() {
		return nil
	}
	if err := t.window.reportSuperseded(ctx); err != nil {
		return err
	}
	return t.keys.Rejected(ctx, func(at fold.Position) { values[at.Partition].Add(compare.Stale, "", at.Offset) })
}

// rejected returns the table's entries in the reject log. It loads the new ones, so that they are not older than the snapshot.
func (t *latestTable) rejected(ctx context.Context) (map[record.Partition]record.SpanSet, error) {
	if err := t.trail.Load(ctx); err != nil {
		return nil, err
	}
	out := map[record.Partition]record.SpanSet{}
	for _, p := range t.partitions {
		out[p.Partition] = record.SpanSet{}
	}
	return out, t.trail.Partitions(ctx, func(p record.Partition, missing *rejects.Set) {
		if all, ours := out[p]; ours {
			all.Union(rejects.ByReason(missing.Spans(p, t.Sinks[t.sink].Name)).All())
			out[p] = all
		}
	})
}

// fold adds the partition's covered records to the table's keys.
func (p *latestPartition) fold(ctx context.Context, rejected record.SpanSet) error {
	t := p.table
	if len(p.Chain.Damage) > 0 {
		return fmt.Errorf("raw of %v is corrupt, so the latest records are unknown", p.Partition)
	}
	covered, err := t.snapshot.Coverage(ctx, p.Partition)
	if err != nil {
		return err
	}
	covered = covered.Difference(p.Sinks[t.sink].Trail[rowstate.Restored])
	first := t.firstRetained(ctx, p.PartitionFacts, t.sink)
	p.covered, p.values.expired = covered.Within(record.Span{From: max(first, p.from), To: Never}), covered.Within(record.Span{To: first}).Len()
	if t.window != nil {
		p.covered = covered.Within(record.Span{From: max(first, p.values.window.From), To: p.values.window.To})
	}
	p.ignored, err = t.ignoredRecords(ctx, p.Partition, rejected)
	if err != nil {
		return err
	}
	var told time.Time
	for _, s := range p.covered.Spans() {
		err := t.Raw.Read(ctx, p.Partition, s, func(b *record.Batch) error {
			if now := time.Now(); now.Sub(told) > time.Second {
				told = now
				t.Progress(fmt.Sprintf("finding the latest records of %v: offset %d", p.Partition, b.First))
			}
			p.cursor = b.Cursor
			return p.foldBatch(ctx, b, rejected)
		})
		if err != nil {
			return fmt.Errorf("read raw: %w", err)
		}
	}
	return nil
}

// reportKeylessDeletes reports the rows that rejected deletes have left. Those before a complete snapshot count as lacking instead.
func (p *latestPartition) reportKeylessDeletes() {
	for _, s := range p.keylessDeletes.Within(record.Span{From: p.lastCompleteSnapshot(), To: Never}).Spans() {
		for offset := s.From; offset < s.To; offset++ {
			p.values.Add(compare.Stale, "", offset)
		}
	}
}

func hull(set record.SpanSet) (all record.Span) {
	for _, s := range set.Spans() {
		all = all.Hull(s)
	}
	return all
}

func (p *latestPartition) foldBatch(ctx context.Context, b *record.Batch, rejected record.SpanSet) error {
	records := b.Records
	if p.ignored.Overlaps(b.Span()) {
		records = slices.DeleteFunc(slices.Clone(records), func(r record.Record) bool { return p.ignored.Overlaps(only(r.Offset)) })
	}
	if d := p.table.definitionsFor(p.table.sink).Of(p.Partition.Topic); d != nil && p.table.keying.Typed {
		records = slices.DeleteFunc(slices.Clone(records), func(r record.Record) bool { return d.Supersedes(&r) })
	}
	return p.table.team.Identify(ctx, p.Partition, records, p.table.keying, func(r *record.Record, id compare.Identity, err error) error {
		if err := p.foldRecord(r, id, err, rejected.Overlaps(only(r.Offset))); err != nil {
			return fmt.Errorf("offset %d: %w", r.Offset, err)
		}
		return nil
	})
}

// foldRecord adds a record, given the results of Identify.
func (p *latestPartition) foldRecord(r *record.Record, id compare.Identity, err error, rejected bool) error {
	t := p.table
	at := fold.Position{Partition: &p.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Deleted: id.Deleted}
	if err == nil {
		p.noteOrigin(id, at)
	}
	switch {
	case id.Op == "t":
		at.Offset, _ = tablecopy.KeepsFrom(p.Partition, r)
		if id.Sweeps && t.Decode.Unwrap.Truncates {
			t.keys.Sweep(at)
		} else if !t.keying.IgnoreDeletes && !t.Decode.Unwrap.IgnoresTruncates {
			ofMergedTopic := rejected && !t.Decode.Unwrap.ForcesTruncates && !p.deletedSince(r, id)
			t.keys.Truncate(at, t.Decode.Unwrap.Truncates && !ofMergedTopic)
		}
		return nil
	case compare.IsUndecodable(err) && !rejected:
		p.values.Add(compare.Skipped, "", r.Offset).Detail = "its key is unknown"
		return nil
	case err != nil && !compare.IsUndecodable(err):
		return err
	case id.Row == "":
		if rejected && id.Op == "d" && t.keying.FromValue && !t.keying.IgnoreDeletes { // some row should be gone
			p.keylessDeletes.Add(only(r.Offset))
		}
		return nil
	}
	change := fold.Change{Unchanged: id.Unchanged, Rejected: rejected && !p.deletedSince(r, id)}
	t.trace(r, id, at, rejected)
	if id.Leaves {
		t.keys.Leave(id.Row, at, id.Other)
	} else {
		change.OldKey = id.Other
	}
	if !id.Deleted || !t.keying.IgnoreDeletes {
		t.keys.Add(id.Row, at, change)
	}
	if at.Deleted = true; id.Vacated != "" && !t.keying.IgnoreDeletes {
		t.keys.Add(id.Vacated, at, fold.Change{})
	}
	return t.keys.Err()
}

// trace notes the source row of a record, unless the table's key leaves no doubt about it.
func (t *latestTable) trace(r *record.Record, id compare.Identity, at fold.Position, rejected bool) {
	k := &t.keying
	keyless := r.Key == nil && k.ExactCreates && !k.IgnoreDeletes
	if k.AllowMerges || !t.shared && !keyless && id.Rest == "" || id.Deleted && k.IgnoreDeletes {
		return
	}
	if !rejected || id.Deleted {
		t.keys.Trace(id.Row, at, fold.Origin{Rest: id.Rest, Creates: keyless && (id.Op == "c" || id.Op == "r" || id.Vacated != "")})
	}
	if id.Vacated != "" && !k.IgnoreDeletes {
		at.Deleted = true
		t.keys.Trace(id.Vacated, at, fold.Origin{Rest: id.Rest})
	}
}

// deletedSince reports whether the table has deleted a record's key at that record or later. That is the
// only trace of a rejected delete which a rebuild has applied.
func (p *latestPartition) deletedSince(r *record.Record, id compare.Identity) bool {
	previous := *r
	previous.Offset = max(0, r.Offset-1)
	return p.table.snapshot.DeletedAfter(p.Partition, &previous, id.Fields...)
}

func isStale(key *fold.Key) bool {
	_, rejected := key.Rejected()
	return rejected
}

func (t *latestTable) compareRows(ctx context.Context) error {
	t.winners, t.ahead = t.keys.Cursor(ctx), t.keys.Cursor(ctx)
	wanted := map[record.Partition]record.SpanSet{}
	for _, p := range t.partitions {
		v := p.values
		v.ranges = t.choose(p.PartitionFacts, p.covered)
		if t.suspect(t.sink) { // another sample could miss the difference
			v.ranges = record.NewSpanSet(hull(p.covered.Within(record.Span{From: p.since, To: Never})))
		}
		if v.sampled = subtract(p.covered, v.ranges).Len() > 0; p.covered.Len() > 0 {
			wanted[p.Partition] = v.ranges
		}
	}
	t.Progress("reading the rows of sink " + t.Sinks[t.sink].Name)
	return t.readRows(ctx, wanted, func(rows rowSource) error {
		for _, p := range t.partitions {
			if err := p.compareRows(ctx, rows); err != nil {
				return err
			}
		}
		return nil
	})
}

func (p *latestPartition) compareRows(ctx context.Context, rows rowSource) error {
	t, v := p.table, p.values
	if p.covered.Len() == 0 {
		return nil
	}
	p.suppliers = newSuppliers(t.Raw, t.ahead, &p.Partition, v.ranges)
	defer func() { p.suppliers = nil }()
	defer p.rowless.Close()
	j := rowJoin{team: t.team, result: &v.Result, partition: p.Partition, chain: p.reading, ids: record.NewHasher(p.Partition), covered: p.covered, latest: p}
	if err := t.join(ctx, &j, v.ranges, rows, t.Sinks[t.sink].Name); err != nil {
		return err
	}
	return errors.Join(p.reportRowless(ctx), p.noteUnfinishedCopy(ctx))
}

// compareRow compares a row with its record, and with the earlier ones that have its unchanged values.
func (p *latestPartition) compareRow(ctx context.Context, r compare.Record, row sinks.StoredRow) error {
	t := p.table
	key, err := t.winners.At(&p.Partition, r.Offset)
	if err != nil {
		return err
	}
	if key == nil {
		p.values.Add(compare.Superseded, "", r.Offset)
		return nil
	}
	if isStale(key) { // which is reported already
		return nil
	}
	if !t.Values {
		p.values.Rows++
		return nil
	}
	suppliers := map[fold.Position]compare.Record{} // read now, because the comparison may be postponed
	for _, at := range key.Suppliers() {
		if t.window != nil && at.Partition != &p.Partition { // a record after its window may have changed the value
			continue
		}
		by := compare.Record{Partition: *at.Partition}
		if by.Record, err = p.suppliers.get(ctx, r.Offset, at); err != nil {
			return fmt.Errorf("offset %d: %w", r.Offset, err)
		}
		suppliers[at] = by
	}
	earlier := func(field string) compare.Record {
		at, _ := key.Supplier(field)
		return suppliers[at]
	}
	at := fold.Position{Partition: &p.Partition, Offset: r.Offset, Timestamp: r.Timestamp}
	p.oldestRow = earlierOf(p.oldestRow, at)
	swept := t.keys.Swept(at)
	return t.team.Compare(ctx, r, row, &compare.Latest{Keying: t.keying, Earlier: earlier, Swept: swept, MayBeSwept: t.window != nil}, &p.values.Result)
}
