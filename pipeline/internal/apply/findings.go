package apply

import (
	"context"
	"slices"

	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/change/standing"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/internal/findings"
	"github.com/stream-arrow/twgd/pipeline/internal/gaps"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/internal/verdicts"
)

// This file connects plans and repairs to the log of findings.

// Findings returns the stream's log of findings.
func (s *Config) Findings(bucket objstore.Bucket) standing.Store {
	return standing.Store{Bucket: bucket, Stream: s.Name, Sinks: s.sinkNames()}
}

// Standing reads what is known to be wrong with the stream's tables.
func (s *Config) Standing(ctx context.Context, bucket objstore.Bucket) (findings.Standing, error) {
	var markers *gaps.Store
	if s.MarksGaps {
		markers = &gaps.Store{Bucket: bucket, Stream: s.Name}
	}
	return findings.Load(ctx, s.Findings(bucket), markers)
}

// addFindings gives each sink the findings that a rewrite repairs.
func (s *Reader) addFindings(ctx context.Context, f *change.Facts) error {
	state, err := s.Config.Findings(s.Bucket).Load(ctx)
	for i := range f.Sinks {
		f.Sinks[i].Findings = state.Repairable(f.Sinks[i].Name)
	}
	return err
}

// describeFindings returns the value of change.Plan.Findings. It ignores verdicts, because the releases whose verdicts
// are not in the log store the same findings for plans.
func (a *executor) describeFindings(ctx context.Context) (all []change.Report, _ error) {
	known, err := a.Config.Standing(ctx, a.Bucket)
	for i, c := range a.Config.Sinks {
		names := findings.Names{Stream: a.Config.Label, Sink: c.Label, TableOf: func(topic string) string {
			if i < len(a.facts.Sinks) { // a preliminary plan has no facts about them
				return a.facts.Sinks[i].Tables[topic]
			}
			return ""
		}}
		all = append(all, known.OfSink(c.Name, verdicts.Verdict{}).Describe(names)...)
	}
	return findings.Merge(all), err
}

// finishedJob is a job that has run to its end.
type finishedJob struct {
	offsets  rebuild.Offsets // that it was asked to write
	problems change.Problems
}

func (r *rebuilder) finishedJob() finishedJob {
	if r.job.Spans == nil {
		return finishedJob{rebuild.AllOffsets(r.job.Partitions), r.result.causes}
	}
	return finishedJob{r.job.Spans, r.result.causes}
}

// rewritten returns the offsets of the jobs that have had no other problems than the accepted ones.
func (r *Result) rewritten(accepted change.Problems) change.Spans {
	all := change.Spans{}
	for _, job := range r.finished {
		if len(job.problems.Without(accepted)) > 0 {
			continue
		}
		for p, offsets := range job.offsets {
			set := all[p]
			set.Union(offsets)
			all[p] = set
		}
	}
	return all
}

// endFindings removes the findings that were known before a rewrite began, and all of whose offsets it has written.
func (a *executor) endFindings(ctx context.Context, sink string, known standing.State, rewritten change.Spans) error {
	k := a.sink(sink)
	repaired := slices.DeleteFunc(known.Repairable(sink), func(f change.Finding) bool {
		return a.facts.Raw == nil || !a.facts.Repairs(k, rewritten, f)
	})
	if len(repaired) == 0 {
		return nil
	}
	_, err := a.Config.Findings(a.Bucket).Record(ctx, standing.Check{Ended: repaired})
	return err
}
