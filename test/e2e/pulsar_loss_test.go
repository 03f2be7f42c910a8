//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	apache "github.com/apache/pulsar-client-go/pulsar"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// pulsarEmptyValues sends empty values and a zero byte with each compression, without batches.
const pulsarEmptyValues = `
import json, pulsar, sys

client = pulsar.Client(sys.argv[1], operation_timeout_seconds=300, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error))
for name in ["NONE", "LZ4", "ZLib", "ZSTD", "SNAPPY"]:
    producer = client.create_producer(sys.argv[2], compression_type=getattr(pulsar.CompressionType, name), send_timeout_millis=0)
    producer.send(b"", partition_key="empty")
    producer.send(b"", partition_key="empty", properties={"a": "b"})
    producer.send(b"\0", partition_key="zero")
client.close()
print("null")
`

func TestPulsarKeepsCompressedEmptyValues_Long(t *testing.T) {
	s := newPulsarSource(t, usePulsar(t), 0, "twgd")
	values := map[string][]byte{"empty": {}, "null": nil, "zero": {0}}
	harness.Must(t, servers.PulsarPython(t.Context(), pulsarEmptyValues, nil, new(any), s.server.URL, s.name("orders")))
	for _, compression := range []apache.CompressionType{apache.LZ4, apache.ZLib, apache.ZSTD, apache.SNAPPY} {
		p := s.producer("orders", apache.ProducerOptions{DisableBatching: true, CompressionType: compression})
		for _, key := range []string{"empty", "null", "zero"} {
			_, err := p.Send(t.Context(), &apache.ProducerMessage{Key: key, Payload: values[key]})
			harness.Must(t, err)
		}
	}
	r := s.load()
	if r.Total() != 27 || len(r.Gaps) > 0 {
		t.Errorf("read %d records, gaps %v", r.Total(), r.Gaps)
	}
	for i, got := range r.Records[r.Only()] {
		if want := values[string(got.Key)]; !slices.Equal(got.Value, want) || (got.Value == nil) != (want == nil) {
			t.Errorf("message %d is %#v, want %#v", i, got.Value, want)
		}
	}
}

// retain keeps acknowledged messages.
func (b *pulsarBed) retain() {
	b.t.Helper()
	b.admin(http.MethodPost, "namespaces/"+b.namespace+"/retention", map[string]int{"retentionTimeInMinutes": -1, "retentionSizeInMB": -1}, nil)
}

// compact compacts orders.
func (b *pulsarBed) compact() {
	b.t.Helper()
	b.admin(http.MethodPut, b.path("orders")+"/compaction", nil, nil)
	harness.Await(b.t, "the compaction", pulsarPatience, func() (string, bool) {
		var state struct{ Status, LastError string }
		b.admin(http.MethodGet, b.path("orders")+"/compaction", nil, &state)
		return fmt.Sprint(state), state.Status == "SUCCESS"
	})
}

// review returns the values that a review passes on, given what the source has stored.
func (s *pulsarSource) review(p sources.Partition) (values []string) {
	s.t.Helper()
	start, err := s.gate.Answer(s.t.Context(), p, nil)
	harness.Must(s.t, err)
	harness.Must(s.t, s.config.Review(s.t.Context(), sources.Review{Logs: []sources.StoredLog{{Partition: p, Cursor: start.Cursor}},
		Note: func(text string) { s.t.Log(text) }, Unchecked: func(text string) { s.t.Error(text) },
		Found: func(o *sources.Original) error {
			values = append(values, string(o.Value))
			return nil
		}}))
	return values
}

func pulsarRows(from, to int) (rows []string) {
	for i := from; i < to; i++ {
		rows = append(rows, pulsarRow(i))
	}
	return rows
}

