package amqp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"

	goamqp "github.com/Azure/go-amqp"

	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/broker"
)

// consumer implements broker.Consumer.
type consumer struct {
	conn     *goamqp.Conn
	receiver *goamqp.Receiver
	rabbitMQ bool
	prefetch int

	mu        sync.Mutex
	unsettled []*goamqp.Message // oldest first
}

func consume(ctx context.Context, conn net.Conn, opt broker.Options, client string) (broker.Consumer, error) {
	login := goamqp.SASLTypeAnonymous()
	if opt.Endpoint.External() {
		login = goamqp.SASLTypeExternal("")
	} else if opt.Endpoint.User != "" {
		login = goamqp.SASLTypePlain(opt.Endpoint.User, opt.Endpoint.Password)
	}
	// The container id stays random, because brokers refuse a second connection with the same one.
	connection, err := goamqp.NewConn(ctx, conn, &goamqp.ConnOptions{HostName: opt.Endpoint.Host, SASLType: login,
		IdleTimeout: broker.IdleTimeout, Properties: map[string]any{"product": "twgd", "connection_name": client}})
	if err != nil {
		return nil, explainLogin(err)
	}
	c := &consumer{conn: connection, prefetch: opt.Prefetch, rabbitMQ: connection.Properties()["product"] == "RabbitMQ"}
	if c.rabbitMQ && (strings.HasPrefix(opt.Queue, "/exchange/") || strings.HasPrefix(opt.Queue, "/topic/")) {
		connection.Close()
		return nil, driver.Blocked(errors.New("RabbitMQ would create a new queue for each connection; bind a queue to the exchange, and set address to /queues/NAME"))
	}
	session, err := connection.NewSession(ctx, nil)
	if err == nil {
		c.receiver, err = session.NewReceiver(ctx, opt.Queue, c.linkOptions(opt))
	}
	if err == nil && opt.Prefetch > 0 {
		err = c.receiver.IssueCredit(1)
	}
	if err != nil {
		connection.Close()
		return nil, explain(err)
	}
	return c, nil
}

func (c *consumer) linkOptions(opt broker.Options) *goamqp.ReceiverOptions {
	// The client issues no credit by itself.
	link := &goamqp.ReceiverOptions{Credit: -1, RequestedSenderSettleMode: goamqp.SenderSettleModeUnsettled.Ptr()}
	// A topic would give a temporary subscription, which loses all that is sent between connections.
	// Artemis's address::queue names an existing queue of either kind.
	if !strings.Contains(opt.Queue, "::") {
		link.SourceCapabilities = []string{"queue"}
	}
	// A stream would deliver only what is published from now on. It refuses this offset, which queues ignore.
	if c.rabbitMQ {
		link.Filters = []goamqp.LinkFilter{goamqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "0s")}
	}
	return link
}

func (c *consumer) Receive(ctx context.Context) (broker.Message, error) {
	message, err := c.receiver.Receive(ctx, nil)
	if err != nil {
		if err != ctx.Err() {
			err = explain(err)
		}
		return broker.Message{}, err
	}
	r := broker.Message{Record: toRecord(message), Delivery: c.delivery(message.Header)}
	// RabbitMQ counts every return in an annotation, but only failures in the header.
	r.Returns, _ = strconv.ParseInt(string(broker.Text(message.Annotations[broker.HeaderReturns])), 10, 64)
	if message.Header != nil {
		r.Returns = max(r.Returns, int64(message.Header.DeliveryCount))
	}
	message.Data, message.Value, message.Sequence = nil, nil, nil // settling does not need the body
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unsettled = append(c.unsettled, message)
	return r, nil
}

// delivery interprets a message's header. RabbitMQ maintains first-acquirer. Artemis leaves it as the
// producer has set it, and does not count the deliveries of a lost connection.
func (c *consumer) delivery(h *goamqp.MessageHeader) broker.Delivery {
	switch {
	case h != nil && h.DeliveryCount > 0:
		return broker.Redelivered
	case h == nil || !c.rabbitMQ:
		return broker.Unmarked
	case h.FirstAcquirer:
		return broker.First
	}
	return broker.Redelivered
}

func (c *consumer) Widen() { _ = c.receiver.IssueCredit(uint32(c.prefetch - 1)) }

// Acknowledge accepts each message, since the client cannot settle a range, and renews their credit.
func (c *consumer) Acknowledge(n int) error {
	c.mu.Lock()
	stored := c.unsettled[:n]
	c.unsettled = c.unsettled[n:]
	c.mu.Unlock()
	for _, message := range stored {
		if err := c.receiver.AcceptMessage(context.Background(), message); err != nil {
			return err
		}
	}
	clear(stored)
	return c.receiver.IssueCredit(uint32(n))
}

func (c *consumer) Backlog() int64 { return 0 }

// Close detaches first, because the broker confirms that only after the earlier dispositions. After
// an error, the broker requeues the messages when it notices that the connection is gone.
func (c *consumer) Close() {
	_ = c.receiver.Close(context.Background())
	_ = c.conn.Close()
}

// explainLogin compares texts, because the client has no error values for SASL.
func explainLogin(err error) error {
	switch text := err.Error(); {
	case strings.Contains(text, "auth failed"):
		return driver.Blocked(errors.New("the broker refused the login; check user and password"))
	case strings.Contains(text, "no supported auth mechanism"):
		return driver.Blocked(fmt.Errorf("%w; set user and password", err))
	}
	return fmt.Errorf("AMQP 1.0 handshake: %w; check the port, and whether it needs amqps:// or a client certificate", explain(err))
}

func explain(err error) error {
	if refusal, ok := errors.AsType[*goamqp.Error](err); ok {
		if strings.Contains(refusal.Description, "invalid_max_age") { // see linkOptions
			return driver.Blocked(errors.New("the queue is a stream, which is not supported; bind a classic or quorum queue to its exchange"))
		}
		err = fmt.Errorf("%s: %s", refusal.Condition, refusal.Description)
		switch refusal.Condition {
		case goamqp.ErrCondNotFound, goamqp.ErrCondResourceDeleted:
			return driver.Blocked(fmt.Errorf("%w; create the queue, or correct address", err))
		case goamqp.ErrCondUnauthorizedAccess:
			return driver.Blocked(fmt.Errorf("%w; set a user that may consume from the queue", err))
		case goamqp.ErrCondIllegalState, goamqp.ErrCondNotAllowed, goamqp.ErrCondNotImplemented, goamqp.ErrCondInvalidField:
			return driver.Blocked(fmt.Errorf("%w; address must name a queue or an existing durable subscription", err))
		case goamqp.ErrCondInternalError:
			return broker.Suspect(err)
		}
		return err
	}
	// The client detaches with this condition if it cannot decode a message.
	if link, ok := errors.AsType[*goamqp.LinkError](err); ok {
		if cause, ok := strings.CutPrefix(link.Error(), string(goamqp.ErrCondInternalError)+": "); ok {
			return broker.Unreadable(fmt.Errorf("a message cannot be decoded (%.200s); it stays in the queue: move it and restart the node", cause))
		}
	}
	if errors.As(err, new(*goamqp.ConnError)) {
		return fmt.Errorf("the connection was lost: %w", err)
	}
	return err
}
