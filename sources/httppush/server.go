package httppush

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/arrowipc"
	"github.com/stream-arrow/twgd/sources/internal/push"
)

const (
	maxHeaderBytes = 32 << 10
	headerTimeout  = 10 * time.Second
	idleTimeout    = 75 * time.Second // above the 60 s of common load balancers, so that they close first
	stopWithin     = time.Second
)

// server implements push.Server.
type server struct {
	config   *Config
	inbox    *push.Inbox
	schemas  *arrowipc.Schemas
	refusals *push.Refusals
	http     http.Server
}

func newServer(c *Config, deps sources.Deps, inbox *push.Inbox, config *tls.Config) *server {
	s := &server{config: c, inbox: inbox, schemas: arrowipc.NewSchemas(deps), refusals: push.NewRefusals(deps)}
	log := slog.DiscardHandler
	if deps.Log != nil {
		log = deps.Log.Handler()
	}
	timeout := time.Duration(c.Timeout)
	s.http = http.Server{
		Handler: s, TLSConfig: config, MaxHeaderBytes: maxHeaderBytes, ErrorLog: slog.NewLogLogger(log, slog.LevelDebug),
		ReadHeaderTimeout: min(headerTimeout, timeout), ReadTimeout: timeout, WriteTimeout: 2*timeout + headerTimeout, IdleTimeout: idleTimeout,
	}
	return s
}

// Serve offers only HTTP/1.1, so that the limit on connections also limits requests.
func (s *server) Serve(l net.Listener) error {
	if s.http.TLSConfig != nil {
		l = tls.NewListener(l, s.http.TLSConfig.Clone())
	}
	return s.http.Serve(l)
}

func (s *server) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopWithin)
	defer cancel()
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close() // the listener is closed already
	}
}

// refusal is an error with its own status.
type refusal struct {
	status int
	text   string
}

func (r refusal) Error() string { return r.text }

func statusOf(err error) int {
	var r refusal
	switch {
	case errors.As(err, &r):
		return r.status
	case errors.Is(err, push.ErrTooLarge), errors.Is(err, arrowipc.ErrTooLarge):
		return http.StatusRequestEntityTooLarge
	case errors.Is(err, push.ErrFull):
		return http.StatusTooManyRequests
	case errors.Is(err, push.ErrReused):
		return http.StatusUnprocessableEntity
	case errors.Is(err, push.ErrUnknown), errors.Is(err, push.ErrStopping), errors.Is(err, arrowipc.ErrSchemaStore):
		return http.StatusServiceUnavailable
	case errors.Is(err, os.ErrDeadlineExceeded):
		return http.StatusRequestTimeout
	}
	return http.StatusBadRequest
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	result, err := s.handle(w, r)
	w.Header().Set("Content-Type", "application/json")
	if err == nil {
		_ = json.NewEncoder(w).Encode(result) // a sender without a response retries
		return
	}
	status := statusOf(err)
	s.refusals.Add(strconv.Itoa(status), r.RemoteAddr, err)
	switch status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", "Bearer")
	case http.StatusMethodNotAllowed:
		w.Header().Set("Allow", http.MethodPost)
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	if r.Header.Get("Expect") == "" && status != http.StatusUnauthorized {
		// Many clients read the response only after sending everything, and would see a reset instead.
		_, _ = io.CopyN(io.Discard, r.Body, 2*int64(s.config.MaxRequest))
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": err.Error()})
}

func (s *server) handle(w http.ResponseWriter, r *http.Request) (push.Result, error) {
	switch {
	case !push.Authorized(r.Header.Get("Authorization"), string(s.config.Token)):
		return push.Result{}, refusal{http.StatusUnauthorized, "missing or wrong token; send the header Authorization: Bearer TOKEN"}
	case r.URL.Path != "/":
		return push.Result{}, refusal{http.StatusNotFound, "unknown path; send records with POST /"}
	case r.Method != http.MethodPost:
		return push.Result{}, refusal{http.StatusMethodNotAllowed, "unsupported method; send records with POST /"}
	}
	parse, err := formatOf(r.Header)
	if err != nil {
		return push.Result{}, err
	}
	request := s.inbox.Begin()
	defer request.Discard()
	body, err := readBody(r, int64(s.config.MaxRequest), request.Reserve)
	if err != nil {
		return push.Result{}, err
	}
	// From here on, the read deadline would only cancel the request's context.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(s.config.Timeout))
	defer cancel()
	in := input{header: r.Header, body: body, key: s.config.Key, arrow: s.arrowOptions(request), add: traced(r.Header, request.Add)}
	if err := parse(ctx, in); err != nil {
		return push.Result{}, err
	}
	// The header is specified as a quoted string, but is usually sent without quotes.
	if err := request.Submit(strings.Trim(r.Header.Get("Idempotency-Key"), `"`)); err != nil {
		return push.Result{}, err
	}
	return request.Wait(ctx)
}

// arrowOptions applies max_request to the sum of a request's decompressed batches.
func (s *server) arrowOptions(request *push.Request) arrowipc.Options {
	limit, total := int64(s.config.MaxRequest), int64(0)
	return arrowipc.Options{Limit: limit, Key: s.config.Key, Schemas: s.schemas, Expand: func(n int64) error {
		if total += n; total > limit {
			return tooLarge(limit)
		}
		return request.Reserve(n)
	}}
}

func tooLarge(limit int64) error {
	return fmt.Errorf("%w: the limit is %d bytes, also after decompression; split it, or raise max_request", push.ErrTooLarge, limit)
}

const headerTrace = "traceparent"

var traceparent = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}$`)

// traced gives the request's traceparent to the records that have none. An invalid one is ignored, as
// W3C Trace Context requires.
func traced(h http.Header, add func(sources.Record) error) func(sources.Record) error {
	parent := []byte(h.Get(headerTrace))
	if len(parent) == 0 || !traceparent.Match(parent) {
		return add
	}
	return func(r sources.Record) error {
		if r.Header(headerTrace) == nil {
			r.Headers = append(r.Headers, sources.Header{Key: headerTrace, Value: parent})
		}
		return add(r)
	}
}
