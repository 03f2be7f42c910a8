// Package broker is the part that the message queue sources share. It groups messages into pieces,
// acknowledges them when raw is durable, drops redeliveries, and bounds the memory of prefetched
// messages. A protocol supplies a Consumer.
//
// A queue is one leased log. Whichever node consumes it next therefore finds all recently stored
// messages at the end of that log, and needs no other shared state to recognize them.
package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"regexp"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

const (
	// IdleTimeout is how long a connection may be silent before it counts as lost.
	IdleTimeout = 30 * time.Second

	connectTimeout = 30 * time.Second
	closeTimeout   = 5 * time.Second

	prefetchSeconds = 5 // how far the prefetch may be ahead of a rate limit
)

// Message is one delivery of a message.
type Message struct {
	sources.Record
	Delivery Delivery
	Returns  int64 // earlier deliveries that the broker has counted; 0 if it does not say
}

// HeaderReturns is the header or annotation in which a RabbitMQ quorum queue counts a message's returns.
const HeaderReturns = "x-delivery-count"

// Delivery is what the broker says about earlier deliveries of a message.
type Delivery int

// Kinds of delivery.
const (
	First    Delivery = iota
	Unmarked          // the broker does not mark every redelivery
	Redelivered
)

// Consumer receives the messages of one queue over one connection. Closing that connection ends
// every call. One goroutine calls Receive and Widen, and another Acknowledge.
//
// It starts with a prefetch of 1, so that the first message can show what earlier connections have cost.
type Consumer interface {
	// Receive returns the next message, or ctx.Err() if ctx ends first.
	Receive(ctx context.Context) (Message, error)
	// Widen raises the prefetch to Options.Prefetch, without returning a message. It is called at most
	// once, while one received message is not settled. Receive reports a failure.
	Widen()
	// Acknowledge settles the n oldest messages that were received and are not settled yet.
	Acknowledge(n int) error
	// Backlog estimates the messages that Receive has not returned yet, including prefetched ones.
	// It is 0 if that is unknown.
	Backlog() int64
	// Close makes the broker requeue all messages that are not settled.
	Close()
}

// Options describe a queue.
type Options struct {
	Kind     string
	Queue    string
	Endpoint Endpoint

	Topic      string // empty means the queue's name
	Key        string // field of the value
	KeyHeader  string
	Prefetch   int
	Buffer     int64
	MaxMessage int64
	Window     int64
	Rate       float64
	Repeats    string // "all" also drops repeats that are not marked as redelivered

	dial func(context.Context) (net.Conn, error) // replaces the network in tests
}

// Consume logs in and starts consuming. If opt.Prefetch is 0, it only checks that it could, and takes
// no message. client is the name that the broker shows. ctx lasts until the Consumer is closed.
type Consume func(ctx context.Context, conn net.Conn, opt Options, client string) (Consumer, error)

// Ignore is the Report for options that have been checked.
func Ignore(_, _, _ string) {}

// Describe returns the description of a queue source.
func Describe(kind string) sources.Description {
	return sources.Description{Traits: sources.Traits{Kind: kind, Prompt: true}, Position: sources.PositionInSender, Identity: "a message id"}
}

// Check reports options that contradict each other.
func (o Options) Check(report sources.Report) {
	if o.Key != "" && o.KeyHeader != "" {
		report("key_header", o.KeyHeader, "key and key_header are mutually exclusive")
	}
	if o.Window < 2*int64(o.Prefetch) {
		report("window", fmt.Sprint(o.Window), "must be at least twice prefetch, to cover all unacknowledged messages")
	}
}

// Reads implements that method of sources.Config. All consumers of a queue compete, like one group.
func (o Options) Reads() (servers []string, group string, topics []string, pattern string) {
	return []string{o.Endpoint.Address + "/" + strings.TrimPrefix(o.Endpoint.Path, "/")}, "queue", []string{o.Queue}, ""
}

// New returns the source. It does not connect.
func New(opt Options, consume Consume, deps sources.Deps) sources.Source {
	deps.Log = cmp.Or(deps.Log, slog.New(slog.DiscardHandler))
	o := &origin{opt: opt, consume: consume, deps: deps}
	// The broker's address may change during the life of a stream, and no cursor depends on it.
	return driver.New(o, driver.Options{Traits: Describe(opt.Kind).Traits, ID: "default", Leased: true, Rate: opt.Rate}, deps)
}

