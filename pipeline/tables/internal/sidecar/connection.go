package sidecar

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
	"github.com/stream-arrow/twgd/sinks"
)

// dialer shares one connection among concurrent calls, and replaces it after a failure. A new connection does
// not wait for gRPC's own backoff, reads the TLS files again, and may reach another server.
type dialer struct {
	config Config

	mu      sync.Mutex
	current *connection
	closed  bool
}

type connection struct {
	*grpc.ClientConn
	failure error // why it was closed; the dialer's mutex guards it
}

var errClosed = errors.New("the function is closed")

func (d *dialer) get() (*connection, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return nil, errClosed
	}
	if d.current != nil {
		return d.current, nil
	}
	host, encrypted, err := d.config.address()
	if err != nil {
		return nil, err
	}
	transport := insecure.NewCredentials()
	if encrypted {
		config, err := d.config.files().Load()
		if err != nil {
			return nil, &sinks.Error{Kind: sinks.Blocked, Reason: err.Error()}
		}
		transport = credentials.NewTLS(config)
	}
	conn, err := grpc.NewClient("passthrough:///"+host, grpc.WithTransportCredentials(transport), grpc.WithUserAgent("twgd"),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxAnswer)))
	if err == nil {
		d.current = &connection{ClientConn: conn}
	}
	return d.current, err
}

// drop closes a connection. It returns the first failure on it, which is the cause of the later ones.
func (d *dialer) drop(c *connection, failure error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.failure == nil {
		c.failure, d.current = failure, nil
		_ = c.Close() // fails only if it is closed already
	}
	return c.failure
}

// Close ends all calls.
func (d *dialer) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	if c := d.current; c != nil {
		c.failure, d.current = errClosed, nil
		return c.Close()
	}
	return nil
}

// advice lists the status codes that a retry is unlikely to fix.
var advice = map[codes.Code]string{
	codes.Unauthenticated:    "check flight.token",
	codes.PermissionDenied:   "check flight.token and its privileges",
	codes.NotFound:           "check the function's name or export",
	codes.Unimplemented:      "check that the server implements DoExchange for this function",
	codes.InvalidArgument:    "check the sidecar's log, and the function's takes",
	codes.FailedPrecondition: "check the sidecar's log, and the function's takes",
}

// failed describes the status of a call.
func (d *dialer) failed(c *connection, s *status.Status) error {
	cause := s.Message()
	if token := string(d.config.Token); token != "" {
		cause = strings.ReplaceAll(cause, token, "***")
	}
	cause, _, _ = strings.Cut(cause, "\n")
	cause, _, _ = strings.Cut(cause, ". Detail: Python exception") // a traceback follows
	fault := &sinks.Error{Kind: sinks.Retry, Reason: fmt.Sprintf("sidecar %s: %s: %.400s", d.config.To, s.Code(), cause)}
	switch code := s.Code(); {
	case code == codes.ResourceExhausted && strings.Contains(cause, fmt.Sprint(maxAnswer)): // our own limit
		return sql.ErrTooLarge
	case code == codes.DeadlineExceeded:
		fault.Reason = fmt.Sprintf("sidecar %s did not answer within %v; if it is only slow, raise flight.timeout or lower flight.max_rows", d.config.To, d.config.Timeout)
	case code == codes.Unavailable && (strings.Contains(cause, "x509: ") || strings.Contains(cause, "tls: ")):
		fault.Kind, fault.Reason = sinks.Blocked, fault.Reason+"; check flight.to and flight.tls"
	case code == codes.Unavailable || code == codes.Canceled:
	case advice[code] != "":
		return &sinks.Error{Kind: sinks.Blocked, Reason: fault.Reason + "; " + advice[code]}
	default:
		return fault
	}
	return d.drop(c, fault)
}
