//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	apache "github.com/apache/pulsar-client-go/pulsar"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

func pulsarRig(t *testing.T, partitions int) (*sourceRig, *pulsarBed) {
	b := newPulsarBed(t, usePulsar(t), partitions)
	var p apache.Producer
	return &sourceRig{t: t,
		source: func(int) map[string]any {
			return map[string]any{"pulsar": map[string]any{"url": b.server.URL, "topics": []string{b.name("orders")}, "subscription": "twgd"}}
		},
		send: func(ctx context.Context, _, from, to int) (err error) {
			if p == nil {
				p, err = b.client.CreateProducer(apache.ProducerOptions{Topic: b.name("orders"), BatchingMaxMessages: 100, SendTimeout: pulsarPatience})
			}
			if err != nil {
				return err
			}
			return sendPulsarRows(ctx, p, from, to)
		}}, b
}

// pulsarOrders sends batches with one schema, and then chunked messages with a second one.
const pulsarOrders = `
import json, pulsar, sys
from pulsar.schema import AvroSchema

def schema(*more):
    fields = [{"name": "id", "type": "long"}, {"name": "name", "type": "string"}, *more]
    return AvroSchema(None, schema_definition={"type": "record", "name": "Order", "fields": fields})

client = pulsar.Client(sys.argv[1], operation_timeout_seconds=300, logger=pulsar.ConsoleLogger(pulsar.LoggerLevel.Error))
results = []
old = client.create_producer(sys.argv[2], schema=schema(), batching_enabled=True, batching_max_messages=50,
                             compression_type=pulsar.CompressionType.LZ4, send_timeout_millis=0)
for i in range(200):
    old.send_async({"id": i, "name": f"row-{i}"}, lambda result, _: results.append(result), partition_key=str(i))
old.flush()
new = client.create_producer(sys.argv[2], schema=schema({"name": "note", "type": ["null", "string"], "default": None}),
                             chunking_enabled=True, send_timeout_millis=0)
for i, note in [(200, "short"), (201, "0123456789" * 600_000), (202, None)]:
    new.send({"id": i, "name": f"row-{i}", "note": note}, partition_key=str(i))
client.close()
print(json.dumps(results.count(pulsar.Result.Ok)))
`

func TestPulsarLoadsAvroFromPython_Long(t *testing.T) {
	r, b := pulsarRig(t, 2)
	var batched int
	harness.Must(t, servers.PulsarPython(t.Context(), pulsarOrders, nil, &batched, b.server.URL, b.name("orders")))
	if batched != 200 {
		t.Fatalf("the broker acknowledged %d batched messages", batched)
	}
	r.start(1)
	r.expect(203)
	notes := harness.Query[string](t, r.dsn, "select id || ' ' || (note in ('short', repeat('0123456789', 600000))) || ' ' || length(note) from orders where note is not null order by id")
	if want := []string{"200 true 5", "201 true 6000000"}; !slices.Equal(notes, want) {
		t.Errorf("the notes are %q, want %q", notes, want)
	}
}

func TestPulsarWorks_Long(t *testing.T) {
	r, _ := pulsarRig(t, 2)
	r.works()
}

func TestPulsarSurvivesKills_Long(t *testing.T) {
	r, b := pulsarRig(t, 3)
	r.survivesKills(100_000)
	for i := range 3 {
		b.awaitBacklog(fmt.Sprint("orders-partition-", i), 0)
	}
}

func TestPulsarOnThreeNodes_Long(t *testing.T) {
	r, _ := pulsarRig(t, 6)
	r.runsOnThreeNodes(30_000)
}
