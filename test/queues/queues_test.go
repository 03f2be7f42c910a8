//go:build e2e

package queues

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources/rabbitmq"
	"github.com/stream-arrow/twgd/sources/sourcetest"
	"github.com/stream-arrow/twgd/test/servers"
)

func TestConformance_Long(t *testing.T) {
	t.Parallel()
	for _, c := range sourcetest.NumberedCases(false) {
		t.Run(c.Name, func(t *testing.T) { onBoth(t, func(t *testing.T, b *bed) { c.Run(t, b) }) })
	}
}

func TestAcknowledgesOnlyWhatIsStored(t *testing.T) { onBoth(t, acknowledgesOnlyWhatIsStored) }

func acknowledgesOnlyWhatIsStored(t *testing.T, b *bed) {
	b.send(0, 500)
	r := b.readFrom(uncommitted{b.New(t)})
	b.receive(r, b.options.Prefetch)
	r.Close()
	if len(b.stored) != b.options.Prefetch {
		t.Errorf("%d messages arrived without an acknowledgement", len(b.stored))
	}
	b.awaitLength(500)

	r = b.read()
	b.receive(r, 500)
	b.send(500, 501) // follows all redeliveries
	b.receive(r, 501)
	r.Close()
	b.expectNumbers(501)
	b.awaitLength(0)
	if n := b.repeats.Load(); n != int64(b.options.Prefetch) {
		t.Errorf("%d repeats are counted", n)
	}
}

func TestKeepsRepeatsThatAreNotRedelivered(t *testing.T) {
	onBoth(t, keepsRepeatsThatAreNotRedelivered)
}

func keepsRepeatsThatAreNotRedelivered(t *testing.T, b *bed) {
	for _, c := range []struct{ drop, want string }{{"redelivered", "open closed open open end"}, {"all", "open closed open end"}} {
		b.options.DropRepeats = c.drop
		for state := range strings.FieldsSeq("open closed open open end") {
			must(t, b.server.Send(t.Context(), b.options.Queue, servers.Message{ID: "door-7", Body: []byte(state)}))
		}
		r := b.read()
		p := r.Only()
		r.Until("the last message", func() bool { return slices.Contains(r.Values[p], "end") })
		r.Close()
		if got := strings.Join(r.Values[p], " "); got != c.want {
			t.Errorf("drop_repeats: %s stores %q", c.drop, got)
		}
	}
	if n := b.repeats.Load(); n != 1 {
		t.Errorf("%d repeats are counted", n)
	}
}

func TestOversizedMessage(t *testing.T) {
	onBoth(t, func(t *testing.T, b *bed) {
		b.options.MaxMessage = 1 << 20
		large := bytes.Repeat([]byte("0123456789"), 300_000) // also larger than the buffer
		b.send(0, 3)
		must(t, b.server.Send(t.Context(), b.options.Queue, servers.Message{ID: "large", Body: large}, servers.Message{Body: []byte("last")}))
		r := b.read()
		awaitHeld(r, `message "large" has 3000`)
		b.receive(r, 3)
		r.Close()
		b.expectNumbers(3)
		b.awaitLength(2)

		b.options.MaxMessage = 4 << 20
		b.receive(b.read(), 5)
		if !bytes.Equal(b.stored[3].Value, large) || string(b.stored[4].Value) != "last" {
			t.Errorf("stored %d and %d bytes", len(b.stored[3].Value), len(b.stored[4].Value))
		}
	})
}

func TestReconnects_Long(t *testing.T) {
	onBoth(t, func(t *testing.T, b *bed) {
		proxy, err := servers.NewTCPFaults(b.server.Info().Address)
		must(t, err)
		defer proxy.Close()
		b.options.URL = config.Secret("amqp://" + proxy.Addr())
		b.send(0, 3000)
		r := b.read()
		for _, n := range []int{500, 1500} {
			b.receive(r, n)
			must(t, proxy.Set(servers.TCPRefuse))
			awaitHeld(r, "unreachable")
			must(t, proxy.Set(servers.TCPPass))
		}
		b.receive(r, 3000)
		must(t, proxy.Set(servers.TCPHang))
		awaitHeld(r, "the connection was lost")
		must(t, proxy.Set(servers.TCPPass))
		b.send(3000, 3001)
		b.receive(r, 3001)
		r.Until("the hold to end", func() bool { return len(r.Held) == 0 })
		b.expectNumbers(3001)
	})
}

