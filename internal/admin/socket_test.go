package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSocketIsPrivate(t *testing.T) {
	o := options(t)
	start(t, o)
	info, err := os.Lstat(filepath.Join(o.DataDir, socketName))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v", info.Mode(), err)
	}
}

// TestProfilesAreOnTheSocketOnly because they cost processor time, and HTTP may be open to all.
func TestProfilesAreOnTheSocketOnly(t *testing.T) {
	o := options(t)
	s, _ := start(t, o)
	code, body, err := dial(t, o).Get(t.Context(), "/debug/pprof/goroutine?debug=1")
	if err != nil || code != http.StatusOK || !strings.Contains(string(body), "admin.(*Server).Run") {
		t.Errorf("the socket answers %d, %.200s, %v", code, body, err)
	}
	resp, err := http.Get("http://" + s.Address() + "/debug/pprof/goroutine?debug=1")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNotFound {
		t.Errorf("HTTP answers %d", resp.StatusCode)
	}
}

func TestStaleSocket(t *testing.T) {
	o := options(t)
	path := filepath.Join(o.DataDir, socketName)
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false) // like a killed process
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Dial(t.Context(), o.DataDir); err == nil || !errors.Is(err, ErrNoNode) {
		t.Errorf("got %v", err)
	}
	start(t, o)
	dial(t, o)
}

