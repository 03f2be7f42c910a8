package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// Command is an operation that the running node offers on its socket. Handle gets the arguments as
// JSON. It may call progress any number of times, also concurrently. It must return when ctx ends,
// because the caller has disconnected or the node stops.
type Command struct {
	Name   string
	Handle func(ctx context.Context, args json.RawMessage, progress func(any)) (any, error)
	Reads  bool // it changes nothing, and may be repeated every second: the log has it at debug only
}

// Error is the error of a command, with the exit code for the caller's program.
type Error struct {
	Exit int
	Text string
}

func (e *Error) Error() string { return e.Text }

// Exit codes of commands.
const (
	ExitFailed  = 1 // the command failed
	ExitUsage   = 2 // unknown command or wrong arguments
	ExitRefused = 5 // refused as unsafe
)

// line is one line of an answer. An answer has any number of progress lines, then a result or an
// error.
type line struct {
	Progress json.RawMessage `json:"progress,omitempty"`
	Result   json.RawMessage `json:"result,omitempty"`
	Error    string          `json:"error,omitempty"`
	Exit     int             `json:"exit,omitempty"`
}

// mostArgs is the maximum size of a command's arguments in bytes.
const mostArgs = 1 << 20

// socketHandler serves the views, the profiles and the commands. The address for HTTP has no
// profiles: whoever reaches it could slow the node down.
func (s *Server) socketHandler() http.Handler {
	mux := s.views()
	mux.HandleFunc("GET /debug/pprof/", pprof.Index)
	mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	for _, c := range s.options.Commands {
		mux.HandleFunc("POST /command/"+c.Name, func(w http.ResponseWriter, r *http.Request) { s.command(c, w, r) })
	}
	mux.HandleFunc("POST /command/", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		newStream(w, func() {}).end(nil, &Error{ExitUsage, "this node does not support the command " + r.URL.Path[len("/command/"):]})
	})
	return s.counted(mux)
}

func (s *Server) command(c Command, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	out := newStream(w, cancel)
	args, err := io.ReadAll(http.MaxBytesReader(w, r.Body, mostArgs))
	if err != nil {
		out.end(nil, &Error{ExitUsage, "reading the arguments: " + err.Error()})
		return
	}
	level := slog.LevelInfo
	if c.Reads {
		level = slog.LevelDebug
	}
	s.options.Log.Log(ctx, level, "command received", "name", c.Name)
	result, err := run(ctx, c, args, out.progress)
	if err != nil {
		s.options.Log.Warn("command failed", "name", c.Name, "error", err)
	}
	out.end(result, err)
}

// run calls the command. It returns a panic as an error, so that the caller gets an answer.
func run(ctx context.Context, c Command, args json.RawMessage, progress func(any)) (result any, err error) {
	defer func() {
		if fault := recover(); fault != nil {
			err = fmt.Errorf("internal error: %v", fault)
		}
	}()
	return c.Handle(ctx, args, progress)
}

// stream writes the lines of an answer as they come.
type stream struct {
	mu     sync.Mutex
	w      http.ResponseWriter
	cancel func() // cancels the command if the caller has disconnected
	ended  bool
}

func newStream(w http.ResponseWriter, cancel func()) *stream {
	w.Header().Set("Content-Type", "application/x-ndjson")
	return &stream{w: w, cancel: cancel}
}

func (s *stream) progress(v any) {
	if body, err := json.Marshal(v); err == nil {
		s.write(line{Progress: body}, false)
	} else {
		s.write(line{Progress: json.RawMessage(`"progress unavailable"`)}, false)
	}
}

func (s *stream) end(result any, err error) {
	body, fault := json.Marshal(result)
	if err == nil {
		err = fault
	}
	if err == nil {
		s.write(line{Result: body}, true)
		return
	}
	exit := ExitFailed
	if e := (*Error)(nil); errors.As(err, &e) {
		exit = e.Exit
	}
	s.write(line{Error: err.Error(), Exit: exit}, true)
}

// write sends one line. After the last one it does nothing, so that no late progress follows a
// result.
func (s *stream) write(l line, last bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	s.ended = last
	if json.NewEncoder(s.w).Encode(l) != nil || http.NewResponseController(s.w).Flush() != nil {
		s.cancel()
	}
}