// Probe checks the connection, the credentials and the queue.
func Probe(ctx context.Context, opt Options, consume Consume) error {
	return probe(ctx, opt, consume, "twgd-validate")
}

func probe(ctx context.Context, opt Options, consume Consume, client string) error {
	opt.Prefetch = 0
	s, err := connect(ctx, opt, consume, client)
	if err == nil {
		s.close(func() {})
	}
	return err
}

// origin implements driver.Origin. It has one log, so one goroutine calls Open and uses the Readers.
type origin struct {
	opt      Options
	consume  Consume
	deps     sources.Deps
	failures failures
	refused  bool // the last attempt to connect failed
}

var notInTopic = regexp.MustCompile(`^[.-]|[^A-Za-z0-9._-]`)

func (o *origin) Logs(context.Context) ([]driver.Log, error) {
	name := notInTopic.ReplaceAllString(o.opt.Queue, "_")
	return []driver.Log{{Topic: cmp.Or(o.opt.Topic, name[:min(len(name), 249)])}}, nil
}

// Open reads raw before it takes a message. Otherwise each attempt during an outage of raw would cost
// the prefetched messages a delivery.
func (o *origin) Open(ctx context.Context, _ driver.Log, start driver.Start) (driver.Reader, error) {
	if err := o.failures.block(time.Now()); err != nil {
		return nil, err
	}
	if o.refused { // do not read raw again and again while the broker is unreachable
		if err := probe(ctx, o.opt, o.consume, o.deps.Client); err != nil {
			return nil, err
		}
		o.refused = false
	}
	seen, err := loadWindow(ctx, o.opt.Window, 2*int64(o.opt.Prefetch), start)
	if err != nil {
		return nil, fmt.Errorf("reading recent message ids from raw: %w", err)
	}
	o.failures.worn = o.failures.worn || strings.HasPrefix(start.Cursor, wornMark)
	opt := o.opt
	if opt.Rate > 0 {
		opt.Prefetch = int(min(float64(opt.Prefetch), math.Ceil(opt.Rate*prefetchSeconds)))
	}
	s, err := connect(ctx, opt, o.consume, o.deps.Client)
	if o.refused = err != nil; o.refused {
		if isSuspect(err) { // the first deliveries overtook the confirmation
			err = o.failures.failed(err, false, time.Now())
		}
		return nil, err
	}
	o.deps.Log.Info("consuming a queue", "queue", opt.Queue, "broker", opt.Endpoint.Address, "tls", opt.Endpoint.Secure, "prefetch", opt.Prefetch)
	return newReader(ctx, o, opt, s, seen), nil
}

func (o *origin) Close() error { return nil }

func (o Options) place(err error) error {
	return fmt.Errorf("queue %q at %s: %w", o.Queue, o.Endpoint.Address, err)
}

// session is a Consumer with its connection.
type session struct {
	Consumer
	conn *valve
}

func connect(ctx context.Context, opt Options, consume Consume, client string) (session, error) {
	setup, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if opt.dial == nil {
		opt.dial = opt.Endpoint.dial
	}
	conn, err := opt.dial(setup)
	if err != nil {
		return session{}, opt.place(err)
	}
	s := session{conn: newValve(conn, opt.Buffer)}
	stop := context.AfterFunc(setup, func() { s.conn.Close() })
	s.Consumer, err = consume(ctx, s.conn, opt, client)
	if !stop() {
		if err == nil {
			s.Close()
		}
		if err = setup.Err(); errors.Is(err, context.DeadlineExceeded) {
			err = errors.New("the broker did not respond in time; check that url has its AMQP port")
		}
	}
	if err != nil {
		s.conn.Close()
		return session{}, opt.place(err)
	}
	return s, nil
}

// close calls flush and then closes the Consumer. It drops the connection if they take too long.
func (s session) close(flush func()) {
	timer := time.AfterFunc(closeTimeout, func() { s.conn.Close() })
	defer timer.Stop()
	flush()
	s.Close()
	s.conn.Close()
}
