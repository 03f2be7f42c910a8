package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

// flinkInBucket is a section that only -only selects, because Flink takes minutes to install.
const flinkInBucket = "flinkbucket"

// inBucketFlow names the section's profile, and its column in the table of steps.
const inBucketFlow = "JSON + Iceberg in a bucket"

// measureFlinkInBucket writes a JSON backlog to Iceberg with twgd and Flink SQL in turn. The tables,
// the catalog's files and raw are in a bucket with latency.
func measureFlinkInBucket(ctx context.Context, b *bench) error {
	server, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	const topic = "bench_json_bucket"
	w, want := newFlatOrdersOf(topic, 4*b.records, b.partitions, time.Now()) // commits come every 5 s, so a pass must be long
	if err := b.fillTopic(ctx, topic, w); err != nil {
		return err
	}
	return b.inBucket(ctx, server, func(r *bucketRun) (err error) {
		catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{S3: server, Endpoint: r.proxy.Endpoint()})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, catalog.Close()) }()
		return r.raceFlink(ctx, catalog, flow{topic: topic, n: want.Rows}, want)
	})
}

func (r *bucketRun) raceFlink(ctx context.Context, catalog *servers.IcebergServer, f flow, want digest) error {
	flink, err := r.startFlink(ctx, r.dir, catalog.URL, "org.apache.iceberg.aws.s3.S3FileIO")
	if err != nil {
		return err
	}
	defer flink.kill()
	warehouse := *r
	warehouse.bucket, _, _ = strings.Cut(strings.TrimPrefix(catalog.Warehouse, "s3://"), "/")
	var ours, theirs passes
	var requests []float64
	for run := range r.runs + 1 {
		q, table, err := flink.copy(ctx, f)
		if err != nil {
			return errors.Join(err, flink.logTail())
		}
		if run == 0 { // the first copy warms up the JVM
			continue
		}
		r.proxy.ResetTraffic()
		p, ourTable, err := r.loadIceberg(ctx, catalog.URL, f)
		if err != nil {
			return fmt.Errorf("twgd: %w", err)
		}
		ours, theirs = append(ours, p), append(theirs, q)
		requests = append(requests, float64(r.proxy.Traffic().All.Requests)*1e6/float64(f.n))
		for _, table := range []string{table, ourTable} {
			_, err := warehouse.download(ctx, "warehouse/bench/"+table+"/data/")
			if err := errors.Join(err, want.compare(ctx, filepath.Join(r.dir, "lake"))); err != nil {
				return fmt.Errorf("%s: %w", table, err)
			}
		}
	}
	name := "Flink SQL " + servers.FlinkVersion
	r.report.add("twgd", "records/s", ours.costs().perSecond(f.n))
	r.report.add(name, "records/s", theirs.costs().perSecond(f.n))
	r.report.add("records/s of twgd / of "+name, "ratio", ratios(ours.costs().perSecond(f.n), theirs.costs().perSecond(f.n)), aim{AtLeast: 2})
	r.report.add("records/CPU-s of twgd / of "+name, "ratio", ratios(sum(theirs.costs()), sum(ours.costs())))
	r.report.add("twgd, requests", "per million records", requests)
	r.report.add("twgd", "cores", ours.each(func(p pass) float64 { return p.cpu.Seconds() / p.wall.Seconds() }))
	r.report.addSteps(ofBacklog, inBucketFlow, ours, f.n)
	return nil
}

// loadIceberg measures one load by twgd, from its first fetch until the table has all rows.
func (r *bucketRun) loadIceberg(ctx context.Context, catalog string, f flow) (p pass, table string, err error) {
	table = "t" + rand.Text()
	sink := fmt.Sprintf("{name: lake, iceberg: {catalog: {uri: %q}, table: bench.%s, metadata: key, roll: {age: 5s}}%s}", catalog, table, r.laneQueue())
	stream := r.stream(f.topic, r.url("raw/"+table), sink) + "    decode: {value: {format: json, columns: " + flatOrderColumns + "}}\n"
	own := *r
	own.dir = filepath.Join(r.dir, table)
	if err := os.Mkdir(own.dir, 0o755); err != nil {
		return p, table, err
	}
	err = own.during(ctx, stream, func(n *node) error {
		profile, err := beginProfile(own.dir)
		if err != nil {
			return err
		}
		end, err := n.awaitCheck(ctx, func(ctx context.Context) error { return checkIceberg(ctx, catalog, table, f.n) })
		if err != nil {
			return errors.Join(err, n.logTail())
		}
		found, err := profile.end()
		if err != nil {
			return err
		}
		began, err := n.reading()
		p.cpu, p.wall = cpuOf(procFile(n.cmd.Process.Pid, "stat")), end.Sub(began)
		p.steps = stepTimes(found, p.cpu)
		return errors.Join(err, r.keepProfile(inBucketFlow, found))
	})
	return p, table, err
}
