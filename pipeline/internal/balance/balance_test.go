package balance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/lease"
	"github.com/stream-arrow/twgd/pipeline/internal/sourcelease"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/kafka"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

var _ Source = (*kafka.Source)(nil)

// cluster runs sources of package driver over a real table of leases.
type cluster struct {
	*testing.T
	began   time.Time
	running sync.WaitGroup
	nodes   []*node
	pinned  atomic.Bool // of the first node's sources

	mu     sync.Mutex
	table  lease.Table
	moves  int
	moving int
}

type node struct {
	streams      int
	old          bool // it does not balance, like release 0.3.0
	unreplayable bool
	probe        error

	stop    context.CancelFunc
	sources []Source
}

func simulate(t *testing.T, f func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{T: t, began: time.Now()}
		c.table.Apply(0, lease.Epoch(1))
		t.Cleanup(c.running.Wait)
		f(c)
	})
}

func (c *cluster) Propose(_ context.Context, cmd []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.table.Apply(time.Since(c.began), cmd), nil
}

func (c *cluster) Query(_ context.Context, q []byte) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.table.Expire(time.Since(c.began))
	return c.table.Query(q), nil
}

// origin has one log without records.
type origin struct {
	driver.Defaults
	pinned func() bool
}

func (o origin) Pinned() bool                             { return o.pinned() }
func (origin) Logs(context.Context) ([]driver.Log, error) { return []driver.Log{{Topic: "t"}}, nil }

func (o origin) Open(context.Context, driver.Log, driver.Start) (driver.Reader, error) { return o, nil }

func (origin) Read(ctx context.Context) (driver.Piece, error) {
	<-ctx.Done()
	return driver.Piece{}, ctx.Err()
}

func (c *cluster) start(n node) {
	first, name := len(c.nodes) == 0, fmt.Sprint("node~", len(c.nodes))
	client, balancer := lease.New(lease.Options{Proposer: c, Querier: c, Holder: name}), new(Balancer)
	ctx, stop := context.WithCancel(c.Context())
	n.stop, c.nodes = stop, append(c.nodes, &n)
	c.running.Go(func() { client.Run(c.Context()) })
	for i := range n.streams {
		stream := fmt.Sprint("s", i)
		source := driver.New(origin{pinned: func() bool { return first && c.pinned.Load() }},
			driver.Options{Traits: sources.Traits{Replayable: !n.unreplayable}, Leased: true, Together: i%2 == 0},
			sources.Deps{Leases: sourcelease.Leases{Client: client, Stream: stream, Self: name}})
		if err := source.Open(ctx, sourcetest.NewGate().Answer); err != nil {
			c.Fatal(err)
		}
		n.sources = append(n.sources, source.(Source))
		c.running.Go(func() { c.receive(ctx, source) })
		if !n.old {
			s := Stream{stream, source.(Source), func(context.Context) error { return n.probe }, slog.New(slog.DiscardHandler)}
			c.running.Go(func() { balancer.Run(ctx, sourcelease.Leases{Client: client, Self: name}, s) })
		}
	}
	time.Sleep(time.Second)
}

// receive counts moves, which must be orderly and must not overlap.
func (c *cluster) receive(ctx context.Context, source sources.Source) {
	defer source.Close(context.Background())
	for {
		event, err := source.Next(ctx)
		if err != nil {
			return
		}
		c.mu.Lock()
		switch e := event.(type) {
		case sources.Assigned:
			c.moving = 0
		case sources.Revoked:
			c.moves, c.moving = c.moves+1, c.moving+1
			if e.Lost || c.moving > 1 {
				c.Errorf("lost: %v; %d streams are moving", e.Lost, c.moving)
			}
			time.AfterFunc(2*time.Second, e.Done)
		}
		c.mu.Unlock()
	}
}

// expect checks the number of moves so far, and the streams of each node, after d.
func (c *cluster) expect(d time.Duration, moves int, want ...int) {
	c.Helper()
	time.Sleep(d)
	got := make([]int, len(c.nodes))
	for i, n := range c.nodes {
		for _, s := range n.sources {
			if owned, _ := s.Ownership(); owned {
				got[i]++
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(got, want) || c.moves != moves {
		c.Fatalf("%v after %d moves, want %v after %d", got, c.moves, want, moves)
	}
}

func TestNewNodesTakeTheirShareAndKeepIt(t *testing.T) {
	simulate(t, func(c *cluster) {
		for range 3 {
			c.start(node{streams: 9})
		}
		c.expect(settleFor/2, 0, 9, 0, 0)
		time.Sleep(3 * time.Minute)
		c.mu.Lock()
		moves := min(c.moves, 7) // the node that begins may take one more than its share, and pass it on
		c.mu.Unlock()
		c.expect(2*askAgainAfter, moves, 3, 3, 3)
	})
}

func TestNodeTakesOnlyStreamsThatItCanRead(t *testing.T) {
	simulate(t, func(c *cluster) {
		c.start(node{streams: 6})
		c.start(node{streams: 6, probe: errors.New("unreachable")})
		c.start(node{streams: 6, unreplayable: true})
		c.start(node{streams: 2})
		c.expect(2*askAgainAfter, 1, 5, 0, 0, 1)
	})
}

func TestPinnedStreamMovesOnceItIsFree(t *testing.T) {
	simulate(t, func(c *cluster) {
		c.pinned.Store(true)
		c.start(node{streams: 2})
		c.start(node{streams: 2})
		c.expect(3*time.Minute, 0, 2, 0)
		c.pinned.Store(false)
		c.expect(askAgainAfter, 1, 1, 1)
	})
}

func TestOlderNodesNeitherGiveNorTake(t *testing.T) {
	simulate(t, func(c *cluster) {
		c.start(node{streams: 4, old: true})
		c.start(node{streams: 4})
		c.expect(2*time.Minute, 0, 4, 0)
		c.nodes[0].stop()
		c.expect(5*time.Second, 0, 0, 4)
		c.start(node{streams: 4, old: true})
		c.start(node{streams: 4})
		c.expect(2*time.Minute, 2, 0, 2, 0, 2)
	})
}
