package postgres

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// pool has the connections of all sinks of the process with the same poolKey. A session dials only if no
// connection is idle, so the limit on sessions also limits connections. A timer closes idle ones.
//
// If a connection fails, the driver closes it in the background and asks the server to cancel its
// statement. If the server hangs, that takes up to 15 s. So the pool tracks every socket, and closes
// them all with its last sink.
type pool struct {
	key       poolKey
	sinks     int // guarded by pools
	admission admission
	dialed    atomic.Int64 // connections opened so far

	mu struct {
		sync.Mutex
		closed  bool
		idle    []*conn // most recently used last
		lent    int     // connections in use, or being opened
		timer   *time.Timer
		sockets map[net.Conn]struct{}
	}
}

type poolKey struct {
	dsn, passwordFile string
	limit             int
	idleTimeout       time.Duration
}

var pools = struct {
	sync.Mutex
	open map[poolKey]*pool
}{open: map[poolKey]*pool{}}

// conn is a connection of a pool.
type conn struct {
	*pgconn.PgConn
	name    string    // its application_name, which tells the sink that used it last
	backend string    // the server's process id; empty until another sink uses the connection
	used    time.Time // time of the last put
}

var errClosed = errors.New("the sink is closed")

// joinPool returns the pool with this key. Call leave once.
func joinPool(key poolKey) *pool {
	pools.Lock()
	defer pools.Unlock()
	p := pools.open[key]
	if p == nil {
		p = &pool{key: key, admission: admission{limit: key.limit}}
		p.mu.sockets = map[net.Conn]struct{}{}
		pools.open[key] = p
	}
	p.sinks++
	return p
}

func (p *pool) leave() {
	pools.Lock()
	p.sinks--
	last := p.sinks == 0
	if last {
		delete(pools.open, p.key)
	}
	pools.Unlock()
	if last {
		p.close()
	}
}

// take returns an idle connection, preferably one with this name, or nil if the caller must dial. Call put in both cases.
func (p *pool) take(name string) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.lent++
	best := len(p.mu.idle) - 1
	if best < 0 {
		return nil
	}
	for i, c := range p.mu.idle {
		if c.name == name {
			best = i
		}
	}
	c := p.mu.idle[best]
	p.mu.idle = slices.Delete(p.mu.idle, best, best+1)
	return c
}

// put returns c, which may be nil, to the pool. It closes c if a statement or transaction is still open,
// which also ends the transaction.
func (p *pool) put(c *conn) {
	clean := c != nil && !c.IsClosed() && !c.IsBusy() && c.TxStatus() == 'I'
	p.mu.Lock()
	p.mu.lent--
	keep := clean && !p.mu.closed && len(p.mu.idle)+p.mu.lent < p.key.limit
	if keep {
		c.used = time.Now()
		p.mu.idle = append(p.mu.idle, c)
		if p.mu.timer == nil {
			p.mu.timer = time.AfterFunc(p.key.idleTimeout, p.expire)
		}
	}
	p.mu.Unlock()
	if c != nil && !keep {
		hangUp(c)
	}
}

// flush closes all idle connections. It is called if one of them turned out to be dead, because the
// others probably are too.
func (p *pool) flush() {
	p.mu.Lock()
	idle := p.mu.idle
	p.mu.idle = nil
	p.mu.Unlock()
	for _, c := range idle {
		hangUp(c)
	}
}

// expire closes connections that were idle for too long, and restarts the timer if others are
// left.
func (p *pool) expire() {
	p.mu.Lock()
	var old []*conn
	for len(p.mu.idle) > 0 && time.Since(p.mu.idle[0].used) >= p.key.idleTimeout {
		old = append(old, p.mu.idle[0])
		p.mu.idle = p.mu.idle[1:]
	}
	p.mu.timer = nil
	if len(p.mu.idle) > 0 && !p.mu.closed {
		p.mu.timer = time.AfterFunc(p.key.idleTimeout, p.expire)
	}
	p.mu.Unlock()
	for _, c := range old {
		hangUp(c)
	}
}

// hangUp closes c, and waits at most 100 ms for a clean end.
func hangUp(c *conn) {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	c.Close(ctx)
}

func (p *pool) close() {
	p.mu.Lock()
	p.mu.closed = true
	if p.mu.timer != nil {
		p.mu.timer.Stop()
	}
	sockets := p.mu.sockets
	p.mu.sockets = map[net.Conn]struct{}{}
	idle := p.mu.idle
	p.mu.idle = nil
	p.mu.Unlock()
	for _, c := range idle {
		hangUp(c)
	}
	for s := range sockets {
		s.Close()
	}
}

// track registers c until it is closed.
func (p *pool) track(c net.Conn) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		c.Close()
		return nil, errClosed
	}
	s := &socket{Conn: c, pool: p}
	p.mu.sockets[s] = struct{}{}
	return s, nil
}

// socket is a tracked network connection.
type socket struct {
	net.Conn
	pool *pool
}

func (s *socket) Close() error {
	s.pool.mu.Lock()
	delete(s.pool.mu.sockets, s)
	s.pool.mu.Unlock()
	return s.Conn.Close()
}
