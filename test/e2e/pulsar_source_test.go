//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	apache "github.com/apache/pulsar-client-go/pulsar"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/pulsar"
	"github.com/stream-arrow/twgd/sources/sourcetest"
	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// pulsarSource runs the source in this process, with a gate in place of raw. It is a sourcetest.Log.
type pulsarSource struct {
	*pulsarBed
	config pulsar.Config
	deps   sources.Deps
	gate   *sourcetest.Gate
	writer apache.Producer
}

func newPulsarSource(t *testing.T, server *servers.PulsarServer, partitions int, subscription string) *pulsarSource {
	b := newPulsarBed(t, server, partitions)
	s := &pulsarSource{pulsarBed: b, deps: new(sourcetest.Services).Deps(), gate: sourcetest.NewGate(),
		config: pulsar.Config{URL: server.URL, Namespace: b.namespace, Topics: []string{"orders"}, Subscription: subscription,
			Prefetch: 1000, Discover: config.Duration(500 * time.Millisecond)}}
	s.deps.Log = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	return s
}

func (s *pulsarSource) New(t *testing.T) sources.Source {
	source, err := s.config.New(s.deps)
	harness.Must(t, err)
	return source
}

func (s *pulsarSource) Append(t *testing.T, records ...sources.Record) {
	if s.writer == nil {
		s.writer = s.producer("orders", apache.ProducerOptions{DisableBatching: true})
	}
	for _, r := range records {
		_, err := s.writer.Send(t.Context(), &apache.ProducerMessage{Key: string(r.Key), Payload: r.Value})
		harness.Must(t, err)
	}
}

func (s *pulsarSource) read() *sourcetest.Reader {
	r := sourcetest.Read(s.t, s.New(s.t), s.gate)
	s.t.Cleanup(r.Close)
	return r
}

// load runs the source with Deps.Once to its end.
func (s *pulsarSource) load() *sourcetest.Reader {
	s.t.Helper()
	s.deps.Once = true
	r := s.read()
	s.deps.Once = false
	defer r.Close()
	r.Until("the end", func() bool {
		ends, finished := r.Source.(sources.Finite).Finished()
		return finished && maps.Equal(ends, r.Next)
	})
	return r
}

// expect checks that r has read the rows [from, to) in order, and one gap with this text or none.
func (s *pulsarSource) expect(r *sourcetest.Reader, from, to int, gap string) {
	s.t.Helper()
	var want []string
	for i := from; i < to; i++ {
		want = append(want, pulsarRow(i))
	}
	if got := slices.Concat(slices.Collect(maps.Values(r.Values))...); !slices.Equal(got, want) {
		s.t.Errorf("read %d values, want rows %d to %d: %.200s", len(got), from, to, strings.Join(got, " "))
	}
	if gap == "" && len(r.Gaps) > 0 || gap != "" && (len(r.Gaps) != 1 || !strings.Contains(r.Gaps[0], gap)) {
		s.t.Errorf("gaps %q, want %q", r.Gaps, gap)
	}
}

func heldBecause(r *sourcetest.Reader, text string) func() bool {
	return func() bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(r.Held)), func(reason string) bool { return strings.Contains(reason, text) })
	}
}

func pulsarConformance(t *testing.T, server *servers.PulsarServer, subscription string) {
	for _, c := range sourcetest.NumberedCases(true) {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			c.Run(t, newPulsarSource(t, server, 0, subscription))
		})
	}
}

func TestPulsarConformance_Long(t *testing.T) { pulsarConformance(t, usePulsar(t), "twgd") }

func TestPulsarReaderConformance_Long(t *testing.T) { pulsarConformance(t, usePulsar(t), "") }