// Client sends requests to the node of a data directory over its socket. It is safe for concurrent
// use.
type Client struct {
	http   http.Client
	remote *url.URL // nil for the socket
}

// Dial connects to the node of a data directory, or returns why it cannot. It tries even if ctx has ended, because
// an interrupted command may still have to find out whether a node is running.
func Dial(ctx context.Context, dataDir string) (*Client, error) {
	path := filepath.Join(dataDir, socketName)
	conn, err := dialSocket(context.WithoutCancel(ctx), path, 5*time.Second)
	if err != nil {
		return nil, explain(err, dataDir)
	}
	if err := conn.Close(); err != nil {
		return nil, fmt.Errorf("checking the socket: %w", err)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialSocket(ctx, path, 0)
	}
	return &Client{http: http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}, nil
}

// ErrNoNode is wrapped by Dial's error if no node listens.
var ErrNoNode = errors.New("no node is running")

func explain(err error, dataDir string) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w on %s", ErrNoNode, dataDir)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w on %s; the last one did not shut down cleanly", ErrNoNode, dataDir)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the node's socket in %s is accessible only to the user that runs the node: %w", dataDir, err)
	}
	return fmt.Errorf("connecting to the node: %w", err)
}

// Get returns a view, such as /status, with its HTTP status code.
func (c *Client) Get(ctx context.Context, path string) (code int, body []byte, err error) {
	if c.remote != nil {
		return c.getRemote(ctx, path)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node"+path, nil)
	if err != nil {
		return 0, nil, fmt.Errorf("requesting %s: %w", path, err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, nil, fmt.Errorf("requesting %s: %w", path, err)
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); err != nil {
		return 0, nil, fmt.Errorf("reading %s: %w", path, err)
	}
	return resp.StatusCode, body, nil
}

// Call runs a command. onProgress may be nil; otherwise it gets each progress value. If the command
// fails, the error is an *Error.
func (c *Client) Call(ctx context.Context, name string, args any, onProgress func(json.RawMessage)) (json.RawMessage, error) {
	body, err := json.Marshal(args)
	if err != nil {
		return nil, fmt.Errorf("arguments of %s: %w", name, err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://node/command/"+name, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("requesting %s: %w", name, err)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, fmt.Errorf("requesting %s: %w", name, err)
	}
	defer resp.Body.Close()
	return read(resp.Body, onProgress)
}

func read(r io.Reader, onProgress func(json.RawMessage)) (json.RawMessage, error) {
	lines := json.NewDecoder(r)
	for {
		var l line
		switch err := lines.Decode(&l); {
		case err != nil:
			return nil, fmt.Errorf("the node exited before responding: %w", err)
		case l.Error != "":
			return nil, &Error{l.Exit, l.Error}
		case l.Result != nil:
			return l.Result, nil
		case onProgress != nil:
			onProgress(l.Progress)
		}
	}
}

// socketName is the socket's name in the data directory.
const socketName = "twgd.sock"

// listenSocket creates the socket, and replaces one that a dead process has left. The caller holds
// the lock of the data directory, so no other process does this at the same time.
func listenSocket(dataDir string) (net.Listener, error) {
	path := filepath.Join(dataDir, socketName)
	if err := removeStale(path); err != nil {
		return nil, err
	}
	l, err := bindSocket(path)
	if err != nil {
		return nil, fmt.Errorf("creating the socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil { // for systems on which ownerOnly has no effect
		return nil, errors.Join(fmt.Errorf("setting socket permissions: %w", err), l.Close())
	}
	return l, nil
}

// ownerOnly sets the mode before the file exists. On Linux the file gets the mode of the
// descriptor, so other users can never connect. Other systems refuse it, and the mode is set right
// after.
func ownerOnly(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) { _ = syscall.Fchmod(int(fd), 0o600) })
}

// removeStale removes a socket if no process listens on it. It does not touch other files.
func removeStale(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("looking for a socket: %w", err)
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s exists and is not a socket: move or delete it", path)
	}
	conn, err := dialSocket(context.Background(), path, time.Second)
	if err == nil {
		return errors.Join(fmt.Errorf("another process is listening on %s", path), conn.Close())
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("checking whether the socket is in use: %w", err)
	}
	if err := os.Remove(path); err != nil {
		return fmt.Errorf("removing a stale socket: %w", err)
	}
	return nil
}
