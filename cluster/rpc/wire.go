// Package rpc connects the nodes of a cluster: one port with mutual TLS 1.3, on which ALPN
// separates Raft's streams from calls.
//
//	port, err := rpc.Open(rpc.Options{…})        // listens
//	port.Handle("checkin", h)                      // before Run
//	go port.Run(ctx)                               // serves; returns when all it started has ended
//	answer, err := port.Call(ctx, "n2:7481", "checkin", body)
//	layer := port.Stream()                         // a raft.StreamLayer; its addresses are server ids
//
// All certificates and keys come from the cluster's one secret: see [Keys]. docs/internals/formats/wire.md
// describes the protocol.
//
// # Errors
//
// What a peer, or the way to it, did wrong has a type of its own, found with errors.As:
// [ErrUnreachable], [ErrForeignCluster], [ErrSecret], [ErrClusterID], [ErrWrongServer], and
// *[RemoteError] for what the peer's handler answered. After ErrUnreachable the call may or may not
// have been carried out.
package rpc

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/fsm/members"
)

// Bounds of the protocol.
const (
	MaxBody = 1 << 20 // bytes of a call's question, and of its answer
	MaxName = 128     // bytes of a cluster's and of a node's name
)

// Network is where a port listens and dials: [TCP], or the network in memory of package rpctest.
// Addresses are host:port.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Peer is the caller. Its certificate proves Name; it sends the rest itself.
type Peer struct {
	Name      string
	ServerID  string            // name~disk id, or empty: it has none yet
	ClusterID members.ClusterID // zero: it knows of none yet
	Addr      string            // where the connection comes from, not where the peer listens
}

// Handler answers a call. What it returns as a *RemoteError reaches the caller as it is, any other
// error with the code CodeFailed. ctx ends at the caller's deadline, when the caller goes away, and
// with the port. A body that is kept must not be changed.
type Handler func(ctx context.Context, from Peer, body []byte) ([]byte, error)

// Options of a Port. Functions must be safe for concurrent use and return at once.
type Options struct {
	Network Network // nil: TCP
	Listen  string  // host:port
	Cluster string
	Node    string // the node's name
	// Keys are made from the secrets that are valid: all are trusted. Presented is the first that
	// the peer trusts too.
	Keys      []Keys
	ServerID  func() string                         // name~disk id; nil or empty: none yet
	ClusterID func() members.ClusterID              // nil or zero: none yet
	Addresses func(serverID string) (string, error) // where a server listens, for Stream
	Now       func() time.Time                      // for the validity of certificates only; nil: time.Now
	Refused   func(Refusal)                         // told of each peer that was refused or that refused us, at most once a minute for the same reason; may be nil
	Log       *slog.Logger                          // nil: silent
}

// Refusal is a peer that was not talked to, and why: one of the typed errors of this package.
type Refusal struct {
	Address string // of the peer: where it was dialed, or where it came from
	Inbound bool   // it dialed us
	Reason  error
}

// Codes of a RemoteError that the port itself answers with. Handlers have their own.
const (
	CodeFailed   = "failed"    // the handler's error had no code
	CodeUnknown  = "unknown"   // no such method
	CodeTooLarge = "too_large" // question or answer above MaxBody
	CodeInvalid  = "invalid"   // what the caller says of itself cannot be
)

// RemoteError is an answer of the peer that says no.
type RemoteError struct {
	Code string // one lower-case word, for programs
	Text string // for people
}

func (e *RemoteError) Error() string { return e.Text }

// ErrUnreachable says that a peer did not answer, or not in time. Whether it did what it was asked
// is unknown.
type ErrUnreachable struct {
	Address string
	Err     error
}

func (e ErrUnreachable) Error() string {
	return fmt.Sprintf("%s is unreachable: %v", e.Address, e.Err)
}
func (e ErrUnreachable) Unwrap() error { return e.Err }

// ErrForeignCluster says that a peer belongs to another cluster. Its name is what it says, not what
// it has proved.
type ErrForeignCluster struct {
	Name, Ours, Address string
}

func (e ErrForeignCluster) Error() string {
	return fmt.Sprintf("%s belongs to cluster %q, and this node to %q", e.Address, e.Name, e.Ours)
}

// ErrSecret says that a peer is of a cluster with our name, and that none of its secrets is one of
// ours.
type ErrSecret struct {
	Address string
}

func (e ErrSecret) Error() string {
	return fmt.Sprintf("%s has the same cluster name but a different secret: compare cluster.secret and cluster.previous_secret", e.Address)
}

// ErrClusterID says that a peer has our cluster's name and secret, and another cluster id.
type ErrClusterID struct {
	Theirs, Ours members.ClusterID
	Address      string
}

func (e ErrClusterID) Error() string {
	return fmt.Sprintf("%s belongs to another cluster with the same name: its cluster id is %s, the local one is %s", e.Address, e.Theirs, e.Ours)
}