func TestPulsarPreservesMessages(t *testing.T) {
	s := newPulsarSource(t, usePulsar(t), 0, "twgd")
	event := time.UnixMilli(1_700_000_000_123)
	messages := []apache.ProducerMessage{
		{Key: "k", Payload: []byte{0, 255}, EventTime: event, OrderingKey: "o", Properties: map[string]string{"b": "2", "a": "", "__twg_invalid": "x"}},
		{Key: "null"},
		{Key: "empty", Payload: []byte{}},
		{Payload: []byte("no key")},
		{Key: "empty and last", Payload: []byte{}},
	}
	for _, options := range []apache.ProducerOptions{{CompressionType: apache.ZSTD}, {DisableBatching: true}} {
		p := s.producer("orders", options)
		for _, m := range messages {
			_, err := p.Send(t.Context(), &m)
			harness.Must(t, err)
		}
	}
	r := s.load()
	records := r.Records[r.Only()]
	if len(records) != 2*len(messages) || len(r.Gaps) > 0 {
		t.Fatalf("read %d records, gaps %v", len(records), r.Gaps)
	}
	for i, got := range records {
		want := messages[i%len(messages)]
		if string(got.Key) != want.Key || (got.Key == nil) != (want.Key == "") || !bytes.Equal(got.Value, want.Payload) || (got.Value == nil) != (want.Payload == nil) {
			t.Errorf("message %d has key %q and value %#v, want %q and %#v", i, got.Key, got.Value, want.Key, want.Payload)
		}
		if want.Properties == nil {
			continue
		}
		headers := fmt.Sprintf("%s", got.Headers)
		if got.Timestamp != event.UnixMilli() || !strings.HasPrefix(headers, "[{__pulsar_property___twg_invalid x} {a } {b 2} {__pulsar_publish_time ") ||
			!strings.Contains(headers, "{__pulsar_ordering_key o} {__twg_origin ") {
			t.Errorf("message %d has timestamp %d and headers %s", i, got.Timestamp, headers)
		}
	}
	s.awaitBacklog("orders", 0)
}

