package rebuild

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// A sample has sampleWindows runs of consecutive offsets, which are spread evenly over raw.
const (
	sampleWindows = 8
	windowOffsets = 125
	heldBytes     = 32 << 20 // limits the rows that are kept for the destination to try
)

// sampleOf chooses some of the offsets. It includes the first and the last ones.
func sampleOf(all Offsets) Offsets {
	total := sum(all)
	if total <= sampleWindows*windowOffsets {
		return all
	}
	var positions record.SpanSet // among the offsets of all partitions
	for i := range int64(sampleWindows) {
		from := i * (total - windowOffsets) / (sampleWindows - 1)
		positions.Add(record.Span{From: from, To: from + windowOffsets})
	}
	sample := Offsets{}
	var passed int64
	for _, p := range slices.SortedFunc(maps.Keys(all), record.Partition.Compare) {
		var chosen record.SpanSet
		for _, span := range all[p].Spans() {
			for _, s := range positions.Within(record.Span{From: passed, To: passed + span.Len()}).Spans() {
				chosen.Add(record.Span{From: s.From - passed + span.From, To: s.To - passed + span.From})
			}
			passed += span.Len()
		}
		if chosen.Len() > 0 {
			sample[p] = chosen
		}
	}
	return sample
}

// Trial passes a sample of raw through the decoder and the query of a job, and asks the destination about the rows.
// The job's bucket must be that of a dry run.
type Trial struct {
	*Job
	Found  Inspection
	Within Offsets       // nil for all of raw
	Before *lane.Deriver // yields the rows as they are; nil if those are unknown

	after    *lane.Deriver
	effect   change.Effect
	outcomes map[record.Partition][]outcome
	held     []*sinks.Batch
	heldSize int64
}

// outcome is what an edit does to one record.
type outcome struct {
	sinks.Erased
	before, after int // rows
	reject        *sinks.Reject
	inherits      bool // its row takes values from earlier records, which raw may no longer have
}

// Run returns the effect of the edit, or why the destination would refuse it.
func (t *Trial) Run(ctx context.Context) (_ *change.Effect, refusal string, _ error) {
	all, err := t.offsets(ctx)
	if err != nil {
		return nil, "", err
	}
	tap := t.Table
	if !tap.Derives() {
		tap = nil // it would refuse a sink that has had a query
	}
	t.after = lane.NewDeriver(t.Values, tap, t.MaxRecord)
	t.outcomes = map[record.Partition][]outcome{}
	sample := sampleOf(all)
	t.effect = change.Effect{Sampled: sum(sample), Offsets: sum(all), Replica: sinks.KeepsLatest(t.Sink), Former: map[string]string{}}
	if err := t.derive(ctx, sample); err != nil {
		return nil, "", err
	}
	err = t.askDestination(ctx)
	if err == nil {
		err = t.count(ctx)
	}
	if err == nil {
		t.effect.Lacking = t.lackingRows(ctx, sample)
	}
	if err != nil && sinks.KindOf(err) == sinks.Blocked {
		return nil, err.Error(), nil
	}
	if err == nil && t.effect.Before > 0 && t.effect.After+t.effect.Rejected == 0 && t.Within == nil {
		t.effect.NoneLeft, err = t.keepsNothing(ctx, all)
	}
	for _, field := range tap.NeverArrived() {
		t.effect.Warnings = append(t.effect.Warnings, field.String())
	}
	t.effect.BeforeGuessed = t.Before == nil
	return &t.effect, "", err
}

// offsets returns those that the job would rewrite.
func (t *Trial) offsets(ctx context.Context) (Offsets, error) {
	sets, err := eachPartition(ctx, guard.Requests, t.Partitions, t.Reproducible)
	if err != nil {
		return nil, err
	}
	all := Offsets{}
	for i, p := range t.Partitions {
		all[p] = sets[i]
		if t.Within != nil {
			all[p] = sets[i].Intersection(t.Within[p])
		}
	}
	return all, nil
}

