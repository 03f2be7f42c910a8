package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// returningQueue delivers like a RabbitMQ quorum queue: returned messages precede new ones, in the order
// of their return. The message "poison" ends the connection before any prefetched message arrives.
type returningQueue struct {
	mu            sync.Mutex
	returned, new []string
	held          []string // delivered, but not acknowledged
	next          int      // index in held
	prefetch      int
	full          int // the prefetch after Widen
	rate          float64
	stall         bool // Receive returns only as many messages as left says
	left          int
	log           bytes.Buffer
	lost          bool
	returns       map[string]int
	gate          *sourcetest.Gate // outlives a source
	rawErr        error
	rawReads      int
	down          bool
}

func (q *returningQueue) locked(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
}

func (q *returningQueue) publish(from, to int) {
	q.locked(func() {
		for i := from; i < to; i++ {
			q.new = append(q.new, fmt.Sprint(i))
		}
	})
}

// deliver fills the prefetch. The lock is held.
func (q *returningQueue) deliver() {
	for _, from := range []*[]string{&q.returned, &q.new} {
		n := min(len(*from), q.prefetch-len(q.held))
		q.held, *from = append(q.held, (*from)[:n]...), (*from)[n:]
	}
}

func (q *returningQueue) Receive(ctx context.Context) (m Message, err error) {
	for ok := false; ; {
		q.locked(func() {
			if !q.lost {
				q.deliver()
			}
			switch {
			case q.lost:
				err = errors.New("the connection was lost")
			case slices.Contains(q.held, "poison"):
				err = Suspect(errors.New("internal error"))
			case q.next < len(q.held) && (!q.stall || q.left > 0):
				q.left--
				id := q.held[q.next]
				if m.Record, ok = message(id, id), true; q.returns[id] > 0 {
					m.Delivery, m.Returns = Redelivered, int64(q.returns[id])
				}
				q.next++
			}
		})
		if ok || err != nil {
			return m, err
		}
		select {
		case <-ctx.Done():
			return m, ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

func (q *returningQueue) Acknowledge(n int) error {
	q.locked(func() {
		if !q.lost {
			q.held, q.next = q.held[n:], q.next-n
			q.deliver()
		}
	})
	return nil
}

func (q *returningQueue) Widen() { q.locked(func() { q.prefetch = q.full; q.deliver() }) }

func (q *returningQueue) Backlog() int64 { return 0 }

func (q *returningQueue) Close() {
	q.locked(func() {
		for _, id := range q.held {
			q.returns[id]++
		}
		q.returned, q.held, q.next = append(q.returned, q.held...), nil, 0
	})
}

func (q *returningQueue) read(t *testing.T) *sourcetest.Reader {
	if q.returns == nil {
		q.returns, q.gate = map[string]int{}, sourcetest.NewGate()
	}
	opt := Options{Kind: "memory", Queue: "q", Prefetch: 50, Buffer: 1 << 20, MaxMessage: 100, Window: 100, Rate: q.rate,
		dial: func(context.Context) (conn net.Conn, err error) {
			conn, _ = net.Pipe()
			q.locked(func() {
				if q.down {
					err = errors.New("unreachable")
				}
			})
			return conn, err
		}}
	source := New(opt, func(_ context.Context, _ net.Conn, opt Options, _ string) (Consumer, error) {
		q.locked(func() { q.prefetch, q.full, q.lost = 1, opt.Prefetch, false; q.deliver() })
		return q, nil
	}, sources.Deps{Log: slog.New(slog.NewTextHandler(&q.log, nil)), Recent: func(context.Context, sources.Partition, int64, func(*sources.Record)) (err error) {
		q.locked(func() { q.rawReads++; err = q.rawErr })
		return err
	}})
	return sourcetest.Read(t, source, q.gate)
}

// mostReturns ignores the poison.
func (q *returningQueue) mostReturns() (most int) {
	q.locked(func() {
		for id, n := range q.returns {
			if id != "poison" {
				most = max(most, n)
			}
		}
	})
	return most
}

func TestNoMessageIsTakenWhileRawIsUnreadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := new(returningQueue)
		q.publish(0, 1)
		r := q.read(t)
		defer r.Close()
		r.For(time.Minute)
		q.locked(func() { q.rawErr, q.lost = errors.New("outage"), true })
		q.publish(1, 31)
		if r.For(time.Hour); q.mostReturns() != 0 || !strings.Contains(r.Held[r.Only()], "from raw: outage") {
			t.Errorf("messages were returned %d times; held: %v", q.mostReturns(), r.Held)
		}
		q.locked(func() { q.rawErr = nil })
		if r.For(time.Minute); r.Total() != 31 || len(r.Held) > 0 {
			t.Errorf("%d records are stored; held: %v", r.Total(), r.Held)
		}
	})
}

