//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/stream-arrow/twgd/test/servers"
)

const repeatedTopic = "bench_repeated"

// measureBacklog deduplicates a backlog beside a busy process per core. It fails if a record
// passes unchecked, or if the sink does not have one row for each distinct value.
func measureBacklog(ctx context.Context, b *bench) (err error) {
	w := newWorkload(b.records, b.valueSize, b.partitions, time.Now())
	w.repeat(20)
	if err := b.fillTopic(ctx, repeatedTopic, w); err != nil {
		return err
	}
	s3, err := servers.S3(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s3.Close()) }()
	for _, size := range []int{1, 3} {
		run := &backlog{b: b, s3: s3, distinct: w.distinct()}
		if err := b.inScratch(func(dir string) error { return run.measure(ctx, dir, size) }); err != nil {
			return fmt.Errorf("cluster of %d: %w", size, err)
		}
	}
	return nil
}

// repeat gives one record in every so many a value from the first half of the next partition.
func (w workload) repeat(every int) {
	for p, records := range w {
		for i := every - 1; i < len(records); i += every {
			records[i].Value = w[(p+1)%len(w)][i/2].Value
		}
	}
}

// distinct counts the different values.
func (w workload) distinct() int {
	seen := map[string]bool{}
	for _, records := range w {
		for i := range records {
			seen[string(records[i].Value)] = true
		}
	}
	return len(seen)
}

// backlog is one pass of a cluster over the topic with repeats.
type backlog struct {
	b           *bench
	s3          *servers.S3Server
	distinct    int
	nodes, hogs []*node
}

func (r *backlog) measure(ctx context.Context, dir string, size int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	defer func() {
		for _, n := range append(r.hogs, r.nodes...) {
			n.kill()
		}
	}()
	places, err := r.startCluster(ctx, size)
	if err != nil {
		return err
	}
	for range runtime.NumCPU() {
		hog, err := execute(filepath.Join(dir, "hog.log"), nil, "sh", "-c", "while :; do :; done")
		if err != nil {
			return err
		}
		r.hogs = append(r.hogs, hog)
	}
	began := time.Now()
	if err := r.addStream(ctx, dir, places); err != nil {
		return err
	}
	m, err := r.awaitRows(ctx)
	if err != nil {
		return err
	}
	name, unchecked := fmt.Sprintf("cluster of %d on busy cores", size), m["twg_dedup_unchecked_total"]
	r.b.report.add(name, "records/s", []float64{float64(r.b.records) / time.Since(began).Seconds()})
	r.b.report.add(name+", unchecked", "records", []float64{unchecked})
	r.b.report.add(name+", repeats found", "per cent", []float64{100 * m["twg_dedup_duplicates_total"] / float64(r.b.records-r.distinct)}, aim{AtLeast: 100})
	if unchecked > 0 {
		return fmt.Errorf("%v records passed unchecked: %w", unchecked, r.nodes[0].logTail())
	}
	for _, n := range r.nodes {
		if _, err := n.stop(); err != nil {
			return err
		}
	}
	return checkParquet(dir, r.distinct)
}

// startCluster starts nodes without streams, and waits until all are voters.
func (r *backlog) startCluster(ctx context.Context, size int) ([]place, error) {
	places, err := r.b.places(size)
	if err != nil {
		return nil, err
	}
	var env []string
	for name, value := range r.s3.Env() {
		env = append(env, name+"="+value)
	}
	for _, p := range places {
		n, err := p.launchWith(r.b, places, "", env)
		if err != nil {
			return nil, err
		}
		r.nodes = append(r.nodes, n)
	}
	return places, awaitVoters(ctx, r.nodes)
}

// awaitVoters waits until all nodes of a cluster are voters.
func awaitVoters(ctx context.Context, nodes []*node) error {
	for _, n := range nodes {
		for m, _ := n.metrics(); m["twg_cluster_voters"] != float64(len(nodes)); m, _ = n.metrics() {
			if err := n.sleep(ctx, 250*time.Millisecond); err != nil {
				return errors.Join(err, n.logTail())
			}
		}
	}
	return nil
}

// addStream reloads each node with the stream, so partitions move while the backlog is read.
func (r *backlog) addStream(ctx context.Context, dir string, places []place) error {
	bucket, err := r.s3.NewBucket(ctx)
	if err != nil {
		return err
	}
	sink := fmt.Sprintf(`{name: lake, parquet: {to: "file://%s/lake", shared: true, roll: {age: 2s}}, deadline: 5m}`, dir)
	stream := "streams:\n" + r.b.stream(repeatedTopic, r.s3.URL(bucket, "raw"), sink) + "    contract: {unique: true}\n    dedup: {mode: drop}\n"
	for _, p := range places {
		if err := p.reloadWith(ctx, r.b, stream); err != nil {
			return err
		}
	}
	return nil
}

// reloadWith appends to the configuration of a running node, and reloads it.
func (p place) reloadWith(ctx context.Context, b *bench, more string) error {
	file := filepath.Join(p.dir, "twgd.yaml")
	config, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, append(config, more...), 0o600); err != nil {
		return err
	}
	reload := exec.CommandContext(ctx, b.twgd, "reload", "-c", file)
	reload.Env = append(os.Environ(), b.env...)
	if out, err := reload.CombinedOutput(); err != nil {
		return fmt.Errorf("reloading %s: %w: %s", p.name, err, out)
	}
	return nil
}

// awaitRows waits until all records have left the check and reached the sink, and returns the sums of the nodes' metrics.
func (r *backlog) awaitRows(ctx context.Context) (map[string]float64, error) {
	for {
		all := map[string]float64{}
		for _, n := range r.nodes {
			m, err := n.metrics()
			if err != nil {
				return nil, errors.Join(err, n.logTail())
			}
			for name, value := range m {
				all[name] += value
			}
		}
		passed, rows := all["twg_dedup_checked_total"]+all["twg_dedup_unchecked_total"], all["twg_sink_rows_total"]
		if passed >= float64(r.b.records) && rows >= float64(r.distinct) {
			return all, nil
		}
		if err := r.nodes[0].sleep(ctx, 500*time.Millisecond); err != nil {
			return nil, fmt.Errorf("%v records have left the check, and %v rows are written: %w", passed, rows, errors.Join(err, r.nodes[0].logTail()))
		}
	}
}