// read visits the records at some offsets, except duplicates, after giving them the configured query.
func (t *Trial) read(ctx context.Context, p record.Partition, offsets record.SpanSet, visit func(*sinks.Batch) error) error {
	if t.Table.Derives() {
		if err := t.Table.Replan(ctx, p); err != nil {
			return err
		}
	}
	ids := record.NewHasher(p)
	for _, span := range offsets.Spans() {
		err := t.readWithDuplicates(ctx, p, span, func(b *record.Batch, duplicates record.SpanSet) error {
			rest, _ := sinks.FromRecords(b, ids.IDs(nil, b.Records)).Filter(func(r *record.Record) bool { return duplicates.Overlaps(only(r.Offset)) })
			return visit(rest)
		})
		if err != nil {
			return fmt.Errorf("%v: %w", p, err)
		}
	}
	return nil
}

// derive sets the outcomes of the sample.
func (t *Trial) derive(ctx context.Context, sample Offsets) error {
	logged, err := t.RejectLog.OfSink(ctx, t.Name)
	if err != nil {
		return err
	}
	for _, p := range slices.SortedFunc(maps.Keys(sample), record.Partition.Compare) {
		repaired, err := rejects.Repairs{Bucket: t.Bucket, Stream: t.Stream}.Offsets(ctx, t.Name, p)
		if err != nil {
			return err
		}
		written, err := t.noted(ctx, p)
		if err != nil {
			return err
		}
		written.Union(t.Found.Covered[p])
		rejected := logged[p].All().Difference(repaired)
		if err := t.read(ctx, p, sample[p], func(b *sinks.Batch) error { return t.compare(ctx, b, written, rejected) }); err != nil {
			return err
		}
	}
	return nil
}

// compare derives a batch in both ways. The sink has written some offsets, and rejected some of those.
func (t *Trial) compare(ctx context.Context, b *sinks.Batch, written, rejected record.SpanSet) error {
	earlier := t.earlierRows(ctx, b)
	var last *sinks.Batch
	_, err := t.after.Each(ctx, b, func(d lane.Derived) error {
		offset := only(d.Record.Offset)
		now := yieldOf(d, t.effect.Replica)
		o := outcome{Erased: sinks.Erased{Offset: offset.From, ID: d.ID}, after: now.rows, reject: now.reject, inherits: now.inherits && t.Found.Older}
		was, known := earlier[offset.From]
		switch {
		case rejected.Overlaps(offset), now.deletes && was.rows == 0: // a filtered record becomes a delete too
		case !known, was.reject != nil && written.Overlaps(offset): // the former declarations took the record
			o.before = 1
		default:
			o.before = was.rows
			compareValues(&t.effect, was, now, d.Record.Key)
		}
		t.outcomes[b.Partition] = append(t.outcomes[b.Partition], o)
		if now.rows == 0 || now.inherits || t.Found.Try == nil || t.heldSize > heldBytes {
			return nil
		}
		if last == nil || last.Values != nil && last.Values.Shape() != d.Rows.Values.Shape() {
			last = &sinks.Batch{Partition: b.Partition, Span: offset, ExtraExpected: d.Rows.ExtraExpected}
			t.held = append(t.held, last)
		}
		t.heldSize += d.Record.Size()
		return hold(last, d)
	})
	return err
}

// earlierRows returns what the records yield without the edit. If the former query no longer runs, the edit may be
// its correction, so the trial continues without it.
func (t *Trial) earlierRows(ctx context.Context, b *sinks.Batch) map[int64]yield {
	if t.Before == nil {
		return nil
	}
	all := map[int64]yield{}
	_, err := t.Before.Each(ctx, b, func(d lane.Derived) error {
		all[d.Record.Offset] = yieldOf(d, t.effect.Replica)
		return nil
	})
	if err != nil {
		t.Before = nil
	}
	return all
}

