package raw_test

import (
	"context"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// TestChainContinuesWhenItsTopicGetsAnID: the chain of a topic without an id goes on with the first
// id that the topic gets, and with no other one.
func TestChainContinuesWhenItsTopicGetsAnID(t *testing.T) {
	for _, url := range []string{"file://" + t.TempDir(), "file://" + t.TempDir() + sharedMark, "mem://" + t.Name()} {
		t.Run(url, func(t *testing.T) {
			s := open(t, url)
			topic := func(id byte) record.Partition {
				return record.Partition{Cluster: "c", Topic: "orders", TopicID: [16]byte{id}, Number: 4}
			}
			f := func(s *raw.Store, id byte, want record.Partition) {
				t.Helper()
				got, ok, err := s.Earlier(t.Context(), topic(id))
				if err != nil || ok != (want != topic(id)) || got != want {
					t.Errorf("id %d: %+v, %v, %v", id, got, ok, err)
				}
			}
			f(s.Store, 1, topic(1)) // there is no chain yet
			if _, err := s.Begin(t.Context(), topic(0), func(context.Context) (int64, error) { return 7, nil }); err != nil {
				t.Fatal(err)
			}
			f(s.Store, 0, topic(0))
			f(s.Store, 1, topic(0))
			f(s.Store, 2, topic(2)) // the topic was deleted and created again
			f(s.Store, 1, topic(0))
			s.End(topic(0))
			if err := s.Verify(t.Context(), topic(0), func(f raw.Finding) { t.Errorf("found: %+v", f) }); err != nil {
				t.Error(err)
			}
		})
	}
}
