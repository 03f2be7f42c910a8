package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore/asof"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/pipeline/internal/missed"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// Inspection says what a rebuild would find. It does not notice altered rows, which takes an audit.
type Inspection struct {
	ability.Condition
	Supported  bool            // the kind of sink can be rebuilt
	Unfinished bool            // a rebuild was interrupted
	Obstacles  change.Problems // rows that would stay as they are
	Offsets    int64           // to write; an estimate

	Written int64   // offsets in raw that the sink has written
	Missing Offsets // that the sink has written, and no longer covers
	Unsound bool    // there is other damage, which may affect any row
	Emptied bool    // that damage is the loss of all rows, or of the oldest ones
	Opened  bool    // the sink is an open table
	Older   bool    // it has written offsets that raw no longer has

	Limit string // says what only an audit can tell about this sink; it may be empty
}

// Reshapes reports whether the destination changes in a way that running nodes must learn of.
func (i Inspection) Reshapes() bool { return i.Replace || len(i.Changes) > 0 }

// Supported reports whether the kind of sink can be rebuilt.
func (j *Job) Supported() bool {
	can := ability.Of(j.Sink)
	return can.FileRewriter != nil || can.TableRewriter != nil
}

// Inspect examines a supported sink, which need not be open. With a read-only sink, it changes nothing.
func (j *Job) Inspect(ctx context.Context) (Inspection, error) {
	earlier, err := j.readProgress(ctx)
	if err != nil {
		return Inspection{}, err
	}
	return j.inspect(ctx, earlier, j.Sink.Open)
}

// inspect is Inspect, given the progress of an unfinished rebuild, which may be nil, and what opens the sink.
func (j *Job) inspect(ctx context.Context, earlier *progress, open func(context.Context) error) (found Inspection, err error) {
	can := ability.Of(j.Sink)
	found.Supported, found.Unfinished = true, earlier != nil
	written, older, err := j.written(ctx) // before the destination, which is then never behind it
	if err == nil && can.Repairer != nil {
		found.Condition, err = can.Repairer.Inspect(ctx, j.Goal)
	}
	found.Written = sum(written)
	found.Older = sum(older) > 0 || found.Carried > 0
	if found.Carried > 0 && !j.Converts && !j.OldRowsFollow && !j.OnlyRepairs {
		found.Obstacles = change.Problems{{Kind: change.Expired, Count: found.Carried, Text: plural.Phrase(found.Carried, "row has", "rows have") + " values that are no longer in raw"}}
	}
	if err != nil || found.Refusal != "" {
		return found, err
	}
	if found.Unsound = len(found.Damage) > 0; found.Unsound || len(found.Changes) > 0 {
		found.Offsets = found.Written
		return found, nil
	}
	if j.Ranges == nil {
		err = open(ctx)
		found.Opened = err == nil
	}
	if errors.Is(err, sinks.ErrNotCreated) {
		found.Missing, found.Offsets, err = written, found.Written, nil
	} else if err == nil {
		err = j.inspectRows(ctx, written, &found)
	}
	hasOlder := func(p record.Partition) bool { return older[p].Len() > 0 }
	switch n := sum(found.Missing); {
	case n > 0 && j.Ranges != nil:
		found.Damage = append(found.Damage, fmt.Sprintf("the files of %s are missing", plural.Count(n, "offset")))
	case n > 0:
		found.Damage = append(found.Damage, fmt.Sprintf("the table was dropped or rolled back, and lacks %s", plural.Count(n, "offset")))
	case slices.ContainsFunc(found.Vacant, hasOlder):
		found.Damage = append(found.Damage, "the table was dropped, and raw no longer has the records of its rows")
	}
	return found, err
}

