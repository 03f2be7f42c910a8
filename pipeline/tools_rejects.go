package pipeline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/internal/sinknotes"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
)

// SinkRejects has the offsets that a sink has rejected in one partition, and those of them that it has taken since.
type SinkRejects = unresolved.Rejects

// Rejects reads the rejects of a sink.
func (s *RawReader) Rejects(ctx context.Context, sink string) (map[record.Partition]SinkRejects, error) {
	return unresolved.OfSink(ctx, rejects.NewIndex(s.Bucket, s.Config.Name), s.repairs(), sink)
}

// everRejected returns all that a sink has ever rejected.
func everRejected(ctx context.Context, index *rejects.Index, sink string) (map[record.Partition]record.SpanSet, error) {
	byReason, err := index.OfSink(ctx, sink)
	all := map[record.Partition]record.SpanSet{}
	for p := range byReason {
		all[p] = byReason[p].All()
	}
	return all, err
}

func (s *RawReader) repairs() rejects.Repairs {
	return rejects.Repairs{Bucket: s.Bucket, Stream: s.Config.Name}
}

var errErasing = errors.New("rejects are not retried until an erasure request has found its records; see `twgd forget`")

// resolveErased marks the rejects of erased records as resolved, in memory. Raw may still have them.
func (s *RawReader) resolveErased(ctx context.Context, all map[record.Partition]SinkRejects) error {
	open := slices.DeleteFunc(slices.Collect(maps.Keys(all)), func(p record.Partition) bool { return all[p].Open().Len() == 0 })
	if len(open) == 0 {
		return nil
	}
	requests, err := rebuild.Erasures(ctx, s.Bucket, s.Config.Name, open)
	if errors.Is(err, rebuild.ErrForgetting) {
		return errErasing
	} else if err != nil {
		return err
	}
	for _, p := range open {
		erased, err := forget.ErasedIn(ctx, s.Bucket, s.Config.Name, requests, p)
		if err != nil {
			return err
		}
		r := all[p]
		r.Resolved.Union(erased.Offsets)
		all[p] = r
	}
	return nil
}

// resend sends the open rejects in some spans through a connection of its own, with the configured queries.
func (s *RawReader) resend(ctx context.Context, c *SinkConfig, from sinks.Raw, spans map[record.Partition]record.Span, log *slog.Logger) (out ReplayResult, err error) {
	all, err := s.Rejects(ctx, c.Name)
	if err != nil {
		return out, err
	}
	if err := s.resolveErased(ctx, all); err != nil {
		return out, err
	}
	use := sinkUse{queue: int64(c.Queue), log: log, noted: noted(s.Raw, c.Name), first: sinknotes.First(s.Raw),
		notes: sinknotes.Notes{Bucket: s.Bucket, Raw: s.Raw, Stream: s.Config.Name, Sink: c.Name}}
	sink, err := s.Config.newSink(ctx, s.Bucket, c, use)
	if err != nil {
		return out, err
	}
	defer sink.Close()
	if err := sink.Open(ctx); err != nil {
		return out, err
	}
	derived, err := s.Config.openTables(objstore.Overlay(s.Bucket), s.Raw, false) // the other records keep their recorded plans
	if err != nil {
		return out, err
	}
	defer derived.close()
	job := unresolved.Resender{Sink: c.Name, Begin: sink.Begin, Raw: from, Repairs: s.repairs(), Deriver: lane.NewDeriver(nil, nil, int64(c.MaxRecord))}
	if resender := ability.Of(sink).Resender; resender != nil {
		job.Begin = resender.Resend
	}
	tap, coverage := derived.tap(c.Name), sink.Coverage
	if c.Options.Typed() {
		job.Deriver = lane.NewDeriver(s.Config.valuesFor(s.Bucket, c), tap, int64(c.MaxRecord))
	}
	if sink.Traits().WriteOnly {
		coverage = use.noted
	}
	defer func() {
		out.Rows, out.Repaired, out.Rejected, out.RejectsOnly = job.Rows, job.Resolved, job.Rejected, true
	}()
	for p, span := range spans {
		if !all[p].Open().Overlaps(span) {
			continue
		}
		covered, err := coverage(ctx, p) // a lane still tries the other offsets
		if err == nil && tap.Derives() {
			err = tap.Replan(ctx, p)
		}
		if err != nil {
			return out, err
		}
		for _, part := range covered.Within(span).Spans() {
			if err := job.Resend(ctx, p, all[p], part); err != nil {
				return out, fmt.Errorf("resending the rejects of %v: %w", p, err)
			}
		}
		out.Partitions++
	}
	return out, nil
}
