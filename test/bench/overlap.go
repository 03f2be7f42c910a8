//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/test/servers"
)

// measureOverlap runs streams against a bucket with latency, and reports how many requests they make and how these overlap.
func measureOverlap(ctx context.Context, b *bench) error {
	server, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	for _, measure := range []func(*bucketRun, context.Context) error{
		(*bucketRun).commitTables, (*bucketRun).readSmallFiles, (*bucketRun).readLargeFile, (*bucketRun).answerRequests, (*bucketRun).writePartitions,
	} {
		err = errors.Join(err, b.inBucket(ctx, server, func(r *bucketRun) error { return measure(r, ctx) }))
	}
	return err
}

// inBucket calls f with a new folder, and a new bucket behind a proxy with latency.
func (b *bench) inBucket(ctx context.Context, server *servers.S3Server, f func(*bucketRun) error) error {
	return b.inScratch(func(dir string) (err error) {
		r := &bucketRun{bench: b, dir: dir, server: server}
		if r.bucket, err = server.NewBucket(ctx); err != nil {
			return err
		}
		r.certificates, err = servers.MakeCertificates(dir)
		if err != nil {
			return err
		}
		r.proxy, err = servers.NewS3FaultsWithTLS(server, r.certificates)
		if err != nil {
			return err
		}
		defer r.proxy.Close()
		b.env = []string{"AWS_CA_BUNDLE=" + r.certificates.CA}
		for name, value := range server.Env() {
			b.env = append(b.env, name+"="+value)
		}
		defer func() { b.env = nil }()
		r.proxy.SetLatency(1)
		return f(r)
	})
}

// bucketRun is one measurement with its own folder, bucket and proxy.
type bucketRun struct {
	*bench
	dir, bucket  string
	server       *servers.S3Server
	proxy        *servers.S3Faults
	certificates servers.Certificates // of the proxy
}

func (r *bucketRun) url(prefix string) string { return r.proxy.URL(r.bucket, prefix) }

func (r *bucketRun) add(name, unit string, value float64, aims ...aim) {
	r.report.add(name, unit, []float64{value}, aims...)
}

// during runs a node with a stream while f runs.
func (r *bucketRun) during(ctx context.Context, stream string, f func(*node) error) error {
	n, err := startNode(ctx, r.twgd, r.dir, stream, r.env)
	if err != nil {
		return err
	}
	err = f(n)
	_, stopErr := n.stop()
	return errors.Join(err, stopErr)
}

// download copies the objects below a prefix to the folder lake, without the proxy. It returns the number of Parquet files.
func (r *bucketRun) download(ctx context.Context, prefix string) (files int, err error) {
	client, lake := r.server.Client(), filepath.Join(r.dir, "lake")
	if err := os.RemoveAll(lake); err != nil {
		return 0, err
	}
	err = r.eachKey(ctx, prefix, func(key string) error {
		got, err := client.GetObject(ctx, &s3.GetObjectInput{Bucket: &r.bucket, Key: &key})
		if err != nil {
			return err
		}
		body, err := io.ReadAll(got.Body)
		path := filepath.Join(lake, strings.TrimPrefix(key, prefix))
		if strings.HasSuffix(path, ".parquet") {
			files++
		}
		return errors.Join(err, got.Body.Close(), os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, body, 0o644))
	})
	return files, err
}

