package audit

import (
	"context"
	"errors"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/diagnosis"
	"github.com/stream-arrow/twgd/sinks"
)

// This file asks the sinks which offsets they cover.

// coverageAnswer is what a sink has said about a partition.
type coverageAnswer struct {
	set, waited record.SpanSet
	err         error
}

// readCoverage reads the coverage of sink i, until the sink fails.
func (a *auditor) readCoverage(ctx context.Context, i int) error {
	groups, atOnce := a.askedTogether(i)
	return guard.Metered(ctx, atOnce, groups, func(ctx context.Context, group []*PartitionFacts) ([]coverageAnswer, error) {
		return a.askCoverage(ctx, i, group), nil
	}, func(group []*PartitionFacts, answers []coverageAnswer) error {
		for n, f := range group {
			a.noteCoverage(i, f, answers[n])
		}
		return nil
	})
}

// askedTogether divides the partitions into groups, and returns how many groups sink i may be asked about at once. A
// table answers for all its partitions from the same metadata, but each partition has its own files.
func (a *auditor) askedTogether(i int) (groups [][]*PartitionFacts, atOnce int) {
	if a.facts.Sinks[i].Files {
		return slices.Collect(slices.Chunk(a.allPartitions(), 1)), guard.Requests
	}
	sink := a.Sinks[i].Sink
	return ability.ByTable(sink, a.allPartitions(), func(f *PartitionFacts) string { return f.Partition.Topic }), ability.TablesAtOnce(sink)
}

// askCoverage returns an answer for each partition. Those after a fault of the whole sink are empty.
func (a *auditor) askCoverage(ctx context.Context, i int, group []*PartitionFacts) []coverageAnswer {
	answers := make([]coverageAnswer, len(group))
	if s := a.sinkFacts(i); !s.answers() || s.Fresh != "" {
		return answers
	}
	sink := a.Sinks[i].Sink
	waiter := ability.Of(sink).Waiter
	for n, f := range group {
		got := &answers[n]
		got.set, got.err = sink.Coverage(ctx, f.Partition)
		if waiter != nil && got.err == nil {
			got.waited, got.err = waiter.Waited(ctx, f.Partition)
		}
		if got.err != nil && !a.concernsOneTable(i, f.Partition.Topic, got.err) {
			break
		}
	}
	return answers
}

// concernsOneTable reports whether an error about a topic leaves the other tables of sink i usable.
func (a *auditor) concernsOneTable(i int, topic string, err error) bool {
	return sinks.KindOf(err) == sinks.Blocked && !errors.Is(err, sinks.ErrNotCreated) && !diagnosis.IsDenied(err) && a.hasOtherTables(i, topic)
}

// noteCoverage records the answer of sink i for a partition, unless the sink has failed for an earlier one.
func (a *auditor) noteCoverage(i int, f *PartitionFacts, got coverageAnswer) {
	h := &f.Sinks[i]
	if s := a.sinkFacts(i); s.answers() && s.Fresh == "" {
		h.Coverage = got.set
		h.waited = got.waited
		if err := got.err; err != nil && a.concernsOneTable(i, f.Partition.Topic, err) {
			h.unusable, h.mendable = reason(err), errors.Is(err, remedy.ErrApply)
			a.updateSink(i, func(s *SinkFacts) {
				s.lacksTable = true
				s.awaitsApply = s.awaitsApply || errors.Is(err, remedy.ErrConvert)
			})
		} else {
			a.sinkFault(i, err)
		}
	}
	if !a.sinkFacts(i).answers() || h.unusable != "" {
		h.Coverage = h.Noted
	}
}

// hasOtherTables reports whether sink i has more tables than that of a topic.
func (a *auditor) hasOtherTables(i int, topic string) bool {
	s := a.Sinks[i].Sink
	return slices.ContainsFunc(a.facts.Partitions, func(f PartitionFacts) bool {
		return ability.TableName(s, f.Partition.Topic) != ability.TableName(s, topic)
	})
}
