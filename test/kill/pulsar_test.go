//go:build e2e

package kill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	apache "github.com/apache/pulsar-client-go/pulsar"
	apachelog "github.com/apache/pulsar-client-go/pulsar/log"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const (
	pulsarPartitions = 3
	pulsarPatience   = 5 * time.Minute
)

// sendToPulsar sends numbered rows in batches until ctx ends, and returns how many the broker has acknowledged.
func sendToPulsar(ctx context.Context, p apache.Producer) (sent int, err error) {
	const step = 50
	for tick := time.Tick(time.Second * step / rate); err == nil && ctx.Err() == nil; <-tick {
		results := make(chan error, step)
		for range step {
			m := &apache.ProducerMessage{Key: fmt.Sprint(sent), Payload: fmt.Appendf(nil, `{"id":%d,"name":"row-%[1]d"}`, sent)}
			p.SendAsync(context.Background(), m, func(_ apache.MessageID, _ *apache.ProducerMessage, err error) { results <- err })
			sent++
		}
		err = p.FlushWithCtx(context.Background())
		for range step {
			err = errors.Join(err, <-results)
		}
	}
	return sent, err
}

const pulsarLakeRows = `
import duckdb, json, sys
print(json.dumps([f"{int(id)} {name}" for id, name in duckdb.sql(
    f"select id, name from read_parquet('{sys.argv[1]}/**/*.parquet', union_by_name = true) order by id").fetchall()]))
`

// The namespace has no retention policy, so the broker may delete whatever both subscriptions have acknowledged.
func TestPulsarWithoutRaw(t *testing.T) {
	broker, err := servers.Pulsar(t.Context(), servers.PulsarOptions{})
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, broker.Close()) })
	// Otherwise the producer's retries after an unload would repeat messages in the topic.
	harness.Must(t, broker.Admin(t.Context(), http.MethodPost, "namespaces/public/default/deduplication", true, nil))
	client, err := apache.NewClient(apache.ClientOptions{URL: broker.URL, OperationTimeout: pulsarPatience, Logger: apachelog.DefaultNopLogger()})
	harness.Must(t, err)
	t.Cleanup(client.Close)

	t.Run("one node", func(t *testing.T) { killWithoutRaw(t, broker, client, "alone", 1) })
	t.Run("three nodes", func(t *testing.T) { killWithoutRaw(t, broker, client, "together", 3) })
}

// killWithoutRaw loads a topic with two streams, of which one writes a table and the other files.
func killWithoutRaw(t *testing.T, broker *servers.PulsarServer, client apache.Client, topic string, count int) {
	n := *seed
	for n == 0 {
		n = rand.Uint64()
	}
	t.Logf("-seed %d", n)
	dice, path := rand.New(rand.NewPCG(n, uint64(count))), "persistent/public/default/"+topic
	harness.Must(t, broker.Admin(t.Context(), http.MethodPut, path+"/partitions", pulsarPartitions, nil))
	dsn, lake, state := suite.Database(t), harness.Dir(t), "file://"+harness.Dir(t)
	if count > 1 {
		state = suite.Bucket(t, "state")
	}
	db, files := harness.ToPostgres("db", dsn), harness.ToParquet("lake", "file://"+lake)
	db.Postgres.Rows, files.Parquet.Rows, files.Parquet.Shared = "typed", "typed", count > 1
	var streams []harness.Stream
	for _, sink := range []harness.Sink{db, files} {
		s := harness.Stream{Name: sink.Name, State: map[string]any{"to": state}, Sinks: []harness.Sink{sink}}
		s.Source.Other = map[string]any{"pulsar": map[string]any{"url": broker.URL, "topics": []string{topic}, "subscription": sink.Name}}
		streams = append(streams, s)
		harness.Must(t, broker.Admin(t.Context(), http.MethodPut, path+"/subscription/"+sink.Name, nil, nil))
	}
	var nodes []*harness.Node
	for i := range count {
		nodes = append(nodes, suite.Node(t, string(rune('a'+i)), streams...))
	}
	if count > 1 {
		harness.Gather(t, nodes)
	}
	for _, node := range nodes {
		node.Start()
	}
	producer, err := client.CreateProducer(apache.ProducerOptions{Topic: topic, SendTimeout: pulsarPatience})
	harness.Must(t, err)
	defer producer.Close()
	sending, stop := context.WithCancel(t.Context())
	defer stop()
	var sent int
	ended := make(chan error, 1)
	go func() {
		var err error
		sent, err = sendToPulsar(sending, producer)
		ended <- err
	}()

	read := func() (offsets int64) {
		for _, node := range nodes {
			st, _ := node.Status()
			for _, s := range st.Streams {
				offsets += s.Raw()
			}
		}
		return offsets
	}
	for range max(*rounds/2, 1) {
		node, before := nodes[dice.IntN(count)], read()
		harness.Await(t, "more to be read", pulsarPatience, func() (string, bool) { return fmt.Sprint(before), read() > before })
		time.Sleep(time.Duration(dice.Int64N(int64(3 * time.Second))))
		node.Kill()
		_ = broker.Admin(t.Context(), http.MethodPut, path+"/unload", nil, nil) // it closes the ledgers, which the broker can then delete
		node.Start()
	}
	stop()
	harness.Must(t, <-ended)

	var want []string
	for i := range sent {
		want = append(want, fmt.Sprintf("%d row-%[1]d", i))
	}
	harness.Await(t, "all messages to be acknowledged", pulsarPatience, func() (string, bool) {
		var stats struct {
			Subscriptions map[string]struct{ MsgBacklog int }
		}
		err := broker.Admin(t.Context(), http.MethodGet, path+"/partitioned-stats?getPreciseBacklog=true", nil, &stats)
		return fmt.Sprint(stats, err), err == nil && stats.Subscriptions["db"].MsgBacklog+stats.Subscriptions["lake"].MsgBacklog == 0
	})
	var inFiles []string
	harness.Must(t, servers.PythonJSON(t.Context(), pulsarLakeRows, nil, &inFiles, lake))
	inTable := harness.Query[string](t, dsn, "select id::bigint || ' ' || name from orders order by id")
	if !slices.Equal(inTable, want) || !slices.Equal(inFiles, want) {
		t.Errorf("of %d rows, the table has %d and the files have %d", sent, len(inTable), len(inFiles))
	}
	for _, s := range streams {
		if code, out := nodes[0].Ask("audit", "--stream", s.Name, "--rows", "--values"); code != 0 {
			t.Errorf("the audit of %s exits with code %d:\n%s", s.Name, code, out)
		}
	}
	for _, node := range nodes {
		if log := node.Log(); strings.Contains(log, "recorded as a gap") || node.Stop() != 0 {
			t.Errorf("node %s has found a gap, or does not end cleanly", node.ID)
		}
	}
	t.Logf("%d rows", sent)
}