func TestPulsarPositions_Long(t *testing.T) {
	server := usePulsar(t)
	run := func(name, subscription string, test func(t *testing.T, s *pulsarSource)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newPulsarSource(t, server, 0, subscription))
		})
	}
	skipAll := func(s *pulsarSource) {
		s.admin(http.MethodPost, s.path("orders")+"/subscription/twgd/skip_all", nil, nil)
	}
	// stored begins with the rows [0, 10) in raw.
	stored := func(name, subscription string, test func(t *testing.T, s *pulsarSource)) {
		run(name, subscription, func(t *testing.T, s *pulsarSource) {
			s.send("orders", 0, 10)
			s.expect(s.load(), 0, 10, "")
			test(t, s)
		})
	}

	stored("a subscription that is ahead is moved back", "twgd", func(t *testing.T, s *pulsarSource) {
		s.send("orders", 10, 20)
		skipAll(s)
		s.expect(s.load(), 10, 20, "")
		s.awaitBacklog("orders", 0)
	})
	stored("a subscription that is behind catches up", "twgd", func(t *testing.T, s *pulsarSource) {
		s.admin(http.MethodPost, s.path("orders")+"/subscription/twgd/resetcursor/0", nil, nil)
		s.expect(s.load(), 0, 0, "")
		s.awaitBacklog("orders", 0)
	})
	stored("deleting what was stored is no gap", "twgd", func(t *testing.T, s *pulsarSource) {
		s.awaitBacklog("orders", 0)
		s.deleteMessages()
		s.expect(s.load(), 0, 0, "")
		s.send("orders", 10, 20)
		s.expect(s.load(), 10, 20, "")
	})
	stored("expired messages are a gap", "twgd", func(t *testing.T, s *pulsarSource) {
		s.send("orders", 10, 20)
		s.deleteMessages()
		s.send("orders", 20, 30)
		skipAll(s)
		s.expect(s.load(), 20, 30, "was expired, cleared or acknowledged")
		s.expect(s.load(), 0, 0, "")
	})
	stored("a recreated topic is a gap", "twgd", func(t *testing.T, s *pulsarSource) {
		s.admin(http.MethodDelete, s.path("orders")+"?force=true", nil, nil)
		s.create("orders", 0)
		s.send("orders", 10, 20)
		s.expect(s.load(), 10, 20, "the topic was recreated")
		s.expect(s.load(), 0, 0, "")
		s.awaitBacklog("orders", 0)
	})
	stored("a deleted topic is blocked", "twgd", func(t *testing.T, s *pulsarSource) {
		s.admin(http.MethodDelete, s.path("orders")+"?force=true", nil, nil)
		r := s.read()
		r.Until("the missing topic", heldBecause(r, "create the topic"))
		s.create("orders", 0)
		s.send("orders", 10, 20)
		r.Until("the new topic", func() bool { return r.Total() == 10 })
		s.expect(r, 10, 20, "deleted and recreated")
	})
	stored("a reader reports retention", "", func(t *testing.T, s *pulsarSource) {
		s.send("orders", 10, 20)
		s.deleteMessages()
		s.expect(s.load(), 0, 0, "no subscription retained")
		s.send("orders", 20, 30)
		s.expect(s.load(), 20, 30, "")
	})
	stored("another namespace is blocked", "twgd", func(t *testing.T, s *pulsarSource) {
		s.config.Namespace = newPulsarBed(t, server, 0).namespace
		r := s.read()
		r.Until("the refusal", heldBecause(r, "the position in raw belongs to"))
	})

	// slowly reads part of 1,000 single messages, and leaves the source with a small read-ahead.
	slowly := func(s *pulsarSource) *sourcetest.Reader {
		harness.Must(s.t, sendPulsarRows(s.t.Context(), s.producer("orders", apache.ProducerOptions{DisableBatching: true}), 0, 1000))
		s.config.Prefetch, s.config.RateLimit, s.deps.Ahead = 10, 400, func() int64 { return 1 }
		r := s.read()
		r.Until("the first rows", func() bool { return r.Total() > 0 })
		return r
	}
	run("prefetch is bounded, and lag is reported", "twgd", func(t *testing.T, s *pulsarSource) {
		r := slowly(s)
		r.Source.Pause()
		r.For(3 * time.Second)
		var stats struct{ MsgOutCounter int }
		s.admin(http.MethodGet, s.path("orders")+"/stats", nil, &stats)
		if stats.MsgOutCounter > r.Total()+100 || r.Ends[r.Only()] != 1000 {
			t.Errorf("the broker sent %d messages, of which %d are stored; the end is %v", stats.MsgOutCounter, r.Total(), r.Ends)
		}
		s.awaitBacklog("orders", 1000-r.Total())
	})
	for _, subscription := range []string{"twgd", ""} {
		run("clearing all backlogs skips nothing/"+subscription, subscription, func(t *testing.T, s *pulsarSource) {
			r := slowly(s)
			s.admin(http.MethodPost, "namespaces/"+s.namespace+"/clearBacklog", nil, nil)
			r.Until("all rows", func() bool { return r.Total() >= 1000 })
			s.expect(r, 0, 1000, "")
		})
	}
	run("known messages that are deleted are a gap", "twgd", func(t *testing.T, s *pulsarSource) {
		slowly(s).Close()
		s.deleteMessages()
		s.expect(s.load(), 0, 0, "were deleted before they were read")
	})
	run("batches are resumed in the middle", "twgd", func(t *testing.T, s *pulsarSource) {
		s.send("orders", 0, 1000)
		s.config.RateLimit, s.deps.Ahead = 300, func() int64 { return 1 }
		r := s.read()
		for _, n := range []int{1, 300, 600} {
			r.Until("more rows", func() bool { return r.Total() >= n })
			s.admin(http.MethodPut, s.path("orders")+"/unload", nil, nil)
		}
		r.Until("all rows", func() bool { return r.Total() >= 1000 })
		s.expect(r, 0, 1000, "")
		s.awaitBacklog("orders", 0)
	})
	run("interleaved chunks survive restarts", "twgd", func(t *testing.T, s *pulsarSource) {
		const producers, each = 3, 10
		var want []string
		results := make(chan error, producers*each)
		for range producers {
			p := s.producer("orders", apache.ProducerOptions{DisableBatching: true, EnableChunking: true, ChunkMaxMessageSize: 100})
			var values []string
			for range each {
				values = append(values, strings.Repeat(fmt.Sprintf("%04d", len(want)+len(values)), 2000))
			}
			want = append(want, values...)
			go func() {
				for _, v := range values {
					_, err := p.Send(t.Context(), &apache.ProducerMessage{Payload: []byte(v)})
					results <- err
				}
			}()
		}
		for range want {
			harness.Must(t, <-results)
		}
		s.config.RateLimit = 9 // one message per piece
		var got []string
		for len(got) < len(want) && !t.Failed() {
			r := s.read()
			r.Until("a message", func() bool { return r.Total() > 0 || len(r.Gaps) > 0 })
			r.Close()
			if got = append(got, r.Values[r.Only()]...); len(r.Gaps) > 0 {
				t.Error(r.Gaps)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("read %.4q", got)
		}
	})
}

