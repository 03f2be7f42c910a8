// Package push is the part that listening sources share. It bounds the memory of requests, stores
// each request atomically, recognizes retries, and tells the sender when raw is durable. A protocol
// supplies a Server that turns its messages into Requests.
package push

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"golang.org/x/net/netutil"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/guard"
	"github.com/stream-arrow/twgd/internal/tlsfiles"
	"github.com/stream-arrow/twgd/internal/vnet"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// MaxConnections limits open connections. Further ones wait in the kernel's backlog.
const MaxConnections = 1024

// Server speaks one protocol.
type Server interface {
	// Serve handles connections until Stop is called, and closes the listener.
	Serve(net.Listener) error
	// Stop gives responses a moment to be sent, and closes all connections.
	Stop()
}

// Options describe a listening source.
type Options struct {
	Description sources.Description
	Listen      string
	TLS         tlsfiles.Files // without a certificate, connections are not encrypted
	Topic       string         // empty means the stream's name
	Rate        float64
	Buffer      int64 // bytes of all requests that are not stored yet
	Window      Window

	// NewServer is called once the address is bound. config is nil without TLS.
	NewServer func(inbox *Inbox, config *tls.Config) Server
}

// Access says who can reach a listener.
type Access struct {
	Listen     config.Address
	Token, TLS bool
}

// Describe returns the description of a listening source. identity names what marks a retry.
func Describe(kind, identity string, access Access) sources.Description {
	d := sources.Description{Traits: sources.Traits{Kind: kind, Prompt: true}, Position: sources.PositionInSender, PerNode: true, Identity: identity}
	switch {
	case access.Listen.Loopback():
	case !access.Token:
		d.Note = fmt.Sprintf("source.%s.listen is reachable from other machines, and anyone can write records: set source.%[1]s.token", kind)
	case !access.TLS:
		d.Note = fmt.Sprintf("source.%s.token is sent unencrypted: set source.%[1]s.tls", kind)
	}
	return d
}

// New returns the source. It binds the address when it is opened.
func New(opt Options, deps sources.Deps) sources.Source {
	o := &origin{opt: opt, deps: deps, inbox: newInbox(opt.Buffer)}
	return driver.New(o, driver.Options{Traits: opt.Description.Traits, ID: "listener", Rate: opt.Rate}, deps)
}

// Probe checks that the certificate can be loaded and the address can be bound.
func Probe(ctx context.Context, address string, files tlsfiles.Files) error {
	if _, err := files.Load(); err != nil {
		return err
	}
	listener, err := listen(ctx, address)
	if err != nil {
		return err
	}
	return listener.Close()
}

func listen(ctx context.Context, address string) (net.Listener, error) {
	if network := vnet.From(ctx); network != nil {
		return network.Listen(address)
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%w; free the address or change the option listen", err)
	}
	return listener, nil
}

// origin implements driver.Origin with one log for this node.
type origin struct {
	opt   Options
	deps  sources.Deps
	inbox *Inbox

	server  Server     // nil until the address is bound
	ended   chan error // receives the result of Serve
	serving sync.WaitGroup
	bound   atomic.Pointer[net.TCPAddr] // nil unless Serve is running
}

// ListenAddress returns the bound address, or the zero value. It is safe for concurrent use.
func (o *origin) ListenAddress() netip.AddrPort { return o.bound.Load().AddrPort() }

// Logs binds the address, so that a failure blocks the whole stream and is retried.
func (o *origin) Logs(ctx context.Context) ([]driver.Log, error) {
	select {
	case err := <-o.ended:
		o.server.Stop()
		o.server = nil
		return nil, fmt.Errorf("accepting connections on %s: %w", o.opt.Listen, err)
	default:
	}
	if o.server == nil {
		if err := o.serve(ctx); err != nil {
			return nil, driver.Blocked(err)
		}
	}
	log := driver.Log{Topic: o.opt.Topic, Number: o.deps.Slot}
	if log.Topic == "" {
		log.Topic = o.deps.Stream
	}
	return []driver.Log{log}, nil
}

func (o *origin) serve(ctx context.Context) (err error) {
	var config *tls.Config
	if o.opt.TLS.Cert != "" {
		if config, err = o.opt.TLS.Serve(o.invalidCertificate); err != nil {
			return err
		}
	}
	listener, err := listen(ctx, o.opt.Listen)
	if err != nil {
		return err
	}
	if o.deps.Log != nil {
		o.deps.Log.Info("accepting records", "address", listener.Addr().String(), "tls", config != nil)
	}
	server, ended := o.opt.NewServer(o.inbox, config), make(chan error, 1)
	o.server, o.ended = server, ended
	o.bound.Store(listener.Addr().(*net.TCPAddr))
	guard.Go(ctx, &o.serving, func() {
		err := server.Serve(netutil.LimitListener(listener, MaxConnections))
		o.bound.Store(nil)
		ended <- err
	})
	return nil
}

func (o *origin) invalidCertificate(err error) {
	if o.deps.Log != nil {
		o.deps.Log.Warn("the source's new TLS certificate is invalid; keeping the previous one", "error", err)
	}
}

func (o *origin) Open(ctx context.Context, _ driver.Log, start driver.Start) (driver.Reader, error) {
	seen, err := loadIdentities(ctx, o.opt.Window, start)
	if err != nil {
		return nil, fmt.Errorf("reading recent request identities from raw: %w", err)
	}
	return &reader{deps: o.deps, inbox: o.inbox, seen: seen}, nil
}

func (o *origin) Close() error {
	o.inbox.close()
	if o.server != nil {
		o.server.Stop()
	}
	o.serving.Wait()
	return nil
}

// reader implements driver.Reader. It is the only place that decides what is a retry.
type reader struct {
	deps  sources.Deps
	inbox *Inbox
	seen  *identities
	idle  bool // the previous piece had End
}

func (r *reader) Read(ctx context.Context) (driver.Piece, error) {
	request, more, err := r.inbox.take(ctx, r.idle)
	r.idle = !more
	if request == nil {
		return driver.Piece{End: true}, err
	}
	records, refusal := r.seen.admit(request.records, request.identity)
	result := Result{Stored: len(records), Duplicates: len(request.records) - len(records)}
	piece := driver.Piece{Records: records, End: !more}
	for i := range records {
		if records[i].Header(sources.HeaderInvalid) != nil {
			result.Invalid++
		}
	}
	if len(records) > 0 {
		piece.Cursor = r.seen.cursor()
	}
	// Done follows that of all earlier pieces, so a retry is answered only once its first attempt is durable.
	piece.Done = func(stored bool) {
		switch {
		case !stored:
			request.finish(Result{}, ErrUnknown)
		case refusal != nil:
			request.finish(Result{}, refusal)
		default:
			if result.Duplicates > 0 {
				r.deps.Count(sources.CountRepeats, "", result.Duplicates)
			}
			request.finish(result, nil)
		}
	}
	return piece, nil
}

func (r *reader) Close() error { return nil }
