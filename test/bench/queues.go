//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	goamqp "github.com/Azure/go-amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/stream-arrow/twgd/test/servers"
)

const (
	// mostMessages bounds the backlog, because the brokers are much slower to fill than Kafka.
	mostMessages = 200_000
	// queuePrefetch is the default of the sources.
	queuePrefetch = 5000
)

// measureRabbitMQ is a classic queue into raw in a local directory, beside RabbitMQ's client that discards.
func measureRabbitMQ(ctx context.Context, b *bench) (err error) {
	b.say("starting RabbitMQ")
	server, err := servers.RabbitMQ(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	return b.measureQueue(ctx, server, "{rabbitmq: {url: %q, queue: bench}}", func(n int) error {
		return server.Channel(func(c *amqp091.Channel) error { return discardRabbitMQ(c, n) })
	})
}

// measureAMQP is the same for Artemis and Azure's client.
func measureAMQP(ctx context.Context, b *bench) (err error) {
	b.say("starting Artemis")
	server, err := servers.Artemis(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	return b.measureQueue(ctx, server, "{amqp: {url: %q, address: bench}}", func(n int) error {
		return server.Session(ctx, func(s *goamqp.Session) error { return discardAMQP(ctx, s, n) })
	})
}

// measureQueue fills the queue before each pass. source has a verb for the URL.
func (b *bench) measureQueue(ctx context.Context, server servers.Queues, source string, discard func(n int) error) error {
	n := min(b.records, mostMessages)
	messages := make([]servers.Message, n)
	for i, r := range slices.Concat(newWorkload(n, b.valueSize, 1, time.Now())...) {
		messages[i] = servers.Message{ID: fmt.Sprint("message-", i), Body: r.Value}
	}
	if err := server.Declare("bench"); err != nil {
		return err
	}
	var twgd, bare costs
	for range b.runs {
		if err := server.Send(ctx, "bench", messages...); err != nil {
			return err
		}
		own, err := b.queuePass(ctx, fmt.Sprintf(source, "amqp://"+server.Info().Address), n)
		if err == nil {
			err = server.Send(ctx, "bench", messages...)
		}
		if err != nil {
			return err
		}
		other, err := measure(func() error { return discard(n) })
		if err != nil {
			return err
		}
		twgd, bare = append(twgd, own), append(bare, other)
	}
	r := &b.report
	r.add("twgd", "records/s", twgd.perSecond(n))
	r.add("twgd, with its start and stop", "records/CPU-s", twgd.perCPUSecond(n))
	r.add("bare client that acknowledges and discards", "records/s", bare.perSecond(n))
	r.add("bare client that acknowledges and discards", "records/CPU-s", bare.perCPUSecond(n))
	r.add("rate of twgd / bare client", "ratio", ratios(twgd.perSecond(n), bare.perSecond(n)), aim{AtLeast: 0.5})
	return nil
}

// discardRabbitMQ acknowledges four times per prefetch, which costs the broker least.
func discardRabbitMQ(c *amqp091.Channel, n int) error {
	if err := c.Qos(queuePrefetch, 0, false); err != nil {
		return err
	}
	deliveries, err := c.Consume("bench", "", false, false, false, false, nil)
	for i := 1; i <= n && err == nil; i++ {
		if d, ok := <-deliveries; !ok {
			return errors.New("the channel was closed")
		} else if i%(queuePrefetch/4) == 0 || i == n {
			err = d.Ack(true)
		}
	}
	return err
}

// discardAMQP accepts on a second goroutine, because each accept waits for its write.
func discardAMQP(ctx context.Context, s *goamqp.Session, n int) error {
	receiver, err := s.NewReceiver(ctx, "bench", &goamqp.ReceiverOptions{Credit: queuePrefetch})
	received := make(chan *goamqp.Message, queuePrefetch)
	var failed firstError
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for message := range received {
			failed.note(receiver.AcceptMessage(ctx, message))
		}
	})
	for i := 0; i < n && err == nil; i++ {
		var message *goamqp.Message
		if message, err = receiver.Receive(ctx, nil); err == nil {
			received <- message
		}
	}
	close(received)
	accepting.Wait()
	return errors.Join(err, failed.get())
}

// queuePass runs a node without sinks until raw has n records.
func (b *bench) queuePass(ctx context.Context, source string, records int) (c cost, err error) {
	dir, err := b.scratch()
	if err != nil {
		return c, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	n, err := startNode(ctx, b.twgd, dir, fmt.Sprintf("  - {name: bench, source: %s, raw: {to: \"file://%s/raw\"}}\n", source, dir), nil)
	if err != nil {
		return c, err
	}
	return n.finish(ctx, "twg_raw_records_total", records)
}
