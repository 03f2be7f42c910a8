// Package admin serves the views and commands of a running node: read-only views over HTTP, and
// commands over a socket in the data directory. It knows nothing of streams; callbacks supply the
// content.
//
// HTTP changes nothing; a password keeps names of topics and tables from others. The socket may change
// things, and is protected by the mode of its file.
package admin

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// Options configure a server. Callbacks are called concurrently and must not block, because /live
// must answer even if everything else is stuck.
type Options struct {
	Address  string          // host:port to listen on; empty: only the socket is served
	TLS      *tls.Config     // nil: plain HTTP
	Password string          // of everything but the answers of /live and /ready; empty: none
	Hosts    []string        // the names that requests may have in Host, besides IP addresses; empty: any
	DataDir  string          // an existing directory; the socket in it is twgd.sock
	Live     func() error    // why the process should be restarted, or nil
	Ready    func() []string // reasons why it is not ready; empty if it is
	Views    map[string]View // what /NAME shows as JSON
	Metrics  http.Handler    // handler of /metrics
	Commands []Command       // commands of the socket
	// Grace is how long running requests may continue after the end of Run's context, and again
	// after they were cancelled.
	Grace time.Duration
	Log   *slog.Logger

	Listening func() []string // reasons why senders should use another node, for /live?listeners

	Socket net.Listener // replaces the socket in DataDir, unless nil
}

// View returns the content of a route, given the parameters of the request.
type View func(context.Context, url.Values) any

// Server listens from the moment it is created.
type Server struct {
	options Options
	web     net.Listener // nil without an address
	socket  net.Listener
	busy    sync.WaitGroup // running handlers
}

// Listen returns a server that already listens. Connections that arrive before Run wait instead of
// being refused. The caller must call Run or Close.
func Listen(o Options) (_ *Server, err error) {
	s := &Server{options: o, socket: o.Socket}
	if o.Address != "" {
		if s.web, err = net.Listen("tcp", o.Address); err != nil {
			return nil, fmt.Errorf("listening for HTTP: %w", err)
		}
	}
	if s.socket != nil {
		return s, nil
	}
	if s.socket, err = listenSocket(o.DataDir); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// URL returns the address of the status page, or "" without HTTP.
func (s *Server) URL() string {
	if s.web == nil {
		return ""
	}
	if s.options.TLS != nil {
		return "https://" + s.Address()
	}
	return "http://" + s.Address()
}

// Address returns the address of HTTP. If the options have port 0, it has the port that the system
// has chosen. It is empty without HTTP.
func (s *Server) Address() string {
	if s.web == nil {
		return ""
	}
	return s.web.Addr().String()
}

// Close closes a server that was not run.
func (s *Server) Close() (err error) {
	for _, l := range []net.Listener{s.web, s.socket} {
		if l != nil {
			err = errors.Join(err, l.Close())
		}
	}
	return err
}

// Run serves until ctx ends. Running requests may continue for the grace period, then they are
// cancelled and their connections closed. Run returns when everything it started has ended, or an
// error that says what has not.
func (s *Server) Run(ctx context.Context) error {
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	web := s.server(requests, s.webHandler())
	web.WriteTimeout, web.TLSConfig = 30*time.Second, s.options.TLS
	socket := s.server(requests, s.socketHandler())
	ended := make(chan error, 2)
	go func() { ended <- serve(socket, s.socket) }()
	running := 1
	if s.web != nil {
		running++
		go func() { ended <- serve(web, s.web) }()
	}

	var err error
	select {
	case <-ctx.Done():
	case err = <-ended:
		running--
	}
	err = errors.Join(err, s.shutdown(cancel, web, socket))
	for ; running > 0; running-- {
		err = errors.Join(err, <-ended)
	}
	return err
}

func (s *Server) server(requests context.Context, h http.Handler) *http.Server {
	return &http.Server{
		Handler:           h,
		BaseContext:       func(net.Listener) context.Context { return requests },
		ReadHeaderTimeout: 5 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    1 << 14,
		ErrorLog:          slog.NewLogLogger(s.options.Log.Handler(), slog.LevelDebug),
	}
}

func serve(server *http.Server, l net.Listener) error {
	run := server.Serve
	if server.TLSConfig != nil {
		run = func(l net.Listener) error { return server.ServeTLS(l, "", "") }
	}
	if err := run(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serving %s: %w", l.Addr(), err)
	}
	return nil
}

// shutdown stops both servers gracefully, and closes them after the grace period.
func (s *Server) shutdown(cancel func(), servers ...*http.Server) error {
	grace, stop := context.WithTimeout(context.Background(), s.options.Grace)
	defer stop()
	var all sync.WaitGroup
	for _, server := range servers {
		all.Go(func() {
			if server.Shutdown(grace) != nil {
				cancel()
				_ = server.Close() // its errors come from connections that we close
			}
		})
	}
	all.Wait()
	cancel()
	return s.idle()
}

// idle waits until all handlers have returned, for at most another grace period.
func (s *Server) idle() error {
	done := make(chan struct{})
	go func() { s.busy.Wait(); close(done) }()
	late := time.NewTimer(max(s.options.Grace, time.Second))
	defer late.Stop()
	select {
	case <-done:
		return nil
	case <-late.C:
		return errors.New("a request is still running although it was cancelled")
	}
}

// counted makes idle wait for h.
func (s *Server) counted(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.busy.Add(1)
		defer s.busy.Done()
		h.ServeHTTP(w, r)
	})
}

