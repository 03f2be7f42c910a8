//go:build e2e

package kill

import (
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

// TestKillDuringRecovery adds two sinks to a cluster of one voter, whose raw has a history. It kills the node while
// several windows are in flight, and while new records arrive. Every row exists once.
func TestKillDuringRecovery(t *testing.T) {
	kills := min(max(*rounds/4, 3), 10)
	h := lay(t, suite.Bucket(t, "raw"), suite.Bucket(t, "lake"), 1, func(s *harness.Stream) {
		s.Recovery = map[string]any{"window": 5000}
	})
	n := h.nodes[0].Alone()
	sinks := n.Streams[0].Sinks
	n.Streams[0].Sinks = nil
	n.Start()
	history := make([]harness.Record, 100_000*kills)
	for i := range history {
		history[i] = harness.Numbered(i, partitions)
	}
	h.producer.Send(history...)
	n.WaitUntil("raw to have the history", 2*time.Minute, func(s harness.StreamStatus) bool { return s.Complete(int64(len(history))) })
	h.end()
	time.Sleep(5 * time.Second) // the longest deadline, after which lanes leave the history to recovery

	n.Streams[0].Sinks = sinks
	h.producer.Begin(rate)
	for round := range kills {
		sink := sinks[len(sinks)-1-min(round, 1)].Name // the table first, because it catches up sooner
		n.Start()
		harness.Await(t, "several windows of "+sink+" in flight", 90*time.Second, func() (string, bool) { return "", n.HasSeveralWindows(sink) })
		n.Kill()
	}
	n.Start()
	h.complete()
}
