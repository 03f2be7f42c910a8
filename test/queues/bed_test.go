//go:build e2e

package queues

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/amqp"
	"github.com/stream-arrow/twgd/sources/rabbitmq"
	"github.com/stream-arrow/twgd/sources/sourcetest"
	"github.com/stream-arrow/twgd/test/servers"
)

const patience = 5 * time.Minute

// The brokers start when a test first needs them.
var (
	started   sync.Map // of servers.Queues
	rabbitMQ  = shared(servers.RabbitMQ)
	rabbitMQ4 = shared(servers.RabbitMQ4)
	artemis   = shared(servers.Artemis)
)

func shared[S servers.Queues](start func(context.Context) (S, error)) func(*testing.T) S {
	once := sync.OnceValues(func() (S, error) { return start(context.Background()) })
	return func(t *testing.T) S {
		s, err := once()
		must(t, err)
		started.Store(s, nil)
		return s
	}
}

func TestMain(m *testing.M) {
	code := m.Run()
	for s := range started.Range {
		if err := s.(servers.Queues).Close(); err != nil {
			fmt.Fprintln(os.Stderr, "stopping a broker:", err)
			code = 1
		}
	}
	os.Exit(code)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// bed is a queue and the options for it. It is a sourcetest.Log, and keeps what was read in place of raw.
type bed struct {
	t       *testing.T
	server  servers.Queues
	options rabbitmq.Config // the source amqp gets the same values
	address string          // selects the source amqp for RabbitMQ
	gate    *sourcetest.Gate
	repeats atomic.Int64

	mu     sync.Mutex
	stored []sources.Record
}

// onBoth runs a test with each broker.
func onBoth(t *testing.T, test func(*testing.T, *bed)) {
	t.Parallel()
	t.Run("rabbitmq", func(t *testing.T) { t.Parallel(); test(t, newBed(t, rabbitMQ(t))) })
	t.Run("amqp", func(t *testing.T) { t.Parallel(); test(t, newBed(t, artemis(t))) })
}

func newBed(t *testing.T, server servers.Queues) *bed {
	b := &bed{t: t, server: server, gate: sourcetest.NewGate(), options: rabbitmq.Config{URL: config.Secret("amqp://" + server.Info().Address),
		Queue: "q" + rand.Text()[:10], Prefetch: 100, Buffer: 1 << 20, MaxMessage: 16 << 20, Window: 10_000}}
	must(t, server.Declare(b.options.Queue))
	return b
}

func (b *bed) config(c rabbitmq.Config) sources.Config {
	if _, ok := b.server.(*servers.RabbitMQServer); ok && b.address == "" {
		return &c
	}
	return &amqp.Config{URL: c.URL, Address: cmp.Or(b.address, c.Queue), User: c.User, Password: c.Password, TLS: c.TLS, Key: c.Key, KeyHeader: c.KeyHeader,
		Prefetch: c.Prefetch, Buffer: c.Buffer, MaxMessage: c.MaxMessage, Window: c.Window, DropRepeats: c.DropRepeats, RateLimit: c.RateLimit}
}

func (b *bed) New(t *testing.T) sources.Source {
	deps := new(sourcetest.Services).Deps()
	deps.Log = slog.New(slog.NewTextHandler(t.Output(), nil))
	deps.Counters = func(_ sources.Counter, _ string, n int) { b.repeats.Add(int64(n)) }
	deps.Recent = func(_ context.Context, _ sources.Partition, n int64, f func(*sources.Record)) error {
		b.mu.Lock()
		defer b.mu.Unlock()
		for i := max(len(b.stored)-int(n), 0); i < len(b.stored); i++ {
			f(&b.stored[i])
		}
		return nil
	}
	source, err := b.config(b.options).New(deps)
	must(t, err)
	return &recorded{source, b}
}

// recorded keeps the records that a source delivers.
type recorded struct {
	sources.Source
	bed *bed
}

func (r *recorded) Next(ctx context.Context) (sources.Event, error) {
	event, err := r.Source.Next(ctx)
	if polled, ok := event.(sources.Polled); ok {
		r.bed.mu.Lock()
		defer r.bed.mu.Unlock()
		for _, batch := range polled.Batches {
			r.bed.stored = append(r.bed.stored, batch.Records...)
		}
	}
	return event, err
}

// uncommitted never learns that records are stored.
type uncommitted struct{ sources.Source }

func (uncommitted) Commit(context.Context, []sources.Position) error { return nil }

func (b *bed) Append(t *testing.T, records ...sources.Record) {
	for _, r := range records {
		must(t, b.server.Send(t.Context(), b.options.Queue, servers.Message{Body: r.Value}))
	}
}

// send sends the numbers [from, to), each with an id.
func (b *bed) send(from, to int) {
	b.t.Helper()
	var messages []servers.Message
	for i := from; i < to; i++ {
		messages = append(messages, servers.Message{ID: fmt.Sprint("m", i), Body: fmt.Append(nil, i)})
	}
	must(b.t, b.server.Send(b.t.Context(), b.options.Queue, messages...))
}

func (b *bed) read() *sourcetest.Reader { return b.readFrom(b.New(b.t)) }

func (b *bed) readFrom(s sources.Source) *sourcetest.Reader {
	r := sourcetest.Read(b.t, s, b.gate)
	b.t.Cleanup(r.Close)
	return r
}

// receive reads until n records are stored in all.
func (b *bed) receive(r *sourcetest.Reader, n int) {
	b.t.Helper()
	r.Until(fmt.Sprint(n, " records"), func() bool { return len(b.stored) >= n })
}

// expectNumbers checks that each number below n is stored once, in any order.
func (b *bed) expectNumbers(n int) {
	b.t.Helper()
	counts := map[string]int{}
	for _, r := range b.stored {
		counts[string(r.Value)]++
	}
	for i := range n {
		if count := counts[fmt.Sprint(i)]; count != 1 {
			b.t.Fatalf("%d is stored %d times", i, count)
		}
	}
	if len(b.stored) != n {
		b.t.Fatalf("%d records are stored, want %d", len(b.stored), n)
	}
}

func (b *bed) expectArrivalTimes() {
	b.t.Helper()
	for i, r := range b.stored {
		if r.TimestampType != record.TimestampLogAppend || time.Since(time.UnixMilli(r.Timestamp)).Abs() > time.Hour {
			b.t.Errorf("record %d has the timestamp %d of type %d", i, r.Timestamp, r.TimestampType)
		}
	}
}

// awaitLength waits until the queue has n messages. The source must be closed.
func (b *bed) awaitLength(n int) {
	b.t.Helper()
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		got, err := b.server.Length(b.options.Queue)
		if err == nil && got == n {
			return
		}
		if time.Since(start) > patience {
			b.t.Fatalf("the queue has %d messages (%v), want %d", got, err, n)
		}
	}
}

// awaitHeld waits until the partition is held for a reason that contains the text.
func awaitHeld(r *sourcetest.Reader, text string) {
	r.T.Helper()
	p := r.Only()
	r.Until("the reason "+text, func() bool { return strings.Contains(r.Held[p], text) })
	r.T.Log(r.Held[p])
}

// show prints a record's key, value and headers.
func show(r sources.Record) string {
	text := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return cmp.Or(string(b), "empty")
	}
	lines := []string{text(r.Key) + " " + text(r.Value)}
	for _, h := range r.Headers {
		lines = append(lines, h.Key+"="+text(h.Value))
	}
	return strings.Join(lines, "\n")
}
