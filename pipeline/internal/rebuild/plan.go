package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/rowstate"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/sinks"
)

// plan is the work for one partition.
type plan struct {
	partition record.Partition
	first     int64          // where raw begins
	spans     []record.Span  // one per file, or those that a table covers
	hidden    record.SpanSet // as in restore.Ledger
	obstacles change.Problems

	// Files
	empty    []record.Span  // that a query has left without rows
	orphaned record.SpanSet // as in restore.Ledger
	foreign  bool           // other programs have added some

	// Tables
	inRaw   record.SpanSet
	expired record.SpanSet // covered, and no longer in raw
	lost    record.SpanSet // in raw, and no longer covered
	fill    record.SpanSet // to be written, and not covered
	loaded  int64          // offsets that a replacement already has
}

// Extent returns Spans, widened to whole files.
func (j *Job) Extent(ctx context.Context) (Offsets, error) {
	plans, err := j.plan(ctx)
	all := Offsets{}
	for _, p := range plans {
		all[p.partition] = record.NewSpanSet(slices.Concat(p.spans, p.fill.Spans())...)
	}
	return all, err
}

func (j *Job) plan(ctx context.Context) ([]plan, error) {
	can, parallel := ability.Of(j.Sink), guard.Requests
	if can.FileRewriter != nil {
		parallel = ability.Parallel(j.Sink)
	}
	coverage := j.oneAtATime(j.Sink.Coverage)
	plans, err := eachPartition(ctx, parallel, j.Partitions, func(ctx context.Context, p record.Partition) (plan, error) {
		switch {
		case can.FileRewriter != nil:
			return j.planFiles(ctx, can.FileRewriter, p)
		case can.TableRewriter != nil:
			return j.planTable(ctx, coverage, p)
		}
		return plan{}, nil
	})
	if err != nil {
		return nil, err
	}
	return plans, j.findExpiredRows(ctx, plans)
}

// eachPartition calls f for several partitions at once, and returns the results in their order.
func eachPartition[R any](ctx context.Context, parallel int, all []record.Partition, f func(context.Context, record.Partition) (R, error)) ([]R, error) {
	return guard.Collect(ctx, parallel, all, func(ctx context.Context, p record.Partition) (R, error) {
		result, err := f(ctx, p)
		if err != nil {
			return result, fmt.Errorf("%v: %w", p, err)
		}
		return result, nil
	})
}

// coverageFunc is the Coverage of a table.
type coverageFunc = func(context.Context, record.Partition) (record.SpanSet, error)

// oneAtATime serializes the calls of f for each table of the job, since concurrent ones would each load its metadata.
// Unless the sink can read several tables at once, it serializes all calls.
func (j *Job) oneAtATime(f coverageFunc) coverageFunc {
	byTable := j.tablesAtOnce() > 1
	locks := map[string]*guard.LongLock{}
	lockOf := map[record.Partition]*guard.LongLock{}
	for _, p := range j.Partitions {
		var table string
		if byTable {
			table = ability.TableName(j.Sink, p.Topic)
		}
		if locks[table] == nil {
			locks[table] = new(guard.LongLock)
		}
		lockOf[p] = locks[table]
	}
	return func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
		lockOf[p].Lock()
		defer lockOf[p].Unlock()
		return f(guard.Unmetered(ctx), p)
	}
}

// Coverage returns what the open sink covers of the job's partitions. A table that does not exist covers nothing.
func (j *Job) Coverage(ctx context.Context) (Offsets, error) {
	coverage := j.oneAtATime(j.Sink.Coverage)
	sets, err := guard.Collect(ctx, guard.Requests, j.Partitions, func(ctx context.Context, p record.Partition) (record.SpanSet, error) {
		set, err := coverage(ctx, p)
		if errors.Is(err, sinks.ErrNotCreated) {
			return set, nil
		}
		return set, err
	})
	all := Offsets{}
	for i, set := range sets {
		all[j.Partitions[i]] = set
	}
	return all, err
}

// records returns what raw has for the sink, from floor on, without the offsets that have expired. It is called after the
// sink was read, which is never ahead.
func (j *Job) records(ctx context.Context, p record.Partition, floor int64) (rowstate.Records, error) {
	return rowstate.Sink{Bucket: j.Bucket, Stream: j.Stream, Name: j.Name}.Records(ctx, j.Raw, p, max(floor, j.Expiry.Floor(p)))
}

// required returns the wanted offsets whose rows must not stay as they are.
func (j *Job) required(p record.Partition) record.SpanSet {
	if j.OnlyRepairs && len(j.found.Changes) == 0 {
		return j.wanted(p).Difference(record.NewSpanSet(record.Span{To: max(j.Expected[p], j.Expiry.Floor(p))}))
	}
	return j.Goal.Unexpired(p, j.wanted(p))
}