// guarded checks the host name and the password. Probes may lack both: they get the code of /live and /ready,
// and not the reasons.
func (s *Server) guarded(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case s.knowsHost(r.Host) && s.admits(r):
			h.ServeHTTP(w, r)
		case r.URL.Path == "/live" || r.URL.Path == "/ready":
			h.ServeHTTP(codeOnly{w}, r)
		case !s.knowsHost(r.Host):
			http.Error(w, "this host name is not in node.http_hosts; add it there, or use the IP address", http.StatusForbidden)
		default:
			w.Header().Set("WWW-Authenticate", `Basic realm="twgd", charset="UTF-8"`)
			http.Error(w, "log in with any user name and node.http_password", http.StatusUnauthorized)
		}
	})
}

// knowsHost keeps out a web page that has pointed its own name at this address. Such a page cannot send an IP address as Host.
func (s *Server) knowsHost(header string) bool {
	host := (&url.URL{Host: header}).Hostname()
	if _, err := netip.ParseAddr(host); err == nil || len(s.options.Hosts) == 0 {
		return true
	}
	return slices.ContainsFunc(s.options.Hosts, func(name string) bool { return strings.EqualFold(name, strings.TrimSuffix(host, ".")) })
}

// codeOnly is an answer without its body.
type codeOnly struct{ http.ResponseWriter }

func (w codeOnly) Write(b []byte) (int, error) { return len(b), nil }

// admits compares digests, whose lengths tell nothing of the password.
func (s *Server) admits(r *http.Request) bool {
	_, password, _ := r.BasicAuth()
	got, want := sha256.Sum256([]byte(password)), sha256.Sum256([]byte(s.options.Password))
	return s.options.Password == "" || subtle.ConstantTimeCompare(got[:], want[:]) == 1
}

//go:embed page
var page embed.FS

// webHandler serves the views.
func (s *Server) webHandler() http.Handler { return s.counted(headers(s.guarded(s.views()))) }

func (s *Server) views() *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /live", s.live)
	mux.HandleFunc("GET /ready", s.ready)
	for name, view := range s.options.Views {
		mux.HandleFunc("GET /"+name, func(w http.ResponseWriter, r *http.Request) { show(w, name, view(r.Context(), r.URL.Query())) })
	}
	mux.Handle("GET /metrics", s.options.Metrics)
	files, err := fs.Sub(page, "page")
	if err != nil {
		panic("admin: " + err.Error())
	}
	entries, err := fs.ReadDir(files, ".")
	if err != nil {
		panic("admin: " + err.Error())
	}
	for _, e := range entries {
		mux.HandleFunc("GET /"+e.Name(), func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, files, e.Name()) })
	}
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, files, "index.html") })
	return mux
}

// headers sets response headers. A browser then loads nothing from elsewhere, does not show the
// page inside another one, and does not cache it.
func headers(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Referrer-Policy", "no-referrer")
		w.Header().Set("Cache-Control", "no-store")
		h.ServeHTTP(w, r)
	})
}

func (s *Server) live(w http.ResponseWriter, r *http.Request) {
	var reasons []string
	if err := s.options.Live(); err != nil {
		reasons = []string{err.Error()}
	} else if r.URL.Query().Has("listeners") { // not a route, so that the chart can also probe earlier releases
		reasons = s.options.Listening()
	}
	answer(w, reasons)
}

func (s *Server) ready(w http.ResponseWriter, _ *http.Request) { answer(w, s.options.Ready()) }

// answer writes ok, or status 503 with one reason per line.
func answer(w http.ResponseWriter, reasons []string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if len(reasons) == 0 {
		fmt.Fprintln(w, "ok")
		return
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	fmt.Fprintln(w, strings.Join(reasons, "\n"))
}

func show(w http.ResponseWriter, name string, content any) {
	body, err := json.Marshal(content)
	if err != nil {
		http.Error(w, "the "+name+" cannot be written as JSON: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(body, '\n')) // the client may have disconnected
}
