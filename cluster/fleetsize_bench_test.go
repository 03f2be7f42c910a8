package cluster

import (
	"context"
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/cluster/rpc"
	"github.com/stream-arrow/twgd/fsm"
	"github.com/stream-arrow/twgd/internal/process/retry"
)

// BenchmarkCheckIns lets 500 simulated workers check in once a second over TLS on loopback; an
// iteration is one second. With full-lists they send no list version, as the first release does.
func BenchmarkCheckIns(b *testing.B) {
	b.Run("versioned", func(b *testing.B) { benchCheckIns(b, true) })
	b.Run("full-lists", func(b *testing.B) { benchCheckIns(b, false) })
}

type checkInCounts struct{ calls, late, bytes, nanos atomic.Int64 }

func benchCheckIns(b *testing.B, versioned bool) {
	const fleet, secret = 500, "a secret"
	n, err := New(Options{Node: "n1", Dir: b.TempDir(), Log: slog.New(slog.DiscardHandler), Grace: 4 * time.Second,
		Config: Config{Name: "bench", Size: 1, Listen: "127.0.0.1:0", Secret: secret}})
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer func() {
		cancel()
		n.abort()
		running.Wait()
	}()
	running.Go(func() { _ = n.Run(context.Background(), nil) })
	var counts atomic.Pointer[checkInCounts]
	counts.Store(new(checkInCounts))
	for i := range fleet {
		c := worker(i, fsm.HighestLevel())
		port, err := rpc.Open(rpc.Options{Listen: "127.0.0.1:0", Cluster: "bench", Node: c.Name, Keys: []rpc.Keys{rpc.Derive("bench", secret)}})
		if err != nil {
			b.Fatal(err)
		}
		c.Addr = port.Addr()
		running.Go(func() { _ = port.Run(ctx) })
		running.Go(func() { checkInEverySecond(ctx, port, n.address(), c, versioned, &counts) })
	}
	time.Sleep(15 * time.Second) // handshakes, and the lists that report the joins
	measured := new(checkInCounts)
	counts.Store(measured)
	for b.Loop() {
		time.Sleep(time.Second)
	}
	calls := float64(measured.calls.Load())
	b.ReportMetric(100*float64(measured.late.Load())/calls, "late-%")
	b.ReportMetric(float64(measured.bytes.Load())/calls, "B/answer")
	b.ReportMetric(float64(measured.nanos.Load())/calls/1e6, "ms/answer")
	b.ReportMetric(float64(inContact(n.Members())), "members")
}

func checkInEverySecond(ctx context.Context, port *rpc.Port, leader string, c checkIn, versioned bool, counts *atomic.Pointer[checkInCounts]) {
	for _ = retry.Sleep(ctx, rand.N(checkInEvery)); ctx.Err() == nil; _ = retry.Sleep(ctx, checkInEvery) {
		body, _ := json.Marshal(c)
		within, cancel := context.WithTimeout(ctx, checkInWithin)
		began := time.Now()
		reply, err := port.Call(within, leader, methodCheckIn, body)
		cancel()
		var a answer
		to := counts.Load()
		if err != nil || json.Unmarshal(reply, &a) != nil || !a.Leading {
			to.late.Add(1)
		} else if versioned {
			c.MembersVersion = a.MembersVersion
		}
		to.calls.Add(1)
		to.bytes.Add(int64(len(reply)))
		to.nanos.Add(int64(time.Since(began)))
	}
}