// outside says why the offsets of a partition other than these cannot be written.
func (j *Job) outside(p record.Partition, offsets fmt.Stringer) string {
	inRaw := cmp.Or(offsets.String(), "none")
	if j.Expected[p] > 0 {
		return fmt.Sprintf("offsets that are older than expect_rows_for, which leaves %v", inRaw)
	}
	if j.Expiry.Floor(p) > j.Expiry.Deleting(p) {
		return fmt.Sprintf("offsets that are no longer in raw, or that an earlier period of retain has expired, which leaves %v", inRaw)
	}
	return fmt.Sprintf("offsets that are no longer in raw, which has %v", inRaw)
}

func (j *Job) planFiles(ctx context.Context, sink sinks.FileRewriter, p record.Partition) (plan, error) {
	state, err := j.Ranges.State(ctx, p) // before the listing, which then has all covered files
	if err != nil {
		return plan{}, err
	}
	files, foreign, err := sink.StoredFiles(ctx, p)
	if err != nil {
		return plan{}, err
	}
	out := plan{partition: p, foreign: len(foreign) > 0}
	if out.empty, err = j.Table.Empty(ctx, p); err != nil {
		return plan{}, err
	}
	records, err := j.records(ctx, p, startOfFile(files, j.Expected[p]))
	if err != nil {
		return plan{}, err
	}
	raw := records.Span
	out.hidden = records.Hidden
	out.orphaned = records.Orphaned
	wanted, expired := withOverlaps(j.required(p), files), 0
	out.first = raw.From
	for _, f := range files {
		inRaw := f.Intersect(raw) == f
		rewritten := inRaw || j.rewritesOld(p, f, raw)
		if rewritten {
			out.spans = append(out.spans, f)
		}
		if !inRaw && wanted.Overlaps(f) && !(rewritten && j.Converts) && !j.OldRowsFollow {
			expired++
		}
	}
	if expired > 0 {
		out.obstacles = append(out.obstacles, out.obstacle(change.Expired, int64(expired), plural.Phrase(expired, "file has", "files have")+" "+j.outside(p, raw)))
	}
	if out.foreign && wanted.Len() > 0 {
		text := fmt.Sprintf("%s written by another program, such as %q; if it only repeats rows, move it out of the folder",
			plural.Phrase(len(foreign), "file was", "files were"), foreign[0])
		out.obstacles = append(out.obstacles, out.obstacle(change.OthersFiles, int64(len(foreign)), text))
	}
	more, err := j.newFiles(ctx, p, state.Covered.Within(state.Reserved).Within(raw).Difference(record.NewSpanSet(files...)), out.empty)
	out.spans = slices.DeleteFunc(append(out.spans, more...), func(s record.Span) bool { return !wanted.Overlaps(s) })
	return out, err
}

// overlapping returns the span of each run of files that overlap. The files ascend.
func overlapping(files []record.Span) (runs []record.Span) {
	for _, f := range files {
		if last := len(runs) - 1; last >= 0 && runs[last].Overlaps(f) {
			runs[last] = runs[last].Hull(f)
		} else {
			runs = append(runs, f)
		}
	}
	return runs
}

// startOfFile moves an offset back to the start of the files that have it.
func startOfFile(files []record.Span, offset int64) int64 {
	return withOverlaps(record.NewSpanSet(only(offset)), files).Spans()[0].From
}

// withOverlaps widens offsets to whole runs of overlapping files, between which rows can move.
func withOverlaps(offsets record.SpanSet, files []record.Span) record.SpanSet {
	wide := offsets.Clone()
	for _, s := range overlapping(files) {
		if offsets.Overlaps(s) {
			wide.Add(s)
		}
	}
	return wide
}

// newFiles divides the covered offsets that have no file, because they had no rows or it was deleted. A range keeps
// its span if a marker or a manifest is named after it, and no file has the rows of two plans.
func (j *Job) newFiles(ctx context.Context, p record.Partition, offsets record.SpanSet, marked []record.Span) (files []record.Span, _ error) {
	if offsets.Len() == 0 {
		return nil, nil
	}
	if tailer := ability.Of(j.Sink).Tailer; tailer != nil {
		listed, err := tailer.Tail(ctx, p, 0)
		if err != nil {
			return nil, err
		}
		marked = append(listed, marked...)
	}
	for _, s := range marked {
		if offsets.Covers(s) {
			files = append(files, s)
			offsets.Remove(s)
		}
	}
	offsets = offsets.Intersection(j.wanted(p))
	if j.Table.Derives() && j.state != nil { // before Start, the sink may have no valid schedule
		switches, _, err := j.Table.Switches(ctx, p)
		if err != nil {
			return nil, err
		}
		for _, s := range switches {
			before := record.Span{To: s.From}
			files = append(files, recovery.Windows(offsets.Within(before).Spans(), j.Window)...)
			offsets.Remove(before)
		}
	}
	return append(files, recovery.Windows(offsets.Spans(), j.Window)...), nil
}

