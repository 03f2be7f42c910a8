package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/cluster/internal/admission"
	"github.com/stream-arrow/twgd/fsm/members"
)

// Port is a node's port: it listens, answers calls, carries Raft's streams, and makes calls of its
// own. Safe for concurrent use.
type Port struct {
	o        Options
	id       *identity
	listener net.Listener
	methods  map[string]method
	server   *http.Server
	client   *http.Transport
	calls    *queue // connections for calls
	told     refusals
	gate     admission.Gate // bounds incoming handshakes

	life context.Context // ends with Close
	end  context.CancelFunc
	jobs sync.WaitGroup // everything that was started

	mu struct {
		sync.Mutex
		closed bool
		conns  map[net.Conn]bool // below TLS, dialed and accepted
		routes map[string]*route // of calls, by address
		raft   *stream           // gets Raft's connections; nil: Raft does not run
	}
}

// Open listens. Methods are given to the port with Handle before Run serves them; calls may be made
// at once.
func Open(o Options) (*Port, error) {
	if err := o.complete(); err != nil {
		return nil, err
	}
	id, err := newIdentity(o.Cluster, o.Node, o.Keys, o.Now)
	if err != nil {
		return nil, err
	}
	l, err := o.Network.Listen(o.Listen)
	if err != nil {
		return nil, fmt.Errorf("listening for the cluster at %s: %w", o.Listen, err)
	}
	p := &Port{o: o, id: id, listener: l, methods: map[string]method{}, calls: newQueue(l.Addr())}
	p.life, p.end = context.WithCancel(context.Background())
	p.mu.conns, p.mu.routes = map[net.Conn]bool{}, map[string]*route{}
	p.told = refusals{tell: o.Refused, log: o.Log}
	p.server, p.client = p.newServer(), p.newClient()
	return p, nil
}

func (o *Options) complete() error {
	if o.Network == nil {
		o.Network = TCP()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.ServerID == nil {
		o.ServerID = func() string { return "" }
	}
	if o.ClusterID == nil {
		o.ClusterID = func() (none members.ClusterID) { return none }
	}
	if o.Addresses == nil {
		o.Addresses = func(id string) (string, error) { return "", fmt.Errorf("no known address for %s", id) }
	}
	if len(o.Keys) == 0 {
		return errors.New("the cluster port requires a secret")
	}
	if err := checkName("cluster", o.Cluster); err != nil {
		return err
	}
	return checkName("node", o.Node)
}

func checkName(what, name string) error {
	if name == "" || len(name) > MaxName || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return fmt.Errorf("the name %q of the %s must be 1 to %d ASCII characters without spaces", name, what, MaxName)
	}
	return nil
}

// Addr returns where the port listens.
func (p *Port) Addr() string { return p.listener.Addr().String() }

// Run serves until ctx ends or Close is called, then closes the port. It returns when all that the
// port started has ended.
func (p *Port) Run(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { _ = p.Close() })
	defer stop()
	p.start(func() { _ = p.server.Serve(p.calls) })
	err := p.accept()
	_ = p.Close()
	p.jobs.Wait()
	return err
}

// Close ends the port with all its connections, Raft's too, and returns when its handlers have
// returned: none of them may call it.
func (p *Port) Close() error {
	p.mu.Lock()
	closed := p.mu.closed
	p.mu.closed = true
	conns, layer := p.mu.conns, p.mu.raft
	p.mu.conns = nil
	for _, r := range p.mu.routes {
		if r.idle != nil {
			r.idle.Stop()
		}
	}
	p.mu.Unlock()
	if closed {
		p.jobs.Wait()
		return nil
	}
	// Connections close first, so that a canceled handler cannot answer, and a peer that does not read delays nothing.
	for c := range conns {
		_ = c.Close()
	}
	p.end()
	err := p.listener.Close()
	_ = p.calls.Close()
	_ = p.server.Close()
	if layer != nil {
		_ = layer.Close()
	}
	p.jobs.Wait()
	return err
}

// start runs f, unless the port is closed; Close waits for it. It reports whether f runs.
func (p *Port) start(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.closed {
		p.jobs.Go(f)
	}
	return !p.mu.closed
}

// accept takes connections until the listener is closed. If the process is out of file descriptors,
// it tries again after a pause.
func (p *Port) accept() error {
	pause := time.Duration(0)
	for {
		c, err := p.listener.Accept()
		switch {
		case err == nil:
			pause = 0
			ticket := p.gate.Admit(c)
			if !p.start(func() { p.greet(c, ticket) }) {
				ticket.Release()
				_ = c.Close()
			}
		case p.life.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accepting cluster connections: %w", err)
		default:
			pause = min(max(2*pause, 10*time.Millisecond), time.Second)
			p.o.Log.Warn("accepting a cluster connection failed", "error", err, "again_in", pause)
			p.sleep(pause)
		}
	}
}

