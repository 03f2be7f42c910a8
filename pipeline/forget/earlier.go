package forget

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/avrofile"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/replaced"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/pipeline/rejects"
)

// This file keeps the earlier records of erased keys out of replicas; see package replaced.

// offsetsByPartition is a set of records.
type offsetsByPartition = map[record.Partition]record.SpanSet

// keysToTrace omits the bytes of the record's key if the selection takes all records that share them.
func (w *Worker) keysToTrace(s *Selection, m *matcher) []replaced.Key {
	if w.opt.RowKeys == nil {
		return nil
	}
	wholeKeys := !m.needsRecords() && s.From.IsZero() && len(m.filter.Keys) > 0 && s.Partition == nil
	return slices.DeleteFunc(w.opt.RowKeys(), func(k replaced.Key) bool { return wholeKeys && len(k.Columns) == 0 })
}

// traceBatch stores which records the last batch has replaced, while raw still has it. The partitions of a topic share
// one search.
func (w *Worker) traceBatch(ctx context.Context, r *job, p record.Partition, is *Progress) error {
	offsets, records, _, err := w.batch(ctx, r, p, is, is.Batches)
	if err != nil {
		return err
	}
	c := &call{partition: p, records: records}
	c.trace = func(ctx context.Context, erased offsetsByPartition) (paths []string, _ error) {
		found, err := w.findEarlier(ctx, w.keysToTrace(r.Select, r.matcher), p.Topic, erased)
		if err != nil {
			return nil, err
		}
		for in, lists := range found {
			if err := w.replaced.Add(ctx, r.ID, in, lists); err != nil {
				return nil, err
			}
			paths = append(paths, in.Path())
		}
		return paths, nil
	}
	w.gathering.pause(c)
	if c.err != nil {
		return c.err
	}
	is.EarlierIn = slices.Compact(slices.Sorted(slices.Values(append(is.EarlierIn, c.traced...))))
	is.Untraced = false
	for _, s := range w.opt.Sinks {
		if len(s.Replaced) > 0 && len(r.Select.Where) > 0 && is.Older > 0 && !s.Covers(p, offsets) {
			is.skip(Unsearched{Sink: s.Name, Partition: p.String(), Offsets: record.Span{To: is.Older}, Cause: LaggingReplica})
		}
	}
	return nil
}

// findEarlier searches one topic.
func (w *Worker) findEarlier(ctx context.Context, keys []replaced.Key, topic string, erased offsetsByPartition) (map[record.Partition]replaced.Lists, error) {
	all, err := w.opt.Raw.Partitions(ctx)
	if err != nil {
		return nil, err
	}
	rejected, err := w.rejectedByReplicas(ctx)
	if err != nil {
		return nil, err
	}
	search := replaced.Search{Erased: erased, Rejected: rejected}
	search.Partitions = slices.DeleteFunc(slices.Clone(all), func(p record.Partition) bool { return p.Topic != topic })
	search.Read = func(ctx context.Context, p record.Partition, span record.Span, f func(*record.Record) error) error {
		return w.readAvailable(ctx, p, span, &Totals{}, f) // the partition's own search reports archived segments
	}
	found, err := search.Find(ctx, keys)
	if err != nil {
		return nil, fmt.Errorf("finding the earlier records of erased keys: %w", err)
	}
	return found, nil
}

// rejectedByReplicas returns the records that all replicas have rejected and still lack.
func (w *Worker) rejectedByReplicas(ctx context.Context) (common offsetsByPartition, _ error) {
	index := rejects.NewIndex(w.opt.Bucket, w.opt.Stream)
	for _, s := range w.opt.Sinks {
		if len(s.Replaced) == 0 {
			continue
		}
		all, err := unresolved.OfSink(ctx, index, w.repairs(), s.Name)
		if err != nil && !isCorrupt(err) {
			return nil, err
		}
		lacking := offsetsByPartition{}
		for p, r := range all {
			set := r.Open()
			set.Union(r.Dismissed)
			if common != nil {
				set = set.Intersection(common[p])
			}
			lacking[p] = set
		}
		common = lacking
	}
	return common, nil
}

// earlierOf returns what a request has stored in some lists, for the partitions with these paths.
func (w *Worker) earlierOf(ctx context.Context, r *job, paths, lists []string, t *Totals) (offsetsByPartition, error) {
	if len(paths) == 0 || len(lists) == 0 {
		return nil, nil
	}
	all, err := w.opt.Raw.Partitions(ctx)
	if err != nil {
		return nil, err
	}
	earlier := offsetsByPartition{}
	for _, p := range all {
		if !slices.Contains(paths, p.Path()) {
			continue
		}
		earlier[p], err = w.replaced.OfRequest(ctx, r.ID, p, lists)
		if errors.Is(err, avrofile.ErrDamaged) {
			t.skip(corruptState(w.opt.Stream + "/_forget/replaced/" + p.Path()))
		} else if err != nil {
			return nil, err
		}
	}
	return earlier, nil
}

// eraseEarlier removes the rows of replaced records from a replica, which has them if it never got the erased record.
// It returns false while a writer may still hold one of them.
func (w *Worker) eraseEarlier(ctx context.Context, r *job, s Sink, is *Progress) (done bool, _ error) {
	if s.Rows == nil || s.Eraser == nil {
		return true, nil
	}
	earlier, err := w.earlierOf(ctx, r, is.EarlierIn, s.Replaced, &is.Totals)
	if err != nil {
		return false, err
	}
	for p, offsets := range earlier {
		head, err := w.opt.Raw.Head(ctx, p)
		if err != nil {
			return false, err
		}
		covered, err := s.Rows.Coverage(ctx, p) // another node may be writing p
		if err != nil {
			return false, &sinkError{s.Name, err}
		}
		if offsets.Within(record.Span{From: head.Genesis, To: head.Next}).Difference(covered).Len() > 0 {
			return false, s.problem()
		}
		records, err := s.recordsAt(ctx, p, offsets)
		if err != nil {
			return false, err
		}
		if len(records) == 0 {
			continue
		}
		got, err := s.Eraser.Erase(ctx, p, records)
		if err != nil {
			return false, &sinkError{s.Name, err}
		}
		is.AddSink(s.Name, p, got)
	}
	return true, nil
}

// countEarlier sets Totals.Earlier for a dry run.
func (d *dryRun) countEarlier(ctx context.Context, erased offsetsByPartition, t *Totals) error {
	topics := map[string]bool{}
	for p, offsets := range erased {
		if offsets.Len() > 0 && len(d.selection.Where) > 0 {
			topics[p.Topic] = true
		}
	}
	for topic := range topics {
		found, err := d.findEarlier(ctx, d.keysToTrace(d.selection, d.matcher), topic, erased)
		if err != nil {
			return err
		}
		for _, lists := range found {
			var all record.SpanSet
			for _, name := range d.opt.ReportedLists {
				all.Union(lists[name])
			}
			t.Earlier += all.Len()
		}
	}
	return nil
}
