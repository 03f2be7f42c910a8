//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	apache "github.com/apache/pulsar-client-go/pulsar"

	"github.com/stream-arrow/twgd/test/harness"
)

// The loss is one that the stream cannot notice: an operator skips messages on its temporary subscription.
func TestPulsarEndToEndAudit_Long(t *testing.T) {
	const stored, all = 10, 300
	r, b := pulsarRig(t, 0)
	b.retain()
	options := r.source(0)["pulsar"].(map[string]any)
	r.source = func(int) map[string]any { return map[string]any{"pulsar": options} }
	p := b.producer("orders", apache.ProducerOptions{DisableBatching: true})
	var ids []apache.MessageID
	send := func(to int) {
		for len(ids) < to {
			id, err := p.Send(t.Context(), &apache.ProducerMessage{Key: fmt.Sprint(len(ids)), Payload: []byte(pulsarRow(len(ids)))})
			harness.Must(t, err)
			ids = append(ids, id)
		}
	}
	send(stored)
	r.start(1)
	r.expect(stored)
	n := r.nodes[0]
	if code, out := n.Ask("validate", "--connect"); code != 0 || !strings.Contains(out, "has no broker index") {
		t.Errorf("validate exits with code %d: %s", code, out)
	}
	if code, out := n.Ask("audit", "--end-to-end"); code != 0 || !strings.Contains(out, "10 records read again") {
		t.Errorf("audit exits with code %d: %s", code, out)
	}

	n.Kill()
	send(all)
	options["prefetch"], options["rate_limit"] = 1, 1
	n.Start()
	r.awaitRows(stored + 1)
	var subscriptions []string
	b.admin(http.MethodGet, b.path("orders")+"/subscriptions", nil, &subscriptions)
	for _, name := range subscriptions {
		if strings.HasPrefix(name, "twgd-reader-") {
			b.admin(http.MethodPost, b.path("orders")+"/subscription/"+name+"/skip/20", nil, nil)
		}
	}
	var rows []int
	await := func(id int) {
		harness.Await(t, fmt.Sprint("row ", id), sourcePatience, func() (string, bool) {
			rows = harness.Query[int](t, r.dsn, "select id::int from orders order by id")
			return fmt.Sprint(rows), slices.Max(rows) >= id
		})
	}
	await(stored + 20)
	n.Kill()
	options["prefetch"], options["rate_limit"] = 1000, 0
	n.Start()
	await(all - 1)

	code, out := n.Ask("audit", "--end-to-end")
	if code != 3 || !strings.Contains(out, fmt.Sprint(all-len(rows), " differences")) {
		t.Errorf("audit exits with code %d after a loss of %d: %s", code, all-len(rows), out)
	}
	for i, id := range ids {
		if named := strings.Contains(out, fmt.Sprintf("record %d:%d:0 of", id.LedgerID(), id.EntryID())); named == slices.Contains(rows, i) {
			t.Errorf("message %d is named: %v", i, named)
		}
	}
}
