//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/test/servers"
)

// Each file has this many rows of a fast partition, and of a slow one.
const fastRows, slowRows = 2000, 5

// unevenTable is a stream with raw and a table in a bucket.
type unevenTable struct {
	*bench
	proxy              *servers.S3Faults
	topic, dir, config string
	files              int
}

// measureOldFiles counts the store requests of a background audit in a table, and in one with ten times the files.
func measureOldFiles(ctx context.Context, b *bench) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	s3, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer s3.Close()
	proxy, err := servers.NewS3Faults(s3)
	if err != nil {
		return err
	}
	defer proxy.Close()
	catalog, err := servers.Iceberg(ctx, servers.IcebergOptions{S3: s3, Endpoint: proxy.Endpoint()})
	if err != nil {
		return err
	}
	defer catalog.Close()
	defer func(env []string) { b.env = env }(b.env)
	for name, value := range s3.Env() {
		b.env = append(b.env, name+"="+value)
	}
	for _, format := range []string{"Iceberg", "Delta"} {
		bucket, err := s3.NewBucket(ctx)
		if err != nil {
			return err
		}
		place := fmt.Sprintf("delta: {to: %q", proxy.URL(bucket, "lake"))
		if format == "Iceberg" {
			place = fmt.Sprintf("iceberg: {catalog: {uri: %q}, table: bench.orders", catalog.URL)
		}
		t := &unevenTable{bench: b, proxy: proxy, topic: "bench_" + rand.Text()}
		sink := fmt.Sprintf("{name: lake, %s, rows: typed, compact: false, roll: {rows: %d}}}", place, fastRows+slowRows)
		stream := b.stream(t.topic, proxy.URL(bucket, "raw"), sink)
		t.config = "streams:\n" + strings.Replace(stream, "raw: {", "raw: {flush: {age: 50ms}, ", 1) + decodeFlatOrders
		if err := b.inScratch(func(dir string) error { t.dir = dir; return t.measure(ctx, format) }); err != nil {
			return err
		}
	}
	return nil
}

func (t *unevenTable) measure(ctx context.Context, format string) error {
	if _, err := t.kafka.CreateTopic(ctx, t.topic, 2, nil); err != nil {
		return err
	}
	// With 55 and 550 commits, a Delta log is about halfway between two checkpoints.
	few := max(1, min(55, t.records/10/fastRows))
	var requests [2][]float64
	for i, files := range []int{few, 10 * few} {
		if err := t.grow(ctx, files); err != nil {
			return err
		}
		if _, _, err := t.runOn(ctx, loadedSink{dir: t.dir, records: t.files * (fastRows + slowRows)}, auditValues); err != nil {
			return err
		}
		var ofData []float64
		for range t.runs {
			if err := t.grow(ctx, t.files+1); err != nil {
				return err
			}
			all, data, err := t.audit(ctx)
			if err != nil {
				return err
			}
			requests[i] = append(requests[i], all)
			ofData = append(ofData, data)
		}
		t.report.add(fmt.Sprintf("%s, %d files: store requests of an audit", format, files), "requests", requests[i])
		t.report.add(fmt.Sprintf("%s, %d files: of those, reads of Parquet files", format, files), "requests", ofData)
	}
	t.report.add(format+": requests of an audit at ten times the files", "ratio", ratios(requests[1], requests[0]), aim{AtMost: 1.2})
	return nil
}

func (t *unevenTable) start(every string) (*node, error) {
	return launch(t.twgd, t.dir, "id: bench", t.config+"    audit: {every: "+every+"}\n", t.env)
}

// grow commits one file after the other.
func (t *unevenTable) grow(ctx context.Context, files int) error {
	n, err := t.start("never")
	if err != nil {
		return err
	}
	defer n.stop()
	for ; t.files < files; t.files++ {
		w, _ := newFlatOrders(2*fastRows, 2, time.Now())
		w[1] = w[1][:slowRows]
		for _, records := range w {
			for i := range records {
				records[i].Offset += int64(t.files * len(records))
			}
		}
		if err := w.produce(ctx, t.kafka.Brokers(), t.topic); err != nil {
			return err
		}
		rows := pipeline.Count((t.files + 1) * (fastRows + slowRows))
		if _, err := awaitSink(ctx, n, func(k pipeline.SinkStatus) bool { return k.Covered == rows }); err != nil {
			return err
		}
	}
	return nil
}

// audit counts the requests of a node during its first audit, which writes the verdicts when it begins and ends.
func (t *unevenTable) audit(ctx context.Context) (all, data float64, _ error) {
	before := len(t.proxy.Requests())
	n, err := t.start("10s")
	if err != nil {
		return 0, 0, err
	}
	defer n.stop()
	sink, err := awaitSink(ctx, n, func(k pipeline.SinkStatus) bool { return k.Audit != nil && k.Audit.At.After(n.began) })
	if err != nil {
		return 0, 0, err
	}
	if sink.Audit.State != "verified" || sink.Audit.Share < 1 {
		return 0, 0, fmt.Errorf("the audit has not passed: %s", sink.Audit.Text)
	}
	writes := 0
	for _, r := range t.proxy.Requests()[before:] {
		if r.Method == "PUT" && strings.HasSuffix(r.Key, "verdicts.json") {
			writes++
		}
		if writes != 1 {
			continue
		}
		all++
		if strings.HasSuffix(r.Key, ".parquet") {
			data++
		}
	}
	return all, data, nil
}

// awaitSink polls the status of a node's only sink.
func awaitSink(ctx context.Context, n *node, accept func(pipeline.SinkStatus) bool) (pipeline.SinkStatus, error) {
	for n.sleep(ctx, 20*time.Millisecond) == nil {
		answer, err := http.Get(n.url + "/status")
		if err != nil { // it is starting
			continue
		}
		var status struct{ Streams []pipeline.Status }
		err = errors.Join(json.NewDecoder(answer.Body).Decode(&status), answer.Body.Close())
		if err == nil && len(status.Streams) > 0 && accept(status.Streams[0].Sinks[0]) {
			return status.Streams[0].Sinks[0], nil
		}
	}
	return pipeline.SinkStatus{}, errors.Join(ctx.Err(), n.logTail())
}