// commitTables counts the requests of a commit that adds a row to each of 16 Delta tables.
func (r *bucketRun) commitTables(ctx context.Context) error {
	const tables, rounds = 16, 2 // the first round creates the tables
	var topics []string
	for i := range tables {
		topics = append(topics, fmt.Sprint("overlap_table_", i))
		if _, err := r.kafka.CreateTopic(ctx, topics[i], 1, nil); err != nil {
			return err
		}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka.Brokers()...))
	if err != nil {
		return err
	}
	defer client.Close()
	sink := fmt.Sprintf("{name: lake, delta: {to: %q, roll: {age: 3s}}}", strings.Replace(r.url("lake/TOPIC"), "TOPIC", "{topic}", 1))
	var traffic servers.S3Counts
	err = r.during(ctx, r.stream(strings.Join(topics, ", "), "file://"+r.dir+"/raw", sink), func(n *node) error {
		for round := 1; round <= rounds; round++ {
			var records []*kgo.Record
			for _, topic := range topics {
				records = append(records, &kgo.Record{Topic: topic, Value: []byte("value")})
			}
			if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
				return err
			}
			if _, _, err := n.await(ctx, "twg_sink_rows_total", float64(round*tables)); err != nil {
				return err
			}
			traffic = r.proxy.ResetTraffic().All
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.add("commit to 16 Delta tables", "in flight", traffic.InFlight(), aim{AtLeast: 6})
	r.add("commit to 16 Delta tables: wait", "ms", traffic.Busy.Seconds()*1000)
	if _, err := r.download(ctx, "lake/"); err != nil {
		return err
	}
	var rows int
	const script = `import deltalake, glob
print(sum(deltalake.QueryBuilder().register("t", deltalake.DeltaTable(t)).execute("select count(*) as n from t").read_all()["n"].to_pylist()[0] for t in glob.glob(sys.argv[1] + "/overlap_*")))`
	return errors.Join(servers.DeltaPython(ctx, script, nil, &rows, r.dir+"/lake"), wantRows(rows, rounds*tables))
}

// loadObjects uploads files of equal lines, and returns the requests with which the files source loads them into a local lake.
func (r *bucketRun) loadObjects(ctx context.Context, files, lines int, line string) (traffic servers.S3Counts, err error) {
	client, body := r.server.Client(), bytes.Repeat([]byte(line), lines)
	for i := range files {
		if _, err := client.PutObject(ctx, &s3.PutObjectInput{Bucket: &r.bucket, Key: new(fmt.Sprintf("in/%05d.ndjson", i)), Body: bytes.NewReader(body)}); err != nil {
			return traffic, err
		}
	}
	stream := fmt.Sprintf(`  - {name: bench, source: {files: {from: %q, settle: 1s}}, raw: {to: "file://%s/raw"}, sinks: [{name: lake, parquet: {to: "file://%[2]s/lake"}}]}`, r.url("in"), r.dir)
	err = r.during(ctx, stream+"\n", func(n *node) error {
		_, _, err := n.await(ctx, "twg_raw_records_total", float64(files*lines))
		traffic = r.proxy.Traffic().All
		return err
	})
	return traffic, errors.Join(err, checkParquet(r.dir, files*lines))
}

func (r *bucketRun) readSmallFiles(ctx context.Context) error {
	const files, slowdown = 400, 10 // the slowdown keeps the proxy and the server from being the limit
	r.proxy.SetLatency(slowdown)
	traffic, err := r.loadObjects(ctx, files, 10, `{"n":1}`+"\n")
	if err != nil {
		return err
	}
	r.add("small files", "in flight", traffic.InFlight())
	r.add("small files: requests", "per file", float64(traffic.Requests)/files)
	r.add("small files: per second of waiting, at normal latency", "files/s", slowdown*files/traffic.Busy.Seconds(), aim{AtLeast: 600})
	return nil
}

func (r *bucketRun) readLargeFile(ctx context.Context) error {
	const lines, slowdown, connection = 64_000, 10, 80e6 // the proxy's bytes per second for one request
	r.proxy.SetLatency(slowdown)
	line := fmt.Sprintf("{\"text\":%q}\n", strings.Repeat("x", 1000))
	traffic, err := r.loadObjects(ctx, 1, lines, line)
	if err != nil {
		return err
	}
	r.add("large file", "in flight", traffic.InFlight())
	r.add("large file: rate / one connection's", "ratio", slowdown*float64(lines*len(line))/traffic.Busy.Seconds()/connection)
	return nil
}

// answerRequests times HTTP requests that come one a second, and counts the writes for five a second.
func (r *bucketRun) answerRequests(ctx context.Context) error {
	const requests = 10
	address, err := freeAddress()
	if err != nil {
		return err
	}
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	stream := fmt.Sprintf(`  - {name: bench, source: {http: {listen: %q}}, raw: {to: %q}, sinks: [{name: lake, delta: {to: "file://%s/lake"}}]}`, address, r.url("raw"), r.dir)
	err = r.during(ctx, stream+"\n", func(n *node) error {
		for post(ctx, client, address, "{}") != nil { // the node may be ready before its source listens
			if err := n.sleep(ctx, 50*time.Millisecond); err != nil {
				return err
			}
		}
		send := func(count int, every time.Duration) (millis []float64, _ servers.S3Traffic, _ error) {
			r.proxy.ResetTraffic()
			millis, errs := make([]float64, count), make([]error, count)
			var running sync.WaitGroup
			for i := range count {
				time.Sleep(every)
				running.Go(func() {
					began := time.Now()
					errs[i] = post(ctx, client, address, "{}")
					millis[i] = time.Since(began).Seconds() * 1000
				})
			}
			running.Wait()
			return millis, r.proxy.Traffic(), errors.Join(errs...)
		}
		millis, traffic, err := send(requests, time.Second)
		if err != nil {
			return err
		}
		mean := func(c servers.S3Counts) float64 { return c.Total.Seconds() * 1000 / float64(c.Requests) }
		r.add("lone HTTP request", "ms", median(millis))
		r.add("lone HTTP request / one write and one read", "ratio", median(millis)/(mean(traffic.Put)+mean(traffic.Get)), aim{AtMost: 1.5})
		_, traffic, err = send(4*requests, 200*time.Millisecond)
		r.add("five HTTP requests a second: writes", "per request", float64(traffic.Put.Requests)/(4*requests))
		return err
	})
	return errors.Join(err, checkDelta(ctx, r.dir, 1+5*requests))
}

// writePartitions feeds a Parquet sink from 200 partitions at 10 MB/s, and then lets a new sink catch up.
func (r *bucketRun) writePartitions(ctx context.Context) error {
	const topic, partitions, bytesPerSecond = "overlap_partitions", 200, 10e6
	if _, err := r.kafka.CreateTopic(ctx, topic, partitions, nil); err != nil {
		return err
	}
	seconds, age := 3*r.slow, 2*r.slow
	second := newWorkload(bytesPerSecond/r.valueSize, r.valueSize, partitions, time.Now())
	records, gigabytes := seconds*second.count(), float64(seconds)*bytesPerSecond/1e9
	stream := func(sink string) string {
		return r.stream(topic, r.url("raw"), fmt.Sprintf("{name: %s, parquet: {to: %q, roll: {age: %ds}}%s}", sink, r.url(sink), age, r.laneQueue()))
	}
	finish := func(sink, name string, requests aim) error {
		r.add(name+": requests", "per GB", float64(r.proxy.ResetTraffic().All.Requests)/gigabytes, requests)
		files, err := r.download(ctx, sink+"/")
		r.add(name+": files", "per partition", float64(files)/partitions)
		return errors.Join(err, checkParquet(r.dir, records))
	}
	err := r.during(ctx, stream("live"), func(n *node) error {
		lag, err := r.produceSteadily(ctx, n, topic, second, seconds)
		if err == nil {
			r.add("200 partitions, live: longest lag / roll.age", "ratio", lag/float64(age), aim{AtMost: 1.25})
			_, _, err = n.await(ctx, "twg_sink_rows_total", float64(records))
		}
		return err
	})
	if err := errors.Join(err, finish("live", "200 partitions, live", aim{AtMost: 3000})); err != nil {
		return err
	}
	err = r.during(ctx, stream("late"), func(n *node) error {
		_, _, err := n.await(ctx, "twg_sink_rows_total", float64(records))
		return err
	})
	return errors.Join(err, finish("late", "200 partitions, new sink", aim{AtMost: 3000}))
}

// produceSteadily sends the same records every second, and returns the longest lag of the node's sink in seconds.
func (r *bucketRun) produceSteadily(ctx context.Context, n *node, topic string, w workload, seconds int) (lag float64, _ error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka.Brokers()...), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(100*time.Millisecond), kgo.MaxBufferedRecords(w.count()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	var failed firstError
	for second, start := 1, time.Now(); second <= seconds; second++ {
		for p := range w {
			for i := range w[p] { // partitions take turns, so that none gets the same values twice
				from := &w[(p+second)%len(w)]
				record := &(*from)[i%len(*from)]
				client.Produce(ctx, &kgo.Record{Partition: int32(p), Key: record.Key, Value: record.Value}, func(_ *kgo.Record, err error) { failed.note(err) })
			}
		}
		m, err := n.metrics()
		if err := errors.Join(err, n.sleep(ctx, time.Until(start.Add(time.Duration(second)*time.Second)))); err != nil {
			return 0, err
		}
		lag = max(lag, m["twg_sink_behind_seconds"])
	}
	return lag, errors.Join(client.Flush(ctx), failed.get())
}
