package kafka

import (
	"context"
	"testing"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// The source is assigned thousands of partitions at once, reports them, and loses them.
func TestAssignmentScalesLinearlyWithPartitions(t *testing.T) {
	sourcetest.Linear(t, func(n int) {
		s, err := New(Options{Config: Config{Brokers: []config.Address{"localhost:9092"}, Topics: []string{"orders"}, Group: "g"}})
		if err != nil {
			t.Fatal(err)
		}
		s.guard = t.Context()
		s.gate = func(context.Context, record.Partition, func(context.Context) (int64, error)) (sources.Start, error) {
			return sources.Start{Next: 1, Stored: true}, nil
		}
		orders, keys := topic{id: topicID{1}, partitions: map[int32]leader{}}, []key(nil)
		for i := range int32(n) {
			orders.partitions[i] = leader{1, 0}
			keys = append(keys, key{"orders", i})
		}
		s.topics = map[string]topic{"orders": orders}
		s.onAssigned(nil, keys)
		for assigned := 0; assigned < n; {
			e, err := s.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if a, ok := e.(sources.Assigned); ok {
				assigned += len(a.Partitions)
			}
		}
		s.onLost(nil, keys)
		s.giveUp()
		if len(s.parts) > 0 {
			t.Errorf("%d partitions are left", len(s.parts))
		}
		if err := s.Close(t.Context()); err != nil {
			t.Error(err)
		}
	})
}
