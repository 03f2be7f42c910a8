package cli

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/pipeline"
)

// TestSourceFailureIsReportedConsistently_Slow: what keeps a stream from reading is told within seconds by the
// status, /ready, the metrics and the log, in the same words.
func TestSourceFailureIsReportedConsistently_Slow(t *testing.T) {
	f := func(name, source, words string, away bool) {
		t.Run(name, func(t *testing.T) {
			l := newLab(t)
			file := l.config("one", "", "")
			if source != "" {
				l.edited(file, "partitions: {orders: [0]}", source)
			}
			stop := l.start(file)
			if away {
				l.produce("1", "2")
				l.covered(2)
				l.broker.Close()
			}
			l.until("the stream waits", func() bool { return l.status().State == "waiting" })
			st := l.status()
			if !strings.HasPrefix(st.Verdict.Text, words) || st.Verdict.Level != "warn" || away && (len(st.Partitions) != 1 || st.Partitions[0].End != 2 || st.Sinks[0].Behind != 0) {
				t.Errorf("status: %+v", st)
			}
			if code, body := l.get("/ready"); code != 503 || !strings.HasPrefix(body, "orders: "+words) {
				t.Errorf("/ready: %d %s", code, body)
			}
			if got := decode[node.Status](l, exit.Done, "status", "-c", file); !strings.HasPrefix(got.Streams[0].Verdict.Text, words) {
				t.Errorf("twgd status: %+v", got.Streams[0].Verdict)
			}
			_, metrics := l.get("/metrics")
			if st.Behind != pipeline.Unknown || st.Delay != nil || away && st.Partitions[0].Lag != pipeline.Unknown || strings.Contains(metrics, "twg_source_lag_") {
				t.Errorf("the lag must be unknown in status and metrics: %+v", st)
			}
			for _, line := range []string{`twg_stream_state{stream="orders"} 3`, `twg_sink_behind_records{sink="lake",stream="orders"} 0`} {
				if !strings.Contains(metrics, line+"\n") {
					t.Errorf("/metrics has no %s", line)
				}
			}
			stop()
			if !strings.Contains(l.lines.String(), `unavailable; retrying" stream=orders`) || !strings.Contains(l.lines.String(), words) {
				t.Errorf("the log does not say it")
			}
		})
	}
	f("broker away", "", "Kafka unreachable; retrying: ", true)
	f("no topic", "group: g, topics: [ordrs]", "the topic ordrs does not exist (did you mean orders?); waiting for it to be created", false)
}

// TestStopSucceedsWithoutTheBroker_Slow: a member of a group whose broker is away stops without an error,
// since raw has everything that it has read.
func TestStopSucceedsWithoutTheBroker_Slow(t *testing.T) {
	l := newLab(t)
	file := l.config("one", "", "")
	l.edited(file, "partitions: {orders: [0]}", "group: g, topics: [orders]")
	stop := l.start(file)
	l.produce("1", "2")
	l.covered(2)
	l.broker.Close()
	stop() // fails if the node ends with an error
	if !strings.Contains(l.lines.String(), "level=WARN msg=\"closing the source failed") {
		t.Error("the log does not say it")
	}
}

// TestDeletedTopicIsReportedAsMissing_Slow: a topic that is deleted while it is read is told like one that never
// existed.
func TestDeletedTopicIsReportedAsMissing_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.start(l.config("one", "", ""))
	l.produce("1")
	l.covered(1)
	l.must(l.broker.DeleteTopic("orders"))
	const words = "the topic orders does not exist; waiting for it to be created"
	l.until("the topic and its partition are held", func() bool { // in either order
		st := l.status()
		return strings.HasPrefix(st.Verdict.Text, words) && st.Partitions[0].Held != ""
	})
	if st := l.status(); st.State != "waiting" || !strings.HasPrefix(st.Verdict.Text, words) || st.Partitions[0].Held != words {
		t.Errorf("status: %+v", st)
	}
	if code, body := l.get("/ready"); code != 503 || !strings.HasPrefix(body, "orders: "+words) {
		t.Errorf("/ready: %d %s", code, body)
	}
}
