package pipeline_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/lane"
	"github.com/stream-arrow/twgd/pipeline/pipetest"
	"github.com/stream-arrow/twgd/sinks"
)

// partitionRefuser is a sequencer that refuses the loads with one partition.
type partitionRefuser struct {
	sequencer
	refused record.Partition
}

func (s *partitionRefuser) Begin() (sinks.Writer, error) {
	return sinks.NewBufferedWriter(func(ctx context.Context, batches []*sinks.Batch) error {
		if slices.ContainsFunc(batches, func(b *sinks.Batch) bool { return b.Partition == s.refused }) {
			return &sinks.TopicError{Partition: s.refused, Err: &sinks.Error{Kind: sinks.Blocked, Reason: "refused"}}
		}
		return s.commit(ctx, batches)
	}), nil
}

func TestRowsBesideARefusedTopicDoNotWaitForASecondRollAge(t *testing.T) {
	const age = 40 * time.Second
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t)
		sink := &partitionRefuser{sequencer{outbox: outbox{Table: pipetest.NewTable(false)}}, record.Partition{Cluster: orders.Cluster, Topic: "refused"}}
		h.lane = lane.New(lane.Options{Stream: "s", Name: "t", Sink: sink, Raw: h.raw, WriteOnly: true, Report: h.trail.report,
			Roll: sinks.Roll{Age: age}, Deadline: time.Hour, Queue: 1 << 20,
			Noted: func(context.Context, record.Partition) (record.SpanSet, error) { return record.SpanSet{}, nil }})
		h.begin(pipeline.IntakeOptions{Lanes: []*lane.Lane{h.lane}})
		defer h.stop()
		for _, p := range []record.Partition{orders, sink.refused} {
			h.src.Poll(p, h.assign(p), 0, 10)
		}
		time.Sleep(age + 10*time.Second)
		sink.received(t, 10)
	})
}
