//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// A quorum queue of RabbitMQ 4 deletes a message after 20 returns. Each run here ends long before it has
// stored its prefetched messages.
func TestQueuesKeepMessagesThroughRestarts_Long(t *testing.T) {
	t.Parallel()
	const messages, restarts = 600, 30
	server, err := servers.RabbitMQ4(t.Context())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, server.Close()) })
	for kind, options := range map[string]map[string]any{"rabbitmq": {"queue": "rabbitmq"}, "amqp": {"address": "/queues/amqp"}} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			harness.Must(t, server.DeclareAs(kind, "quorum"))
			harness.Must(t, server.Python(t.Context(), kind,
				fmt.Sprintf(`send(message(f"m{i}", json.dumps({"id": i, "name": f"row-{i}"})) for i in range(%d))`, messages)))
			options["url"], options["topic"], options["key"], options["rate_limit"] = "amqp://guest:guest@"+server.Info().Address, "orders", "id", 40
			r := &sourceRig{t: t, source: func(int) map[string]any { return map[string]any{kind: options} }}
			r.start(1)
			n := r.nodes[0]
			var stored int64
			warned := false
			for i := range restarts {
				before := stored
				n.WaitUntil("another record", sourcePatience, func(s harness.StreamStatus) bool {
					stored = s.Raw()
					return stored > before+1 || stored == messages
				})
				if i%2 == 0 {
					n.Stop()
				} else {
					n.Kill()
				}
				warned = warned || strings.Contains(n.Log(), "messages keep returning")
				n.Start()
			}
			t.Logf("%d of %d messages were stored before the last of %d restarts", stored, messages, restarts)
			if !warned {
				t.Error("the node did not warn about returned messages")
			}
			r.expect(messages)
		})
	}
}
