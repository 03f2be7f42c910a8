//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// queueRig reads the queue orders, which pika or Qpid Proton fills. test/queues has the tests that
// do not need the program.
type queueRig struct {
	*sourceRig
	server  servers.Queues
	options map[string]any
}

// onQueues runs a test with a RabbitMQ and an Artemis of its own.
func onQueues(t *testing.T, test func(*testing.T, queueRig)) {
	t.Parallel()
	t.Run("rabbitmq", func(t *testing.T) {
		server, err := servers.RabbitMQ(t.Context())
		harness.Must(t, err)
		test(t, newQueueRig(t, server, "rabbitmq", "queue"))
	})
	t.Run("amqp", func(t *testing.T) {
		server, err := servers.Artemis(t.Context())
		harness.Must(t, err)
		test(t, newQueueRig(t, server, "amqp", "address"))
	})
}

func newQueueRig(t *testing.T, server servers.Queues, kind, queueKey string) queueRig {
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	harness.Must(t, server.Declare("orders"))
	options := map[string]any{"url": "amqp://" + server.Info().Address, queueKey: "orders", "key": "id"}
	return queueRig{server: server, options: options, sourceRig: &sourceRig{t: t,
		source: func(int) map[string]any { return map[string]any{kind: options} },
		send: func(ctx context.Context, _, from, to int) error {
			return server.Python(ctx, "orders", fmt.Sprintf(`send(message(f"m{i}", json.dumps({"id": i, "name": f"row-{i}"})) for i in range(%d, %d))`, from, to))
		}}}
}

// expectEmpty stops the nodes, and checks that they have acknowledged everything.
func (r queueRig) expectEmpty() {
	for _, n := range r.nodes {
		if code := n.Stop(); code != 0 {
			r.t.Errorf("node %s exits with code %d", n.ID, code)
		}
	}
	harness.Await(r.t, "an empty queue", sourcePatience, func() (string, bool) {
		n, err := r.server.Length("orders")
		return fmt.Sprint(n, err), n == 0 && err == nil
	})
}

func TestQueuesWork_Long(t *testing.T) {
	onQueues(t, func(_ *testing.T, r queueRig) { r.works() })
}

func TestQueuesSurviveKills_Long(t *testing.T) {
	onQueues(t, func(_ *testing.T, r queueRig) {
		r.survivesKills(60_000)
		r.expectEmpty()
	})
}

func TestQueuesStopWithoutRepeats_Long(t *testing.T) {
	onQueues(t, func(t *testing.T, r queueRig) {
		r.options["rate_limit"] = 3000
		harness.Must(t, r.server.Python(t.Context(), "orders", `send((json.dumps({"id": i, "name": f"row-{i}"}), {}) for i in range(15000))`))
		r.start(1)
		n := r.nodes[0]
		for _, records := range []int64{1000, 5000, 9000} {
			n.WaitUntil(fmt.Sprint(records, " records"), sourcePatience, func(s harness.StreamStatus) bool { return s.Raw() >= records })
			n.Stop()
			n.Start()
		}
		r.expect(15_000)
		r.expectEmpty()
	})
}

func TestQueuesSurviveBrokerKill_Long(t *testing.T) {
	onQueues(t, func(t *testing.T, r queueRig) {
		r.options["rate_limit"], r.options["url"] = 2000, "amqp://reader:"+servers.BrokerPassword+"@"+r.server.Info().Address
		r.sending(0, 0, 10_000)()
		r.start(1)
		n := r.nodes[0]
		n.WaitUntil("the first records", sourcePatience, func(s harness.StreamStatus) bool { return s.Raw() > 0 })
		harness.Must(t, r.server.Info().Kill())
		n.WaitUntil("the outage in the status", sourcePatience, func(s harness.StreamStatus) bool { return strings.Contains(s.Reason, "unreachable") })
		_, status := n.Ask("status")
		code, validated := n.Ask("validate", "--connect")
		if t.Log(status, validated); code == 0 || !strings.Contains(validated, "connection refused") {
			t.Errorf("validate exits with code %d", code)
		}
		harness.Must(t, r.server.Info().Start(t.Context()))
		r.sending(0, 10_000, 10_100)()
		r.expect(10_100)
		if code, out := n.Ask("validate", "--connect"); code != 0 {
			t.Errorf("validate exits with code %d: %s", code, out)
		}
		if strings.Contains(n.Log()+status+validated, servers.BrokerPassword) {
			t.Error("the password was printed")
		}
	})
}

// The consuming node stores messages whose acknowledgements never reach the broker, and is then
// killed. Its successor is suspended instead, and comes back.
func TestQueuesRedeliverToAnotherNode_Long(t *testing.T) {
	onQueues(t, func(t *testing.T, r queueRig) {
		proxy := newOneWayProxy(t, r.server.Info().Address)
		r.options["url"] = "amqp://" + proxy.Addr().String()
		r.start(3)
		sent := 100
		r.sending(0, 0, sent)()
		for _, fault := range []struct{ begin, end func(*harness.Node) }{
			{(*harness.Node).Kill, func(n *harness.Node) { n.Start() }},
			{(*harness.Node).Pause, (*harness.Node).Continue},
		} {
			r.nodes[0].Full(sourcePatience, 3)
			r.awaitRows(sent)
			first := r.consumer(r.nodes, sent)
			proxy.oneWay.Store(true)
			r.sending(0, sent, sent+1000)()
			r.awaitRows(sent + 1000)
			fault.begin(first)
			proxy.reset()
			r.sending(0, sent+1000, sent+1100)()
			sent += 1100
			others := slices.DeleteFunc(slices.Clone(r.nodes), func(n *harness.Node) bool { return n == first })
			r.consumer(others, sent).Says(sourcePatience, "dropped repeated messages")
			fault.end(first)
		}
		r.sending(0, sent, sent+100)()
		r.expect(sent + 100)
	})
}

// consumer waits for the node that has stored the given number of records.
func (r queueRig) consumer(nodes []*harness.Node, records int) (found *harness.Node) {
	harness.Await(r.t, fmt.Sprint("a node with ", records, " records"), sourcePatience, func() (seen string, ok bool) {
		for _, found = range nodes {
			status, err := found.Status()
			if seen += fmt.Sprintln(status, err); err == nil && len(status.Streams) == 1 && status.Streams[0].Raw() == int64(records) {
				return seen, true
			}
		}
		return seen, false
	})
	return found
}

// oneWayProxy can drop what clients send, while they still receive. It then accepts no new ones.
type oneWayProxy struct {
	net.Listener
	oneWay atomic.Bool
	resets atomic.Int64
}

func newOneWayProxy(t *testing.T, target string) *oneWayProxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	harness.Must(t, err)
	p := &oneWayProxy{Listener: listener}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(client, target)
		}
	}()
	return p
}

// reset closes all connections, and lets new ones work in both directions.
func (p *oneWayProxy) reset() {
	p.resets.Add(1)
	p.oneWay.Store(false)
}

func (p *oneWayProxy) serve(client net.Conn, target string) {
	defer client.Close()
	resets := p.resets.Load()
	if p.oneWay.Load() {
		return
	}
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		io.Copy(client, server)
		client.Close()
	}()
	for buffer := make([]byte, 32<<10); ; {
		client.SetReadDeadline(time.Now().Add(time.Second))
		n, err := client.Read(buffer)
		if !p.oneWay.Load() && p.resets.Load() == resets {
			server.Write(buffer[:n])
		}
		if timeout, ok := err.(net.Error); p.resets.Load() != resets || err != nil && !(ok && timeout.Timeout()) {
			return
		}
	}
}
