package apply

import (
	"context"
	"fmt"
	"slices"
	"time"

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
	return findings.Load(ctx, s.Findings(bucket), s.markers(bucket))
}

// markers returns nil unless the stream's losses of records have markers.
func (s *Config) markers(bucket objstore.Bucket) *gaps.Store {
	if !s.MarksGaps {
		return nil
	}
	return &gaps.Store{Bucket: bucket, Stream: s.Name}
}

// addFindings gives each sink the findings that a rewrite repairs.
func (s *Reader) addFindings(ctx context.Context, f *change.Facts) error {
	state, err := s.Config.Findings(s.Bucket).Load(ctx)
	for i := range f.Sinks {
		f.Sinks[i].Findings = state.Repairable(f.Sinks[i].Name)
	}
	return err
}

// CurrentFindings returns the value of change.Plan.Findings. It ignores verdicts, because the releases whose verdicts
// are not in the log store the same findings for plans.
func (a *executor) CurrentFindings(ctx context.Context) (all []change.Report, _ error) {
	known, err := a.Config.Standing(ctx, a.Bucket)
	for i, c := range a.Config.Sinks {
		all = append(all, known.OfSink(c.Name, verdicts.Verdict{}).Describe(a.namesOf(i))...)
	}
	return findings.Merge(all), err
}

// namesOf returns what reports call sink i and its tables.
func (a *executor) namesOf(i int) findings.Names {
	return findings.Names{Stream: a.Config.Label, Sink: a.Config.Sinks[i].Label, TableOf: func(topic string) string {
		if i < len(a.facts.Sinks) { // a preliminary plan has no facts about them
			return a.facts.Sinks[i].Tables[topic]
		}
		return ""
	}}
}

// describeUnreached describes the findings that a repair has stored, with their remedies.
func (a *executor) describeUnreached(sink string, found findings.List) (texts []string) {
	for _, report := range found.Describe(a.namesOf(slices.Index(a.Config.sinkNames(), sink))) {
		texts = append(texts, report.String())
	}
	return texts
}

func (s *Reader) recordFindings(ctx context.Context, found []change.Finding) error {
	if len(found) == 0 {
		return nil
	}
	_, err := s.Config.Findings(s.Bucket).Record(ctx, standing.Check{Found: found})
	return err
}

// finishedJob is a job that has run to its end.
type finishedJob struct {
	offsets  rebuild.Offsets // that it was asked to write
	written  rebuild.Offsets // those that raw still had
	problems change.Problems
}

func (r *rebuilder) finishedJob() finishedJob {
	problems := slices.Clone(r.result.causes)
	if r.job.Ranges == nil { // unlike a file, a table gets all rows of raw even if it also has older ones
		problems = slices.DeleteFunc(problems, func(p change.Problem) bool { return p.Kind == change.Expired })
	}
	if r.job.Spans == nil {
		return finishedJob{rebuild.AllOffsets(r.job.Partitions), r.job.Rewritten, problems}
	}
	return finishedJob{r.job.Spans, r.job.Rewritten, problems}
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

// endFindings removes the findings that precede a rewrite, and all of whose offsets it has written. known is the state when
// the rewrite began. Unmasked rows are repaired once all rows follow the configuration.
func (a *executor) endFindings(ctx context.Context, r *Reader, sink string, known standing.State, began time.Time, result *Result, accepted change.Problems) error {
	current, err := a.Config.Findings(a.Bucket).Load(ctx)
	if err != nil {
		return err
	}
	known = current.Preceding(known, began)
	k, rewritten := a.sink(sink), result.rewritten(accepted)
	repaired := slices.DeleteFunc(known.Repairable(sink), func(f change.Finding) bool {
		return a.facts.Raw == nil || !a.facts.Repairs(k, rewritten, f)
	})
	if result.left != nil && result.left.Rows == 0 && len(result.unreached) == 0 {
		repaired = append(repaired, slices.DeleteFunc(known.Open(), func(f change.Finding) bool { return f.Kind != change.Unmasked || f.Sink != sink })...)
	}
	if len(repaired) == 0 {
		return nil
	}
	outlived, err := a.outlived(ctx, r, sink, repaired, result)
	if err != nil {
		return fmt.Errorf("checking the rows that raw no longer has: %w", err)
	}
	after, err := a.Config.Findings(a.Bucket).Record(ctx, standing.Check{Found: outlived, Ended: repaired})
	result.unreached = append(result.unreached, slices.DeleteFunc(outlived, after.Excuses)...)
	return err
}