// pulsarChunks sends large messages while another producer sends batches.
const pulsarChunks = `
import json, pulsar, sys

client = pulsar.Client(sys.argv[1], operation_timeout_seconds=300, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error))
small = client.create_producer(sys.argv[2], batching_enabled=True, batching_max_messages=10, send_timeout_millis=0)
for compression in [pulsar.CompressionType.NONE, pulsar.CompressionType.ZLib]:
    large = client.create_producer(sys.argv[2], chunking_enabled=True, compression_type=compression, send_timeout_millis=0)
    large.send_async(b"0123456" * 2_000_000, None)
    for _ in range(100):
        small.send_async(b"small", None)
    large.flush()
    small.flush()
client.close()
print("null")
`

func TestPulsarChunksFromPython_Long(t *testing.T) {
	s := newPulsarSource(t, usePulsar(t), 0, "twgd")
	harness.Must(t, servers.PulsarPython(t.Context(), pulsarChunks, nil, new(any), s.server.URL, s.name("orders")))
	r := s.load()
	counts := map[string]int{}
	for _, v := range r.Values[r.Only()] {
		counts[v]++
	}
	if len(counts) != 2 || counts["small"] != 200 || counts[strings.Repeat("0123456", 2_000_000)] != 2 || len(r.Gaps) > 0 {
		t.Errorf("read %d distinct values of %d, gaps %v", len(counts), r.Total(), r.Gaps)
	}
}

func TestPulsarDiscovery_Long(t *testing.T) {
	s := newPulsarSource(t, usePulsar(t), 2, "twgd")
	s.create("other", 0)
	s.send("other", 0, 10)
	s.send("orders", 0, 100)
	byName := s.read()
	byName.Until("the first rows", func() bool { return byName.Total() == 100 })
	s.config.Topics, s.config.TopicsRegex, s.config.Subscription, s.gate = nil, "^orders(-eu)?$", "second", sourcetest.NewGate()
	byPattern := s.read()
	byPattern.Until("the first rows", func() bool { return byPattern.Total() == 100 })

	s.admin(http.MethodPost, s.path("orders")+"/partitions", 3, nil)
	s.send("orders", 100, 200)
	s.send("orders-eu", 200, 210)
	for want, r := range map[string]*sourcetest.Reader{"orders/0 orders/1 orders/2": byName, "orders-eu/0 orders/0 orders/1 orders/2": byPattern} {
		r.Until("the later rows", func() bool { return r.Total() == 200+10*strings.Count(want, "eu") })
		var logs []string
		for p := range r.Values {
			logs = append(logs, fmt.Sprint(p.Topic, "/", p.Number))
		}
		if slices.Sort(logs); strings.Join(logs, " ") != want {
			t.Errorf("read %v, want %s", logs, want)
		}
	}

	harness.Must(t, s.config.Probe(t.Context()))
	s.config.Topics, s.config.TopicsRegex, s.config.Subscription = []string{"other", "missing"}, "", "probed"
	if err := s.config.Probe(t.Context()); err == nil || !strings.Contains(err.Error(), "/missing") || strings.Contains(err.Error(), "/other") {
		t.Errorf("Probe returned %v", err)
	}
	var topics, subscriptions []string
	s.admin(http.MethodGet, "persistent/"+s.namespace, nil, &topics)
	s.admin(http.MethodGet, s.path("other")+"/subscriptions", nil, &subscriptions)
	if slices.Contains(topics, s.name("missing")) || len(subscriptions) > 0 {
		t.Errorf("Probe left the topics %v and the subscriptions %v", topics, subscriptions)
	}
}
