package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// memoryQueue is a Consumer that marks every message as redelivered, and a sourcetest.Log.
type memoryQueue struct {
	messages                    chan sources.Record
	connections, acked, backlog atomic.Int64
}

func newMemoryQueue() *memoryQueue { return &memoryQueue{messages: make(chan sources.Record, 1000)} }

func (q *memoryQueue) Receive(ctx context.Context) (Message, error) {
	select {
	case r := <-q.messages:
		return Message{Record: r, Delivery: Redelivered}, nil
	case <-ctx.Done():
		return Message{}, ctx.Err()
	}
}

func (q *memoryQueue) Acknowledge(n int) error { q.acked.Add(int64(n)); return nil }
func (q *memoryQueue) Backlog() int64          { return q.backlog.Load() }
func (q *memoryQueue) Widen()                  {}
func (q *memoryQueue) Close()                  {}

func (q *memoryQueue) Append(_ *testing.T, records ...sources.Record) {
	for _, r := range records {
		q.messages <- r
	}
}

func (q *memoryQueue) New(*testing.T) sources.Source {
	opt := Options{Kind: "memory", Queue: ".eu/orders", Prefetch: 20, Buffer: 1 << 20, MaxMessage: 100, Window: 100,
		dial: func(context.Context) (net.Conn, error) { conn, _ := net.Pipe(); return conn, nil }}
	return New(opt, func(context.Context, net.Conn, Options, string) (Consumer, error) {
		q.connections.Add(1)
		return q, nil
	}, sources.Deps{})
}

func message(id, body string) sources.Record {
	var h Headers
	h.Add(HeaderID, id)
	return sources.Record{Value: []byte(body), Headers: h}
}

func TestConformance(t *testing.T) {
	for _, c := range sourcetest.NumberedCases(false) {
		t.Run(c.Name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { c.Run(t, newMemoryQueue()) }) })
	}
}

func TestRepeatIsAcknowledgedAfterItsFirstCopyIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newMemoryQueue()
		r := sourcetest.Read(t, q.New(t), sourcetest.NewGate())
		defer r.Close()
		p := r.Only()
		r.Source.Pause()
		for range 2 {
			q.Append(t, message("a", "1"))
			r.For(time.Minute)
		}
		if n := q.acked.Load(); n != 0 {
			t.Fatalf("%d messages are acknowledged, and none is stored", n)
		}
		r.Source.Resume()
		r.For(time.Minute)
		if q.acked.Load() != 2 || !slices.Equal(r.Values[p], []string{"1"}) || p.Topic != "_eu_orders" {
			t.Errorf("acknowledged %d, stored %v in %s", q.acked.Load(), r.Values[p], p)
		}
	})
}

func TestOversizedMessageIsNotRequestedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newMemoryQueue()
		q.Append(t, message("a", "1"), message("b", strings.Repeat("x", 101)), message("c", "3"))
		r := sourcetest.Read(t, q.New(t), sourcetest.NewGate())
		defer r.Close()
		p := r.Only()
		r.For(time.Hour)
		if q.acked.Load() != 1 || r.Total() != 1 || q.connections.Load() != 1 || !strings.Contains(r.Held[p], "raise max_message") {
			t.Errorf("acknowledged %d, stored %d, connected %d times, held: %s", q.acked.Load(), r.Total(), q.connections.Load(), r.Held[p])
		}
	})
}

func TestBacklogIsReportedWhileNoMessageArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newMemoryQueue()
		r := sourcetest.Read(t, q.New(t), sourcetest.NewGate())
		defer r.Close()
		p := r.Only()
		for _, backlog := range []int64{0, 400, 0} {
			q.backlog.Store(backlog)
			if r.For(time.Minute); r.Ends[p] != backlog {
				t.Errorf("the end is %d with a backlog of %d", r.Ends[p], backlog)
			}
		}
	})
}

func TestSilentBrokerTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := Options{dial: func(context.Context) (net.Conn, error) { conn, _ := net.Pipe(); return conn, nil }}
		for _, limit := range []time.Duration{time.Second, time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			start := time.Now()
			err := Probe(ctx, opt, func(_ context.Context, conn net.Conn, _ Options, _ string) (Consumer, error) {
				_, err := conn.Read(make([]byte, 1))
				return nil, err
			})
			if cancel(); !strings.Contains(fmt.Sprint(err), "check that url has its AMQP port") || time.Since(start) != min(limit, connectTimeout) {
				t.Errorf("after %v: %v", time.Since(start), err)
			}
		}
	})
}

