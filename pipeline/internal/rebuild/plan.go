package rebuild

import (
	"context"
	"fmt"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/restore"
	"github.com/stream-arrow/twgd/pipeline/recovery"
	"github.com/stream-arrow/twgd/sinks"
)

// plan is the work for one partition.
type plan struct {
	partition record.Partition
	spans     []record.Span  // one per file, or windows of a table
	empty     []record.Span  // files that a query has left without rows
	hidden    record.SpanSet // as in restore.Ledger
	obstacles []string

	inRaw   record.SpanSet
	expired record.SpanSet // offsets that a table covers and raw no longer has
}

// Supported reports whether the kind of sink can be rebuilt.
func (j *Job) Supported() bool {
	can := ability.Of(j.Sink)
	return can.FileRewriter != nil || can.TableRewriter != nil
}

// Obstacles lists the stored rows that cannot be rebuilt. It reads no records and changes nothing.
func (j *Job) Obstacles(ctx context.Context) (list []string, err error) {
	plans, err := j.plan(ctx)
	for _, p := range plans {
		list = append(list, p.obstacles...)
	}
	return list[:min(len(list), maxProblems)], err
}

func (j *Job) plan(ctx context.Context) ([]plan, error) {
	plans := make([]plan, len(j.Partitions))
	for i, p := range j.Partitions {
		var err error
		switch can := ability.Of(j.Sink); {
		case can.FileRewriter != nil:
			plans[i], err = j.planFiles(ctx, can.FileRewriter, p)
		case can.TableRewriter != nil:
			plans[i], err = j.planTable(ctx, p)
		}
		if err != nil {
			return nil, fmt.Errorf("%v: %w", p, err)
		}
	}
	return plans, j.findExpiredRows(ctx, plans)
}

// inRaw returns the offsets that raw has. It is called after the sink was read, which is never ahead.
func (j *Job) inRaw(ctx context.Context, p record.Partition) (record.Span, error) {
	head, err := j.Raw.Head(ctx, p)
	return record.Span{From: head.Genesis, To: head.Next}, err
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
	out := plan{partition: p}
	if out.empty, err = j.Table.Empty(ctx, p); err != nil {
		return plan{}, err
	}
	raw, err := j.inRaw(ctx, p)
	if err != nil {
		return plan{}, err
	}
	ledger, err := restore.Load(ctx, j.Raw, p)
	out.hidden = ledger.Hidden(j.Name)
	for _, f := range files {
		if f.Intersect(raw) == f {
			out.spans = append(out.spans, f)
		}
	}
	if n := len(files) - len(out.spans); n > 0 {
		out.obstacles = append(out.obstacles, fmt.Sprintf("%v: %s offsets that are no longer in raw, which has %v", p, plural.Phrase(n, "file has", "files have"), raw))
	}
	if len(foreign) > 0 {
		out.obstacles = append(out.obstacles, fmt.Sprintf("%v: %s written by another program, such as %q", p, plural.Phrase(len(foreign), "file was", "files were"), foreign[0]))
	}
	// A span whose records were all rejected is covered and has no file.
	empty := state.Covered.Within(state.Reserved).Within(raw).Difference(record.NewSpanSet(files...))
	for _, s := range out.empty { // each keeps its span, which names its marker
		if empty.Covers(s) {
			out.spans = append(out.spans, s)
			empty.Remove(s)
		}
	}
	out.spans = append(out.spans, recovery.Windows(empty.Spans(), j.Window)...)
	return out, err
}

func (j *Job) planTable(ctx context.Context, p record.Partition) (plan, error) {
	covered, err := j.Sink.Coverage(ctx, p)
	if err != nil {
		return plan{}, err
	}
	raw, err := j.inRaw(ctx, p)
	if err != nil {
		return plan{}, err
	}
	window := j.Window
	if ability.Of(j.Sink).BulkRewriter != nil {
		window = bulkRows
	}
	ledger, err := restore.Load(ctx, j.Raw, p)
	if err != nil {
		return plan{}, err
	}
	doubtful, err := ledger.Doubtful(ctx, j.Bucket, j.Stream, j.Name, covered)
	if err != nil {
		return plan{}, err
	}
	fromRaw := covered.Within(raw).Difference(ledger.Unrelated(j.Name)).Difference(doubtful)
	return plan{partition: p, spans: recovery.Windows(fromRaw.Spans(), window), inRaw: record.NewSpanSet(raw).Difference(ledger.Orphaned(j.Name)), expired: covered.Difference(fromRaw)}, nil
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
			plans[i].obstacles = []string{fmt.Sprintf("%v: %s offsets that are no longer in raw, which has %v", p.partition, plural.Phrase(n, "row has", "rows have"), p.inRaw)}
		}
	}
	return err
}

func (j *Job) countAll(ctx context.Context, offsets map[record.Partition]record.SpanSet) (map[record.Partition]int64, error) {
	rows := map[record.Partition]int64{}
	if scanner := ability.Of(j.Sink).RowScanner; scanner != nil && sinks.KeepsLatest(j.Sink) {
		for group, err := range scanner.ScanRows(ctx, offsets) {
			if err == nil {
				err = group(func(p record.Partition, _ sinks.StoredRow) error { rows[p]++; return nil })
			}
			if err != nil {
				return nil, err
			}
		}
		return rows, nil
	}
	for p, set := range offsets {
		counts, err := j.count(ctx, p, set)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", p, err)
		}
		for _, n := range counts {
			rows[p] += n
		}
	}
	return rows, nil
}

// count reads the rows of a table that cannot count them, because it keeps one per key.
func (j *Job) count(ctx context.Context, p record.Partition, offsets record.SpanSet) ([]int64, error) {
	reader := ability.Of(j.Sink).RowReader
	if reader == nil || !sinks.KeepsLatest(j.Sink) {
		return j.Sink.Count(ctx, p, offsets.Spans())
	}
	rows := int64(0)
	for _, err := range reader.ReadRows(ctx, p, offsets) {
		if err != nil {
			return nil, err
		}
		rows++
	}
	return []int64{rows}, nil
}