// ErrWrongServer says that another server answers at the address of the one that was dialed: that
// one has moved, or its disk is new.
type ErrWrongServer struct {
	Wanted, Found string // server ids
	Address       string
}

func (e ErrWrongServer) Error() string {
	return fmt.Sprintf("%s is %s, not %s", e.Address, orNone(e.Found), e.Wanted)
}

func orNone(id string) string {
	if id == "" {
		return "a node without a server id"
	}
	return id
}

// route is the way to one address: one connection, which all calls share, so that any number of
// calls that begin at once make one handshake. It is dialed by the first call, and closed when no
// call has used it for idleFor.
type route struct {
	ready chan struct{} // closed when dialing has ended; then conn or err is set
	conn  *http.ClientConn
	err   error

	users int         // calls; guarded by the port's mu
	idle  *time.Timer // runs while there are none; guarded likewise
}

// broken reports whether a route leads nowhere any more.
func (r *route) broken() bool {
	select {
	case <-r.ready:
		return r.err != nil || r.conn.Err() != nil
	default:
		return false
	}
}

// take returns the route to an address, for one call, which must leave it.
func (p *Port) take(address string) *route {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.mu.routes[address]
	if r == nil || r.broken() {
		r = &route{ready: make(chan struct{})}
		if p.mu.closed {
			r.err = ErrUnreachable{Address: address, Err: net.ErrClosed}
			close(r.ready)
			return r
		}
		p.mu.routes[address] = r
		p.jobs.Go(func() { p.connect(address, r) })
	}
	r.users++
	if r.idle != nil {
		r.idle.Stop()
	}
	return r
}

// leaveRoute ends one call's use of a route.
func (p *Port) leaveRoute(address string, r *route) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.users--; r.users <= 0 && !p.mu.closed {
		r.idle = time.AfterFunc(idleFor, func() { p.forget(address, r) })
	}
}

// forget closes a route that no call uses.
func (p *Port) forget(address string, r *route) {
	p.mu.Lock()
	unused := r.users <= 0
	if unused && p.mu.routes[address] == r {
		delete(p.mu.routes, address)
	}
	p.mu.Unlock()
	if unused && r.conn != nil {
		_ = r.conn.Close()
	}
}

// connect dials, for all calls that wait.
func (p *Port) connect(address string, r *route) {
	defer close(r.ready)
	r.conn, r.err = p.client.NewClientConn(p.life, "http", address)
}

// dialCall is what the client library dials with.
func (p *Port) dialCall(ctx context.Context, _, address string) (net.Conn, error) {
	c, err := p.dial(ctx, address, protoCall)
	if err != nil {
		return nil, err // without the type, which would make it a connection
	}
	return c, nil
}

// roundTrip asks over the route to an address.
func (p *Port) roundTrip(ctx context.Context, address string, q *http.Request) (*http.Response, func(), error) {
	r := p.take(address)
	leave := func() { p.leaveRoute(address, r) }
	select {
	case <-r.ready:
	case <-ctx.Done():
		leave()
		return nil, nil, context.Cause(ctx)
	}
	if r.err != nil {
		leave()
		return nil, nil, r.err
	}
	answer, err := r.conn.RoundTrip(q)
	if err != nil {
		leave()
		return nil, nil, err
	}
	return answer, leave, nil
}

// byeFor bounds how long Close waits to send TLS's closing message to a peer that does not read.
const byeFor = 200 * time.Millisecond

// conn is a connection with a proved peer. It hides TLS from net/http, which speaks HTTP/2 over it
// as if it were bare.
type conn struct {
	net.Conn
	port  *Port
	raw   net.Conn
	peer  string // the node's name
	proto string
	once  sync.Once
	gone  func() // called once at the end; may be nil
}

func (p *Port) newConn(tc *tls.Conn, raw net.Conn, peer string) *conn {
	return &conn{Conn: tc, port: p, raw: raw, peer: peer, proto: tc.ConnectionState().NegotiatedProtocol}
}

// Close sends TLS's closing message and ends the connection.
func (c *conn) Close() error {
	c.once.Do(func() {
		t := time.AfterFunc(byeFor, func() { _ = c.raw.Close() })
		_ = c.Conn.Close()
		t.Stop()
		c.port.drop(c.raw)
		if c.gone != nil {
			c.gone()
		}
	})
	return nil
}

// queue is a listener that is given its connections.
type queue struct {
	addr  net.Addr
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func newQueue(addr net.Addr) *queue {
	return &queue{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

// give waits until the connection is accepted. It returns false if ctx or the queue ends before.
func (q *queue) give(ctx context.Context, c net.Conn) bool {
	select {
	case q.conns <- c:
		return true
	case <-q.done:
	case <-ctx.Done():
	}
	return false
}

func (q *queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.done:
		return nil, net.ErrClosed
	}
}

func (q *queue) Close() error {
	q.once.Do(func() { close(q.done) })
	return nil
}

func (q *queue) Addr() net.Addr { return q.addr }
