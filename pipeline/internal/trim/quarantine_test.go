package trim

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/process/notice"
)

const day = 24 * time.Hour

// quarantineCluster has nodes that receive each other's notices, and that keep rejects for 100 days.
type quarantineCluster struct {
	*testing.T
	board   *notice.Board
	running sync.WaitGroup
}

func inQuarantineCluster(t *testing.T, test func(*quarantineCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &quarantineCluster{T: t, board: notice.NewBoard(func(string) {})}
		t.Cleanup(c.running.Wait)
		test(c)
	})
}

func (c *quarantineCluster) start(to config.Location, b *storetest.FaultBucket) (stop func()) {
	ctx, stop := context.WithCancel(c.Context())
	node := New(Options{Stream: "s", Log: slog.New(slog.DiscardHandler), Quarantine: Quarantine{Retain: 100 * day, To: to, Bucket: b, Notices: c.board}})
	c.running.Go(func() { node.ExpireQuarantine(ctx) })
	return stop
}

// quarantineOfToday returns a bucket with one new file.
func quarantineOfToday() *storetest.FaultBucket {
	b := storetest.NewFaultBucket()
	b.Put("s/db/"+time.Now().UTC().Format("20060102T150405.000Z")+"-n~i-000000.avro", nil)
	return b
}

func TestNodesTakeTurnsToExpireASharedQuarantine(t *testing.T) {
	inQuarantineCluster(t, func(c *quarantineCluster) {
		b := quarantineOfToday()
		var requests atomic.Int64
		b.Fault(func(storetest.Call) storetest.Fault {
			requests.Add(1)
			return storetest.None
		})
		var stops []func()
		for range 30 {
			stops = append(stops, c.start("s3://bucket/quarantine", b))
		}
		time.Sleep(100*day - time.Second)
		const most = 2 * (2*100 + 1) // two requests in a round, and at most two rounds a day
		if n := requests.Load(); n > most || len(b.Keys()) != 1 {
			c.Fatalf("30 nodes have made %d requests, want at most %d; the files are %q", n, most, b.Keys())
		}
		for _, stop := range stops[1:] {
			stop()
		}
		time.Sleep(day + 2*time.Second)
		if len(b.Keys()) > 0 {
			c.Errorf("the last node has left %q", b.Keys())
		}
	})
}

func TestEachNodeExpiresAQuarantineOfItsOwn(t *testing.T) {
	inQuarantineCluster(t, func(c *quarantineCluster) {
		places := []config.Location{"file:///var/quarantine", "file:///var/quarantine", "s3://east/quarantine", "s3://west/quarantine"}
		var buckets []*storetest.FaultBucket
		for i, to := range places {
			buckets = append(buckets, quarantineOfToday())
			c.start(to, buckets[i])
		}
		time.Sleep(101*day + time.Second)
		for i, b := range buckets {
			if len(b.Keys()) > 0 {
				c.Errorf("node %d has left %q in %s", i, b.Keys(), places[i])
			}
		}
	})
}