func TestRawIsNotReadAgainWhileTheBrokerIsUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := new(returningQueue)
		q.publish(0, 1)
		r := q.read(t)
		defer r.Close()
		r.For(time.Minute)
		q.locked(func() { q.down, q.lost = true, true })
		r.For(time.Hour)
		q.locked(func() { q.down = false })
		q.publish(1, 2)
		r.For(time.Minute)
		q.locked(func() {
			if q.rawReads != 2 || q.prefetch != 50 {
				t.Errorf("raw was read %d times, and the prefetch is %d", q.rawReads, q.prefetch)
			}
		})
	})
}

func TestMessageThatEndsConnectionsIsIsolated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := new(returningQueue)
		q.publish(0, 1)
		q.new = append(q.new, "poison")
		q.publish(1, 40)
		r := q.read(t)
		defer r.Close()
		r.For(24 * time.Hour)
		if held := r.Held[r.Only()]; r.Total() != 40 || q.mostReturns() > 2 || !strings.Contains(held, "move the message") {
			t.Errorf("%d records are stored after %d returns; held: %s", r.Total(), q.mostReturns(), held)
		}
		q.locked(func() {
			if n := q.returns["poison"]; n > 12 {
				t.Errorf("the message was returned %d times in a day", n)
			}
			q.returned = nil
		})
		q.publish(40, 100)
		for range 72 * 60 {
			if r.For(time.Minute); r.Total() == 100 {
				break
			}
		}
		q.locked(func() {
			if r.Total() != 100 || q.prefetch != 50 {
				t.Errorf("%d records are stored, and the prefetch is %d", r.Total(), q.prefetch)
			}
		})
	})
}

func TestLosingIdleConnectionsDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := new(returningQueue)
		r := q.read(t)
		defer r.Close()
		for range 20 {
			r.For(5 * time.Second)
			q.locked(func() { q.lost = true })
		}
		q.publish(0, 100)
		r.For(10 * time.Second)
		q.locked(func() {
			if r.Total() != 100 || q.prefetch != 50 || len(r.Held) > 0 {
				t.Errorf("%d records are stored, and the prefetch is %d; held: %v", r.Total(), q.prefetch, r.Held)
			}
		})
	})
}

// run starts a new source, which ends after it has stored n messages.
func (q *returningQueue) run(t *testing.T, n int) {
	q.stall, q.left = true, n
	r := q.read(t)
	r.For(3 * time.Second)
	for range n {
		r.For(time.Second)
	}
	if r.Close(); r.Total() != n {
		t.Fatalf("%d records are stored, want %d", r.Total(), n)
	}
}

// Each stop returns one message, which is at worst every second one. Six such rounds drain a prefetch of 50.
func TestRestartsDoNotUseUpDeliveries(t *testing.T) {
	for _, each := range []int{1, 2, 3, 6} {
		synctest.Test(t, func(t *testing.T) {
			q := new(returningQueue)
			q.publish(0, 2000)
			for range 300 {
				q.run(t, each)
			}
			if n := q.mostReturns(); n > wornAfter+6 || !strings.Contains(q.log.String(), "level=WARN msg=\"messages keep returning") {
				t.Errorf("with %d messages per run, one was returned %d times, or the warning is missing", each, n)
			}
		})
	}
}

func TestCrashesBeforeTheFirstWriteCostOneMessageADelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := new(returningQueue)
		q.publish(0, 100)
		for range 30 {
			q.run(t, 0)
		}
		if len(q.returns) != 1 {
			t.Errorf("returned were %v", q.returns)
		}
	})
}

func TestOrdinaryRestartUsesTheFullPrefetchAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := new(returningQueue)
		q.publish(0, 100)
		for i := range wornAfter {
			if q.run(t, 1); q.prefetch != 50 || q.returned[0] != fmt.Sprint(i+1) || strings.Contains(q.log.String(), "WARN") {
				t.Fatalf("run %d has the prefetch %d, returns %v and logs %s", i, q.prefetch, q.returned, &q.log)
			}
		}
		if q.run(t, 1); q.prefetch != 1 {
			t.Errorf("the prefetch is %d for messages with many returns", q.prefetch)
		}
		if q.run(t, 60); q.prefetch != 50 {
			t.Errorf("the prefetch is %d after the returned messages", q.prefetch)
		}
	})
}

func TestRateLimitsThePrefetch(t *testing.T) {
	for rate, want := range map[float64]int{0.01: 1, 2: 10, 1e300: 50} {
		synctest.Test(t, func(t *testing.T) {
			q := &returningQueue{rate: rate}
			q.publish(0, 100)
			if q.run(t, 1); q.prefetch != want {
				t.Errorf("the prefetch is %d at %g per second", q.prefetch, rate)
			}
		})
	}
}
