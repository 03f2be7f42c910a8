//go:build e2e

package queues

import (
	"fmt"
	"strings"
	"testing"
)

const protonMessages = `
import uuid
send([
    ("text", dict(id="a", correlation_id=proton.ulong(9), subject="order", reply_to="back", content_type="text/plain", group_id="g",
        priority=4, creation_time=1700000000.5, annotations={proton.symbol("x-opt-note"): "n"}, properties={
            "text": "é", "number": -5, "real": 0.25, "yes": True, "nothing": None, "bytes": b"\xff\x00",
            "when": proton.timestamp(1704164645000), "__twg_origin": "forged"})),
    (b"\xff data", dict(inferred=True, id=uuid.UUID(int=1))),
    (b"binary value", dict(id=b"\x01\xff")),
    ({"b": [1, None, b"\xff"], "a": {7: proton.symbol("s")}, "c": proton.Described(proton.symbol("unit"), 1.5)}, dict(id=proton.ulong(3))),
    ([1, "two"], dict(inferred=True)),
    (None, {}),
    ("", {}),
])
`

func TestAMQPRecords(t *testing.T) {
	t.Parallel()
	b := newBed(t, artemis(t))
	b.options.KeyHeader = "__amqp_group_id"
	must(t, b.server.Python(t.Context(), b.options.Queue, protonMessages))
	b.expect(`g text
__amqp_property___twg_origin=forged
bytes=`+"\xff\x00"+`
nothing=null
number=-5
real=0.25
text=é
when=2024-01-02T03:04:05Z
yes=true
__amqp_annotation_x-opt-note=n
__amqp_subject=order
__amqp_content_type=text/plain
__amqp_reply_to=back
__amqp_group_id=g
__amqp_group_sequence=0
__amqp_correlation_id=9
__amqp_message_id=a`,
		"null \xff data\n__amqp_message_id=00000000-0000-0000-0000-000000000001",
		"null binary value\n__amqp_message_id=01ff",
		`null {"a":{"7":"s"},"b":[1,null,"/w=="],"c":{"descriptor":"unit","value":1.5}}`+"\n__amqp_message_id=3",
		`null [1,"two"]`, "null null", "null empty")
	if got := b.stored[0].Timestamp; got != 1_700_000_000_500 {
		t.Errorf("the timestamp is %d", got)
	}
}

func TestAMQPImplausibleCreationTimes(t *testing.T) {
	t.Parallel()
	b := newBed(t, artemis(t))
	must(t, b.server.Python(t.Context(), b.options.Queue, `send(("x", dict(creation_time=t)) for t in (1700000, 1700000000123))`))
	b.expect("null x\n__amqp_creation_time=1700000000", "null x\n__amqp_creation_time=1700000000123000")
	b.expectArrivalTimes()
}

func TestAMQPUndecodableMessageStaysInTheQueue(t *testing.T) {
	t.Parallel()
	b := newBed(t, artemis(t))
	must(t, b.server.Python(t.Context(), b.options.Queue, `send([(proton.char("x"), {}), message("b", "next")])`))
	r := b.read()
	awaitHeld(r, "cannot be decoded")
	r.Close()
	b.expectNumbers(0)
	b.awaitLength(2)
}

func TestAMQPTopicNeedsASubscription(t *testing.T) {
	t.Parallel()
	server := artemis(t)
	b := newBed(t, server)
	b.options.Queue += "-topic"
	must(t, server.DeclareTopic(b.options.Queue))
	b.send(0, 3)
	if err := b.config(b.options).Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "durable subscription") {
		t.Errorf("probing a topic: %v", err)
	}
	b.options.Queue += "::" + b.options.Queue
	b.receive(b.read(), 3)
	b.expectNumbers(3)
}