// hold copies the rows of a record to a batch. It leaves out the headers.
func hold(to *sinks.Batch, d lane.Derived) error {
	r := *d.Record
	r.Key = bytes.Clone(r.Key)
	r.Value = bytes.Clone(r.Value)
	r.Headers = nil
	to.Span.To = r.Offset + 1
	for range d.To - d.From {
		to.Records = append(to.Records, r)
		to.IDs = append(to.IDs, d.ID)
	}
	if d.Rows.Values == nil {
		return nil
	}
	if to.Values == nil {
		to.Values = column.NewBatch(d.Rows.Values.Shape())
	}
	return to.Values.AppendRows(d.Rows.Values, d.From, d.To)
}

// askDestination adds the destination's rejects to the outcomes.
func (t *Trial) askDestination(ctx context.Context) error {
	if len(t.held) == 0 {
		return nil
	}
	refused, err := t.Found.Try(ctx, t.held)
	for _, r := range refused {
		outcomes := t.outcomes[r.Partition]
		o := &outcomes[slices.IndexFunc(outcomes, func(o outcome) bool { return o.Offset == r.Offset })]
		o.after = 0
		o.reject = &r
	}
	return err
}

const rekeyedLoss = "records that do not fit the new key lose their rows"

// count sums up the outcomes, and asks the destination what depends on the rows that would go.
func (t *Trial) count(ctx context.Context) error {
	e := &t.effect
	for _, p := range slices.SortedFunc(maps.Keys(t.outcomes), record.Partition.Compare) {
		var leaving ability.Leaving
		for _, rows := range t.held {
			if rows.Partition == p {
				leaving.AddUnnested(rows)
			}
		}
		for _, o := range t.outcomes[p] {
			e.Before += int64(o.before)
			e.After += int64(o.after)
			if o.after > 0 {
				e.Kept++
				continue
			}
			leaving.Records = append(leaving.Records, o.Erased)
			delete(leaving.Except, o.Offset)
			if o.before > 0 && o.reject != nil {
				noteReject(e, o.reject)
			}
			if o.before > 0 && o.reject != nil && t.Goal.Rekeys([]record.Partition{p}) && !slices.Contains(e.Dependents, rekeyedLoss) {
				e.Dependents = append(e.Dependents, rekeyedLoss)
			}
			if o.before > 0 && o.inherits && !slices.Contains(e.Dependents, inheritedLoss) {
				e.Dependents = append(e.Dependents, inheritedLoss)
			}
		}
		if len(leaving.Records) == 0 || t.Found.Dependents == nil {
			continue
		}
		found, err := t.Found.Dependents(ctx, p, leaving)
		if err != nil {
			return err
		}
		e.Dependents = append(e.Dependents, found...)
	}
	return nil
}

// noteReject counts a record that loses its rows. Only a destination describes its rejects without values.
func noteReject(e *change.Effect, r *sinks.Reject) {
	e.Rejected++
	switch {
	case e.Cause != "":
	case r.Reason == sinks.ReasonSink:
		e.Cause = r.Detail
	default:
		reason := r.Reason
		if reason == sinks.ReasonQuality {
			reason += ", which means that a rule or an expression of the query fails"
		}
		e.Cause = fmt.Sprintf("reason: %s; the first is offset %d of %v", reason, r.Offset, r.Partition)
		e.Detail = r.Detail
	}
}

// keepsNothing reads on until a record yields a row.
func (t *Trial) keepsNothing(ctx context.Context, all Offsets) (bool, error) {
	for p, offsets := range all {
		err := t.read(ctx, p, offsets, func(b *sinks.Batch) error {
			_, err := t.after.Each(ctx, b, func(d lane.Derived) error {
				if yieldOf(d, t.effect.Replica).rows > 0 {
					return errFound
				}
				return nil
			})
			return err
		})
		if errors.Is(err, errFound) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return true, nil
}