// ExpiredRows returns the obstacles that Inspect has skipped, because a table has damage or changes.
func (j *Job) ExpiredRows(ctx context.Context, found Inspection) (obstacles change.Problems, _ error) {
	if j.OldRowsFollow {
		return nil, nil
	}
	plans, err := eachPartition(ctx, guard.Requests, j.Partitions, func(ctx context.Context, p record.Partition) (plan, error) {
		covered, err := j.noted(ctx, p)
		if err != nil {
			return plan{}, err
		}
		inRaw, err := j.Reproducible(ctx, p)
		expired := covered.Difference(inRaw)
		expired.Union(found.Covered[p].Difference(inRaw))
		return plan{partition: p, inRaw: inRaw, expired: j.Goal.Unexpired(p, expired)}, err
	})
	if err != nil {
		return nil, err
	}
	plans = slices.DeleteFunc(plans, func(p plan) bool { return p.expired.Len() == 0 })
	counted := len(plans) > 0 && !found.Unsound && j.Sink.Open(ctx) == nil && j.findExpiredRows(ctx, plans) == nil
	for _, p := range plans {
		if !counted {
			p.obstacles = j.expiredRows(p, change.Uncounted)
		}
		obstacles = append(obstacles, p.obstacles...)
	}
	return obstacles, ctx.Err()
}

func sum(offsets Offsets) (n int64) {
	for _, set := range offsets {
		n += set.Len()
	}
	return n
}

// written returns the offsets that the stream remembers having written to the sink: those in raw, and the unexpired others.
func (j *Job) written(ctx context.Context) (inRaw, older Offsets, _ error) {
	type parts struct{ inRaw, older record.SpanSet }
	all, err := eachPartition(ctx, guard.Requests, j.Partitions, func(ctx context.Context, p record.Partition) (parts, error) {
		noted, err := j.noted(ctx, p)
		if err != nil {
			return parts{}, err
		}
		reproducible, err := j.Reproducible(ctx, p)
		return parts{noted.Intersection(reproducible), j.Goal.Unexpired(p, noted.Difference(reproducible))}, err
	})
	if err != nil {
		return nil, nil, err
	}
	inRaw, older = Offsets{}, Offsets{}
	for i, p := range j.Partitions {
		inRaw[p], older[p] = all[i].inRaw, all[i].older
	}
	return inRaw, older, nil
}

// Written returns the offsets that the sink is known to have written, given its inspection.
func (j *Job) Written(ctx context.Context, found Inspection) (_ Offsets, err error) {
	covered := found.Covered
	if found.Opened {
		covered, err = j.Coverage(ctx)
		if err != nil {
			return nil, err
		}
	}
	all := Offsets{}
	err = guard.Metered(ctx, guard.Requests, j.Partitions, j.noted, func(p record.Partition, set record.SpanSet) error {
		set.Union(covered[p])
		all[p] = set
		return nil
	})
	return all, err
}

// WrittenBeforeRaw returns the offsets of a partition that the sink is known to have written, and that precede raw.
func (j *Job) WrittenBeforeRaw(ctx context.Context, p record.Partition, found Inspection) (record.SpanSet, error) {
	written, err := j.noted(ctx, p)
	if err != nil {
		return written, err
	}
	written.Union(found.Covered[p])
	head, err := j.Raw.Head(ctx, p)
	return missed.Offsets(record.SpanSet{}, written, head.Genesis), err
}

// noted is empty for a table that cannot be repaired.
func (j *Job) noted(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	if j.Ranges != nil {
		state, err := j.Ranges.State(ctx, p)
		return state.Covered.Within(state.Reserved), err
	}
	if ability.Of(j.Sink).Repairer == nil {
		return record.SpanSet{}, nil
	}
	return j.Raw.NotedCoverage(ctx, p, j.Name)
}

// Reproducible is the value of ability.Goal.InRaw.
func (j *Job) Reproducible(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	records, err := j.records(ctx, p, j.Expected[p])
	if err != nil {
		return record.SpanSet{}, err
	}
	return records.Reproducible(ctx)
}

