//go:build e2e

package queues

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"

	goamqp "github.com/Azure/go-amqp"
)

// newBed4 has a queue of the given type in RabbitMQ 4. With amqp1, the source amqp reads it.
func newBed4(t *testing.T, kind string, amqp1 bool) *bed {
	server := rabbitMQ4(t)
	b := newBed(t, server)
	b.options.Queue += "-" + kind
	must(t, server.DeclareAs(b.options.Queue, kind))
	if amqp1 {
		b.address = "/queues/" + b.options.Queue
		b.options.User, b.options.Password = "guest", "guest"
	}
	return b
}

// sendAMQP1 publishes to RabbitMQ 4 over AMQP 1.0.
func (b *bed) sendAMQP1(message *goamqp.Message) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()
	conn, err := goamqp.Dial(ctx, "amqp://guest:guest@"+b.server.Info().Address, nil)
	must(b.t, err)
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	must(b.t, err)
	sender, err := session.NewSender(ctx, "/queues/"+b.options.Queue, nil)
	must(b.t, err)
	must(b.t, sender.Send(ctx, message, nil))
}

func TestBadMessageSparesTheOthers_Long(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		property any
		cause    string
	}{
		"uuid":  {goamqp.UUID{1}, "INTERNAL_ERROR"},
		"large": {strings.Repeat("x", 200_000), "exceed the frame size"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed4(t, "quorum", false)
			b.options.Prefetch = 5000
			b.send(0, 1)
			b.sendAMQP1(&goamqp.Message{Data: [][]byte{[]byte("bad")}, ApplicationProperties: map[string]any{"p": c.property}})
			b.send(1, 499)
			r := b.read()
			awaitHeld(r, "move the message")
			if held := r.Held[r.Only()]; !strings.Contains(held, c.cause) {
				t.Errorf("the reason lacks %q", c.cause)
			}
			r.Close()
			b.expectNumbers(499)
			b.awaitLength(1)
			for _, record := range b.stored {
				if n, _ := strconv.Atoi(string(record.Header("x-delivery-count"))); n > 2 {
					t.Fatalf("message %s was returned %d times", record.Value, n)
				}
			}

			b.address, b.options.User, b.options.Password = "/queues/"+b.options.Queue, "guest", "guest"
			b.receive(b.read(), 500)
			if got := b.stored[499].Value; string(got) != "bad" {
				t.Errorf("the source amqp read %q", got)
			}
		})
	}
}

func TestRabbitMQ4Redeliveries_Long(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"classic", "quorum"} {
		for _, amqp1 := range []bool{false, true} {
			t.Run(fmt.Sprint(kind, " amqp1=", amqp1), func(t *testing.T) {
				t.Parallel()
				for _, test := range []func(*testing.T, *bed){acknowledgesOnlyWhatIsStored, keepsRepeatsThatAreNotRedelivered} {
					b := newBed4(t, kind, amqp1)
					must(t, b.config(b.options).Probe(t.Context()))
					test(t, b)
				}
			})
		}
	}
}

func TestAMQPRefusesWhatRabbitMQWouldNotKeep_Long(t *testing.T) {
	t.Parallel()
	b := newBed4(t, "stream", true)
	if err := b.config(b.options).Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "is a stream") {
		t.Fatalf("probing a stream: %v", err)
	}
	awaitHeld(b.read(), "is a stream")
	if err := b.options.Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "is a stream") {
		t.Errorf("probing a stream over AMQP 0.9.1: %v", err)
	}
	b.address = "/exchange/amq.topic/#"
	if err := b.config(b.options).Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "bind a queue") {
		t.Errorf("probing an exchange: %v", err)
	}
}

func TestQuorumQueueLag_Long(t *testing.T) {
	t.Parallel()
	b := newBed4(t, "quorum", false)
	lagIncludesPrefetchedMessages(t, b)
}