func (j *Job) planTable(ctx context.Context, coverage coverageFunc, p record.Partition) (plan, error) {
	noted, err := j.noted(ctx, p)
	if err != nil {
		return plan{}, err
	}
	covered, err := coverage(ctx, p)
	if err != nil {
		return plan{}, err
	}
	records, err := j.records(ctx, p, j.Expected[p])
	if err != nil {
		return plan{}, err
	}
	fromRaw, err := records.Origins(ctx, covered)
	if err != nil {
		return plan{}, err
	}
	raw := records.Span
	wanted := j.required(p)
	out := plan{partition: p, first: raw.From, hidden: records.Hidden, spans: fromRaw.Intersection(wanted).Spans(),
		inRaw: record.NewSpanSet(raw).Difference(records.Orphaned), expired: covered.Difference(fromRaw).Intersection(wanted),
		lost: noted.Within(raw).Difference(covered)}
	lake := ability.Of(j.Sink).BulkRewriter != nil // only a replacement clears or fills the columns of its old rows
	altersAll := j.Converts && (len(j.Goal.Cleared)+len(j.Goal.Filled) == 0 || !lake)
	if altersAll || j.OldRowsFollow && (len(j.Goal.Cleared) == 0 || !lake) {
		out.expired = record.SpanSet{}
	}
	if out.fill = out.lost.Intersection(wanted); j.Sink.Traits().Ordered {
		out.fill = record.NewSpanSet(covered.Missing(raw.Intersect(upTo(out.fill)))...)
	}
	return out, nil
}

// findExpiredRows adds an obstacle for the rows of a table whose records raw no longer has.
func (j *Job) findExpiredRows(ctx context.Context, plans []plan) error {
	expired := map[record.Partition]record.SpanSet{}
	for _, p := range plans {
		if p.expired.Len() > 0 {
			expired[p.partition] = p.expired
		}
	}
	rows, err := j.countAll(ctx, expired)
	for i, p := range plans {
		if n := rows[p.partition]; n > 0 {
			plans[i].obstacles = j.expiredRows(p, n)
		}
	}
	return err
}

func (j *Job) expiredRows(p plan, n int64) change.Problems {
	rowsHave := "rows may have"
	if n != change.Uncounted {
		rowsHave = plural.Phrase(n, "row has", "rows have")
	}
	return change.Problems{p.obstacle(change.Expired, n, rowsHave+" "+j.outside(p.partition, p.inRaw))}
}

func (p plan) obstacle(kind change.ProblemKind, n int64, text string) change.Problem {
	return change.Problem{Kind: kind, Subject: p.partition.Path(), Count: n, Text: fmt.Sprintf("%v: %s", p.partition, text)}
}

// CountRows opens the sink and counts its rows at some offsets. The result is change.Uncounted if it is blocked or damaged.
func (j *Job) CountRows(ctx context.Context, offsets Offsets) (rows int64, _ error) {
	if len(offsets) == 0 {
		return 0, nil
	}
	var counts map[record.Partition]int64
	err := j.Sink.Open(ctx)
	if err == nil {
		counts, err = j.countAll(ctx, offsets)
	}
	if err != nil && sinks.KindOf(err) == sinks.Blocked {
		return change.Uncounted, nil
	}
	for _, n := range counts {
		rows += n
	}
	return rows, err
}

func (j *Job) countAll(ctx context.Context, offsets Offsets) (map[record.Partition]int64, error) {
	rows := map[record.Partition]int64{}
	if sinks.KeepsLatest(j.Sink) && ability.Of(j.Sink).RowReader != nil { // it cannot count by offset
		return rows, j.eachRow(ctx, offsets, func(p record.Partition, _ sinks.StoredRow) { rows[p]++ })
	}
	for p, set := range offsets {
		counts, err := j.Sink.Count(ctx, p, set.Spans())
		if err != nil {
			return nil, fmt.Errorf("%v: %w", p, err)
		}
		for _, n := range counts {
			rows[p] += n
		}
	}
	return rows, nil
}

// eachRow visits the rows of a sinks.RowReader at some offsets, in any order.
func (j *Job) eachRow(ctx context.Context, offsets Offsets, visit func(record.Partition, sinks.StoredRow)) error {
	can := ability.Of(j.Sink)
	if can.RowScanner != nil {
		for group, err := range can.RowScanner.ScanRows(ctx, offsets) {
			if err == nil {
				err = group(func(p record.Partition, row sinks.StoredRow) error { visit(p, row); return nil })
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	for p, set := range offsets {
		for row, err := range can.RowReader.ReadRows(ctx, p, set) {
			if err != nil {
				return fmt.Errorf("%v: %w", p, err)
			}
			visit(p, row)
		}
	}
	return nil
}