func (j *Job) inspectRows(ctx context.Context, written Offsets, found *Inspection) error {
	plans, err := j.plan(ctx)
	if err != nil {
		return err
	}
	found.Missing = Offsets{}
	searched := func(p plan) bool { return j.Ranges != nil && !p.foreign } // merged files hide which offsets should have rows
	stored, err := guard.Collect(ctx, ability.Parallel(j.Sink), plans, func(ctx context.Context, p plan) (set record.SpanSet, err error) {
		if !searched(p) {
			return set, nil
		}
		if set, err = j.Sink.Coverage(ctx, p.partition); err != nil {
			return set, fmt.Errorf("%v: %w", p.partition, err)
		}
		return set, nil
	})
	if err != nil {
		return err
	}
	ctx = asof.Now(ctx)
	for i, p := range plans {
		missing := p.lost
		if searched(p) {
			if missing, err = j.missingFiles(ctx, p, written[p.partition].Difference(stored[i])); err != nil {
				return fmt.Errorf("%v: %w", p.partition, err)
			}
		}
		found.Missing[p.partition] = missing
		found.Offsets += missing.Len() + record.NewSpanSet(p.spans...).Difference(missing).Len()
		if !found.Replace {
			found.Obstacles = append(found.Obstacles, p.obstacles...)
		}
	}
	if j.Ranges == nil || sum(found.Missing) == 0 {
		return nil
	}
	copies, err := j.copies(ctx, found.Missing)
	if len(copies) > 0 {
		found.Missing = nil
	}
	if len(copies) > 0 || err != nil || found.MergedInto == nil {
		return err
	}
	file, err := found.MergedInto(ctx, found.Missing)
	if file != "" {
		found.Refusal = fmt.Sprintf("%q has rows of the missing files, so writing those again would double them; move it out of the sink's location, or into the folder that they were in", file)
	}
	return err
}

// missingFiles returns those of the spans without a file that have a record which should have a row.
func (j *Job) missingFiles(ctx context.Context, plan plan, fileless record.SpanSet) (missing record.SpanSet, err error) {
	p := plan.partition
	gaps := fileless.Difference(record.NewSpanSet(plan.empty...)).Difference(plan.hidden)
	if gaps.Len() == 0 {
		return missing, nil
	}
	rejected, err := j.RejectLog.OfSink(ctx, j.Name)
	if err != nil {
		return missing, err
	}
	repaired, err := rejects.Repairs{Bucket: j.Bucket, Stream: j.Stream}.Offsets(ctx, j.Name, p)
	if err != nil {
		return missing, err
	}
	rowless := rejected[p].All().Difference(repaired)
	for _, gap := range gaps.Spans() {
		if found, err := j.hasRecord(ctx, p, gap, rowless); err != nil {
			return missing, err
		} else if found {
			missing.Add(gap)
		}
	}
	return missing, nil
}

var errFound = errors.New("found")

// hasRecord reports whether raw has a record in s that is neither excepted nor a duplicate.
func (j *Job) hasRecord(ctx context.Context, p record.Partition, s record.Span, except record.SpanSet) (bool, error) {
	if except.Covers(s) {
		return false, nil
	}
	err := j.readWithDuplicates(ctx, p, s, func(b *record.Batch, duplicates record.SpanSet) error {
		for i := range b.Records {
			if at := only(b.Records[i].Offset); !except.Overlaps(at) && !duplicates.Overlaps(at) {
				return errFound
			}
		}
		return nil
	})
	if errors.Is(err, errFound) {
		return true, nil
	}
	return false, err
}

// copies returns the files of other programs that have, or may have, rows at these offsets.
func (j *Job) copies(ctx context.Context, offsets Offsets) ([]sinks.OthersFile, error) {
	finder := ability.Of(j.Sink).CopyFinder
	if finder == nil {
		return nil, nil
	}
	all, err := j.Raw.Partitions(ctx) // so that their files count as the sink's own
	if err != nil {
		return nil, err
	}
	sought := map[record.Partition]sinks.Sought{}
	for _, p := range all {
		sought[p] = sinks.Sought{Offsets: offsets[p]}
	}
	return finder.Copies(ctx, sinks.Filter{}, sought)
}
