package recovery_test

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/lease"
)

// ttl is how long a window's lease lasts without renewal.
const ttl = 30 * time.Second

// leases is the table that several processes share, like that of a cluster.
type leases struct {
	mu       sync.Mutex
	table    lease.Table
	epoch    uint64
	begun    time.Time
	down     bool // the cluster does not answer
	attempts map[[16]byte]bool
}

func newLeases() *leases {
	l := &leases{begun: time.Now(), attempts: map[[16]byte]bool{}}
	l.lose()
	return l
}

// lose ends all leases at once, which a real table never does. Their holders notice at the next
// renewal.
func (l *leases) lose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epoch++
	l.table = lease.Table{}
	l.table.Apply(time.Since(l.begun), lease.Epoch(l.epoch))
}

// live counts the leases that are held.
func (l *leases) live() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.table.Expire(time.Since(l.begun))
	return l.table.Len()
}

func (l *leases) away(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = down
}

// answer is a lane's question whether all nodes recover together.
func (l *leases) answer(context.Context) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.down
}

// asked returns the number of attempts to acquire a lease.
func (l *leases) asked() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.attempts)
}

// client is the client of one process. A paused one renews nothing and notices nothing; a dead one
// gets no answers.
type client struct {
	*lease.Client
	of           *leases
	node         string
	paused, dead bool // guarded by the mutex of leases
}

func (l *leases) client(node string) *client {
	c := &client{of: l, node: node}
	c.Client = lease.New(lease.Options{Proposer: c, Querier: c, Holder: node})
	return c
}

func (c *client) pause(on bool) { c.set(func() { c.paused = on }) }
func (c *client) kill()         { c.set(func() { c.dead = true }) }

func (c *client) set(f func()) {
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	f()
}

var errNoLeader = errors.New("no leader")

// Kinds of commands, and the reply to a renewal, as in docs/internals/formats/lease.md.
const (
	acquire = 2
	renew   = 3
	renewed = 6
)

// Propose implements lease.Proposer.
func (c *client) Propose(_ context.Context, cmd []byte) ([]byte, error) {
	l := c.of
	l.mu.Lock()
	defer l.mu.Unlock()
	if cmd[1] == acquire {
		l.attempts[[16]byte(cmd[3:])] = true
	}
	switch {
	case c.dead || l.down:
		return nil, errNoLeader
	case c.paused && cmd[1] == renew: // it believes that it still holds its lease
		return []byte{renewed, 1}, nil
	}
	return l.table.Apply(time.Since(l.begun), cmd), nil
}

// Query implements lease.Asker.
func (c *client) Query(_ context.Context, q []byte) ([]byte, error) {
	l := c.of
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.dead || l.down {
		return nil, errNoLeader
	}
	return l.table.Query(q), nil
}
