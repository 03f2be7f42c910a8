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

	"google.golang.org/grpc/test/bufconn"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// Serve runs a handler in memory until the test ends. The result connects to it, whatever the address.
func Serve(t *testing.T, handler http.Handler) func(ctx context.Context, network, address string) (net.Conn, error) {
	listener, server := bufconn.Listen(64<<10), &http.Server{Handler: handler}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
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
