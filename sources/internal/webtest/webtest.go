// Package webtest supports the tests of the rest and websocket sources. It works in a synctest bubble.
package webtest

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// Serve runs a handler in memory until the test ends. The result connects to it, whatever the address.
func Serve(t *testing.T, handler http.Handler) func(ctx context.Context, network, address string) (net.Conn, error) {
	l, server := &listener{conns: make(chan net.Conn), closed: make(chan struct{})}, &http.Server{Handler: handler}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return l.dial
}

type listener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l *listener) Addr() net.Addr { return &net.TCPAddr{} }
func (l *listener) Close() error   { close(l.closed); return nil }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// dial joins two pipes, so that a write can complete before the other side reads, as with TCP.
func (l *listener) dial(context.Context, string, string) (net.Conn, error) {
	client, near := net.Pipe()
	server, far := net.Pipe()
	select {
	case l.conns <- server:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	go forward(far, near)
	go forward(near, far)
	return client, nil
}

// forward copies with a buffer of 64 writes.
func forward(to, from net.Conn) {
	chunks := make(chan []byte, 64)
	go func() {
		defer to.Close()
		for chunk := range chunks {
			_, _ = to.Write(chunk)
		}
	}()
	defer close(chunks)
	for buffer := make([]byte, 32<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- slices.Clone(buffer[:n])
	}
}

// Log collects log lines. It is safe for concurrent use.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Logger returns a logger that writes to l.
func (l *Log) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Run reads a source with one partition until the test ends.
type Run struct {
	*sourcetest.Reader
	Partition sources.Partition
}

// Start opens a source.
func Start(t *testing.T, s sources.Source, gate *sourcetest.Gate) Run {
	r := sourcetest.Read(t, s, gate)
	t.Cleanup(r.Close)
	return Run{r, r.Only()}
}

// Expect waits for as many records as there are values, and compares them.
func (r Run) Expect(values ...string) {
	r.T.Helper()
	r.Until("the records", func() bool { return r.Total() >= len(values) })
	if got := r.Values[r.Partition]; !slices.Equal(got, values) {
		r.T.Fatalf("got %d records, want %d:\n%.2000v\n%.2000v", len(got), len(values), strings.Join(got, " "), strings.Join(values, " "))
	}
}

// ExpectHeld waits until the partition is held for a reason that contains the text, and returns that reason.
func (r Run) ExpectHeld(text string) string {
	r.T.Helper()
	r.Until("an error with "+text, func() bool { return strings.Contains(r.Held[r.Partition], text) })
	return r.Held[r.Partition]
}

// Cursor returns the stored cursor.
func (r Run) Cursor() string {
	start, _ := r.Gate.Answer(r.T.Context(), r.Partition, nil)
	return start.Cursor
}

// Problems returns what Check reports, as lines of "key: problem".
func Problems(c sources.Config) string {
	var lines []string
	c.Check(func(key, found, problem string) { lines = append(lines, key+": "+problem+" "+found) })
	return strings.Join(lines, "\n")
}
