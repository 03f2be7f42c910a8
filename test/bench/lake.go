//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// lakeRun has a topic of JSON orders, and a bucket with latency.
type lakeRun struct {
	*bucketRun
	topic string
	want  digest
}

// withOrdersAndBucket calls f with a new topic of so many records.
func (b *bench) withOrdersAndBucket(ctx context.Context, records int, f func(*lakeRun) error) error {
	server, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	topic := "bench_" + b.report.section
	w, want := newFlatOrdersOf(topic, records, b.partitions, time.Now())
	if err := b.fillTopic(ctx, topic, w); err != nil {
		return err
	}
	return b.inBucket(ctx, server, func(r *bucketRun) error { return f(&lakeRun{r, topic, want}) })
}

// deltaStream is a stream of the orders into a Delta table.
type deltaStream struct {
	inBucket  bool   // applies to raw and the table
	raw, sink string // further options, each after a comma
}

// config returns the configuration of a stream for the node in dir.
func (r *lakeRun) config(s deltaStream, dir string) string {
	location := func(name string) string {
		if s.inBucket {
			return r.url(filepath.Base(dir) + "/" + name)
		}
		return "file://" + dir + "/" + name
	}
	return fmt.Sprintf(`
  - name: bench
    source: {kafka: {brokers: [%q], topics: [%s], group: %s}}
    raw: {to: %q%s}
    sinks: [{name: lake, delta: {to: %q, metadata: key%s}%s}]
`, r.kafka.Brokers()[0], r.topic, filepath.Base(dir), location("raw"), s.raw, location("lake"), s.sink, r.laneQueue()) + decodeFlatOrders
}

// checkTable compares the table of the node in dir with the produced records.
func (r *lakeRun) checkTable(ctx context.Context, s deltaStream, dir string) error {
	if !s.inBucket {
		return r.want.compareDelta(ctx, dir+"/lake")
	}
	_, err := r.download(ctx, filepath.Base(dir)+"/lake/")
	return errors.Join(err, r.want.compareDelta(ctx, r.dir+"/lake"))
}

// measureLake compares a load into a local Delta table with one into a bucket, and with one into a partitioned table.
func measureLake(ctx context.Context, b *bench) error {
	return b.withOrdersAndBucket(ctx, b.records, func(r *lakeRun) error {
		variants := []struct {
			name   string
			stream deltaStream
			memory aim
			passes passes
		}{
			{name: "disk", memory: aim{AtMost: 300}},
			{name: "bucket", stream: deltaStream{inBucket: true}, memory: aim{AtMost: 450}},
			{name: "nine table partitions", stream: deltaStream{sink: ", partition_by: [quantity]"}, memory: aim{AtMost: 300}},
		}
		for run := range b.runs * len(variants) {
			v := &variants[run%len(variants)]
			err := b.inScratch(func(dir string) error {
				u, err := b.runOnce(ctx, dir, r.config(v.stream, dir))
				if err != nil {
					return err
				}
				v.passes = append(v.passes, pass{cost: cost{cpu: u.cpu}, peak: u.peak})
				return r.checkTable(ctx, v.stream, dir)
			})
			if err != nil {
				return fmt.Errorf("%s: %w", v.name, err)
			}
		}
		for _, v := range variants {
			b.addJSONPasses(v.name, v.passes, v.memory)
		}
		for _, v := range variants[1:] {
			b.report.add("CPU time: "+v.name+" / disk", "ratio", ratios(sum(v.passes.costs()), sum(variants[0].passes.costs())), aim{AtMost: 1.2})
		}
		return nil
	})
}
