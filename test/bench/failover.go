//go:build e2e

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// How long records are sent before and after a fault. Each is longer than a poll of the bucket.
const (
	beforeFault = 12 * time.Second
	afterFault  = 15 * time.Second
)

// measureFailover is the longest wait of a row for Postgres on three nodes: without a fault, after
// the leader is killed, and after it is stopped.
func measureFailover(ctx context.Context, b *bench) (err error) {
	f := &failover{b: b}
	defer func() { err = errors.Join(err, f.close()) }()
	if err := f.open(ctx); err != nil {
		return err
	}
	if _, err := f.round(ctx, 0, time.Second, nil); err != nil { // creates the tables
		return err
	}
	var usual []float64
	for _, phase := range []struct {
		name  string
		fault func(ctx context.Context, victim int) error
		extra float64 // seconds that it may add
	}{{"no fault", nil, 0}, {"SIGKILL", f.kill, 15}, {"SIGTERM", f.terminate, 3}} {
		b.say("failover: %s", phase.name)
		waits, err := f.round(ctx, beforeFault, afterFault, phase.fault)
		if err != nil {
			return fmt.Errorf("%s: %w", phase.name, err)
		}
		for i, feed := range f.feeds {
			name := fmt.Sprintf("%s, %s: ", feed.label, phase.name)
			b.report.add(name+"longest wait of a row", "s", waits[i:i+1])
			if usual != nil {
				b.report.add(name+"added wait", "s", []float64{waits[i] - usual[i]}, aim{AtMost: phase.extra})
			}
		}
		if usual == nil {
			usual = waits
		}
	}
	return nil
}

// failover is a cluster of three nodes with one stream for each feed.
type failover struct {
	b      *bench
	s3     *servers.S3Server
	bucket string
	places []place
	nodes  [3]*node  // nil while one is down
	listen [3]string // of the HTTP source
	feeds  []*feed
	ends   []func()
}

func (f *failover) open(ctx context.Context) (err error) {
	if err = f.b.needPostgres(ctx); err != nil {
		return err
	}
	if f.s3, err = servers.S3(ctx); err != nil {
		return err
	}
	if f.bucket, err = f.s3.NewBucket(ctx); err != nil {
		return err
	}
	if f.places, err = f.b.places(len(f.nodes)); err != nil {
		return err
	}
	for i := range f.listen {
		if f.listen[i], err = freeAddress(); err != nil {
			return err
		}
	}
	return f.openFeeds(ctx)
}

func (f *failover) close() (err error) {
	for _, end := range f.ends {
		end()
	}
	for _, n := range f.nodes {
		if n != nil {
			err = errors.Join(err, n.kill())
		}
	}
	if f.s3 != nil {
		err = errors.Join(err, f.s3.Close())
	}
	return err
}

// start starts the nodes that are down.
func (f *failover) start() (err error) {
	var env []string
	for name, value := range f.s3.Env() {
		env = append(env, name+"="+value)
	}
	for i, p := range f.places {
		if f.nodes[i] != nil {
			continue
		}
		streams := "streams:\n"
		for _, feed := range f.feeds {
			streams += fmt.Sprintf("  - {name: %s, %s, raw: {to: %q}, sinks: [{name: db, postgres: {dsn: %q, table: %[1]s, rows: typed}}]}\n",
				feed.name, feed.source(i), f.s3.URL(f.bucket, "raw"), f.b.dsn)
		}
		if f.nodes[i], err = p.launchWith(f.b, f.places, streams, env); err != nil {
			return err
		}
	}
	return nil
}

// settle waits until the cluster is whole and every node reads its share of each stream, and
// returns the leader.
func (f *failover) settle(ctx context.Context) (leader int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for i := 0; i < len(f.nodes); {
		name, err := f.settled(f.nodes[i])
		if err == nil {
			for k, p := range f.places {
				if p.name == name {
					leader = k
				}
			}
			i++
			continue
		}
		if ended := f.nodes[i].sleep(ctx, 250*time.Millisecond); ended != nil {
			return 0, errors.Join(err, ended, f.nodes[i].logTail())
		}
		i = 0
	}
	return leader, nil
}

func (f *failover) settled(n *node) (leader string, err error) {
	resp, err := http.Get(n.url + "/status")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var status struct {
		Cluster struct{ State, Leader string }
		Streams []struct{ Partitions []struct{} }
	}
	if err := json.NewDecoder(resp.Body).Decode(&status); err != nil {
		return "", err
	}
	if status.Cluster.State != "ok" || len(status.Streams) != len(f.feeds) {
		return "", fmt.Errorf("the cluster is %s, and the node has %d streams", status.Cluster.State, len(status.Streams))
	}
	for i, feed := range f.feeds {
		if got := len(status.Streams[i].Partitions); got != feed.share {
			return "", fmt.Errorf("the node reads %d partitions of %s, not %d", got, feed.name, feed.share)
		}
	}
	return status.Cluster.Leader, nil
}

// round sends records before and after a fault, which may be nil, and waits for all rows. It
// returns the longest wait of each feed in seconds.
func (f *failover) round(ctx context.Context, before, after time.Duration, fault func(context.Context, int) error) (waits []float64, err error) {
	if err := f.start(); err != nil {
		return nil, err
	}
	if _, err := f.settle(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	stop, ended := make(chan struct{}), make(chan error)
	for _, feed := range f.feeds {
		go func() { ended <- feed.run(ctx, f.b.dsn, stop) }()
	}
	time.Sleep(before)
	if fault != nil {
		var leader int
		if leader, err = f.settle(ctx); err == nil {
			err = fault(ctx, leader)
		}
	}
	time.Sleep(after)
	close(stop)
	for range f.feeds {
		err = errors.Join(err, <-ended)
	}
	for _, feed := range f.feeds {
		waits = append(waits, feed.longest.Seconds())
	}
	return waits, err
}

// kill ends a node right after it has acknowledged a request whose row it cannot have written.
func (f *failover) kill(ctx context.Context, victim int) error {
	tx, err := f.b.db.Begin(ctx)
	if err != nil {
		return err
	}
	if _, err = tx.Exec(ctx, "LOCK TABLE "+httpFeed+" IN SHARE MODE"); err == nil {
		err = f.post(ctx, victim, f.feeds[1].next())
	}
	err = errors.Join(err, f.nodes[victim].kill())
	f.nodes[victim] = nil
	return errors.Join(err, tx.Rollback(ctx))
}

func (f *failover) terminate(_ context.Context, victim int) error {
	_, err := f.nodes[victim].stop()
	f.nodes[victim] = nil
	return err
}