func newWindow(t *testing.T, most int64, stored ...sources.Record) *window {
	w, err := loadWindow(t.Context(), most, 2, driver.Start{Cursor: fmt.Sprint(len(stored)), Recent: func(_ context.Context, n int64, f func(*sources.Record)) error {
		for _, r := range stored[len(stored)-int(n):] {
			r.Timestamp, r.TimestampType = 5, record.TimestampLogAppend // as the driver stores it
			f(&r)
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func TestWindowComparesIDAndContents(t *testing.T) {
	with := func(name string) sources.Record {
		r := message("a", "1")
		r.Headers = append(Headers{{Key: name, Value: []byte("1")}}, r.Headers...)
		return r
	}
	later := message("a", "1")
	later.Timestamp = 5
	w := newWindow(t, 100, message("a", "1"), message("", "2"))
	for i, c := range []struct {
		sources.Record
		fresh bool
	}{
		{message("a", "1"), false}, {with("x-delivery-count"), false}, {with(AnnotationPrefix + "x-opt-locked-until"), false},
		{message("b", "1"), true}, {message("b", "1"), false}, {message("a", "2"), true}, {message("a", "1"), true}, {with("region"), true}, {later, true}, {message("", "2"), true},
	} {
		if w.admit(&c.Record, Redelivered) != c.fresh {
			t.Errorf("case %d: want new = %v", i, c.fresh)
		}
	}
}

func TestWindowKeepsRepeatsThatAreNotRedelivered(t *testing.T) {
	r := message("a", "1")
	w := newWindow(t, 2, r)
	for range 3 { // the earlier copies expire
		if !w.admit(&r, First) || w.admit(&r, Redelivered) {
			t.Fatal("only the redelivery must be dropped")
		}
	}
}

func TestUnmarkedDeliveryRepeatsOnlyAnEarlierConnection(t *testing.T) {
	r := message("a", "1")
	w := newWindow(t, 100, r)
	if w.admit(&r, Unmarked) || !w.admit(&r, Unmarked) || !w.admit(&r, Unmarked) {
		t.Error("only the first copy must be dropped")
	}
}

func TestWindowExpires(t *testing.T) {
	w := newWindow(t, 4, message("too old", ""), message("inherited", ""), message("", ""), message("", ""), message("", ""))
	admit := func(id, body string) bool { r := message(id, body); return w.admit(&r, Redelivered) }
	for i := range 10 {
		admit(fmt.Sprint(i), "")
	}
	if w.cursor() != "4" || admit("inherited", "") || admit("6", "") || !admit("5", "") || !admit("too old", "") {
		t.Errorf("the window has the wrong records; its cursor is %s", w.cursor())
	}
	for range 4 {
		admit("", "")
	}
	if w.cursor() != "0" {
		t.Errorf("the cursor is %s without recent ids", w.cursor())
	}
	for _, id := range []string{"x", "y", "z"} {
		admit(id, "")
		w.end.bytes += windowBytes
	}
	if w.cursor() != "2" {
		t.Errorf("the cursor is %s after large messages", w.cursor())
	}
}

func TestValveBoundsBufferedBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		v := newValve(client, 1000)
		var sent atomic.Int64
		go func() {
			for {
				if _, err := server.Write(make([]byte, 100)); err != nil {
					return
				}
				sent.Add(100)
			}
		}()
		ended := make(chan error)
		go func() { _, err := io.Copy(io.Discard, v); ended <- err }()
		expect := func(after time.Duration, want int64) {
			t.Helper()
			time.Sleep(after)
			if synctest.Wait(); sent.Load() != want {
				t.Errorf("%d bytes were read, want %d", sent.Load(), want)
			}
		}
		v.SetReadDeadline(time.Now().Add(IdleTimeout))
		expect(2*IdleTimeout, 1000)
		v.wait()
		v.took(300)
		expect(0, 1300)
		v.wait() // for a message that exceeds the limit
		expect(starvedAfter*5/2, 2300)
		v.Close()
		if err := <-ended; !errors.Is(err, net.ErrClosed) {
			t.Error(err)
		}
	})
}

func TestText(t *testing.T) {
	for want, value := range map[string]any{
		"0.1": float32(0.1), "NaN": math.NaN(), "18446744073709551615": uint64(math.MaxUint64), "\xff": "\xff", "[]": []any(nil),
		`["+Inf","/w==","\"",1.50]`: []any{math.Inf(1), "\xff", `"`, json.Number("1.50")},
		`{"1":[2,3],"a":null}`:      map[any]any{"a": nil, int64(1): []int32{2, 3}},
	} {
		if got := Text(value); string(got) != want {
			t.Errorf("%#v became %s, want %s", value, got, want)
		}
	}
}

func TestParseEndpoint(t *testing.T) {
	for url, want := range map[string]string{
		"amqp://Host":                   "host:5672   ",
		"amqps://u:se%2Fcret@[::1]/%2F": "[::1]:5671 / u se/cret",
		"amqp://h:1/shop":               "h:1 shop  ",
		"h:5672":                        "must start with",
		"amqp://u:12/secret@h":          "percent-encode",
		"amqp://u:secret#@h":            "percent-encode",
		"amqp://u:secret%@h":            "percent-encode",
		"amqp://a,b":                    "one host",
		"amqp://h:0":                    "port",
		"amqp://:secret@h":              "needs a user",
	} {
		var problems string
		e := ParseEndpoint(url, "", "", TLSConfig{}, func(_, found, problem string) { problems += found + problem })
		if got := strings.Join([]string{e.Address, e.Path, e.User, e.Password}, " "); problems == "" && got != want {
			t.Errorf("%s gives %q, want %q", url, got, want)
		} else if problems != "" && (!strings.Contains(problems, want) || strings.Contains(problems, "secret")) {
			t.Errorf("%s gives the problem %q, want %q", url, problems, want)
		}
	}
}

func FuzzText(f *testing.F) {
	f.Add("a\"", []byte("\xff"), 1.5)
	f.Fuzz(func(t *testing.T, text string, binary []byte, number float64) {
		if got := Text(map[string]any{text: []any{text, binary, number}}); !json.Valid(got) {
			t.Errorf("invalid JSON: %s", got)
		}
	})
}