// The pause outlasts the idle timeout. The test is not parallel, because it measures the heap.
func TestPauseBoundsMemory_Long(t *testing.T) {
	const messages, size = 100, 1 << 20
	beds := []*bed{newBed(t, rabbitMQ(t)), newBed(t, artemis(t))}
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	before := heap()
	var readers []*sourcetest.Reader
	for _, b := range beds {
		for i := range messages {
			must(t, b.server.Send(t.Context(), b.options.Queue, servers.Message{ID: fmt.Sprint(i), Body: bytes.Repeat([]byte{byte(i)}, size)}))
		}
		r := b.read()
		r.Source.Pause()
		readers = append(readers, r)
	}
	readers[0].For(40 * time.Second)
	// Each source holds 16 MiB of read-ahead, and 1 MiB of its buffer.
	if grown := heap() - before; grown > messages*size*3/4 {
		t.Errorf("the heap has grown by %d bytes", grown)
	} else {
		t.Logf("the heap has grown by %d bytes", grown)
	}
	for i, b := range beds {
		readers[i].Source.Resume()
		b.receive(readers[i], messages)
		seen := map[byte]bool{}
		for _, r := range b.stored {
			seen[r.Value[0]] = true
			if bytes.Count(r.Value, r.Value[:1]) != size {
				t.Fatalf("message %d has changed", r.Value[0])
			}
		}
		if len(seen) != messages {
			t.Errorf("%d different messages are stored", len(seen))
		}
	}
}

func TestLogins(t *testing.T) {
	onBoth(t, func(t *testing.T, b *bed) {
		info := b.server.Info()
		secure := config.Secret("amqps://" + info.TLSAddress)
		b.send(0, 1)
		for want, edit := range map[string]func(*rabbitmq.Config){
			"refused the login":      func(c *rabbitmq.Config) { c.URL = config.Secret("amqp://reader:wrong-horse@" + info.Address) },
			"user":                   func(c *rabbitmq.Config) { c.User, c.Password = "writer", servers.BrokerPassword },
			" the queue, or correct": func(c *rabbitmq.Config) { c.Queue = "missing" },
			"tls.ca_file":            func(c *rabbitmq.Config) { c.URL = secure },
		} {
			c := b.options
			edit(&c)
			err := b.config(c).Probe(t.Context())
			if t.Log(err); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(err.Error(), "horse") {
				t.Errorf("want an error with %q", want)
			}
		}
		b.options.URL, b.options.User, b.options.Password, b.options.TLS.CAFile = secure, "reader", servers.BrokerPassword, info.Certificates.CA
		must(t, b.config(b.options).Probe(t.Context()))
		b.receive(b.read(), 1)
		b.expectNumbers(1)
	})
}

func TestPlainURLForTLSPort_Long(t *testing.T) {
	onBoth(t, func(t *testing.T, b *bed) {
		b.options.URL = config.Secret("amqp://" + b.server.Info().TLSAddress)
		if err := b.config(b.options).Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "amqps://") && !strings.Contains(fmt.Sprint(err), "did not respond") {
			t.Error(err)
		}
	})
}

// expect compares the stored records with what show prints.
func (b *bed) expect(want ...string) {
	b.t.Helper()
	b.receive(b.read(), len(want))
	for i, r := range b.stored {
		if got := strings.ReplaceAll(show(r), b.options.Queue, "QUEUE"); got != want[i] {
			b.t.Errorf("record %d is\n%s\nwant\n%s", i, got, want[i])
		}
	}
}