func (p *Port) sleep(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-p.life.Done():
	}
}

// greet makes the handshake with a peer that dialed, and hands the connection to calls or to Raft.
func (p *Port) greet(raw net.Conn, ticket *admission.Ticket) {
	address := raw.RemoteAddr().String()
	c, err := p.welcome(raw, address, ticket)
	ticket.Release()
	if err != nil {
		p.refused(Refusal{Address: address, Inbound: true, Reason: err})
		return
	}
	p.gate.Trust(address)
	if c.proto == protoRaft {
		p.greetRaft(c)
		return
	}
	if !p.calls.give(p.life, c) {
		_ = c.Close()
	}
}

func (p *Port) welcome(raw net.Conn, address string, ticket *admission.Ticket) (*conn, error) {
	if !p.hold(raw) {
		return nil, net.ErrClosed
	}
	ctx, cancel := context.WithTimeout(p.life, greetFor)
	defer cancel()
	limited := admission.Limit(raw, maxHandshake)
	tc, peer, err := p.id.welcome(ctx, limited, address, ticket.Prefer)
	if err != nil {
		p.drop(raw)
		return nil, err
	}
	limited.Lift()
	return p.newConn(tc, raw, peer), nil
}

// dial connects to a peer and verifies its certificate.
func (p *Port) dial(ctx context.Context, address, proto string) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialFor)
	defer cancel()
	defer context.AfterFunc(p.life, cancel)()
	raw, err := p.o.Network.Dial(ctx, address)
	if err != nil {
		return nil, ErrUnreachable{Address: address, Err: err}
	}
	if !p.hold(raw) {
		return nil, ErrUnreachable{Address: address, Err: net.ErrClosed}
	}
	p.gate.Trust(raw.RemoteAddr().String())
	tc, peer, err := p.id.shake(ctx, raw, address, proto)
	if err == nil {
		return p.newConn(tc, raw, peer), nil
	}
	p.drop(raw)
	p.refused(Refusal{Address: address, Reason: err})
	if typed(err) {
		return nil, err
	}
	return nil, ErrUnreachable{Address: address, Err: err}
}

// hold records a connection, so that Close ends it. If the port is already closed, it ends the
// connection at once.
func (p *Port) hold(raw net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		_ = raw.Close()
		return false
	}
	p.mu.conns[raw] = true
	return true
}

func (p *Port) drop(raw net.Conn) {
	p.mu.Lock()
	delete(p.mu.conns, raw)
	p.mu.Unlock()
	_ = raw.Close()
}

// refusals reports peers that were refused. A refused peer dials again every second or so; the same
// refusal is reported once a minute.
type refusals struct {
	tell func(Refusal) // may be nil
	log  *slog.Logger

	mu   sync.Mutex
	last map[string]time.Time // by who and why
}

const (
	tellAgain = time.Minute
	tellMost  = 512 // different refusals that are remembered
)

// refused reports a refusal. Only one with a type is worth an operator's attention; the other side
// of the rest is no node.
func (p *Port) refused(r Refusal) {
	if !typed(r.Reason) {
		p.o.Log.Debug("cluster connection failed", "peer", r.Address, "inbound", r.Inbound, "error", r.Reason)
		return
	}
	if p.told.news(r, time.Now()) {
		p.o.Log.Warn("peer rejected", "peer", r.Address, "inbound", r.Inbound, "reason", r.Reason)
		if p.told.tell != nil {
			p.told.tell(r)
		}
	}
}

// news reports whether a refusal has not been reported in the last minute.
func (t *refusals) news(r Refusal, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, at := range t.last {
		if now.Sub(at) >= tellAgain {
			delete(t.last, key)
		}
	}
	key := r.key()
	if _, told := t.last[key]; told || len(t.last) >= tellMost {
		return false
	}
	if t.last == nil {
		t.last = map[string]time.Time{}
	}
	t.last[key] = now
	return true
}

// key names a refusal by peer and reason, without the port that a peer dials from, which changes
// each time.
func (r Refusal) key() string {
	who, why := r.Address, r.Reason
	if host, _, err := net.SplitHostPort(r.Address); err == nil && r.Inbound {
		who = host
	}
	var foreign ErrForeignCluster
	var other ErrClusterID
	var server ErrWrongServer
	switch {
	case errors.As(why, &foreign):
		return fmt.Sprintf("%s cluster %q", who, foreign.Name)
	case errors.As(why, &other):
		return fmt.Sprintf("%s cluster id %s", who, other.Theirs)
	case errors.As(why, &server):
		return fmt.Sprintf("%s server %q", who, server.Wanted)
	}
	return who + " secret"
}
