//go:build e2e

package queues

import (
	"fmt"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/stream-arrow/twgd/internal/config"
)

const pikaMessages = `
import datetime, decimal
send([
    ('{"user": 7}', dict(message_id="a", correlation_id="c", content_type="application/json", content_encoding="utf-8", reply_to="back",
        expiration="600000", type="order", user_id="guest", app_id="shop", priority=3, timestamp=1700000000, headers={
            "text": "é", "number": -5, "yes": True, "nothing": None, "blank": "", "bytes": b"\xff\x00", "price": decimal.Decimal("-12.05"),
            "when": datetime.datetime(2024, 1, 2, 3, 4, 5), "table": {"b": [1, "x"], "a": None}, "__twg_invalid": "forged"})),
    (b"", {}),
    message("a", b"\xff the same id with another body"),
])
`

func TestRabbitMQRecords(t *testing.T) {
	t.Parallel()
	b := newBed(t, rabbitMQ(t))
	b.options.Key = "user"
	must(t, b.server.Python(t.Context(), b.options.Queue, pikaMessages))
	b.expect(`7 {"user": 7}
__amqp_property___twg_invalid=forged
blank=empty
bytes=`+"\xff\x00"+`
nothing=null
number=-5
price=-12.05
table={"a":null,"b":[1,"x"]}
text=é
when=2024-01-02T03:04:05Z
yes=true
__amqp_routing_key=QUEUE
__amqp_content_type=application/json
__amqp_content_encoding=utf-8
__amqp_correlation_id=c
__amqp_reply_to=back
__amqp_expiration=600000
__amqp_type=order
__amqp_user_id=guest
__amqp_app_id=shop
__amqp_priority=3
__amqp_message_id=a`,
		"null empty\n__amqp_routing_key=QUEUE",
		"null \xff the same id with another body\n__amqp_routing_key=QUEUE\n__amqp_message_id=a")
	if got := b.stored[0].Timestamp; got != 1_700_000_000_000 {
		t.Errorf("the timestamp is %d", got)
	}
}

func TestRabbitMQImplausibleTimestamps(t *testing.T) {
	t.Parallel()
	b := newBed(t, rabbitMQ(t))
	must(t, b.server.Python(t.Context(), b.options.Queue, `send(("x", dict(timestamp=t)) for t in (1700000000123, 1700000000123456789, 5, 0))`))
	const record = "null x\n__amqp_routing_key=QUEUE"
	b.expect(record+"\n__amqp_timestamp=1700000000123", record+"\n__amqp_timestamp=1700000000123456789", record+"\n__amqp_timestamp=5", record)
	b.expectArrivalTimes()
}

func TestRabbitMQLagIncludesPrefetchedMessages(t *testing.T) {
	t.Parallel()
	lagIncludesPrefetchedMessages(t, newBed(t, rabbitMQ(t)))
}

func lagIncludesPrefetchedMessages(t *testing.T, b *bed) {
	b.options.RateLimit = 1 // which prefetches 5
	b.send(0, 300)
	r := b.read()
	p := r.Only()
	for _, end := range []int64{300, 500} {
		r.Until(fmt.Sprint("the end ", end), func() bool { return r.Ends[p] == end })
		if r.Next[p] > 200 {
			t.Fatalf("the end %d was reported only after %d records", end, r.Next[p])
		}
		b.send(int(end), int(end)+200)
	}
}

func TestRabbitMQQuorumQueue(t *testing.T) {
	t.Parallel()
	server := rabbitMQ(t)
	b := newBed(t, server)
	b.options.Queue += "-quorum"
	must(t, server.DeclareAs(b.options.Queue, "quorum"))
	must(t, b.options.Probe(t.Context()))
	acknowledgesOnlyWhatIsStored(t, b)
}

func TestRabbitMQRefusesStreamsAndUnknownHosts(t *testing.T) {
	t.Parallel()
	server := rabbitMQ(t)
	b := newBed(t, server)
	other := b.options
	other.URL += "/missing"
	if err := other.Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "virtual host") {
		t.Errorf("probing a missing virtual host: %v", err)
	}
	b.options.Queue += "-stream"
	must(t, server.DeclareAs(b.options.Queue, "stream"))
	if err := b.options.Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "is a stream") {
		t.Fatalf("probing a stream: %v", err)
	}
	awaitHeld(b.read(), "is a stream")
}

func TestRabbitMQClientCertificate(t *testing.T) {
	t.Parallel()
	server := rabbitMQ(t)
	b := newBed(t, server)
	b.options.URL = config.Secret("amqps://" + server.TLSAddress)
	b.options.TLS.CAFile, b.options.TLS.CertFile, b.options.TLS.KeyFile = server.Certificates.CA, server.Certificates.ClientCert, server.Certificates.ClientKey
	b.send(0, 3)
	b.receive(b.read(), 3)
	b.expectNumbers(3)
}

func TestRabbitMQLagAndDeletedQueue(t *testing.T) {
	t.Parallel()
	server := rabbitMQ(t)
	b := newBed(t, server)
	b.send(0, 500)
	r := b.readFrom(uncommitted{b.New(t)})
	p := r.Only()
	r.Until("the queue's length as the end", func() bool { return r.Ends[p] == 500 && r.Next[p] == 100 })
	r.Close()

	r = b.read()
	b.receive(r, 500)
	must(t, server.Channel(func(c *amqp091.Channel) error {
		_, err := c.QueueDelete(b.options.Queue, false, false, false)
		return err
	}))
	awaitHeld(r, "declare the queue")
	must(t, server.Declare(b.options.Queue))
	b.send(500, 501)
	b.receive(r, 501)
	b.expectNumbers(501)
}
