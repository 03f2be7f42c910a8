package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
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
	for _, megabytes := range []int{1, 10} {
		if err := b.inBucket(ctx, server, func(r *bucketRun) error { return r.size(ctx, megabytes) }); err != nil {
			return err
		}
	}
	return nil
}

// size watches a node at so many MB/s. Raw is folded every minute, so that the short run includes that work.
func (r *bucketRun) size(ctx context.Context, megabytes int) error {
	const recordSize, warmUp = 250, 10
	topic, seconds := fmt.Sprint("sizing_", megabytes), 6*r.slow
	if _, err := r.kafka.CreateTopic(ctx, topic, int32(r.partitions), nil); err != nil {
		return err
	}
	second, _ := newFlatOrdersOf(topic, megabytes*1e6/recordSize, r.partitions, time.Now())
	stream := r.stream(topic, r.url("raw"), fmt.Sprintf("{name: lake, delta: {to: %q, rows: typed}}", r.url("lake")))
	stream = strings.Replace(stream, "raw: {", "raw: {fold: 1m, ", 1) + "    decode: {value: {format: json, columns: " + flatOrderColumns + "}}\n"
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
		_, _, err := n.await(ctx, "twg_sink_rows_total", float64(records))
		return err
	})
	if err != nil {
		return err
	}
	_, err = r.download(ctx, "lake/")
	return errors.Join(err, checkDelta(ctx, r.dir, records))
}
