package simulation

import (
	"context"
	"errors"
	"net"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/cluster/rpc/rpctest"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/vnet"
)

// process is a node or a command. Goroutines cannot be killed or suspended, so its requests are refused or held
// instead. It is safe for concurrent use.
type process struct {
	name      string
	started   time.Time
	host      *rpctest.Host
	catalog   *restCatalog
	ctx       context.Context // carries its network and its buckets
	terminate func()          // is SIGTERM
	killed    atomic.Bool
	disturbed atomic.Bool // a request was held or has failed, or other nodes could not reach it

	mu   sync.Mutex
	hold *hold // nil unless requests to the store are held
	// keptFromLog is when a request for the findings has last failed, or was last released.
	keptFromLog time.Time
}

// hold delays the requests that match, until it is released.
type hold struct {
	matches  func(request) bool
	caught   atomic.Bool // a request has matched
	released chan struct{}
}

var errKilled = errors.New("the process was killed")

func (w *world) newProcess(name string, host *rpctest.Host) *process {
	return newProcess(name, host, w.store, w.catalog)
}

func newProcess(name string, host *rpctest.Host, s *store, catalog *restCatalog) *process {
	p := &process{name: name, started: time.Now(), host: host, catalog: catalog}
	ctx := objstore.WithOpener(vnet.With(context.Background(), p), func(location *url.URL) objstore.Bucket {
		return &handle{store: s, process: p, prefix: strings.TrimPrefix(strings.Trim(location.Path, "/")+"/", "/")}
	})
	p.ctx, p.terminate = context.WithCancel(ctx)
	return p
}

// kill lets the goroutines wind down without any further effect on the network or the store.
func (p *process) kill() {
	p.killed.Store(true)
	p.terminate()
}

// holdRequests delays the requests to the store that match, until release is called. It replaces an earlier condition.
func (p *process) holdRequests(matches func(request) bool) *hold {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := &hold{matches: matches, released: make(chan struct{})}
	if p.hold != nil {
		h.released = p.hold.released
	}
	p.hold = h
	return h
}

func (p *process) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.hold.released)
	p.hold = nil
}

// pass returns when a request may proceed.
func (p *process) pass(r request) {
	p.mu.Lock()
	h := p.hold
	p.mu.Unlock()
	if h != nil && h.matches(r) {
		h.caught.Store(true)
		<-h.released
		p.noteDisturbance(r)
	}
}

// noteDisturbance notes that a request was held, or will fail.
func (p *process) noteDisturbance(r request) {
	p.disturbed.Store(true)
	if r.readsFindings() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.keptFromLog = time.Now()
	}
}

// wasKeptFromLog reports whether a fault may have kept the process from reading the findings since a time.
func (p *process) wasKeptFromLog(since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keptFromLog.After(since) || p.hold != nil && p.hold.caught.Load()
}

// socketPort stands in for the Unix socket in a node's data directory.
const socketPort = ":1"

func (p *process) Listen(address string) (net.Listener, error) {
	if p.killed.Load() {
		return nil, errKilled
	}
	return p.host.Listen(address)
}

// dialSocket connects to the socket of a machine's node. A kernel completes that connection even if the node is suspended,
// and the command then waits for an answer, which a signal interrupts. Here the connection itself waits, so a signal
// must end that wait. The delay lets an interrupted command still reach a node that is running.
func (p *process) dialSocket(ctx context.Context, machine string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(p.ctx, func() { time.AfterFunc(time.Second, cancel) })
	defer stop()
	return p.Dial(ctx, machine+socketPort)
}

func (p *process) Dial(ctx context.Context, address string) (net.Conn, error) {
	if p.killed.Load() {
		return nil, errKilled
	}
	if filepath.IsAbs(address) { // …/MACHINE/DISK/twgd.sock
		return p.dialSocket(ctx, filepath.Base(filepath.Dir(filepath.Dir(address))))
	}
	conn, err := p.host.Dial(ctx, address)
	if err == nil && p.killed.Load() {
		return nil, errors.Join(errKilled, conn.Close())
	}
	if err == nil && address == catalogAddress {
		p.catalog.introduce(conn, p)
	}
	return conn, err
}
