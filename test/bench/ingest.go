//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

const (
	// bucketSlowdown multiplies the bucket's response times, so that they limit the rate and the CPU does not.
	bucketSlowdown = 10
	// connectionRate is what one request transfers, in bytes per second, before the slowdown.
	connectionRate = 80e6
)

// measureIngest reads a backlog of JSON into raw in a slow bucket, and compares the rate with that of one connection.
func measureIngest(ctx context.Context, b *bench) error {
	server, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	for _, partitions := range []int{1, 6, 200} {
		topic := fmt.Sprint("ingest_", partitions)
		w, _ := newFlatOrdersOf(topic, 2*b.records, partitions, time.Now())
		if err := b.fillTopic(ctx, topic, w); err != nil {
			return err
		}
		for _, raised := range []bool{false, true} {
			if err := b.inBucket(ctx, server, func(r *bucketRun) error { return r.ingest(ctx, topic, w, raised) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitRaw polls until raw has at least so many records, and returns their number.
func (n *node) awaitRaw(ctx context.Context, records float64) (have float64, err error) {
	_, err = n.awaitCheck(ctx, func(context.Context) error {
		m, err := n.metrics()
		if have = m["twg_raw_records_total"]; err == nil && have < records {
			err = fmt.Errorf("raw has %v of %v records", have, records)
		}
		return err
	})
	return have, err
}

// ingest measures the middle of a backlog. Its beginning includes the start, and its end waits for raw.flush.age.
// If raised is set, the stream has the limits that the manual advises for high rates.
func (r *bucketRun) ingest(ctx context.Context, topic string, w workload, raised bool) error {
	const from, to = 0.2, 0.9
	records, size := float64(w.count()), float64(len(w[0][0].Key)+len(w[0][0].Value))
	stream, name := r.stream(topic, r.url("raw"), ""), fmt.Sprintf("%d partitions, defaults: ", len(w))
	var aims []aim
	if raised {
		stream = strings.Replace(stream, "raw: {", "budget: 256MiB\n    raw: {flush: {bytes: 32MiB, records: 100000}, ", 1)
		name, aims = fmt.Sprintf("%d partitions, raised limits: ", len(w)), []aim{{AtLeast: 2.5}}
	}
	return r.during(ctx, stream, func(n *node) error {
		r.proxy.SetLatency(bucketSlowdown)
		defer r.proxy.SetLatency(0)
		first, err := n.awaitRaw(ctx, from*records)
		if err != nil {
			return err
		}
		began := time.Now()
		r.proxy.ResetTraffic()
		last, err := n.awaitRaw(ctx, to*records)
		took, traffic := time.Since(began), r.proxy.ResetTraffic()
		if err != nil || last == first {
			return errors.Join(err, errors.New("the backlog is too short"))
		}
		bytes := (last - first) * size
		r.add(name+"ingest / one connection", "ratio", bytes/took.Seconds()*bucketSlowdown/connectionRate, aims...)
		r.add(name+"requests per GB", "requests", float64(traffic.All.Requests)/bytes*1e9)
		return nil
	})
}
