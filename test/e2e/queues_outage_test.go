//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// outageRig is a node that reads a quorum queue through a proxy.
type outageRig struct {
	*sourceRig
	queue      string
	amqp1      bool
	ids        bool
	prefetched bool // the messages are published before the first connection is dropped
	limit      int  // of returns; the broker's default is 20
	proxy      *servers.TCPFaults
}

func (r *outageRig) begin(t *testing.T, server *servers.RabbitMQServer, raw string) {
	arguments := amqp091.Table{"x-queue-type": "quorum"}
	if r.limit > 0 {
		arguments["x-delivery-limit"] = r.limit
	}
	harness.Must(t, server.Channel(func(c *amqp091.Channel) error {
		_, err := c.QueueDeclare(r.queue, true, false, false, false, arguments)
		return err
	}))
	r.proxy = newProxy(t, server.Address)
	options := map[string]any{"url": "amqp://guest:guest@" + r.proxy.Addr(), "topic": "orders", "key": "id"}
	kind, key, name := "rabbitmq", "queue", r.queue
	if r.amqp1 {
		kind, key, name = "amqp", "address", "/queues/"+r.queue
	}
	options[key] = name
	r.sourceRig = &sourceRig{t: t, source: func(int) map[string]any { return map[string]any{kind: options} },
		send: func(ctx context.Context, _, from, to int) error {
			return server.Python(ctx, r.queue, fmt.Sprintf(`send(message(f"m{i}" if %d else None, json.dumps({"id": i, "name": f"row-{i}"})) for i in range(%d, %d))`,
				map[bool]int{true: 1}[r.ids], from, to))
		}}
	r.start(1, func(n *harness.Node) { n.Streams[0].Raw.To = raw })
	r.sending(0, 0, 1)()
	r.awaitRows(1)
}

func newProxy(t *testing.T, target string) *servers.TCPFaults {
	proxy, err := servers.NewTCPFaults(target)
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, proxy.Close()) })
	return proxy
}

func (r *outageRig) drop() {
	harness.Must(r.t, r.proxy.Set(servers.TCPReset))
	harness.Must(r.t, r.proxy.Set(servers.TCPPass))
}

// Raw is unreachable for five minutes, in which the broker's connections are dropped every five seconds.
// A queue with a limit of 1 deletes a message that loses a second delivery.
func TestQuorumQueueSurvivesRawOutage_Long(t *testing.T) {
	t.Parallel()
	const messages, outage = 300, 5 * time.Minute
	server, err := servers.RabbitMQ4(t.Context())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	s3 := strings.TrimPrefix(suite.S3.Endpoint(), "http://")
	bucket := newProxy(t, s3)
	rigs := []*outageRig{
		{queue: "default", ids: true},
		{queue: "prefetched", ids: true, prefetched: true, limit: 1},
		{queue: "prefetched-amqp", ids: true, prefetched: true, limit: 1, amqp1: true},
		{queue: "without-ids"},
	}
	for _, r := range rigs {
		r.begin(t, server, strings.NewReplacer(s3, bucket.Addr(), url.QueryEscape(s3), url.QueryEscape(bucket.Addr())).Replace(suite.Bucket(t, "raw")))
	}

	harness.Must(t, bucket.Set(servers.TCPRefuse))
	for _, r := range rigs {
		if !r.prefetched {
			r.drop()
		}
		r.sending(0, 1, 1+messages)()
		harness.Await(t, "the prefetched messages", sourcePatience, func() (string, bool) {
			n := r.nodes[0].Metric("twg_source_records_total")
			return fmt.Sprint(n), !r.prefetched || n == 1+messages
		})
	}
	drops := 0
	for end := time.Now().Add(outage); time.Now().Before(end); time.Sleep(5 * time.Second) {
		for _, r := range rigs {
			r.drop()
		}
		drops++
	}
	connections := map[*outageRig]int{}
	for _, r := range rigs {
		if n := r.nodes[0].Metric("twg_raw_records_total"); n != 1 {
			t.Fatalf("%s: raw has stored %v records despite the outage", r.queue, n)
		}
		connections[r] = r.proxy.Accepted()
	}
	harness.Must(t, bucket.Set(servers.TCPPass))

	for _, r := range rigs {
		r.sending(0, 1+messages, 2+messages)() // follows all redeliveries
		harness.Await(t, "the last message", sourcePatience, func() (string, bool) {
			last := harness.Query[int](t, r.dsn, "select max(id)::int from orders")[0]
			return fmt.Sprint(last), last == 1+messages
		})
		if r.ids {
			r.expect(2 + messages)
		}
		counts := harness.Query[int](t, r.dsn, "select unnest(array[count(distinct id), count(*)])::int from orders")
		repeats := r.nodes[0].Metric("twg_source_repeats_total")
		t.Logf("%s: %d drops, %d connections until the outage ended; %d of %d messages in %d rows; %v repeats dropped",
			r.queue, drops, connections[r], counts[0], 2+messages, counts[1], repeats)
		if counts[0] != 2+messages || counts[1] > 2+2*messages || r.prefetched && repeats < messages {
			t.Errorf("%s: wrong counts", r.queue)
		}
	}
}
