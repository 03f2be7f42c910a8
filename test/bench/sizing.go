//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// measureSizing feeds JSON at steady rates into raw and a Delta table in a bucket with latency, and
// reports the cores, memory and requests that the node needs.
func measureSizing(ctx context.Context, b *bench) error {
	server, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	// The longer run stores over a GiB, so that it includes a compaction of raw.
	for _, load := range []struct{ megabytes, seconds int }{{1, 6 * b.slow}, {10, 18 * b.slow}} {
		if err := b.inBucket(ctx, server, func(r *bucketRun) error { return r.size(ctx, load.megabytes, load.seconds) }); err != nil {
			return err
		}
	}
	return nil
}

// size watches a node at so many MB/s.
func (r *bucketRun) size(ctx context.Context, megabytes, seconds int) error {
	const recordSize, warmUp = 250, 10
	topic := fmt.Sprint("sizing_", megabytes)
	if _, err := r.kafka.CreateTopic(ctx, topic, int32(r.partitions), nil); err != nil {
		return err
	}
	second, _ := newFlatOrdersOf(topic, megabytes*1e6/recordSize, r.partitions, time.Now())
	stream := r.stream(topic, r.url("raw"), fmt.Sprintf("{name: lake, delta: {to: %q, rows: typed}}", r.url("lake")))
	stream += "    decode: {value: {format: json, columns: " + flatOrderColumns + "}}\n"
	records := (warmUp + seconds) * second.count()
	err := r.during(ctx, stream, func(n *node) error {
		if _, err := r.produceSteadily(ctx, n, topic, second, warmUp); err != nil {
			return err
		}
		pid := n.cmd.Process.Pid
		began, before := time.Now(), cpuOf(procFile(pid, "stat"))
		r.proxy.ResetTraffic()
		if _, err := r.produceSteadily(ctx, n, topic, second, seconds); err != nil {
			return err
		}
		took, traffic, name := time.Since(began), r.proxy.Traffic(), fmt.Sprintf("%d MB/s: ", megabytes)
		r.add(name+"CPU", "cores", (cpuOf(procFile(pid, "stat"))-before).Seconds()/took.Seconds())
		r.add(name+"peak memory", "MB", float64(field(procFile(pid, "status"), "VmHWM")<<10)/1e6)
		r.add(name+"writes and listings", "per minute", float64(traffic.Put.Requests+traffic.List.Requests)/took.Minutes())
		r.add(name+"reads", "per minute", float64(traffic.Get.Requests)/took.Minutes())
		r.add(name+"written to the bucket / input", "ratio", float64(traffic.Put.Up)/float64(seconds*megabytes)/1e6)
		_, _, err := n.await(ctx, "twg_sink_rows_total", float64(records))
		return err
	})
	if err != nil {
		return err
	}
	_, err = r.download(ctx, "lake/")
	return errors.Join(err, checkDelta(ctx, r.dir, records))
}