func TestWhatIsNoSocketStays(t *testing.T) {
	o := options(t)
	path := filepath.Join(o.DataDir, socketName)
	if err := os.WriteFile(path, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Listen(o); err == nil || !strings.Contains(err.Error(), "is not a socket") {
		t.Errorf("got %v", err)
	}
	if data, err := os.ReadFile(path); err != nil || string(data) != "mine" {
		t.Errorf("the file is gone: %v", err)
	}
}

func TestASocketWorksInADirectoryWithALongPath(t *testing.T) {
	dir := filepath.Join(t.TempDir(), strings.Repeat("x", 120))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := listenSocket(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Dial(t.Context(), dir); err != nil {
		t.Error(err)
	}
	if _, err := listenSocket(dir); err == nil || !strings.Contains(err.Error(), "another process") {
		t.Errorf("a second listener: got %v", err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if _, err := Dial(t.Context(), dir); !errors.Is(err, ErrNoNode) || strings.Contains(err.Error(), "cleanly") {
		t.Errorf("after Close: got %v", err)
	}
}

func TestNoNode(t *testing.T) {
	if _, err := Dial(t.Context(), shortDir(t)); !errors.Is(err, ErrNoNode) {
		t.Errorf("got %v", err)
	}
}

func dial(t *testing.T, o Options) *Client {
	t.Helper()
	c, err := Dial(t.Context(), o.DataDir)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCommands(t *testing.T) {
	o := options(t)
	o.Commands = []Command{
		{Name: "count", Handle: func(_ context.Context, args json.RawMessage, progress func(any)) (any, error) {
			var n int
			if err := json.Unmarshal(args, &n); err != nil {
				return nil, &Error{ExitUsage, "a number is wanted"}
			}
			for i := range n {
				progress(i)
			}
			return map[string]int{"counted": n}, nil
		}},
		{Name: "nothing", Handle: func(context.Context, json.RawMessage, func(any)) (any, error) { return nil, nil }},
		{Name: "fail", Handle: func(context.Context, json.RawMessage, func(any)) (any, error) { return nil, errors.New("no luck") }},
		{Name: "refuse", Handle: func(context.Context, json.RawMessage, func(any)) (any, error) {
			return nil, fmt.Errorf("leaving: %w", &Error{ExitRefused, "unsafe"})
		}},
		{Name: "panic", Handle: func(context.Context, json.RawMessage, func(any)) (any, error) { panic("oh") }},
		{Name: "unfit", Handle: func(_ context.Context, _ json.RawMessage, progress func(any)) (any, error) {
			progress(func() {})
			return func() {}, nil
		}},
	}
	start(t, o)
	c := dial(t, o)
	f := func(name string, args any, want string, steps int, exit int) {
		t.Helper()
		n := 0
		got, err := c.Call(context.Background(), name, args, func(json.RawMessage) { n++ })
		var e *Error
		switch {
		case n != steps:
			t.Errorf("%s: %d steps, want %d", name, n, steps)
		case exit == 0 && (err != nil || string(got) != want):
			t.Errorf("%s: got %s, %v, want %s", name, got, err, want)
		case exit != 0 && (!errors.As(err, &e) || e.Exit != exit || !strings.Contains(e.Text, want)):
			t.Errorf("%s: got %v, want %s and exit %d", name, err, want, exit)
		}
	}
	f("count", 3, `{"counted":3}`, 3, 0)
	f("count", 0, `{"counted":0}`, 0, 0)
	f("count", "x", "a number is wanted", 0, ExitUsage)
	f("count", strings.Repeat("x", mostArgs), "too large", 0, ExitUsage)
	f("nothing", nil, "null", 0, 0)
	f("fail", nil, "no luck", 0, ExitFailed)
	f("refuse", nil, "leaving: unsafe", 0, ExitRefused)
	f("panic", nil, "internal error: oh", 0, ExitFailed)
	f("unfit", nil, "unsupported type", 1, ExitFailed)
	f("none", nil, "does not support the command none", 0, ExitUsage)
}

func TestSocketShowsTheSame(t *testing.T) {
	o := options(t)
	s, _ := start(t, o)
	code, body, err := dial(t, o).Get(context.Background(), "/status")
	if err != nil || code != 200 {
		t.Fatalf("got %d, %v", code, err)
	}
	resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + s.Address() + "/status")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if web, err := io.ReadAll(resp.Body); err != nil || !bytes.Equal(web, body) {
		t.Errorf("got %s and %s, %v", web, body, err)
	}
}

// waiting returns a command that signals its start and waits for its context.
func waiting(then func()) (Command, chan struct{}) {
	begun := make(chan struct{})
	return Command{Name: "wait", Handle: func(ctx context.Context, _ json.RawMessage, _ func(any)) (any, error) {
		close(begun)
		<-ctx.Done()
		then()
		return nil, ctx.Err()
	}}, begun
}

// TestCallerGone checks that a command is cancelled if its caller disconnects.
func TestCallerGone(t *testing.T) {
	o := options(t)
	ended := make(chan struct{})
	wait, begun := waiting(func() { close(ended) })
	o.Commands = []Command{wait}
	start(t, o)
	ctx, cancel := context.WithCancel(context.Background())
	go func() { <-begun; cancel() }()
	if _, err := dial(t, o).Call(ctx, "wait", nil, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	<-ended
}

// TestShutdownWaitsForACommand checks that a command may end within the grace period, and that its
// caller gets the answer.
func TestShutdownWaitsForACommand(t *testing.T) {
	o := options(t)
	begun, finish := make(chan struct{}), make(chan struct{})
	o.Commands = []Command{{Name: "leave", Handle: func(context.Context, json.RawMessage, func(any)) (any, error) {
		close(begun)
		<-finish
		return "left", nil
	}}}
	s, stop := start(t, o)
	answered := make(chan string, 1)
	c := dial(t, o)
	go func() {
		got, err := c.Call(context.Background(), "leave", nil, nil)
		answered <- fmt.Sprint(string(got), err)
	}()
	<-begun
	stopped := make(chan error, 1)
	go func() { stopped <- stop() }()
	for { // until the server has stopped listening
		conn, err := net.Dial("tcp", s.Address())
		if err != nil {
			break
		}
		_ = conn.Close()
	}
	close(finish)
	if got := <-answered; got != `"left"<nil>` {
		t.Errorf("got %s", got)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
}

// TestShutdownCancelsACommand checks that a command is cancelled after the grace period.
func TestShutdownCancelsACommand(t *testing.T) {
	o := options(t)
	o.Grace = time.Millisecond
	ended := make(chan struct{})
	wait, begun := waiting(func() { close(ended) })
	o.Commands = []Command{wait}
	_, stop := start(t, o)
	c := dial(t, o)
	answered := make(chan error, 1)
	go func() {
		_, err := c.Call(context.Background(), "wait", nil, nil)
		answered <- err
	}()
	<-begun
	if err := stop(); err != nil {
		t.Error(err)
	}
	<-ended
	if err := <-answered; err == nil {
		t.Error("the caller is told that it worked")
	}
}

func TestRead(t *testing.T) {
	f := func(text, want, fault string) {
		t.Helper()
		got, err := read(strings.NewReader(text), nil)
		if string(got) != want || (err == nil) != (fault == "") || err != nil && !strings.Contains(err.Error(), fault) {
			t.Errorf("%s: got %s, %v", text, got, err)
		}
	}
	f(`{"progress":1} {"result":2}`, "2", "")
	f(`{"result":null}`, "null", "")
	f(`{"progress":1}`, "", "exited before responding")
	f(`{"error":"x","exit":5}`, "", "x")
	f(`404 page not found`, "", "exited before responding")
}