func TestPulsarCompactedTopic_Long(t *testing.T) {
	server := usePulsar(t)
	for _, subscription := range []string{"twgd", ""} {
		// run begins with the rows [0, 10) in the compacted form only. Their batch also has replaced messages.
		run := func(name string, test func(t *testing.T, s *pulsarSource)) {
			t.Run(name+"/"+subscription, func(t *testing.T) {
				t.Parallel()
				s := newPulsarSource(t, server, 0, subscription)
				p := s.producer("orders", apache.ProducerOptions{CompressionType: apache.LZ4, BatchingMaxPublishDelay: pulsarPatience})
				for _, key := range []string{"3", "9"} {
					p.SendAsync(t.Context(), &apache.ProducerMessage{Key: key, Payload: []byte("replaced")}, func(apache.MessageID, *apache.ProducerMessage, error) {})
				}
				harness.Must(t, sendPulsarRows(t.Context(), p, 0, 10))
				p.Close()
				s.compact()
				s.deleteMessages()
				test(t, s)
			})
		}
		run("is read before the ledgers, which are read in full", func(t *testing.T, s *pulsarSource) {
			s.admin(http.MethodPut, s.path("orders")+"/subscription/retain", nil, nil)
			s.send("orders", 10, 12)
			s.send("orders", 10, 12)
			s.compact()
			r := s.load()
			want := slices.Concat(pulsarRows(0, 12), pulsarRows(10, 12))
			if got := r.Values[r.Only()]; !slices.Equal(got, want) || len(r.Gaps) > 0 {
				t.Errorf("read %v, gaps %v", got, r.Gaps)
			}
			s.send("orders", 12, 14)
			if got := s.review(r.Only()); !slices.Equal(got, want) {
				t.Errorf("the review has %v", got)
			}
		})
		run("is read once without ledgers", func(t *testing.T, s *pulsarSource) {
			s.expect(s.load(), 0, 10, "")
			s.expect(s.load(), 0, 0, "")
			s.send("orders", 10, 12)
			s.expect(s.load(), 10, 12, "")
		})
		run("is resumed", func(t *testing.T, s *pulsarSource) {
			s.send("orders", 10, 12)
			s.config.RateLimit, s.deps.Ahead = 5, func() int64 { return 1 }
			r := s.read()
			r.Until("a message", func() bool { return r.Total() > 0 })
			r.Close()
			s.config.RateLimit = 0
			s.expect(r, 0, r.Total(), "")
			s.expect(s.load(), r.Total(), 12, "")
		})
		run("supplies the latest values after a loss", func(t *testing.T, s *pulsarSource) {
			s.send("orders", 10, 12)
			s.expect(s.load(), 0, 12, "")
			s.send("orders", 12, 15)
			s.compact()
			s.deleteMessages()
			s.expect(s.load(), 12, 15, "except the latest of each key")
			s.expect(s.load(), 0, 0, "")
		})
	}
}

func TestPulsarSequenceIDsShowExpiry_Long(t *testing.T) {
	server := usePulsar(t)
	for name, options := range map[string]apache.ProducerOptions{"batches": {}, "single messages": {DisableBatching: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPulsarSource(t, server, 0, "twgd")
			p := s.producer("orders", options)
			send := func(from, to int) { harness.Must(t, sendPulsarRows(t.Context(), p, from, to)) }
			send(0, 3)
			s.expect(s.load(), 0, 3, "")
			s.deleteMessages()
			send(3, 5)
			s.expect(s.load(), 3, 5, "")
			send(5, 10)
			// Once the ledger is closed after this, the subscription moves to the next one and no longer shows the loss.
			s.admin(http.MethodPost, s.path("orders")+"/subscription/twgd/skip_all", nil, nil)
			s.deleteMessages()
			send(10, 13)
			s.expect(s.load(), 10, 13, "skip 5 messages")
			s.expect(s.load(), 0, 0, "")
		})
	}
}

// pulsarBatches sends batches of different sizes.
const pulsarBatches = `
import pulsar, sys

client = pulsar.Client(sys.argv[1], operation_timeout_seconds=300, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error))
producer = client.create_producer(sys.argv[2], batching_enabled=True, batching_max_publish_delay_ms=300_000, send_timeout_millis=0)
for size in [2, 7, 3]:
    for _ in range(size):
        producer.send_async(b"x", None)
    producer.flush()
client.close()
print("null")
`

func TestPulsarFollowsSequenceIDsFromPython_Long(t *testing.T) {
	s := newPulsarSource(t, usePulsar(t), 0, "twgd")
	harness.Must(t, servers.PulsarPython(t.Context(), pulsarBatches, nil, new(any), s.server.URL, s.name("orders")))
	start, err := s.gate.Answer(t.Context(), s.load().Only(), nil)
	if err != nil || !strings.Contains(start.Cursor, `"seq":9,"n":3,"steady":true`) {
		t.Errorf("the cursor is %s, %v", start.Cursor, err)
	}
}

func TestPulsarReviewEndsAtTheCursor_Long(t *testing.T) {
	s := newPulsarSource(t, usePulsar(t), 0, "twgd")
	s.retain()
	s.send("orders", 0, 250)
	p := s.load().Only()
	s.awaitBacklog("orders", 0)
	s.send("orders", 250, 251)
	if got := s.review(p); !slices.Equal(got, pulsarRows(0, 250)) {
		t.Errorf("the review has %d values: %.200v", len(got), got)
	}
	s.awaitBacklog("orders", 1)
	s.config.Subscription = "unused"
	s.review(p)
	var subscriptions []string
	if s.admin(http.MethodGet, s.path("orders")+"/subscriptions", nil, &subscriptions); slices.Contains(subscriptions, "unused") {
		t.Errorf("the review left the subscriptions %v", subscriptions)
	}
}
