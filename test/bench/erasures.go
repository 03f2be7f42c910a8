//go:build e2e

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/pipeline/forget"
	"github.com/stream-arrow/twgd/test/servers"
)

const (
	fewErasures  = 10
	manyErasures = 1000

	erasureFiles   = 24 // that the source spreads over the partitions
	recordsPerFile = 100
)

// erasedStream is a distantStream from which people are erased. Each record has its number as its key.
type erasedStream struct {
	distantStream
	server *servers.S3Server
	bucket string
}

// measureErasures compares the reads of commands after few and after many erasures. Counts do not vary, so it runs once.
func measureErasures(ctx context.Context, b *bench) error {
	server, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	proxy, err := servers.NewS3Faults(server)
	if err != nil {
		return err
	}
	defer proxy.Close()
	s := erasedStream{distantStream: distantStream{bench: b, proxy: proxy}, server: server}
	for name, value := range server.Env() {
		s.env = append(s.env, name+"="+value)
	}
	if s.bucket, err = server.NewBucket(ctx); err != nil {
		return err
	}
	return b.inScratch(func(dir string) error {
		s.dir = dir
		return s.compare(ctx)
	})
}

var commandsAfterErasures = []string{"plan", "audit --rows", "sink rebuild bench/lake"}

func (s erasedStream) compare(ctx context.Context) error {
	if err := s.loadPeople(ctx); err != nil {
		return err
	}
	few, err := s.readsAfter(ctx, 0, fewErasures)
	if err != nil {
		return err
	}
	many, err := s.readsAfter(ctx, fewErasures, manyErasures)
	if err != nil {
		return err
	}
	for i, name := range commandsAfterErasures {
		s.report.add(fmt.Sprintf("%s after %d erasures", name, fewErasures), "reads", few[i:i+1])
		s.report.add(fmt.Sprintf("%s after %d erasures", name, manyErasures), "reads", many[i:i+1])
		s.report.add(name+": reads at 100 times the erasures", "ratio", []float64{many[i] / few[i]}, aim{AtMost: 1.2})
	}
	return nil
}

// loadPeople writes the source's files and the configuration, and loads them.
func (s erasedStream) loadPeople(ctx context.Context) error {
	in := filepath.Join(s.dir, "in")
	err := os.Mkdir(in, 0o755)
	for file := range erasureFiles {
		var lines bytes.Buffer
		for line := range recordsPerFile {
			fmt.Fprintf(&lines, `{"id":"%d"}`+"\n", line*erasureFiles+file)
		}
		err = errors.Join(err, os.WriteFile(filepath.Join(in, fmt.Sprint(file, ".ndjson")), lines.Bytes(), 0o644))
	}
	text := fmt.Sprintf(`node: {id: bench, data_dir: %s/data, http: "127.0.0.1:0"}
streams:
  - name: bench
    source: {files: {from: "file://%s", key: id, shards: %d}}
    raw: {to: %q}
    decode: {value: {format: json, columns: {id: text}}}
    sinks: [{name: lake, parquet: {to: %q, rows: typed}}]
`, s.dir, in, s.partitions, s.proxy.URL(s.bucket, "raw"), s.proxy.URL(s.bucket, "lake"))
	if err := errors.Join(err, os.WriteFile(s.config(), []byte(text), 0o600)); err != nil {
		return err
	}
	return s.command(ctx, "run --once", "")
}

// readsAfter erases the keys between two numbers, each with a request of its own. It returns the reads and listings of
// each of commandsAfterErasures.
func (s erasedStream) readsAfter(ctx context.Context, from, to int) (reads []float64, _ error) {
	if err := s.storeRequests(ctx, from, to); err != nil {
		return nil, err
	}
	if err := s.command(ctx, "run --once", "records erased"); err != nil {
		return nil, err
	}
	if err := s.command(ctx, "audit --rows", fmt.Sprintf("%d forget requests have ended: %[1]d records removed from raw", to)); err != nil {
		return nil, err
	}
	for _, args := range commandsAfterErasures {
		s.proxy.ResetTraffic()
		if err := s.command(ctx, args, ""); err != nil {
			return nil, err
		}
		traffic := s.proxy.Traffic()
		reads = append(reads, float64(traffic.Get.Requests+traffic.List.Requests))
	}
	return reads, nil
}

// storeRequests uploads the requests, which is much faster than a `twgd forget` for each.
func (s erasedStream) storeRequests(ctx context.Context, from, to int) error {
	requests := storetest.NewFaultBucket()
	for key := from; key < to; key++ {
		if _, err := forget.Add(ctx, requests, "bench", "", forget.Selection{Keys: [][]byte{fmt.Append(nil, key)}}); err != nil {
			return err
		}
	}
	client := s.server.Client()
	for _, key := range requests.Keys() {
		if _, err := client.PutObject(ctx, &s3.PutObjectInput{Bucket: &s.bucket, Key: new("raw/" + key), Body: bytes.NewReader(requests.Get(key))}); err != nil {
			return err
		}
	}
	return nil
}
